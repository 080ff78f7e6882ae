//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// checkFailedStarts makes starting a pod from a valid checkpoint fail, once for each refusal
// reason that a failed start can have. While a pod is being prepared for its fault, an empty
// intent keeps recovery from starting it.
func (r *refusalScenario) checkFailedStarts() {
	r.t.Helper()
	r.keepOnly(r.waiting)
	occupied, err := net.Listen("tcp", net.JoinHostPort(r.waiting.Status.PodIP, "8443"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.retain(r.valid)
	r.awaitRefusal("LoadFailed", "pod "+r.waiting.Name, r.valid.Checksum())
	r.wantUntouchedBootstrap(r.waiting)
	began := time.Now()
	if err := occupied.Close(); err != nil {
		r.t.Fatal(err)
	}
	recordTiming(r.t, "LoadFailed: fault removed → Ready (includes a one-minute retry delay)", r.awaitServing(r.waiting, firstRelease).Sub(began))

	second, start := r.addBootstrapPod(2)
	sets := filepath.Join(r.agentDir(second), "sets")
	if err := os.Chmod(sets, 0o555); err != nil {
		r.t.Fatal(err)
	}
	start()
	r.awaitRefusal("Retrying", "pod "+second.Name, r.valid.Checksum())
	r.wantUntouchedBootstrap(second)
	began = time.Now()
	if err := os.Chmod(sets, 0o777); err != nil {
		r.t.Fatal(err)
	}
	recordTiming(r.t, "Retrying: fault removed → Ready", r.awaitServing(second, firstRelease).Sub(began))

	third, start := r.addBootstrapPod(3)
	for epoch := uint64(900_000); epoch < 2*api.MaxEpochJump; epoch += 900_000 {
		if _, err := r.agents.Announce(r.t.Context(), r.target(third, string(r.template.UID)), epoch); err != nil {
			r.t.Fatal(err)
		}
	}
	start()
	r.awaitRefusal("Retrying", "pod "+third.Name, "1800000", r.valid.Checksum())
	r.wantUntouchedBootstrap(third)
}

// keepOnly scales the proxy Deployment down to the given pod.
func (r *refusalScenario) keepOnly(pod *corev1.Pod) {
	r.t.Helper()
	cost := `{"metadata": {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "100"}}}`
	_, err := r.core.CoreV1().Pods(r.namespace).Patch(r.t.Context(), pod.Name, types.MergePatchType, []byte(cost), metav1.PatchOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.scale(proxyDeployment, 1)
	r.await("only pod "+pod.Name+" is left", func(context.Context) error {
		left := r.pods.named(proxyName)
		if len(left) != 1 || left[0].UID != pod.UID {
			return fmt.Errorf("%d pods", len(left))
		}
		return nil
	})
}

// addBootstrapPod scales up by one pod. Recovery cannot start the new pod until the caller calls
// start.
func (r *refusalScenario) addBootstrapPod(replicas int32) (pod *corev1.Pod, start func()) {
	r.t.Helper()
	before := r.pods.active(proxyName)
	start = r.editIntent(func(i *fencing.Intent) {
		i.PlanID = ""
		i.Checksum = ""
	})
	r.scale(proxyDeployment, replicas)
	return r.awaitBootstrap(r.awaitNewProxy(before)), start
}

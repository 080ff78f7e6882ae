//go:build integration

package acceptance

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var soakFor = flag.Duration("soak", 0, "how long to inject faults into a fleet under load; 0 skips the soak test")

const (
	// soakRate is the number of requests per second. soakMaxDelay is the longest delay between two
	// faults.
	soakRate     = 40
	soakMaxDelay = 4 * time.Second
	// soakTimeout is generous because the machine may be busy. The test checks that nothing is
	// lost, not how fast the fleet recovers.
	soakTimeout = 15 * time.Minute
	// soakReportInterval is how often the counters are logged.
	soakReportInterval = 5 * time.Minute
)

// productionPreStop restores the preStop delay that the real manifests give a terminating proxy.
const productionPreStop = `{"spec":{"template":{"spec":{"containers":[{"name":"haproxy","lifecycle":{"preStop":{"sleep":{"seconds":35}}}}]}}}}`

// TestSoak injects random faults into a fleet under load. Every request must succeed, no epoch
// floor may decrease, and the last release must end up served and retained.
func TestSoak(t *testing.T) {
	if *soakFor == 0 {
		t.Skip("set -soak to run this test, or use: make soak")
	}
	s := newScenario(t)
	s.timeout = soakTimeout
	_, err := s.core.AppsV1().Deployments(s.namespace).Patch(t.Context(), proxyDeployment, types.StrategicMergePatchType, []byte(productionPreStop), metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	k := &soak{scenario: s, done: map[string]int{}}
	k.release()
	s.awaitRelease(k.current(), 2)
	load := s.startLoadOnReady(soakRate)
	checkEpochs := s.monitorEpochs()
	disturbances := map[string]func(){
		"releases": k.release, "deletions of both Leases": s.deleteLeases, "checkpoints tampered with": k.tamper,
		"evicted proxies": func() { k.evict(proxyName) }, "evicted controllers": func() { k.evict(controllerName) },
		"killed controllers": k.killController, "killed agents": k.killAgent,
	}
	names := slices.Sorted(maps.Keys(disturbances))
	began := time.Now()
	reported := time.Now()
	for time.Since(began) < *soakFor {
		name := names[rand.IntN(len(names))]
		disturbances[name]()
		k.done[name]++
		if time.Since(reported) > soakReportInterval {
			load.check(t, fmt.Sprintf("after %s, %v", time.Since(began).Round(time.Second), k.done))
			reported = time.Now()
		}
		time.Sleep(rand.N(soakMaxDelay))
	}
	for range 2 { // two new checkpoints replace any that were tampered with
		k.release()
		s.awaitRelease(k.current(), 2)
		s.settle()
	}
	load.end()
	load.check(t, fmt.Sprintf("in the end, %v", k.done))
	checkEpochs()
	out, err := exec.CommandContext(t.Context(), owncluster.Binary("kubectl-retained"), "verify", "-n", s.namespace).CombinedOutput()
	if err != nil {
		t.Errorf("the retained checkpoints fail verification: %v\n%s", err, out)
	}
	t.Logf("soaked for %s: %v", *soakFor, k.done)
}

// soak injects faults into a scenario and counts them.
type soak struct {
	*scenario
	releases int
	done     map[string]int
}

func (k *soak) current() string { return fmt.Sprintf("v%d", k.releases) }

func (k *soak) release() {
	k.releases++
	k.setInput("release", k.current())
}

// evict evicts a random pod, as a node drain does. It retries until the PodDisruptionBudget allows
// the eviction.
func (k *soak) evict(name string) {
	k.t.Helper()
	k.await("a pod of "+name+" is evicted", func(ctx context.Context) error {
		pod, err := k.randomReadyPod(name)
		if err != nil {
			return err
		}
		return k.core.PolicyV1().Evictions(k.namespace).Evict(ctx, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod.Name, Namespace: k.namespace}})
	})
}

// randomReadyPod returns a random Ready pod with the given name label.
func (k *soak) randomReadyPod(name string) (*corev1.Pod, error) {
	ready := slices.DeleteFunc(k.pods.active(name), func(p *corev1.Pod) bool { return !isReady(p) })
	if len(ready) == 0 {
		return nil, fmt.Errorf("no pod of %s is Ready", name)
	}
	return ready[rand.IntN(len(ready))], nil
}

func (k *soak) killController() {
	k.t.Helper()
	k.await("a controller is killed", func(ctx context.Context) error {
		pod, err := k.randomReadyPod(controllerName)
		if err != nil {
			return err
		}
		return k.core.CoreV1().Pods(k.namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)})
	})
}

// killAgent kills an agent and waits for its restart.
func (k *soak) killAgent() {
	k.t.Helper()
	var pod *corev1.Pod
	k.await("all proxies are ready", func(context.Context) (err error) {
		if err = k.pods.allReady(proxyName, 2); err == nil {
			pod, err = k.randomReadyPod(proxyName)
		}
		return err
	})
	before := restarts(pod)
	k.signal(pod, "holdfast-agent", syscall.SIGKILL)
	k.await("the agent was restarted", func(context.Context) error {
		for _, now := range k.pods.named(proxyName) {
			if now.UID == pod.UID && restarts(now) == before {
				return fmt.Errorf("pod %s shows no restart", pod.Name)
			}
		}
		return nil
	})
}

func restarts(pod *corev1.Pod) (count int32) {
	for _, container := range pod.Status.ContainerStatuses {
		count += container.RestartCount
	}
	return count
}

// tamper changes the newest checkpoint.
func (k *soak) tamper() {
	k.t.Helper()
	k.await("a checkpoint is changed", func(ctx context.Context) error {
		ordinary, err := k.ordinary(ctx)
		if err != nil {
			return err
		}
		cfg, err := k.cfg(ctx, ordinary.Status.RetainedConfigs[0].Name)
		if err != nil {
			return err
		}
		cfg.Spec.Content += "# tampered with\n"
		_, err = k.haptic.HapticV1alpha1().HAProxyCfgs(k.namespace).Update(ctx, cfg, metav1.UpdateOptions{})
		return err
	})
}

//go:build integration

package acceptance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestRecovery_ReportsEveryRefusalReason provokes, one after another in a single outage, the
// reasons for which recovery refuses to start pods. It uses strict mode, because the default mode ignores
// a pod that is not Ready and does not respond in time.
//
// Throughout the first part, the intended checkpoint is one that HAProxy rejects, so no pod is
// started between two cases. The other reasons still surface, because recovery checks stored
// objects and pod states before it runs HAProxy. The second part installs a valid checkpoint and
// makes the starts themselves fail.
//
// The unit tests in pkg/controller/recovery cover the causes that cannot be provoked here:
//   - IntentSuperseded and PodMoved need a change between a check and the apply.
//   - PodUnverified, PodContradictory and PodFilesDiffer need an agent that violates its API
//     contract.
func TestRecovery_ReportsEveryRefusalReason(t *testing.T) {
	s := newScenario(t, strictMode)
	r := &refusalScenario{scenario: s, valid: s.renderNow()}
	s.blockSource()
	s.stopAll(controllerDeployment, controllerName)
	s.stopAll(proxyDeployment, proxyName)
	s.slowReloads()
	r.invalid = s.renderWithNbproc()
	s.retain(r.invalid)
	s.scale(controllerDeployment, 2)
	s.scale(proxyDeployment, 2)
	r.waiting, r.victim = r.awaitTwoProxies()

	began := time.Now()
	for _, row := range refusalCases {
		r.provoke(row)
	}
	r.provokeCheckUnfinished()
	r.checkFailedStarts()
	recordTiming(t, "all refusal reasons", time.Since(began))
}

// refusalScenario is an outage during which recovery cannot start any pod.
type refusalScenario struct {
	*scenario
	// valid is an output that HAProxy accepts. invalid is the intended checkpoint, which HAProxy
	// rejects.
	valid, invalid *checkpoint.Output
	// waiting must remain a bootstrap pod. victim is the pod into which faults are injected.
	waiting, victim *corev1.Pod
}

// provoke runs one case and checks that the event names the cause.
func (r *refusalScenario) provoke(row refusalCase) {
	r.t.Helper()
	began := time.Now()
	names, undo := row.provoke(r)
	r.awaitRefusal(row.reason, names...)
	recordTiming(r.t, row.reason+": provoked → reported", time.Since(began))
	if undo != nil {
		undo()
	}
	r.wantUntouchedBootstrap(r.waiting)
}

// awaitRefusal waits for a refusal event that contains the reason and all names.
func (r *refusalScenario) awaitRefusal(reason string, names ...string) {
	r.t.Helper()
	text := r.awaitEvent(eventUnavailable, append(names, reason+": ")...)
	r.t.Logf("event: %s", text)
}

// provokeCheckUnfinished makes every controller's temporary directory read-only, so that none can run
// HAProxy's configuration check. It then kills the leader, so that the next leader has no cached
// check result.
func (r *refusalScenario) provokeCheckUnfinished() {
	r.t.Helper()
	leader := r.awaitLeader(nil)
	r.chmodTmp(0o555)
	// The restarted container keeps the same directory.
	r.signal(leader, "holdfast-controller", syscall.SIGKILL)
	r.awaitRefusal("CheckUnfinished", r.checkpointRef(), "permission denied")
	r.chmodTmp(0o777)
	r.wantUntouchedBootstrap(r.waiting)
}

func (r *refusalScenario) chmodTmp(mode os.FileMode) {
	r.t.Helper()
	for _, pod := range r.pods.active(controllerName) {
		controller, err := owncluster.MainProcess(pod.Name, "holdfast-controller")
		owncluster.Must(r.t, err)
		if err := os.Chmod(controller.Path("/tmp"), mode); err != nil {
			r.t.Fatal(err)
		}
	}
}

// checkpointName returns the name of the invalid checkpoint. checkpointRef returns it as
// Kind/name, the form used in events.
func (r *refusalScenario) checkpointName() string {
	for _, pointer := range r.publication().Pointers {
		if pointer.Checksum == r.invalid.Checksum() {
			return pointer.Name
		}
	}
	r.t.Fatal("no pointer names the checkpoint")
	return ""
}

func (r *refusalScenario) checkpointRef() string { return v1alpha1.KindCfg + "/" + r.checkpointName() }

// awaitTwoProxies waits for two bootstrap pods.
func (r *refusalScenario) awaitTwoProxies() (one, two *corev1.Pod) {
	r.t.Helper()
	r.await("there are two proxies", func(context.Context) error {
		if n := len(r.pods.active(proxyName)); n != 2 {
			return fmt.Errorf("%d proxies, want 2", n)
		}
		return nil
	})
	pods := r.pods.active(proxyName)
	return r.awaitBootstrap(pods[0]), r.awaitBootstrap(pods[1])
}

// awaitBootstrap waits until the pod's agent reports the bootstrap phase. It returns the updated
// pod, which has an IP address.
func (s *scenario) awaitBootstrap(pod *corev1.Pod) *corev1.Pod {
	s.t.Helper()
	s.await("pod "+pod.Name+" is a bootstrap pod", func(ctx context.Context) error {
		for _, now := range s.pods.active(proxyName) {
			if now.UID == pod.UID {
				pod = now
			}
		}
		state, err := s.agentState(ctx, pod)
		if err == nil && !state.IsBootstrap() {
			err = fmt.Errorf("the agent is in phase %s", state.Phase)
		}
		return err
	})
	return pod
}

// replaceVictim replaces the victim with a new bootstrap pod.
func (r *refusalScenario) replaceVictim() {
	r.t.Helper()
	before := r.pods.active(proxyName)
	r.deletePod(r.victim, new(int64))
	r.victim = r.awaitBootstrap(r.awaitNewProxy(before))
}

// slowReloads raises the agents' minimum reload interval, so that a second reload stays pending
// for as long as the test observes it.
func (s *scenario) slowReloads() {
	s.t.Helper()
	patch := `[{"op": "add", "path": "/spec/template/spec/containers/1/args/-", "value": "--min-reload-interval=30s"}]`
	_, err := s.core.AppsV1().Deployments(s.namespace).Patch(s.t.Context(), proxyDeployment, types.JSONPatchType, []byte(patch), metav1.PatchOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
}

// applyDirectly applies an output to a pod, posing as a controller of the given template.
func (r *refusalScenario) applyDirectly(pod *corev1.Pod, output *checkpoint.Output, templateUID string) {
	r.t.Helper()
	target := r.target(pod, templateUID)
	var state *api.State
	// Wait for the term first, because an agent drops a pending reload when a later term is
	// announced.
	r.await("pod "+pod.Name+" has been told the current term", func(ctx context.Context) (err error) {
		if state, err = r.agents.State(ctx, target, stateWithPlan); err == nil && state.EpochFloor == 0 {
			err = errors.New("the agent has no epoch yet")
		}
		return err
	})
	intent, err := r.intent(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	target.Term = intent.Claim
	request, err := newApplyRequest(output, state)
	if err != nil {
		r.t.Fatal(err)
	}
	result, err := r.agents.Apply(r.t.Context(), target, request)
	if err != nil || !result.OK {
		r.t.Fatalf("applying to pod %s: %v, %+v", pod.Name, err, result)
	}
}

func (r *refusalScenario) read(path string) []byte {
	r.t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		r.t.Fatal(err)
	}
	return content
}

func (r *refusalScenario) write(path string, content []byte) {
	r.t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// wantRecoveryHealth returns an error unless the recovery error in the leader's /healthz contains
// the substring.
func (s *scenario) wantRecoveryHealth(ctx context.Context, substring string) error {
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	text, err := s.getFromController(ctx, leader, "/healthz")
	if err != nil {
		return err
	}
	var health struct {
		Components map[string]struct{ Error string }
	}
	if err := json.Unmarshal([]byte(text), &health); err != nil {
		return err
	}
	if found := health.Components["recovery"].Error; !strings.Contains(found, substring) {
		return fmt.Errorf("/healthz reports the recovery error %q, want it to contain %q", found, substring)
	}
	return nil
}

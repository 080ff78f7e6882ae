//go:build integration

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestRetainedConfigurationRecovery(t *testing.T) {
	s := newScenario(t)
	receipt := s.takeover(nil)
	s.repair(firstRelease, 3)

	// In the second outage the controllers have never rendered successfully, and the pod that
	// acknowledged the checkpoint no longer exists.
	s.blockSource()
	published := s.publication()
	s.restartControllers(func() {})
	proxies := s.pods.active(proxyName)
	var others []*corev1.Pod
	deleted := time.Now()
	for _, pod := range proxies {
		if pod.Name == receipt.PodName {
			s.deletePod(pod, nil)
		} else {
			others = append(others, pod)
		}
	}
	if len(others) != 2 {
		t.Fatalf("%d of %d proxies differ from the receipt's pod %s, want 2", len(others), len(proxies), receipt.PodName)
	}
	untouched := s.snapshots(others)
	leader := s.awaitLeader(nil)
	s.checkRecoveryTime(deleted, s.checkRecovered(s.awaitNewProxy(proxies), leader))
	s.checkUntouched(others, untouched, published)
	s.checkReceipt(receipt)
	s.repair("v2", 3)
}

func TestRetainedConfigurationSuddenFailover(t *testing.T) {
	s := newScenario(t)
	s.takeover(new(int64))
	s.repair(firstRelease, 3)
}

// takeover breaks the HTTP source, deletes the leader so that a standby with an empty cache takes
// over, and checks that a third proxy starts from the checkpoint. It returns the checkpoint's
// receipt.
func (s *scenario) takeover(grace *int64) v1alpha1.PodDeploymentStatus {
	s.t.Helper()
	receipt := s.awaitCheckpoint().Status.DeployedToPods[0]
	old := s.pods.active(proxyName)
	s.blockSource()
	s.restartStandby()
	published := s.publication()
	untouched := s.snapshots(old)
	before := s.awaitLeader(nil)

	deleted := time.Now()
	s.deletePod(before, grace)
	if grace == nil {
		s.awaitLeader(before) // a draining leader would still apply its own output to new pods
	}
	s.scale(proxyDeployment, 3)
	added := s.awaitNewProxy(old)
	leader := s.awaitLeader(before)
	recordTiming(s.t, "leader deleted → next leader seen", time.Since(deleted))
	ready := s.checkRecovered(added, leader)
	recordTiming(s.t, "leader deleted → replacement Ready", ready.Sub(deleted))
	s.checkRecoveryTime(deleted, ready)
	s.checkUntouched(old, untouched, published)
	s.checkReceipt(receipt)
	return receipt
}

// recoveryBound is ADR-0033's limit for the whole time from the loss of a pod or of the leader
// until a replacement is Ready. Each step in between has a timeout of its own.
const recoveryBound = 2 * time.Minute

func (s *scenario) checkRecoveryTime(began, ready time.Time) {
	s.t.Helper()
	if took := ready.Sub(began); took > recoveryBound {
		s.t.Errorf("the replacement became Ready after %s, want at most %s", took, recoveryBound)
	}
}

// checkRecovered checks that a pod was started from the intended checkpoint, and that the event,
// the gauge, the Lease and /healthz all report it.
func (s *scenario) checkRecovered(added, leader *corev1.Pod) (ready time.Time) {
	s.t.Helper()
	ready = s.awaitServing(added, firstRelease)
	s.recordRecoveryTimings(leader, added)

	intent, err := s.intent(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	s.awaitAcknowledged(added, intent)
	s.awaitEvent(eventActive, intent.Checksum, s.source.cause())
	s.await("the leader and the lease report that a checkpoint is in use", func(ctx context.Context) error {
		return errors.Join(s.wantSample(ctx, leader, gauge+" 1"), s.wantActive(ctx, intent.Checksum), s.wantRenderError(ctx, leader))
	})
	return ready
}

// awaitAcknowledged waits until the pod's agent confirms that the intended plan is running. The
// new worker starts serving slightly earlier.
func (s *scenario) awaitAcknowledged(pod *corev1.Pod, intent fencing.Intent) {
	s.t.Helper()
	s.await("the agent of "+pod.Name+" has confirmed the checkpoint", func(ctx context.Context) error {
		state, err := s.agentState(ctx, pod)
		if err == nil && state.RunningPlanID != intent.PlanID {
			err = fmt.Errorf("the pod runs plan %q, want the intended %q", state.RunningPlanID, intent.PlanID)
		}
		return err
	})
	_, ready := s.pods.times(pod.UID)
	recordTiming(s.t, "replacement Ready → plan confirmed by its agent", time.Since(ready))
}

// recordRecoveryTimings records the steps from the leader's first failed render to a Ready pod.
func (s *scenario) recordRecoveryTimings(leader, added *corev1.Pod) {
	s.t.Helper()
	created, ready := s.pods.times(added.UID)
	recordTiming(s.t, "replacement created → Ready", ready.Sub(created))
	failed := s.awaitLog(leader, "controller", `"Rendered no valid configuration`)
	agentStarted := s.awaitLog(added, "agent", `"Agent started" phase="bootstrap"`)
	used := s.awaitLog(leader, "controller", `"Using a checkpoint to start pods"`)
	recordTiming(s.t, "first render failure → replacement Ready", ready.Sub(failed))
	// Recovery cannot begin before the pod's agent has started.
	began := failed
	if agentStarted.After(failed) {
		began = agentStarted
	}
	recordTiming(s.t, "render failed and agent started → replacement Ready", ready.Sub(began))
	recordTiming(s.t, "  step 1: until the checkpoint was validated", used.Sub(began))
	recordTiming(s.t, "  step 2: until Ready", ready.Sub(used))
}

func (s *scenario) wantRenderError(ctx context.Context, leader *corev1.Pod) error {
	text, err := s.renderError(ctx, leader)
	if err == nil && !strings.Contains(text, s.source.cause()) {
		err = fmt.Errorf("/healthz reports the render error %q, want it to contain %q", text, s.source.cause())
	}
	return err
}

// checkUntouched checks that recovery applied nothing to the configured pods and published
// nothing.
func (s *scenario) checkUntouched(pods []*corev1.Pod, snapshots map[string]proxySnapshot, published publication) {
	s.t.Helper()
	if diff := cmp.Diff(snapshots, s.snapshots(pods)); diff != "" {
		s.t.Errorf("configured pods changed (-before +after):\n%s", diff)
	}
	if diff := cmp.Diff(published, s.publication()); diff != "" {
		s.t.Errorf("the published objects changed (-before +after):\n%s", diff)
	}
}

// checkReceipt checks that the intended checkpoint has exactly the given receipt.
func (s *scenario) checkReceipt(want v1alpha1.PodDeploymentStatus) {
	s.t.Helper()
	cfg, err := s.intendedCheckpoint(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	if diff := cmp.Diff([]v1alpha1.PodDeploymentStatus{want}, cfg.Status.DeployedToPods); diff != "" {
		s.t.Errorf("receipt of checkpoint %s (-want +got):\n%s", cfg.Name, diff)
	}
}

// repair makes rendering succeed again and checks the return to normal: every pod runs the current
// output, and no checkpoint is reported as active. If the output equals the checkpoint, no pod may
// reload.
func (s *scenario) repair(release string, replicas int) {
	s.t.Helper()
	leader := s.awaitLeader(nil)
	proxies := s.pods.active(proxyName)
	before := withoutNoop(s.snapshots(proxies))
	if release != firstRelease {
		s.setInput("release", release)
	}
	began := time.Now()
	s.source.repair()
	s.await("the leader and the lease no longer report that a checkpoint is in use", func(ctx context.Context) error {
		text, err := s.renderError(ctx, leader)
		if err == nil && text != "" {
			err = fmt.Errorf("/healthz still reports the render error %q", text)
		}
		return errors.Join(err, s.wantSample(ctx, leader, gauge+" 0"), s.wantActive(ctx, ""))
	})
	recordTiming(s.t, "repaired → gauge and Lease show no active checkpoint", time.Since(began))
	s.awaitRelease(release, replicas)
	s.settle()
	if release == firstRelease {
		if diff := cmp.Diff(before, withoutNoop(s.snapshots(proxies))); diff != "" {
			s.t.Errorf("the output did not change but the pods did (-before +after):\n%s", diff)
		}
	}
}

// wantAllOn returns an error unless the intent has the given checksum and every pod's worker runs
// its plan.
func (s *scenario) wantAllOn(ctx context.Context, checksum string, pods []*corev1.Pod) error {
	intent, err := s.intent(ctx)
	if err != nil {
		return err
	}
	if intent.Checksum != checksum {
		return fmt.Errorf("the intent names %s, want %s", intent.Checksum, checksum)
	}
	for _, pod := range pods {
		state, err := s.agentState(ctx, pod)
		if err != nil {
			return err
		}
		if state.AppliedPlanID != intent.PlanID || state.RunningPlanID != intent.PlanID && state.WorkerOpsPlanID != intent.PlanID {
			return fmt.Errorf("pod %s applied %q and runs %q, want %q", pod.Name, state.AppliedPlanID, state.RunningPlanID, intent.PlanID)
		}
	}
	return nil
}

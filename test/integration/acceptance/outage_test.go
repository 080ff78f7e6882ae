//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// endpointSnippet adds a snippet that reads the backend's server address from the inputs
// ConfigMap.
const endpointSnippet = `[{"op": "add", "path": "/spec/templateSnippets", "value": {"endpoint": {"template": ` +
	`"{{- $inputs := first (resources \"inputs\") -}}{{ index $inputs.data \"endpoint\" | default \"192.0.2.1\" }}"}}}]`

// TestOutage_RecoversBeforeAndAfterLeaderChange breaks rendering under a leader that has already
// rendered an output. New pods must start from that output. The test then replaces the leader and
// kills HAProxy in a configured pod, and recovery must continue. After the repair, recovered pods
// receive updates like any other pod. The test always uses strict mode, because a broken template
// does not block rendering otherwise.
//
// See kubernetes/ingress-nginx#3218 and Kong/kubernetes-ingress-controller#4048.
func TestOutage_RecoversBeforeAndAfterLeaderChange(t *testing.T) {
	s := newScenario(t, endpointSnippet, strictMode)
	s.editConfig(func(text string) string { return withEndpoint(t, text) })
	s.setInput("release", "v2")
	s.awaitRelease("v2", 2)
	s.settle()

	old := s.pods.active(proxyName)
	leader := s.awaitLeader(nil)
	published := s.publication()
	untouched := withoutNoop(s.snapshots(old))
	began := time.Now()
	restore := s.editConfig(func(text string) string { return text + "{{ .noSuchValue }}\n" })
	s.awaitReported(renderFailure{kind: "outage", reason: "RenderFailed", names: []string{"noSuchValue"}})
	s.scale(proxyDeployment, 3)
	third := s.awaitNewProxy(old)
	ready := s.awaitServing(third, "v2")
	recordTiming(t, "render broken → third proxy Ready, same leader", ready.Sub(began))
	if now := s.awaitLeader(nil); now.UID != leader.UID {
		t.Fatalf("the leader changed to %s, want %s", now.Name, leader.Name)
	}
	// The leader used its own output, not a checkpoint, so the gauge stays at 0.
	if err := s.wantSample(t.Context(), leader, gauge+" 0"); err != nil {
		t.Error(err)
	}
	s.awaitAllOnIntent()
	if diff := cmp.Diff(untouched, withoutNoop(s.snapshots(old))); diff != "" {
		t.Errorf("configured pods changed (-before +after):\n%s", diff)
	}
	if diff := cmp.Diff(published.Pointers, s.publication().Pointers); diff != "" {
		t.Errorf("the pointers changed (-before +after):\n%s", diff)
	}

	s.deletePod(leader, new(int64))
	next := s.awaitLeader(leader)
	fourth := s.killDuringRecovery(next, old[0])
	recovered := []*corev1.Pod{third, fourth}
	s.awaitEvent(eventActive, s.intendedChecksum(), "noSuchValue")

	began = time.Now()
	restore()
	s.awaitRelease("v2", 4)
	s.settle()
	s.await("no controller reports a checkpoint in use", func(ctx context.Context) error {
		if err := s.wantSample(ctx, next, gauge+" 0"); err != nil {
			return err
		}
		return s.wantActive(ctx, "")
	})
	recordTiming(t, "repaired → normal", time.Since(began))
	s.checkEndpointChange(recovered)
}

// killDuringRecovery kills HAProxy in a configured pod and scales to four proxies while the leader
// cannot render. Both the restarted pod and the new pod must serve.
func (s *scenario) killDuringRecovery(leader, victim *corev1.Pod) (fourth *corev1.Pod) {
	s.t.Helper()
	before := s.pods.active(proxyName)
	killed := time.Now()
	s.signal(victim, "haproxy", syscall.SIGKILL)
	s.scale(proxyDeployment, 4)
	fourth = s.awaitNewProxy(before)
	recordTiming(s.t, "HAProxy killed, scaled up → new proxy Ready", s.awaitServing(fourth, "v2").Sub(killed))
	took := s.await("the pod whose HAProxy was killed serves again", func(ctx context.Context) error { return s.wantServing(ctx, victim, "v2") })
	recordTiming(s.t, "  new proxy Ready → restarted proxy serves", took)
	s.await("the HAProxy container was restarted", func(context.Context) error {
		for _, pod := range s.pods.active(proxyName) {
			if pod.UID == victim.UID && owncluster.ContainerStatus(pod, "haproxy").RestartCount == 1 && owncluster.IsReady(pod) {
				return nil
			}
		}
		return fmt.Errorf("pod %s is not Ready, or its HAProxy container has not restarted", victim.Name)
	})
	s.awaitAllOnIntent()
	if err := s.wantSample(s.t.Context(), leader, gauge+" 1"); err != nil {
		s.t.Error(err)
	}
	return fourth
}

func (s *scenario) awaitAllOnIntent() {
	s.t.Helper()
	s.await("every proxy runs the intended output", func(ctx context.Context) error {
		intent, err := s.intent(ctx)
		if err != nil {
			return err
		}
		return s.wantAllOn(ctx, intent.Checksum, s.pods.active(proxyName))
	})
}

// checkEndpointChange changes a server address and checks that the recovered pods apply it at
// runtime, without a reload.
func (s *scenario) checkEndpointChange(recovered []*corev1.Pod) {
	s.t.Helper()
	before := s.snapshots(recovered)
	outputBefore := s.intendedChecksum()
	began := time.Now()
	s.setInput("endpoint", "192.0.2.2")
	s.await("the intent has the new endpoint", func(ctx context.Context) error {
		intent, err := s.intent(ctx)
		if err == nil && intent.Checksum == outputBefore {
			err = fmt.Errorf("the intent still names %s", outputBefore)
		}
		if err != nil {
			return err
		}
		return s.wantAllOn(ctx, intent.Checksum, recovered)
	})
	recordTiming(s.t, "endpoint changed → recovered proxies have it", time.Since(began))
	after := s.snapshots(recovered)
	for name, was := range before {
		is := after[name]
		if is.Applied == was.Applied {
			s.t.Errorf("pod %s: applied plan is still %s", name, is.Applied)
		}
		if is.WorkerStart != was.WorkerStart || is.WorkerPID != was.WorkerPID {
			s.t.Errorf("pod %s: worker is PID %d started at %d, want the unchanged PID %d started at %d", name, is.WorkerPID, is.WorkerStart, was.WorkerPID, was.WorkerStart)
		}
		reloads := "holdfast_agent_reloads_total"
		if diff := cmp.Diff(owncluster.Samples(was.Applies, reloads), owncluster.Samples(is.Applies, reloads)); diff != "" {
			s.t.Errorf("pod %s: reload counters (-before +after):\n%s", name, diff)
		}
	}
}

// withEndpoint makes the template's backend take its address from endpointSnippet.
func withEndpoint(t *testing.T, text string) string {
	t.Helper()
	const fixed = `"address" "192.0.2.1"`
	changed := strings.Replace(text, fixed, `"address" (include "endpoint" . | trim)`, 1)
	if changed == text {
		t.Fatalf("the template does not contain %s", fixed)
	}
	return changed
}

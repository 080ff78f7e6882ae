//go:build integration

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// proxySnapshot is the state of a proxy pod that must not change unless an output is applied to
// it.
type proxySnapshot struct {
	Applied, Running string
	WorkerStart      int64
	WorkerPID        int64
	// Applies holds the metric lines of the agent's apply and reload counters.
	Applies string
}

// agentState queries a pod's agent, as a controller does.
func (s *scenario) agentState(ctx context.Context, pod *corev1.Pod) (*api.State, error) {
	return s.agents.State(ctx, s.target(pod, string(s.template.UID)), client.StateOptions{WithoutPlan: true})
}

// snapshots returns a snapshot of each pod, keyed by pod name.
func (s *scenario) snapshots(pods []*corev1.Pod) map[string]proxySnapshot {
	s.t.Helper()
	found := make(map[string]proxySnapshot, len(pods))
	for _, pod := range pods {
		state, err := s.agentState(s.t.Context(), pod)
		if err != nil {
			s.t.Fatal(err)
		}
		metrics, err := get(s.t.Context(), http.DefaultClient, "http://"+net.JoinHostPort(pod.Status.PodIP, "9445")+"/metrics")
		if err != nil {
			s.t.Fatal(err)
		}
		found[pod.Name] = proxySnapshot{
			Applied: state.AppliedPlanID, Running: state.RunningPlanID,
			WorkerStart: state.HAProxy.WorkerStartTimeUnixMicros, WorkerPID: state.HAProxy.WorkerPID,
			Applies: owncluster.Samples(metrics, "holdfast_agent_apply_total", "holdfast_agent_apply_rejected_total", "holdfast_agent_reloads_total"),
		}
	}
	return found
}

// withoutNoop removes the counter of no-op applies from the snapshots.
func withoutNoop(snapshots map[string]proxySnapshot) map[string]proxySnapshot {
	kept := make(map[string]proxySnapshot, len(snapshots))
	for name, a := range snapshots {
		var lines []string
		for line := range strings.Lines(a.Applies) {
			if !strings.Contains(line, `mode="noop"`) {
				lines = append(lines, line)
			}
		}
		a.Applies = strings.Join(lines, "")
		kept[name] = a
	}
	return kept
}

// get requests a URL for host X. Unless the client has a timeout, it waits for five seconds.
func get(ctx context.Context, httpClient *http.Client, url string) (string, error) {
	if httpClient.Timeout == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
	}
	return owncluster.GetOK(ctx, httpClient.Do, url, hostX)
}

// wantServing returns an error unless the pod serves the given release for host X over TLS.
func (s *scenario) wantServing(ctx context.Context, pod *corev1.Pod, release string) error {
	body, err := get(ctx, s.web, "https://"+net.JoinHostPort(pod.Status.PodIP, "8443")+"/")
	if err != nil {
		return fmt.Errorf("pod %s: %w", pod.Name, err)
	}
	if want := "host X, release " + release; body != want {
		return fmt.Errorf("pod %s responded with %q, want %q", pod.Name, body, want)
	}
	return nil
}

// awaitRelease waits until the given number of proxies are Ready and all of them serve the
// release.
func (s *scenario) awaitRelease(release string, replicas int) time.Duration {
	s.t.Helper()
	return s.await("every proxy serves release "+release, func(ctx context.Context) error {
		if err := s.pods.allReady(proxyName, replicas); err != nil {
			return err
		}
		var problems []error
		for _, pod := range s.pods.named(proxyName) {
			problems = append(problems, s.wantServing(ctx, pod, release))
		}
		return errors.Join(problems...)
	})
}

// awaitNewProxy waits for exactly one proxy pod that is not in before and has an IP address.
func (s *scenario) awaitNewProxy(before []*corev1.Pod) *corev1.Pod {
	s.t.Helper()
	var found *corev1.Pod
	s.await("there is a new proxy", func(context.Context) error {
		added := s.pods.added(proxyName, before)
		if len(added) != 1 || added[0].Status.PodIP == "" {
			return fmt.Errorf("%d new proxies, want one with an address", len(added))
		}
		found = added[0]
		return nil
	})
	return found
}

// awaitServing waits until the pod is Ready and serves the release. It returns the time at which
// the pod became Ready.
func (s *scenario) awaitServing(pod *corev1.Pod, release string) time.Time {
	s.t.Helper()
	s.await("new proxy "+pod.Name+" is Ready and serves host X", func(ctx context.Context) error {
		if _, ready := s.pods.times(pod.UID); ready.IsZero() {
			return errors.New("the pod is not Ready")
		}
		return s.wantServing(ctx, pod, release)
	})
	_, ready := s.pods.times(pod.UID)
	return ready
}

// wantUntouchedBootstrap checks that the pod is still a bootstrap pod: it has no applied plan and
// was never Ready.
func (s *scenario) wantUntouchedBootstrap(pod *corev1.Pod) {
	s.t.Helper()
	state, err := s.agentState(s.t.Context(), pod)
	if err != nil {
		s.t.Fatal(err)
	}
	if !state.IsBootstrap() || state.AppliedPlanID != "" {
		s.t.Errorf("pod %s: phase %s, applied plan %q, want a bootstrap pod without one", pod.Name, state.Phase, state.AppliedPlanID)
	}
	if _, ready := s.pods.times(pod.UID); !ready.IsZero() {
		s.t.Errorf("pod %s became Ready", pod.Name)
	}
}

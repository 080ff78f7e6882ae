package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// hangWebhook delays every write, like an admission webhook with failurePolicy: Ignore that does
// not respond. The API server adds some time of its own.
func (in *installation) hangWebhook(timeout time.Duration) {
	in.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
		if !c.Writes() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(timeout + 50*time.Millisecond):
			return nil
		}
	}})
}

// See kubernetes/kubernetes #90217.
func TestWebhook_FiveSecondTimeoutStopsNothing(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setEndpoint("10.0.0.1")
		s.restart()
		s.hangWebhook(5 * time.Second)
		s.setEndpoint("10.0.0.2")
		fresh := s.addPod()
		pass(20 * time.Second)
		s.expectServed("10.0.0.2")
		if !fresh.serves("10.0.0.2") {
			t.Error("a new pod was not started")
		}

		s.restart(func() { s.setEndpoint("10.0.0.3") })
		pass(time.Minute)
		s.expectServed("10.0.0.3")
		if got := s.warnings(reasonNoLeader); len(got) > 0 {
			t.Errorf("events %q, want none", got)
		}

		pass(2 * time.Minute)
		s.spec = broken()
		s.restart(func() { fresh = s.addPod() })
		pass(time.Minute)
		if !fresh.serves("10.0.0.3") {
			t.Error("a new pod was not started from the checkpoint")
		}
	})
}

func TestWebhook_LongTimeoutIsNamedAsCause(t *testing.T) {
	effort.SkipIfShort(t)
	for _, timeout := range []time.Duration{8 * time.Second, 10 * time.Second, 30 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.restart()
				s.start("follower")
				s.hangWebhook(timeout)
				if timeout < 10*time.Second {
					s.restart() // a leader can still renew its Lease, but no term can start
				}
				s.setEndpoint("10.0.0.2")
				pass(10 * timeout)
				for range 20 {
					s.expectCondition(v1alpha1.ConditionLeaderElected, "False", "admission webhook")
					pass(20 * time.Second)
				}
				if got := s.warnings(reasonNoLeader); len(got) == 0 || len(got) > 4 || !strings.Contains(got[0], "admission webhook") {
					t.Errorf("events %q, want a few that name the cause", got)
				}
				s.server.Hooks(fakeapi.Hooks{})
				pass(3 * time.Minute)
				s.expectServed("10.0.0.2")
				s.expectCondition(v1alpha1.ConditionLeaderElected, "True")
			})
		})
	}
}

package controller_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// hangWebhook delays every write, like an admission webhook with failurePolicy: Ignore that does
// not respond. The API server adds some time of its own.
func hangWebhook(in *Installation, timeout time.Duration) {
	in.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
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
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		hangWebhook(s.Installation, 5*time.Second)
		s.SetEndpoint("10.0.0.2")
		fresh := s.AddPod()
		Pass(20 * time.Second)
		s.ExpectServed("10.0.0.2")
		if !fresh.Serves("10.0.0.2") {
			t.Error("a new pod was not started")
		}

		s.Restart(func() { s.SetEndpoint("10.0.0.3") })
		Pass(time.Minute)
		s.ExpectServed("10.0.0.3")
		if got := s.Warnings(controller.ReasonNoLeader); len(got) > 0 {
			t.Errorf("events %q, want none", got)
		}

		Pass(2 * time.Minute)
		s.Spec = Broken()
		s.Restart(func() { fresh = s.AddPod() })
		Pass(time.Minute)
		if !fresh.Serves("10.0.0.3") {
			t.Error("a new pod was not started from the checkpoint")
		}
	})
}

func TestWebhook_LongTimeoutIsNamedAsCause(t *testing.T) {
	effort.SkipIfShort(t)
	for _, timeout := range []time.Duration{8 * time.Second, 10 * time.Second, 30 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.Restart()
				s.Start("follower")
				hangWebhook(s.Installation, timeout)
				if timeout < 10*time.Second {
					s.Restart() // a leader can still renew its Lease, but no term can start
				}
				s.SetEndpoint("10.0.0.2")
				Pass(10 * timeout)
				for range 20 {
					s.ExpectCondition(v1alpha1.ConditionLeaderElected, "False", "admission webhook")
					Pass(20 * time.Second)
				}
				if got := s.Warnings(controller.ReasonNoLeader); len(got) == 0 || len(got) > 4 || !strings.Contains(got[0], "admission webhook") {
					t.Errorf("events %q, want a few that name the cause", got)
				}
				s.Server.Hooks(fakeapi.Hooks{})
				Pass(3 * time.Minute)
				s.ExpectServed("10.0.0.2")
				s.ExpectCondition(v1alpha1.ConditionLeaderElected, "True")
			})
		})
	}
}

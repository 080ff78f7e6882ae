package fleet

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func TestDeploy_MissingEndpointsAreRetriedAndSayNothingAboutOutput(t *testing.T) {
	env := newEnvWithPods(t, "a")
	env.withoutSender.Store(true)
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "one"))
		env.advanceTime(5 * time.Minute)
		if r := env.lastReport(); r.Rejected || r.Failures < 3 || r.Failures > 12 || !strings.Contains(r.Entry.LastError, "no sender") {
			t.Errorf("report = %+v, want the error with a few failures, and no rejection", r)
		}
		if r := f.Results()[0]; r.Answered != 0 || r.Rejected != 0 {
			t.Errorf("result = %+v, want no answer", r)
		}
		env.withoutSender.Store(false)
		env.advanceTime(EndpointsRetryDelay)
		if r := env.lastReport(); !r.Receipt {
			t.Errorf("report = %+v, want a receipt", r)
		}
	})
}

func TestCanary_DoesNotStartWithoutEndpoints(t *testing.T) {
	const cause = "no sender"
	env := newEnvWithPods(t, "a")
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "one"))
		env.advanceTime(time.Second)
		f.Results()

		env.withoutSender.Store(true)
		f.StartCanary(Canary{Pod: env.agent("a").pod, Output: rendered(t, 2, "two")})
		env.advanceTime(time.Second)
		if r, _ := f.CanaryResult(); r.Outcome != fencing.CanaryNotStarted || !strings.Contains(r.Detail, cause) {
			t.Errorf("result = %+v, want a canary that did not start because of %q", r, cause)
		}
		if events := env.recordedEvents(); len(events) != 1 || !strings.Contains(events[0], cause) {
			t.Errorf("events = %q, want one about %q", events, cause)
		}
	})
}

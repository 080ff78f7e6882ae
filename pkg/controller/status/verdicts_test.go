package status

import (
	"fmt"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

func TestReadiness_NeedsNoPodIfNoneIsDesired(t *testing.T) {
	accepted := fleetstatus.True(fleetstatus.ReasonReady, "")
	for name, tc := range map[string]struct {
		readiness
		inUse fleetstatus.Verdict
		want  string
	}{
		"pods are desired":      {readiness{}, accepted, "False NoReadyProxy"},
		"scaled to zero":        {readiness{scaledToZero: true}, accepted, "True ScaledToZero"},
		"no pod for the canary": {readiness{scaledToZero: true, awaitsCanaryPod: true}, fleetstatus.Unknown(fleetstatus.ReasonProgressing, ""), "True ScaledToZero"},
		"rejected":              {readiness{scaledToZero: true}, fleetstatus.False("CheckFailed", ""), "False CheckFailed"},
	} {
		tc.report = &fleetstatus.LeaderReport{Rendering: accepted, Serving: fleetstatus.Serving(nil), InUse: tc.inUse}
		if got := tc.ready(); fmt.Sprint(got.Status, " ", got.Reason) != tc.want {
			t.Errorf("%s: Ready = %+v, want %s", name, got, tc.want)
		}
	}
}

// After an upgrade, the controller may be unable to render the template that the proxies still run.
func TestInUse_CanaryDoesNotInheritFailureOfPreviousTemplate(t *testing.T) {
	for _, phase := range []queue.CanaryPhase{queue.CanaryWaiting, queue.CanaryRunning} {
		s := State{QueueReport: queue.QueueReport{Blocked: &build.Failure{Reason: "TemplateOutdated"}, CanaryPhase: phase, Canary: &fencing.CanaryRecord{}}}
		if got := s.inUse(0); got.Reason != fleetstatus.ReasonProgressing {
			t.Errorf("phase %d: InUse = %+v, want Progressing", phase, got)
		}
	}
}

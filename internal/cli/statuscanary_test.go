package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const rejection = `Generation 2 was rejected by its canary on pod proxy-0: probe "ready" failed`

func (e *fixture) setCanary(c *fencing.Canary) {
	intent := convert.RetainedLease(e.retained).Intent.Intent
	intent.SetCanary(c)
	e.retained = convert.WithIntent(e.retained, intent)
}

// startCanary changes the template and starts its canary.
func (e *fixture) startCanary() {
	e.template.Generation++
	e.setCanary(&fencing.Canary{Generation: e.template.Generation, PodName: "proxy-0", Since: created.Add(time.Minute)})
}

// rejectCanary changes the template and rejects it.
func (e *fixture) rejectCanary() {
	e.template.Generation++
	c := &fencing.Canary{Generation: e.template.Generation, PodName: "proxy-0", Since: created.Add(-time.Second), Reason: fencing.CanaryProbeFailed, Probe: "ready"}
	e.setCanary(c)
	e.report.Generation = e.template.Generation
	e.report.InUse = fleetstatus.False(checkpoint.ReasonCanaryFailed, "%s", c.Describe()+" (status 503). Fix the template or its probes, or repeat the canary without probes: "+
		v1alpha1.OverrideCommand(e.template, "2-abc"))
	e.template.Status.Override = "2-abc"
}

func TestWriteHTML_ListsEachCanaryOnce(t *testing.T) {
	e := newFleet(t)
	check := func(entries ...string) {
		t.Helper()
		_, text := pageOf(t, statusFrom(t, e.yaml(t), created.Add(time.Hour)))
		for _, entry := range entries {
			if n := strings.Count(text, entry); n != 1 {
				t.Errorf("the page has %q %d times, want once:\n%s", entry, n, text)
			}
		}
	}
	e.rejectCanary()
	check("CanaryFailed " + rejection)
	e.startCanary()
	check("canary Running", "CanaryFailed "+rejection, "Canary Generation 3 is being tested on pod proxy-0")
}

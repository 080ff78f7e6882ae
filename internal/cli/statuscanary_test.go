package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const rejection = `Generation 2 was rejected by its canary on pod proxy-0: probe "ready" failed`

func (e *fixture) setCanary(c *fencing.Canary) {
	intent := convert.RetainedLease(e.retained).Intent.Intent
	intent.SetCanary(c)
	e.retained = convert.WithIntent(e.retained, intent)
}

// setValidated sets the Validated condition for the template's current generation.
func (e *fixture) setValidated(status metav1.ConditionStatus, reason, message string) {
	e.setCondition(v1alpha1.ConditionValidated, status, reason, message)
	e.template.Status.Conditions[len(e.template.Status.Conditions)-1].ObservedGeneration = e.template.Generation
}

// startCanary changes the template and starts its canary.
func (e *fixture) startCanary() {
	e.template.Generation++
	e.setCanary(&fencing.Canary{Generation: e.template.Generation, PodName: "proxy-0", Since: created.Add(time.Minute)})
	e.setCondition(v1alpha1.ConditionCanaryPassed, metav1.ConditionUnknown, "Running", "")
}

// rejectCanary changes the template and rejects it.
func (e *fixture) rejectCanary(reason fencing.CanaryReason) {
	e.template.Generation++
	c := &fencing.Canary{Generation: e.template.Generation, PodName: "proxy-0", Since: created.Add(-time.Second), Reason: reason, Probe: "ready"}
	e.setCanary(c)
	e.setValidated(metav1.ConditionFalse, "CanaryFailed", c.Describe()+" (status 503). Fix the template or its probes, or repeat the canary without probes: "+
		v1alpha1.OverrideCommand(e.template, "2-abc"))
	e.template.Status.Override = "2-abc"
	e.setCondition(v1alpha1.ConditionCanaryPassed, metav1.ConditionFalse, "CanaryFailed", c.Describe())
	e.setCondition(v1alpha1.ConditionUsingLastKnownGood, metav1.ConditionTrue, "UsingLastKnownGood", "Using template.")
}

func newCanaryFixture(t *testing.T) *fixture {
	t.Helper()
	e := newFixture(t)
	e.template.Generation = 1
	e.addProxy("proxy-0", corev1.ConditionTrue)
	e.setValidated(metav1.ConditionTrue, "Accepted", "")
	return e
}

func TestStatus_ShowsCanary(t *testing.T) {
	reject := func(e *fixture) { e.rejectCanary(fencing.CanaryProbeFailed) }
	tests := []struct {
		name  string
		edit  func(e *fixture)
		texts []string
	}{
		{"waiting", func(e *fixture) {
			e.template.Generation++
			e.setCondition(v1alpha1.ConditionCanaryPassed, metav1.ConditionUnknown, "Waiting", "No pod is available")
		}, []string{"configuration: PENDING", "canary WAITING for 60m", "No pod is available"}},
		{"running", (*fixture).startCanary, []string{"configuration: PENDING", "canary RUNNING for 59m", "Generation 2 is being tested on pod proxy-0", "!Fix"}},
		{"rejected", reject, []string{
			"configuration: PARTLY", "start: YES, from last known good inputs\n", "canary REJECTED", rejection + " (status 503) do",
			"Fix the template or its probes", "updated with the previous template", "override=2-abc\n", "!NOT IN USE",
		}},
		{"rejected in strict mode", func(e *fixture) {
			reject(e)
			e.setCondition(v1alpha1.ConditionUsingLastKnownGood, metav1.ConditionFalse, "Current", "")
		}, []string{"configuration: NO", rejection, "are not updated"}},
		{"HAProxy did not load the output", func(e *fixture) { e.rejectCanary(fencing.CanaryLoadFailed) }, []string{"did not load it", "logs of the pod"}},
		{"no result", func(e *fixture) { e.rejectCanary(fencing.CanaryNoResult) }, []string{"result is unknown", "Check the pod for restarts"}},
		{"rejected before the template's status is written", func(e *fixture) {
			conditions := e.template.DeepCopy().Status.Conditions
			reject(e)
			e.template.Status.Conditions = conditions
		}, []string{"configuration: PARTLY", rejection}},
		{"a later generation has the same revision", func(e *fixture) {
			reject(e)
			e.template.Generation++
			e.setValidated(metav1.ConditionFalse, "CanaryFailed", rejection)
		}, []string{rejection, "override=2-abc\n"}},
		{"the fix is being tested", func(e *fixture) { reject(e); e.startCanary() }, []string{"configuration: PENDING", "!rejected", "!Fix", "!override="}},
		{"the fix has a typo", func(e *fixture) {
			reject(e)
			e.template.Generation++
			e.setValidated(metav1.ConditionFalse, "RenderFailed", "a typo")
			e.template.Status.Override = ""
		}, []string{"a typo", "!canary", "!override="}},
		{"the fix has passed", func(e *fixture) {
			reject(e)
			e.template.Generation = 3
			e.template.Status = v1alpha1.HAProxyTemplateConfigStatus{}
			e.setCanary(nil)
			e.setValidated(metav1.ConditionTrue, "Accepted", "")
		}, []string{"configuration: YES\n", "!canary"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newCanaryFixture(t)
			tc.edit(e)
			checkScreen(t, statusFrom(t, e.yaml(t), created.Add(time.Hour)), RecoverabilityYes, tc.texts)
		})
	}
}

func TestStatus_ShowsCanaryWithoutTemplate(t *testing.T) {
	e := newCanaryFixture(t)
	e.rejectCanary(fencing.CanaryProbeFailed)
	report := mustVerify(t, e.yaml(t))
	report.input = &Input{} // the user can only read the views
	status := NewStatus(report)
	checkScreen(t, status, RecoverabilityYes, []string{"configuration: PARTLY", rejection, "an override is possible"})

	var out strings.Builder
	if err := status.Print(&out, "json"); err != nil {
		t.Fatal(err)
	}
	var got Status
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil {
		t.Fatal(err)
	}
	if c := got.Templates[0].Canary; c == nil || c.Pod != "proxy-0" || c.Probe != "ready" {
		t.Errorf("canary in JSON = %+v, want the pod and the probe", c)
	}
}

func TestHistory_ListsCanariesBetweenOutputs(t *testing.T) {
	e := newCanaryFixture(t)
	e.rejectCanary(fencing.CanaryProbeFailed)
	e.startCanary()
	histories, err := Histories(t.Context(), mustVerify(t, e.yaml(t)), "", false)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := PrintHistories(&out, histories, "table"); err != nil {
		t.Fatal(err)
	}
	var outcomes []string
	for line := range strings.Lines(out.String()) {
		if fields := strings.Fields(line); strings.HasPrefix(line, "  2026-") {
			outcomes = append(outcomes, fields[len(fields)-1])
		}
	}
	if diff := cmp.Diff([]string{"CanaryRunning", "Retained", "CanaryRejected", "Retained", "Acknowledged"}, outcomes); diff != "" {
		t.Errorf("outcomes (-want +got):\n%s", diff)
	}
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), rejection) {
		t.Errorf("the history does not name the pod and the probe:\n%s", out.String())
	}
}

func TestWriteHTML_ListsEachCanaryOnce(t *testing.T) {
	e := newCanaryFixture(t)
	check := func(entries ...string) {
		t.Helper()
		_, text := pageOf(t, statusFrom(t, e.yaml(t), created.Add(time.Hour)))
		for _, entry := range entries {
			if n := strings.Count(text, entry); n != 1 {
				t.Errorf("the page has %q %d times, want once:\n%s", entry, n, text)
			}
		}
	}
	e.rejectCanary(fencing.CanaryProbeFailed)
	check("canary REJECTED", "Canary failed "+rejection)
	e.startCanary()
	check("canary RUNNING", "Canary failed "+rejection, "Canary Generation 3 is being tested on pod proxy-0")
}

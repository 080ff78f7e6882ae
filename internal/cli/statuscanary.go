package cli

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// canaryWaiting means that no pod is available for a canary. The Lease has no record then, so
	// only the reason of the template's CanaryPassed condition reports it.
	canaryWaiting views.CanaryState = "Waiting"
	// reasonCanaryFailed is the reason of the template's Validated condition, and of an Event, for a
	// rejected revision.
	reasonCanaryFailed = string(checkpoint.ReasonCanaryFailed)
)

// readCanary fills in the canary of the newest template. template may be nil.
func (t *TemplateStatus) readCanary(intent *views.DeploymentIntent, template *unstructured.Unstructured) {
	t.Canary = intent.Status.Canary
	if template == nil {
		return
	}
	conditions := inventory.StoredConditions(template)
	generation := template.GetGeneration()
	passed := inventory.FindCondition(conditions, v1alpha1.ConditionCanaryPassed)
	validated := inventory.FindCondition(conditions, v1alpha1.ConditionValidated)
	switch {
	case passed.Reason == string(canaryWaiting):
		t.Canary = &views.Canary{State: canaryWaiting, Generation: generation, Since: passed.LastTransitionTime, Message: passed.Message}
	case t.Canary == nil || t.Canary.State != views.CanaryRejected:
	case t.Canary.Generation == generation, validated.Reason == reasonCanaryFailed && validated.ObservedGeneration == generation:
		t.Override = overrideCommand(template)
	default:
		t.Canary = nil // the template has changed since the rejection
	}
	if t.isCanaryInProgress() && validated.ObservedGeneration < generation {
		// The template under test may be the fix for the problem that Validated still reports.
		t.Blocked = slices.DeleteFunc(t.Blocked, func(c metav1.Condition) bool { return c.Type == v1alpha1.ConditionValidated })
		t.Override = ""
	}
}

func (t *TemplateStatus) isCanaryInProgress() bool {
	return t.Canary != nil && t.Canary.State != views.CanaryRejected
}

// addCanary adds the canary of the newest template, and advice if it needs attention.
func (t *TemplateStatus) addCanary(s *screen) {
	c := t.Canary
	if c == nil {
		return
	}
	message := c.Message
	if validated := inventory.FindCondition(t.Blocked, v1alpha1.ConditionValidated); quotes(validated.Message, message) {
		// The Validated message also has the probe's error, so prefer it. Cut off its advice, which
		// is printed in separate rows.
		message, _, _ = strings.Cut(validated.Message, ". Fix the template")
	}
	s.add("canary", "%s %s", strings.ToUpper(string(c.State)), s.since(c.Since.Time))
	s.add("why", "%s", abbreviate(message))
	switch c.State {
	case views.CanaryRunning:
	case canaryWaiting:
		s.add("do", "If this lasts, check that the proxy pods run and that their agents respond.")
	default:
		t.addCanaryRemedy(s)
	}
}

func (t *TemplateStatus) addCanaryRemedy(s *screen) {
	remedy := "Fix the template or its probes."
	switch fencing.CanaryReason(t.Canary.Reason) {
	case fencing.CanaryLoadFailed:
		remedy = "Fix the template. The logs of the pod give the cause."
	case fencing.CanaryNoResult:
		remedy = "Check the pod for restarts, then change the template to start a new canary."
	}
	switch {
	case t.Frozen:
		remedy += untilThen
	case t.LastKnownGood != "":
		remedy += " Until then, routes and endpoints are updated with the previous template."
	}
	if t.Override == "" {
		s.add("do", "%s The template's Validated condition shows whether an override is possible.", remedy)
		return
	}
	s.add("do", "%s To repeat the canary without its probes, at the risk of stopping all proxies, run:", remedy)
	s.run(t.Override)
}

// canariesOf returns the running canary, if there is one, followed by the last rejected ones.
func canariesOf(intent *views.DeploymentIntent) []views.Canary {
	if c := intent.Status.Canary; c != nil && c.State == views.CanaryRunning {
		return append([]views.Canary{*c}, intent.Status.RejectedCanaries...)
	}
	return intent.Status.RejectedCanaries
}

package cli

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Reasons of HAPTIC's Validated condition. That condition reports whether the template was loaded.
// Unlike Holdfast's Validated condition, it does not report render failures.
const (
	hapticValidationSucceeded = "ValidationSucceeded"
	// hapticConfigInvalid means that the running leader continues with the previous template.
	hapticConfigInvalid = "ConfigInvalid"
	// hapticLoadGateFailed means that no new controller can start.
	hapticLoadGateFailed = "LoadGateFailed"
	// hapticValidationFailed means that HAProxy rejected an output.
	hapticValidationFailed = "HAProxyValidationFailed"
	hapticInconclusive     = "ValidationInconclusive"
)

// isManagedByHAPTIC reports whether HAPTIC, and not Holdfast, manages a fleet. template may be nil.
func isManagedByHAPTIC(intent *views.DeploymentIntent, template *unstructured.Unstructured) bool {
	switch reason := inventory.FindCondition(inventory.StoredConditions(template), v1alpha1.ConditionValidated).Reason; reason {
	case hapticValidationSucceeded, hapticConfigInvalid, hapticLoadGateFailed, hapticValidationFailed, hapticInconclusive:
		return true
	default:
		if _, isHoldfastReason := conditionTexts[reason]; isHoldfastReason {
			return false
		}
	}
	reasonOf := func(conditionType string) checkpoint.Reason {
		return checkpoint.Reason(inventory.FindCondition(intent.Status.Conditions, conditionType).Reason)
	}
	// Only Holdfast marks its checkpoints, rehearses, and records its inputs.
	foreignCheckpoint := !slices.Contains([]checkpoint.Reason{checkpoint.ReasonOwnController, checkpoint.ReasonCheckpointMissing}, reasonOf(views.ConditionLoadable))
	return reasonOf(views.ConditionActive) == checkpoint.ReasonNotRecorded ||
		foreignCheckpoint && reasonOf(views.ConditionRehearsed) == checkpoint.ReasonNotRehearsed && reasonOf(views.ConditionUsingLastKnownGood) == ""
}

// currentRecoveryEvent returns HAPTIC's newest event about a recovery, or nil. HAPTIC emits no
// event when rendering works again, so an event is considered current until a newer checkpoint
// exists.
func (in *Input) currentRecoveryEvent(intent *views.DeploymentIntent, checkpoints []*views.RetainedCheckpoint) (newest *corev1.Event) {
	for _, e := range objectsOf[*corev1.Event](in, intent.Namespace) {
		about := &e.InvolvedObject
		if about.Kind == v1alpha1.KindTemplateConfig && about.Name == intent.Name && (about.UID == "" || about.UID == intent.Status.Template.UID) &&
			(e.Reason == selection.EventActive || e.Reason == selection.EventUnavailable) && (newest == nil || lastSeen(e).After(lastSeen(newest))) {
			newest = e
		}
	}
	if newest != nil && slices.ContainsFunc(checkpoints, func(c *views.RetainedCheckpoint) bool { return c.CreationTimestamp.After(lastSeen(newest)) }) {
		return nil
	}
	return newest
}

// lastSeen returns when an event last occurred. The two Event APIs use different fields.
func lastSeen(e *corev1.Event) time.Time {
	times := []time.Time{e.FirstTimestamp.Time, e.LastTimestamp.Time, e.EventTime.Time}
	if e.Series != nil {
		times = append(times, e.Series.LastObservedTime.Time)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// readHAPTIC fills in what HAPTIC reports. template and event may be nil.
func (t *TemplateStatus) readHAPTIC(template *unstructured.Unstructured, event *corev1.Event) {
	switch validated := inventory.FindCondition(inventory.StoredConditions(template), v1alpha1.ConditionValidated); {
	case validated.Status == metav1.ConditionTrue:
		t.Source = SourceFreshRender
	case validated.Reason == hapticConfigInvalid:
		t.Source = SourceLastKnownGood
		t.addReservation("a controller that restarts may be unable to load the newest template")
	case validated.Reason == hapticLoadGateFailed:
		t.Source = SourceLastKnownGood
		t.addCause(RecoverabilityNo, Cause{hapticLoadGateFailed, "no new controller can start, so pods start only while a running controller leads"})
	case validated.Reason == hapticValidationFailed:
		t.Source = SourceLastOutput
		t.Frozen = true
	}
	if event == nil {
		return
	}

	// HAPTIC emits both events only while rendering fails.
	t.Source = SourceCheckpoint
	t.Frozen = true
	t.Active = event.Reason == selection.EventActive
	t.RecoveryEvent = fmt.Sprintf("at %s, and no checkpoint was stored since: %s", lastSeen(event).UTC().Format(screenTime), event.Message)
	if t.Active {
		return
	}
	cause := Cause{event.Reason, "HAPTIC refused to start pods from the checkpoint"}
	if t.Proxies.Ready > 0 && len(t.Proxies.NotReady) == 0 {
		cause.Message += ". No pod is waiting now, so the cause may be gone"
		t.addCause(RecoverabilityUnknown, cause)
		return
	}
	t.addCause(RecoverabilityNo, cause)
}

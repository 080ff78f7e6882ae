package recorder

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// describePin returns the record of a pin, or of its removal if pin is nil.
func describePin(now time.Time, pin *views.Pin) views.Change {
	if pin == nil {
		change := newChange(views.ChangeHealth, now, string(fleetstatus.ReasonAsExpected), "the fleet was resumed")
		change.Condition = &views.ChangedCondition{Type: record.ConditionPinned, Status: metav1.ConditionFalse}
		return change
	}

	summary := "the fleet was pinned to checkpoint " + pin.Value
	if pin.Value == v1alpha1.PinCurrent {
		summary = "the fleet was paused"
	}

	change := newChange(views.ChangeHealth, now, string(fleetstatus.ReasonPinned), summary)
	change.Condition = &views.ChangedCondition{Type: record.ConditionPinned, Status: metav1.ConditionTrue}
	if pin.Reason != "" {
		change.Message = "reason: " + clean(pin.Reason)
	}
	return change
}

func describeTerm(holder string, epoch int64) string {
	leader := cmp.Or(fencing.PodOf(holder), "an unnamed controller")
	if fencing.IsRecoveryHolder(holder) {
		leader = "the recovery controller " + leader
	}
	return fmt.Sprintf("%s is the leader, in epoch %d", leader, epoch)
}

// statements says what a condition means, both while it is True and while it is False.
var statements = map[string]struct{ ifTrue, ifFalse string }{
	views.ConditionRendering:   {"changes are deployed", "changes are not deployed"},
	views.ConditionServing:     {"the proxies are up to date", "the proxies are down or outdated"},
	views.ConditionRecoverable: {"the fleet is recoverable", "the fleet is not recoverable"},
}

// causes explains the common reasons of conditions and of a held template.
var causes = map[string]string{
	"TemplateInvalid":   "the newest template is invalid",
	"RenderFailed":      "the newest template fails to render",
	"CheckFailed":       "HAProxy rejects the configuration",
	"CanaryFailed":      "the newest template failed its canary",
	"WouldRemoveRoutes": "a change would remove too many routes",
	"NoLeader":          "no controller leads",
	"ReportMissing":     "the leader does not report",
	"InputUnavailable":  "the leader cannot load an input",
	"WatchesFailing":    "a resource cannot be watched",
	"NoReadyProxy":      "no proxy is Ready",
	"ProxiesOverdue":    "a proxy has not loaded the configuration",
	"EndpointsStale":    "a proxy has stale endpoints",
	"NoCheckpoint":      "its configuration has no checkpoint",
	"NotVerified":       "its checkpoint is not verified",
	"CheckpointDamaged": "its checkpoint is damaged",
	"PodsCannotStart":   "Kubernetes cannot start proxy pods",
}

// describeCondition returns a sentence about the new status of a condition of s, or of its Fallback.
func describeCondition(c metav1.Condition, s *views.DeploymentIntentStatus) string {
	switch {
	case c.Type == record.ConditionFallback:
		return describeFallback(c, s)
	case c.Status == metav1.ConditionTrue:
		return statements[c.Type].ifTrue + " again"
	case c.Status == metav1.ConditionFalse:
		return withCause(statements[c.Type].ifFalse, c.Reason)
	}
	return withCause("it is unknown whether "+statements[c.Type].ifTrue, c.Reason)
}

func describeFallback(c metav1.Condition, s *views.DeploymentIntentStatus) string {
	switch c.Reason {
	case string(views.SourceFreshRender):
		return "the fallback has ended, and the newest template is rendered"
	case string(views.SourceProvenInputs):
		return withCause("the last working template stays in use", heldTemplate(s).Reason)
	}

	const statement = "new proxies start from a checkpoint"
	if rendering := inventory.FindCondition(s.Conditions, views.ConditionRendering); rendering.Status == metav1.ConditionFalse {
		return withCause(statement, rendering.Reason)
	}
	return statement
}

// withCause adds a reason to a statement. The reason stays, because the troubleshooting guide lists it.
func withCause(statement, reason string) string {
	if cause := causes[reason]; cause != "" {
		statement += ", because " + cause
	}
	return statement + " (" + reason + ")"
}

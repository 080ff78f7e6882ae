package cli

import (
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// setRecoverability fills in the result from the conditions of the DeploymentIntent view.
func (t *TemplateStatus) setRecoverability(intent *views.DeploymentIntent) {
	recoverable := inventory.FindCondition(intent.Status.Conditions, views.ConditionRecoverable)
	rehearsed := inventory.FindCondition(intent.Status.Conditions, views.ConditionRehearsed)
	if rehearsed.Reason != "" && rehearsed.Reason != string(checkpoint.ReasonNotRehearsed) && rehearsed.Reason != string(checkpoint.ReasonNoLeader) {
		t.Rehearsed = &rehearsed.LastTransitionTime
	}
	if rehearsed.Reason == string(checkpoint.ReasonHAProxyDiffers) {
		t.HAProxy, _, _ = strings.Cut(rehearsed.Message, inventory.CaveatSeparator)
	}
	if recoverable.Status != metav1.ConditionTrue && rehearsed.Status == recoverable.Status && rehearsed.Reason == recoverable.Reason {
		recoverable = rehearsed // prefer the leader's original message
	}
	switch recoverable.Status {
	case metav1.ConditionTrue:
		t.Starts = RecoverabilityYes
		for _, message := range []string{recoverable.Message, rehearsed.Message} {
			if _, caveats, found := strings.Cut(message, inventory.CaveatSeparator); found {
				t.addReservation(caveats)
			}
		}
	case metav1.ConditionFalse:
		t.Starts = RecoverabilityNo
		t.Cause = Cause{recoverable.Reason, recoverable.Message}
		t.addOtherCauses(intent)
	default:
		t.Starts = RecoverabilityUnknown
		t.Cause = Cause{recoverable.Reason, recoverable.Message}
	}
}

func (t *TemplateStatus) addReservation(text string) {
	t.Reservations = strings.TrimPrefix(t.Reservations+inventory.CaveatSeparator+text, inventory.CaveatSeparator)
}

// missingCheckpointReasons say that the intended output has no complete checkpoint.
var missingCheckpointReasons = []checkpoint.Reason{
	checkpoint.ReasonNotCheckpointed, checkpoint.ReasonNotPromoted, checkpoint.ReasonNoCheckpoint, checkpoint.ReasonIntentOutranCheckpoint,
}

// addOtherCauses adds the unmet requirements that the Recoverable condition hides, because it
// reports only the first one.
func (t *TemplateStatus) addOtherCauses(intent *views.DeploymentIntent) {
	add := func(c metav1.Condition, reason checkpoint.Reason, sameAs ...checkpoint.Reason) {
		if c.Status == metav1.ConditionFalse && !slices.ContainsFunc(t.causes(), func(known Cause) bool {
			return known.is(reason) || known.is(sameAs...) || quotes(known.Message, c.Message)
		}) {
			t.OtherCauses = append(t.OtherCauses, Cause{string(reason), c.Message})
		}
	}
	conditions := intent.Status.Conditions
	if c := inventory.FindCondition(conditions, views.ConditionFenced); c.Reason == string(checkpoint.ReasonNoLeader) {
		add(c, checkpoint.ReasonNoLeader, checkpoint.ReasonTermRefused)
	}
	add(inventory.FindCondition(conditions, views.ConditionCheckpointed), checkpoint.ReasonNotCheckpointed,
		append([]checkpoint.Reason{checkpoint.ReasonNoIntent, checkpoint.ReasonCheckpointDamaged}, missingCheckpointReasons...)...)
	if t.Checkpoint != nil {
		add(conditionOf(t.Checkpoint, views.ConditionVerified), checkpoint.ReasonNotVerified, checkpoint.ReasonCheckpointDamaged)
		if t.Checkpoint.Status.Position != views.PositionUnpromoted { // the receipt is written just before the pointer
			add(conditionOf(t.Checkpoint, views.ConditionAcknowledged), checkpoint.ReasonNotAcknowledged, checkpoint.ReasonCheckpointUnacknowledged)
		}
	}
	if c := inventory.FindCondition(conditions, views.ConditionLoadable); c.Reason == string(checkpoint.ReasonPointerRefused) {
		add(c, checkpoint.ReasonNotLoadable, checkpoint.ReasonNotVerified, checkpoint.ReasonNotAcknowledged, checkpoint.ReasonCheckpointDamaged)
	} else {
		add(c, checkpoint.ReasonNotLoadable)
	}
}

// causes returns all causes, the main one first.
func (t *TemplateStatus) causes() []Cause {
	if t.Reason == "" {
		return nil
	}
	return append([]Cause{t.Cause}, t.OtherCauses...)
}

// addCause records an obstacle to recovery that the views do not report. It becomes the main cause
// if its result is worse than the current one: No replaces any other result, and Unknown replaces
// Yes and Pending.
func (t *TemplateStatus) addCause(result Recoverability, c Cause) {
	switch {
	case t.Starts == RecoverabilityYes, t.Starts == RecoverabilityPending:
		t.Starts = result
		t.Cause = c
	case t.Starts == RecoverabilityUnknown && result == RecoverabilityNo:
		t.OtherCauses = t.causes()
		t.Starts = result
		t.Cause = c
	default:
		t.OtherCauses = append(t.OtherCauses, c)
	}
}

func (c Cause) is(reasons ...checkpoint.Reason) bool {
	return slices.Contains(reasons, checkpoint.Reason(c.Reason))
}

// preventsEveryStart reports whether the cause also applies while rendering works.
func (c Cause) preventsEveryStart() bool {
	return c.is(checkpoint.ReasonReplicaFailure, checkpoint.ReasonQuotaExceeded, checkpoint.ReasonPodRejected, reasonNoReadyProxy)
}

const (
	// defaultPublishInterval is the default of spec.dataplane.configPublishInterval.
	defaultPublishInterval = 10 * time.Second
	// publishGrace is the time that pods and the publisher may take in addition to that interval.
	publishGrace = 10 * time.Second
)

// pendingWindow returns how long a deployed output may normally lack a checkpoint. template may be
// nil.
func pendingWindow(template *unstructured.Unstructured) time.Duration {
	if template != nil {
		text, _, _ := unstructured.NestedString(template.Object, "spec", "dataplane", "configPublishInterval")
		if interval, err := time.ParseDuration(text); err == nil {
			return interval + publishGrace
		}
	}
	return defaultPublishInterval + publishGrace
}

// timeOf returns the time that the input describes. For files, that is the last renewal of the
// template's leader election Lease. It is zero if it is unknown.
func (in *Input) timeOf(template *unstructured.Unstructured) time.Time {
	if in.now.IsZero() && template != nil {
		if l := in.leaderOf(template); l != nil {
			return convert.RenewedAt(in.objects[objectKey{inventory.KindLease, template.GetNamespace(), l.Lease}].object.(*coordinationv1.Lease))
		}
	}
	return in.now
}

// isCheckpointPending reports whether the only obstacle is a checkpoint that is not due yet.
func (t *TemplateStatus) isCheckpointPending(intent *views.DeploymentIntent, checkpoints []*views.RetainedCheckpoint, window time.Duration, now time.Time) bool {
	notStored := slices.ContainsFunc(t.Blocked, func(c metav1.Condition) bool { return c.Type == v1alpha1.ConditionRetained })
	if !t.is(missingCheckpointReasons...) || len(t.OtherCauses) > 0 || t.Frozen || notStored || t.Proxies.noneReady() ||
		intent.Status.Intent == nil || now.IsZero() {
		return false
	}
	if inventory.FindCondition(intent.Status.Conditions, views.ConditionRehearsed).Status == metav1.ConditionFalse {
		// The rehearsal failed, so the leader has already waited a whole window for a checkpoint.
		// That is normal only while outputs keep changing, so require a recently promoted
		// checkpoint.
		if !slices.ContainsFunc(checkpoints, func(c *views.RetainedCheckpoint) bool {
			return c.Status.Position != views.PositionUnpromoted && now.Sub(c.CreationTimestamp.Time) <= window
		}) {
			return false
		}
	}
	// Prefer the history, because the Leases are also written when the intent does not change.
	deployed := inventory.FindCondition(intent.Status.Conditions, views.ConditionCheckpointed).LastTransitionTime
	if history := intent.Status.History; len(history) > 0 && history[0].Checksum == intent.Status.Intent.Checksum {
		deployed = history[0].LastTime
	}
	return now.Sub(deployed.Time) <= window
}

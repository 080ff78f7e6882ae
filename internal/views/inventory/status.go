package inventory

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// checkpointState summarizes the conditions of a RetainedCheckpoint. isNew means that its publication is not overdue.
func checkpointState(conditions []metav1.Condition, isNew bool) (state views.CheckpointState, reason string) {
	verified := FindCondition(conditions, views.ConditionVerified)
	recoverable := FindCondition(conditions, views.ConditionRecoverable)
	acknowledged := FindCondition(conditions, views.ConditionAcknowledged)
	superseded := FindCondition(conditions, views.ConditionIntended).Reason == string(fleetstatus.ReasonNotIntended)

	isVerifying := verified.Reason == string(checkpoint.ReasonVerifying) || verified.Reason == string(checkpoint.ReasonUncommitted)
	isUnreadable := verified.Status == metav1.ConditionUnknown && !isVerifying

	// A rehearsal that found no checkpoint stands until the next one, which follows the promotion.
	awaitsRehearsal := recoverable.Reason == string(fleetstatus.ReasonNoCheckpoint)
	inProgress := isVerifying || meta.IsStatusConditionFalse(conditions, views.ConditionPromoted) || awaitsRehearsal

	switch {
	case verified.Status == metav1.ConditionFalse:
		return views.CheckpointDamaged, verified.Reason
	case recoverable.Status == metav1.ConditionTrue:
		return views.CheckpointRecoverable, ""
	case acknowledged.Status == metav1.ConditionFalse && meta.IsStatusConditionTrue(conditions, views.ConditionPromoted):
		// The checkpoint has lost its receipt, because a receipt is always written before the
		// pointer. The state Superseded would hide that damage.
		return views.CheckpointUnrecoverable, acknowledged.Reason
	case superseded && verified.Status == metav1.ConditionTrue:
		return views.CheckpointSuperseded, ""
	case isNew && inProgress && isUnreadable:
		return views.CheckpointUnknown, verified.Reason
	case isNew && inProgress:
		return views.CheckpointPending, ""
	case superseded:
		return views.CheckpointUnknown, verified.Reason
	case recoverable.Status == metav1.ConditionFalse:
		return views.CheckpointUnrecoverable, recoverable.Reason
	}
	return views.CheckpointUnknown, recoverable.Reason
}

// CheckpointFields returns the values that field selectors can match in a RetainedCheckpoint.
func CheckpointFields(v *views.RetainedCheckpoint) fields.Set {
	return fields.Set{
		views.FieldState:        string(v.Status.State),
		views.FieldStoredName:   v.Status.StoredName,
		views.FieldTemplateName: v.Status.Template.Name,
		views.FieldChecksum:     v.Status.Checksum,
		views.FieldVerified:     string(v.Status.Verified),
		views.FieldRecoverable:  string(v.Status.Recoverable),
	}
}

// IntentFields returns the values that field selectors can match in a DeploymentIntent.
func IntentFields(v *views.DeploymentIntent) fields.Set {
	return fields.Set{
		views.FieldRecovery:       string(v.Status.Recovery),
		views.FieldTemplateName:   v.Status.Template.Name,
		views.FieldIntentChecksum: ptr.Deref(v.Status.Intent, views.Intent{}).Checksum,
		views.FieldReady:          string(v.Status.Ready),
		views.FieldRecoverable:    string(v.Status.Recoverable),
	}
}

func statusOf(conditions []metav1.Condition, conditionType string) metav1.ConditionStatus {
	return FindCondition(conditions, conditionType).Status
}

// FindCondition returns the condition of the given type, or the zero value if there is none.
func FindCondition(conditions []metav1.Condition, conditionType string) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(conditions, conditionType), metav1.Condition{})
}

// StateOf returns the state of a checkpoint's verdict, derived from its Verified condition.
func StateOf(v *views.RetainedCheckpoint) checkpoint.State {
	switch FindCondition(v.Status.Conditions, views.ConditionVerified).Status {
	case metav1.ConditionTrue:
		return checkpoint.Verified
	case metav1.ConditionFalse:
		return checkpoint.Damaged
	}
	return checkpoint.Unknown
}

// CountUnverified returns the number of files in a checkpoint that are damaged or could not be
// verified.
func CountUnverified(v *views.RetainedCheckpoint) int {
	return countUnverified(v.Status.StoredFiles) + int(v.Status.OmittedUnverifiedFiles)
}

func countUnverified(files []views.ArtifactStatus) (count int) {
	for i := range files {
		if files[i].Verdict != views.FileVerified {
			count++
		}
	}
	return count
}

// CountFiles returns the number of stored files of a checkpoint, including those that the view omits.
func CountFiles(v *views.RetainedCheckpoint) int {
	return len(v.Status.StoredFiles) + int(v.Status.OmittedStoredFiles)
}

package inventory

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// wide is the priority of columns that are shown with "-o wide" alone.
const wide = 1

var (
	// The format lets kubectl add the resource.
	nameColumn = metav1.TableColumnDefinition{Name: "Name", Type: "string", Format: "name", Description: "Name of the object."}
	// Only tables have ages: an age in an object would change it all the time.
	ageColumn = metav1.TableColumnDefinition{Name: "Age", Type: "string", Description: "Time since the stored object was created."}
)

// CheckpointColumns are what tables show of RetainedCheckpoints.
var CheckpointColumns = []metav1.TableColumnDefinition{
	nameColumn,
	{Name: "Template", Type: "string", Description: "Template the checkpoint belongs to."},
	{Name: "Checksum", Type: "string", Description: "Content checksum over configuration and files."},
	{Name: "Position", Type: "string", Description: "Place in the template's pointer list."},
	{Name: "Verified", Type: "string", Description: "Whether every stored byte is what its names and checksums say."},
	{Name: "Recoverable", Type: "string", Description: "Whether recovery would select the checkpoint."},
	ageColumn,
	{Name: "Plan", Type: "string", Priority: wide, Description: "Plan the output declares."},
	{Name: "Evidence", Type: "string", Priority: wide, Description: "SHA-256 over everything that belongs to the output."},
	{Name: "Artifacts", Type: "string", Priority: wide, Description: "Files that verify, of all files."},
	{Name: "Reason", Type: "string", Priority: wide, Description: "Why the checkpoint verifies or not."},
	{Name: "Blocked", Type: "string", Priority: wide, Description: "Why recovery would not select the checkpoint."},
}

// CheckpointCells is a row of CheckpointColumns.
func CheckpointCells(v *views.RetainedCheckpoint, age string) []any {
	s := &v.Status
	verified, recoverable := Condition(s.Conditions, views.ConditionVerified), Condition(s.Conditions, views.ConditionRecoverable)
	artifacts := fmt.Sprintf("%d/%d", len(s.Artifacts)-Unverified(v), len(s.Artifacts))
	return []any{
		v.Name, s.Template.Name, s.Checksum, string(s.Position), string(verified.Status), string(recoverable.Status), age,
		s.PlanID, s.Evidence, artifacts, verified.Reason, recoverable.Reason,
	}
}

// IntentColumns are what tables show of DeploymentIntents.
var IntentColumns = []metav1.TableColumnDefinition{
	nameColumn,
	{Name: "Plan", Type: "string", Description: "Plan that the fleet is to run."},
	{Name: "Checksum", Type: "string", Description: "Content checksum of that output."},
	{Name: "Epoch", Type: "string", Description: "Term that recorded the intent."},
	{Name: "Checkpointed", Type: "string", Description: "Whether a stored checkpoint holds that output."},
	{Name: "Recoverable", Type: "string", Description: "Whether replacement pods could be served from that checkpoint."},
	{Name: "Active", Type: "string", Description: "Whether replacement pods are being served from it now."},
	ageColumn,
	{Name: "Holder", Type: "string", Priority: wide, Description: "Controller that recorded the intent."},
	{Name: "Checkpoint", Type: "string", Priority: wide, Description: "Stored checkpoint that the intent names."},
	{Name: "Reason", Type: "string", Priority: wide, Description: "Why recovery is possible or not."},
}

// IntentCells is a row of IntentColumns.
func IntentCells(v *views.DeploymentIntent, age string) []any {
	intent, epoch := views.Intent{}, any("")
	if v.Status.Intent != nil {
		intent, epoch = *v.Status.Intent, int64(v.Status.Intent.Epoch)
	}
	c := v.Status.Conditions
	return []any{
		v.Name, intent.PlanID, intent.Checksum, epoch,
		statusOf(c, views.ConditionCheckpointed), statusOf(c, views.ConditionRecoverable), statusOf(c, views.ConditionActive), age,
		intent.Holder, v.Status.Checkpoint, Condition(c, views.ConditionRecoverable).Reason,
	}
}

// CheckpointFields returns what RetainedCheckpoints can be selected by.
func CheckpointFields(v *views.RetainedCheckpoint) fields.Set {
	return fields.Set{
		views.FieldTemplateName: v.Status.Template.Name,
		views.FieldChecksum:     v.Status.Checksum,
		views.FieldVerified:     statusOf(v.Status.Conditions, views.ConditionVerified),
		views.FieldRecoverable:  statusOf(v.Status.Conditions, views.ConditionRecoverable),
	}
}

// IntentFields returns what DeploymentIntents can be selected by.
func IntentFields(v *views.DeploymentIntent) fields.Set {
	return fields.Set{
		views.FieldTemplateName: v.Status.Template.Name,
		views.FieldChecksum:     ptr.Deref(v.Status.Intent, views.Intent{}).Checksum,
		views.FieldRecoverable:  statusOf(v.Status.Conditions, views.ConditionRecoverable),
	}
}

func statusOf(conditions []metav1.Condition, conditionType string) string {
	return string(Condition(conditions, conditionType).Status)
}

// Condition is the one of a type, empty if there is none.
func Condition(conditions []metav1.Condition, conditionType string) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(conditions, conditionType), metav1.Condition{})
}

// StateOf is the state of a checkpoint's verdict.
func StateOf(v *views.RetainedCheckpoint) checkpoint.State {
	switch Condition(v.Status.Conditions, views.ConditionVerified).Status {
	case metav1.ConditionTrue:
		return checkpoint.Verified
	case metav1.ConditionFalse:
		return checkpoint.Damaged
	}
	return checkpoint.Unknown
}

// Unverified is how many files of a checkpoint do not verify.
func Unverified(v *views.RetainedCheckpoint) (count int) {
	for i := range v.Status.Artifacts {
		if v.Status.Artifacts[i].Verdict != string(checkpoint.Verified) {
			count++
		}
	}
	return count
}

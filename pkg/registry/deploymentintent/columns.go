package deploymentintent

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// wide is the priority of columns that kubectl shows only with "-o wide".
const wide = 1

// columns are the table columns of DeploymentIntents.
var columns = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the object."},
	{Name: "State", Type: "string", Description: "Recoverable, Recovering, Unrecoverable or Unknown."},
	{Name: "Checksum", Type: "string", Description: "Content checksum of the intended output."},
	{Name: "Epoch", Type: "string", Description: "Epoch of the leader term that recorded the intent."},
	{Name: "Reason", Type: "string", Description: "Why the intent is Unrecoverable or Unknown."},
	{Name: "Age", Type: "string", Description: "Time since the template was created."},
	{Name: "Checkpoint", Type: "string", Priority: wide, Description: "Name of the RetainedCheckpoint that matches the intent."},
	{Name: "Plan", Type: "string", Priority: wide, Description: "ID of the plan that the fleet should run."},
	{Name: "Holder", Type: "string", Priority: wide, Description: "Controller that recorded the intent."},
	{Name: "Canary", Type: "string", Priority: wide, Description: "Running or Rejected, if the newest template revision has not passed its canary."},
}

// cells returns a table row in the order of columns.
func cells(v *views.DeploymentIntent, age string) []any {
	intent := views.Intent{}
	epoch := any("")
	if v.Status.Intent != nil {
		intent = *v.Status.Intent
		epoch = int64(v.Status.Intent.Epoch)
	}
	return []any{
		v.Name, string(v.Status.State), intent.Checksum, epoch, v.Status.Reason, age,
		v.Status.Checkpoint, intent.PlanID, intent.Holder, string(ptr.Deref(v.Status.Canary, views.Canary{}).State),
	}
}

// Package columns defines the columns and the row order of the table of RetainedCheckpoints. It is separate from
// the REST storage so that the kubectl plugin can print the same table offline without
// linking k8s.io/apiserver.
package columns

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/api/meta"
	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// wide is the priority of columns that kubectl shows only with "-o wide".
const wide = 1

// Definitions are the table columns of RetainedCheckpoints.
var Definitions = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the object. kubectl retained also accepts the start of its hash."},
	{Name: "State", Type: "string", Description: "Recoverable, Superseded, Pending, Unrecoverable, Damaged or Unknown, and maybe Pinned."},
	{Name: "Routes", Type: "string", Description: "Number of routes."},
	{Name: "Change", Type: "string", Description: "What changed since the checkpoint that this one replaced."},
	{Name: "Replaced", Type: "string", Description: "Time since another checkpoint became the newest."},
	{Name: "Reason", Type: "string", Description: "Why the checkpoint is Unrecoverable, Damaged or Unknown."},
	{Name: "Age", Type: "string", Description: "Time since the stored object was created."},
	{Name: "Files", Type: "string", Priority: wide, Description: "Number of verified auxiliary files and total number of auxiliary files."},
	{Name: "Template", Type: "string", Priority: wide, Description: "Template the checkpoint belongs to."},
	{Name: "Position", Type: "string", Priority: wide, Description: "Position in the template's list of checkpoint pointers."},
	{Name: "Checksum", Type: "string", Priority: wide, Description: "Content checksum of the configuration and files."},
	{Name: "Plan", Type: "string", Priority: wide, Description: "ID of the configuration's plan."},
	{Name: "Stored Name", Type: "string", Priority: wide, Description: "Name of the HAProxyCfg that stores the checkpoint."},
}

// Cells returns a table row in the order of Definitions.
func Cells(v *views.RetainedCheckpoint, age string) []any {
	s := &v.Status
	files := fmt.Sprintf("%d/%d", inventory.CountFiles(v)-inventory.CountUnverified(v), inventory.CountFiles(v))
	var routes, replaced string
	if s.PlanID != "" && s.Configuration != nil {
		routes = strconv.Itoa(int(s.Routes))
	}
	if s.ReplacedAt != nil {
		replaced = metatable.ConvertToHumanReadableDateType(*s.ReplacedAt)
	}

	return []any{
		v.Name, State(v), routes, s.Change, replaced, s.Reason, age,
		files, s.Template.Name, string(s.Position), s.Checksum, s.PlanID, s.StoredName,
	}
}

// State returns the cell of the column State, such as "Recoverable,Pinned".
func State(v *views.RetainedCheckpoint) string {
	if v.Status.Pinned {
		return string(v.Status.State) + ",Pinned"
	}
	return string(v.Status.State)
}

// Compare orders the rows of a table. They are grouped by fleet, with the current checkpoint first, and then the most
// recently replaced.
func Compare(a, b *views.RetainedCheckpoint) int {
	replacedA := ptr.Deref(a.Status.ReplacedAt, metav1.Time{})
	replacedB := ptr.Deref(b.Status.ReplacedAt, metav1.Time{})
	return cmp.Or(
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Status.Template.Name, b.Status.Template.Name),
		cmp.Compare(rank(a), rank(b)),
		replacedB.Compare(replacedA.Time),
		b.CreationTimestamp.Compare(a.CreationTimestamp.Time),
		cmp.Compare(a.Name, b.Name),
	)
}

var positions = []views.Position{views.PositionNewest, views.PositionPredecessor, views.PositionRetained, views.PositionUnpromoted}

// rank orders checkpoints by position, except that the intended one comes first. It may not be promoted yet, or the
// recovery controller, which moves no pointer, may have rolled back to it.
func rank(v *views.RetainedCheckpoint) int {
	position := slices.Index(positions, v.Status.Position)
	if meta.IsStatusConditionTrue(v.Status.Conditions, views.ConditionIntended) {
		return position
	}
	return len(positions) + position
}

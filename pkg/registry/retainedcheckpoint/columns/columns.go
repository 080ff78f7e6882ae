// Package columns defines the table columns of RetainedCheckpoints. It is separate from
// the REST storage so that the kubectl plugin can print the same table offline without
// linking k8s.io/apiserver.
package columns

import (
	"fmt"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"

	metatable "k8s.io/apimachinery/pkg/api/meta/table"
)

// wide is the priority of columns that kubectl shows only with "-o wide".
const wide = 1

// Definitions are the table columns of RetainedCheckpoints.
var Definitions = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the object."},
	{Name: "State", Type: "string", Description: "Recoverable, Superseded, Unrecoverable, Damaged or Unknown."},
	{Name: "ID", Type: "string", Description: "ID for kubectl retained: the first eight digits of the content checksum."},
	{Name: "Routes", Type: "string", Description: "Number of routes."},
	{Name: "Replaced", Type: "string", Description: "Time since another checkpoint became the newest."},
	{Name: "Pinned", Type: "string", Description: "True if the template's pin names the checkpoint."},
	{Name: "Reason", Type: "string", Description: "Why the checkpoint is Unrecoverable, Damaged or Unknown."},
	{Name: "Age", Type: "string", Description: "Time since the stored object was created."},
	{Name: "Files", Type: "string", Priority: wide, Description: "Number of verified auxiliary files and total number of auxiliary files."},
	{Name: "Template", Type: "string", Priority: wide, Description: "Template the checkpoint belongs to."},
	{Name: "Position", Type: "string", Priority: wide, Description: "Position in the template's list of checkpoint pointers."},
	{Name: "Plan", Type: "string", Priority: wide, Description: "ID of the output's plan."},
	{Name: "Stored Name", Type: "string", Priority: wide, Description: "Name of the HAProxyCfg that stores the checkpoint."},
}

// Cells returns a table row in the order of Definitions.
func Cells(v *views.RetainedCheckpoint, age string) []any {
	s := &v.Status
	files := fmt.Sprintf("%d/%d", inventory.CountFiles(v)-inventory.CountUnverified(v), inventory.CountFiles(v))
	var routes, replaced, pinned string
	if s.PlanID != "" && s.Configuration != nil {
		routes = strconv.Itoa(int(s.Routes))
	}
	if s.ReplacedAt != nil {
		replaced = metatable.ConvertToHumanReadableDateType(*s.ReplacedAt)
	}
	if s.Pinned {
		pinned = "True"
	}
	return []any{
		v.Name, string(s.State), checkpoint.ShortID(s.Checksum), routes, replaced, pinned, s.Reason, age,
		files, s.Template.Name, string(s.Position), s.PlanID, s.StoredName,
	}
}

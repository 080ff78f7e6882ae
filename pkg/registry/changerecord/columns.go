package changerecord

import (
	"cmp"
	"path"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// wide is the priority of columns that kubectl shows only with "-o wide".
const wide = 1

// columns are the table columns of ChangeRecords.
var columns = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the object."},
	{Name: "Time", Type: "string", Description: "When the recorder saw the change."},
	{Name: "Type", Type: "string", Description: "Deployed, Weakened, Tampered, Repaired, Health, Gap, Pruned or Unverified."},
	{Name: "Summary", Type: "string", Description: "Description of the change."},
	{Name: "Cause", Type: "string", Description: "First object that the controller reported, and the field manager that last wrote it."},
	{Name: "Reason", Type: "string", Priority: wide, Description: "Machine-readable code for the change."},
	{Name: "Checksum", Type: "string", Priority: wide, Description: "Content checksum of the configuration."},
	{Name: "Outcome", Type: "string", Priority: wide, Description: "How far the deployment had got when it was recorded."},
}

// cells returns a table row in the order of columns.
func cells(v *views.ChangeRecord, _ string) []any {
	s := &v.Status
	return []any{
		v.Name, s.Time.UTC().Format(time.RFC3339), string(s.Type), s.Summary, cmp.Or(causeOf(&s.Change), "<none>"),
		s.Reason, s.Checksum, string(s.Outcome),
	}
}

func causeOf(c *views.Change) string {
	if c.Object != nil {
		return c.Object.FieldManager
	}
	if r := c.Reported; r != nil && len(r.Weakened) > 0 {
		first := model.ParseRowName(r.Namespace, r.Weakened[0].Name)
		return first.QualifiedName() + " (" + cmp.Or(r.Weakened[0].FieldManager, "client unknown") + ")"
	}
	if c.Reported == nil || len(c.Reported.Causes) == 0 {
		return ""
	}

	first := &c.Reported.Causes[0]
	text := strings.ToLower(first.Kind) + " " + path.Join(first.Namespace, first.Name)
	if model.RoleOf(first.Kind) != model.RoleOther {
		text = model.Object{Kind: first.Kind, Namespace: first.Namespace, Name: first.Name}.QualifiedName()
	}

	if first.Deleted {
		text += " (deleted)"
	} else if first.FieldManager != "" {
		text += " (" + first.FieldManager + ")"
	}
	return textutil.PartialList([]string{text}, 1, len(c.Reported.Causes)+int(c.Reported.OmittedCauses))
}

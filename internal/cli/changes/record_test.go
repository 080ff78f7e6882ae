package changes

import (
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestRecordDetails_RollbackAndResume(t *testing.T) {
	template := []views.ChangedObject{{Kind: v1alpha1.KindTemplateConfig, Name: "web"}}
	rollback := []views.ChangedObject{{Kind: fencing.KindPinned, Name: "web-1"}, template[0]}
	upgrade := []views.ChangedObject{template[0], {Kind: fencing.KindRelease, Name: "v2"}}
	const edit = "HAProxyTemplateConfig web (client unknown)"
	deployed := func(r views.ReportedChange) *views.ChangeRecord {
		return &views.ChangeRecord{Status: views.ChangeRecordStatus{Change: views.Change{Type: views.ChangeDeployed, Checksum: "0123456789abcdef", Reported: &r}}}
	}
	for name, tc := range map[string]struct {
		previous, next []views.ChangedObject
		incomplete     bool
		want           string
	}{
		"rollback":                           {template, rollback, false, "rollback to checksum 01234567"},
		"second rollback":                    {rollback, rollback, true, "rollback to checksum 01234567"},
		"resume":                             {rollback, template, true, "resume after a rollback (client unknown)"},
		"resume after an upgrade":            {rollback, upgrade, true, "resume after a rollback (client unknown)"},
		"release that resumes":               {rollback, upgrade, true, "Release v2"},
		"edit after a resume without effect": {rollback, template, false, edit},
		"edit under a new leader":            {template, template, true, edit},
	} {
		previous := deployed(views.ReportedChange{Number: 1, Causes: tc.previous})
		next := deployed(views.ReportedChange{Number: 2, Causes: tc.next, Incomplete: tc.incomplete})
		if got := RecordDetails(&next.Status, []*views.ChangeRecord{previous}, nil); !slices.Contains(got, "cause: "+tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

package checkpoint

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fault is one modification of a valid checkpoint, with the expected result.
type fault struct {
	name    string
	options fixtureOptions
	change  func(t *testing.T, f *fixture)
	// state is the expected verdict. causes lists the causes of all findings in order.
	state  State
	causes []Cause
	// row lists the runtime paths of the artifacts that must not be Verified, separated by spaces,
	// or is "every". A row with a child is identified by the child's original path.
	row string
	// summariesDiffer is set if Verify and VerifySummary may disagree. Only Verify decodes all
	// objects under one budget.
	summariesDiffer bool
}

// Each fault must be reported with the right cause on the right object, and cause no other
// findings.
func TestVerify_SingleFaults(t *testing.T) {
	var faults []fault
	faults = append(faults, checkpointFaults()...)
	faults = append(faults, payloadFaults()...)
	faults = append(faults, referenceFaults()...)
	faults = append(faults, childFaults()...)
	if len(faults) < 60 {
		t.Errorf("the table has %d faults, want at least 60", len(faults))
	}
	for _, tc := range faults {
		t.Run(tc.name, func(t *testing.T) {
			f := newFixture(t, tc.options)
			tc.change(t, f)
			v, o := f.verify()
			tc.check(t, f, v)
			if (o != nil) != (tc.state != Damaged && v.Evidence != "") {
				t.Errorf("state %s, output restored: %t", v.State, o != nil)
			}
			if !tc.summariesDiffer {
				if diff := cmp.Diff(v, f.verifySummary()); diff != "" {
					t.Errorf("verdicts differ (-Verify +VerifySummary):\n%s", diff)
				}
			}
		})
	}
}

func (tc *fault) check(t *testing.T, f *fixture, v Verification) {
	t.Helper()
	var causes []Cause
	var messages []string
	for _, finding := range v.Findings {
		causes = append(causes, finding.Cause)
		messages = append(messages, finding.Message)
		if !strings.Contains(finding.Message, "/") || strings.Contains(finding.Message, "not really") || len(finding.Message) > 1200 {
			t.Errorf("message must name an object, omit file content and have at most 1200 bytes: %s", finding.Message)
		}
	}
	if diff := cmp.Diff(tc.causes, causes); diff != "" {
		t.Errorf("causes (-want +got):\n%s\n%s", diff, strings.Join(messages, "\n"))
	}
	if v.State != tc.state {
		t.Errorf("state %s, want %s", v.State, tc.state)
	}
	for _, a := range v.Artifacts {
		row := strings.TrimPrefix(a.UID, "uid-")
		if row == "" {
			row = a.RuntimePath
		}
		if changed := a.State != Verified; changed != (tc.row == "every" || slices.Contains(strings.Fields(tc.row), row)) {
			t.Errorf("artifact %s is %s, %s: %s", a.RuntimePath, a.State, a.Cause, a.Message)
		}
	}
}

const (
	certificateRow = "ssl/a_example.pem"
	mapRow         = "maps/host.map"
	generalRow     = "general/503.http"
)

func checkpointFaults() []fault {
	return []fault{
		{
			name: "a byte of the configuration changed",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.Content = strings.Replace(f.checkpoint.Content, "http", "HTTP", 1)
			},
			state: Damaged, causes: []Cause{CausePlanDigestMismatch, CauseSectionMismatch},
		},
		{
			name:   "the configuration grew",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Content += "\n" },
			state:  Damaged, causes: []Cause{CausePlanDigestMismatch, CauseSectionMismatch},
		},
		{
			name:   "the configuration shrank",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Content = f.checkpoint.Content[:20] },
			state:  Damaged, causes: []Cause{CausePlanDigestMismatch, CauseSectionMismatch},
		},
		{
			name:   "the configuration is empty",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Content = "" },
			state:  Damaged, causes: []Cause{CauseConfigurationUnreadable},
		},
		{
			name:   "a plain configuration is marked compressed",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Compressed = true },
			state:  Damaged, causes: []Cause{CauseConfigurationUnreadable},
		},
		{
			name:   "the configuration path is empty",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Path = "" },
			state:  Damaged, causes: []Cause{CauseConfigurationPathMissing},
		},
		{
			name:   "the content checksum changed",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Checksum = "0123456789abcdef" },
			state:  Damaged, causes: []Cause{CauseContentChecksumMismatch, CauseNameMismatch, CausePointerMismatch, CauseReceiptMissing},
		},
		{
			name: "spec.checksum holds a file checksum, as HAPTIC's API comment wrongly describes",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.Checksum = refChecksum(refConfiguration)
				f.pointer.Checksum = f.checkpoint.Checksum
				f.rename()
			},
			state: Damaged, causes: []Cause{CauseContentChecksumMismatch, CauseReceiptMissing},
		},
		{
			name:   "the object has a different name",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Name += "0"; f.pointer.Name += "0" },
			state:  Damaged, causes: []Cause{CauseNameMismatch},
		},
		{
			name: "the payload was replaced under the old name",
			change: func(t *testing.T, f *fixture) {
				f.checkpoint.RetainedPlan = refPack(" " + refUnpack(t, f.checkpoint.RetainedPlan))
			},
			state: Damaged, causes: []Cause{CauseNameMismatch},
		},
		{
			name:   "the pointer has a different UID",
			change: func(_ *testing.T, f *fixture) { f.pointer.UID = "other" },
			state:  Damaged, causes: []Cause{CausePointerMismatch},
		},
		{
			name: "the pointer has no UID, and neither has the object",
			change: func(_ *testing.T, f *fixture) {
				f.pointer.UID = ""
				f.checkpoint.UID = ""
			},
			state: Damaged, causes: []Cause{CausePointerMismatch},
		},
		{
			name:   "the pointer has a different checksum",
			change: func(_ *testing.T, f *fixture) { f.pointer.Checksum = "0123456789abcdef" },
			state:  Damaged, causes: []Cause{CausePointerMismatch},
		},
		{
			name:   "the pointer has a different name",
			change: func(_ *testing.T, f *fixture) { f.pointer.Name = "other" },
			state:  Damaged, causes: []Cause{CausePointerMismatch},
		},
		{
			name:   "the owner has a different kind",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Owners[0].Kind = "ConfigMap" },
			state:  Damaged, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name:   "the owner has a different group",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Owners[0].APIVersion = "example.org/v1alpha1" },
			state:  Damaged, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name:   "the owner has a different name",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Owners[0].Name = "other" },
			state:  Damaged, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name:   "the owner is an earlier template of the same name",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Owners[0].UID = "earlier" },
			state:  Damaged, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name: "the template has no UID, and neither has the owner",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.Owners[0].UID = ""
				f.checkpoint.RetainedFor = ""
				f.template.UID = ""
			},
			state: Damaged, row: "every",
			causes: append(repeat(CauseOwnerMismatch, 7), CauseOwnerMismatch),
		},
		{
			name:   "the owner is not the controller",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Owners[0].Controller = false },
			state:  Damaged, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name:   "the template is in a different namespace",
			change: func(_ *testing.T, f *fixture) { f.template.Namespace = "elsewhere" },
			state:  Damaged, row: "every",
			causes: append(repeat(CauseOwnerMismatch, 7), CauseOwnerMismatch),
		},
		{
			name:   "the object is being deleted",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Terminating = true },
			state:  Damaged, causes: []Cause{CauseTerminating},
		},
		{
			name:   "the template label changed, which does not affect recovery",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.TemplateLabel = "other" },
			state:  Verified, causes: []Cause{CauseLabelMismatch},
		},
		{
			name:   "the retained-for label is missing",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.RetainedFor = "" },
			state:  Verified, causes: []Cause{CauseLabelMismatch},
		},
		{
			name:   "there is no receipt",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Receipts = nil },
			state:  Verified, causes: []Cause{CauseReceiptMissing},
		},
		{
			name:   "the pod entry has only a scheduled reload",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.Receipts[0].Mode = "scheduled" },
			state:  Verified, causes: []Cause{CauseReceiptMissing},
		},
		{
			name: "neither of two pod entries is a receipt",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.Receipts = []PodEntry{{PodName: "a"}, {PodName: "b"}}
			},
			state: Verified, causes: []Cause{CauseReceiptMissing},
		},
	}
}

func repeat(cause Cause, n int) []Cause {
	causes := make([]Cause, n)
	for i := range causes {
		causes[i] = cause
	}
	return causes
}

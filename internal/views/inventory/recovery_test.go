package inventory

import (
	"fmt"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

func TestIntentView_RecoveryControllerStartsPodsButIsNoLeader(t *testing.T) {
	type change = func(*testFleet, *Lease)
	const holder = "pod" + fencing.RecoveryHolderSuffix + "_uuid"
	var (
		expired       = func(f *testFleet, _ *Lease) { f.Leases.Expired = recorded }
		acquired      = func(f *testFleet, _ *Lease) { f.Leases.Election.Holder = holder }
		claimed       = func(f *testFleet, _ *Lease) { f.Intent.Value.Holder = holder }
		released      = func(f *testFleet, _ *Lease) { f.Leases.Election.Holder = "" }
		killed        = func(_ *testFleet, l *Lease) { l.Expired = recorded }
		withdrawn     = func(_ *testFleet, l *Lease) { l.Report.Rehearsal = nil }
		otherTemplate = func(_ *testFleet, l *Lease) { l.Report.TemplateUID = "other" }
		otherOutput   = func(_ *testFleet, l *Lease) { l.Report.Rehearsal.Checksum = "other" }
		refused       = func(_ *testFleet, l *Lease) { l.Report.Rehearsal.Answer = fencing.RehearsalFalse }
	)
	const (
		starts = "Rendering=False Recoverable=True from=Checkpoint leader="
		waits  = "Rendering=False Recoverable=False from= leader="
	)
	for name, tc := range map[string]struct {
		changes []change
		want    string
	}{
		"a controller leads":  {[]change{refused}, "Rendering=True Recoverable=True from=FreshRender leader=h1"},
		"no controller leads": {[]change{expired}, starts},
		"during its term":     {[]change{acquired, claimed}, starts},
		"after its term":      {[]change{claimed, released}, starts},
		"it refuses":          {[]change{acquired, refused}, waits},
		"it was killed":       {[]change{expired, killed}, waits},
		"it has stopped":      {[]change{expired, withdrawn}, waits},
		"another template":    {[]change{expired, otherTemplate}, waits},
		"another output":      {[]change{expired, otherOutput}, waits},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet()
			lease := &Lease{Report: &fleetstatus.LeaderReport{
				TemplateUID: f.Template.UID, Rehearsal: &fencing.Rehearsal{Answer: fencing.RehearsalTrue, Checksum: checksum},
			}}
			for _, change := range tc.changes {
				change(f, lease)
			}
			f.Leases.RecoveryRehearsal = leasesOf(f.Template, map[string]*Lease{checkpoint.RecoveryLeaseName(f.Template.Name): lease}).RecoveryRehearsal
			s := f.status()
			got := fmt.Sprintf("Rendering=%s Recoverable=%s from=%s leader=%s", statusOf(s.Conditions, "Rendering"), statusOf(s.Conditions, "Recoverable"), s.StartFrom, s.Leader)
			if got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

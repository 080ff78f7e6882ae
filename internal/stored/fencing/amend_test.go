package fencing

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestRecord(t *testing.T) {
	since := time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)
	tests := []struct {
		name     string
		retained RetainedLease
		want     Intent
		write    bool
	}{
		{
			name: "a new output replaces the recorded one", retained: retainedLease(currentIntent()), write: true,
			want: currentIntent(func(i *Intent) {
				i.PlanID = "p2"
				i.Checksum = "s2"
			}),
		},
		{
			name: "an unchanged intent is not written",
			retained: retainedLease(currentIntent(func(i *Intent) {
				i.PlanID = "p2"
				i.Checksum = "s2"
				i.History = History{{PlanID: "p2", Checksum: "s2"}}
			})),
			want: currentIntent(func(i *Intent) {
				i.PlanID = "p2"
				i.Checksum = "s2"
			}),
		},
		{
			name: "an intent from before a reclaim gets the current epoch", write: true,
			retained: retainedLease(currentIntent(func(i *Intent) {
				i.Epoch = 5
				i.PlanID = "p2"
				i.Checksum = "s2"
			})),
			want: currentIntent(func(i *Intent) {
				i.PlanID = "p2"
				i.Checksum = "s2"
			}),
		},
		{
			name: "recording an output does not end an active recovery", write: true,
			retained: retainedLease(currentIntent(func(i *Intent) { i.Active = &ActiveRecovery{Checksum: "s1", Since: since} })),
			want: currentIntent(func(i *Intent) {
				i.PlanID = "p2"
				i.Checksum = "s2"
				i.Active = &ActiveRecovery{Checksum: "s1", Since: since}
			}),
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, write, err := Amend(electionLease(), tc.retained, term(), func(i *Intent) { i.Record(IntentUpdate{PlanID: "p2", Checksum: "s2"}) })
			wantError(t, "Record()", err, nil)
			if write != tc.write {
				t.Errorf("Record() write = %v, want %v", write, tc.write)
			}
			if diff := cmp.Diff(tc.want, got, cmpopts.IgnoreFields(Intent{}, "History")); diff != "" || len(got.History) != 1 {
				t.Errorf("Record() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSetActiveRecovery_StartsAndEndsRecovery(t *testing.T) {
	activate := func(was Intent, active *ActiveRecovery, now time.Time) (Intent, bool, error) {
		return Amend(electionLease(), retainedLease(was), term(), func(i *Intent) { i.SetActiveRecovery(active, now) })
	}
	// The history starts empty and keeps the recovery after it has ended.
	active := &ActiveRecovery{Checksum: "s1", Since: noon, Cause: "no template"}
	recovery := HistoryEntry{Checksum: "s1", First: noon, Last: noon, Epoch: 7, Outcome: OutcomeRecovery, Cause: "no template"}
	marked, write, err := activate(currentIntent(), active, noon)
	wantError(t, "SetActiveRecovery()", err, nil)
	if diff := cmp.Diff(currentIntent(func(i *Intent) {
		i.Active = active
		i.History = History{recovery}
	}), marked); diff != "" || !write {
		t.Errorf("SetActiveRecovery() write = %v (-want +got):\n%s", write, diff)
	}
	if _, write, err := activate(marked, active, noon.Add(time.Minute)); write || err != nil {
		t.Errorf("repeated SetActiveRecovery(): write = %v, error = %v, want no write and no error", write, err)
	}
	ended, write, err := activate(marked, nil, noon.Add(time.Minute))
	wantError(t, "SetActiveRecovery(nil)", err, nil)
	recovery.Last = noon.Add(time.Minute)
	if diff := cmp.Diff(currentIntent(func(i *Intent) { i.History = History{recovery} }), ended); diff != "" || !write {
		t.Errorf("SetActiveRecovery(nil) write = %v (-want +got):\n%s", write, diff)
	}
}

func TestAmendAndCheck_FenceTermThatLostALease(t *testing.T) {
	acts := map[string]func(l ElectionLease, r RetainedLease) error{
		"amend": func(l ElectionLease, r RetainedLease) error {
			_, _, err := Amend(l, r, term(), func(*Intent) {})
			return err
		},
		"check": func(l ElectionLease, r RetainedLease) error { return Check(r, l, term()) },
	}
	for act, do := range acts {
		t.Run(act+" while both are held", func(t *testing.T) {
			wantError(t, act, do(electionLease(), retainedLease(currentIntent())), nil)
		})
		for name, lose := range lostEpoch() {
			t.Run(act+" after "+name, func(t *testing.T) {
				wantError(t, act, do(electionLease(lose), retainedLease(currentIntent())), ErrFenced)
			})
		}
		for name, lose := range lostClaim() {
			t.Run(act+" after "+name, func(t *testing.T) {
				wantError(t, act, do(electionLease(), retainedLease(currentIntent(), lose)), ErrFenced)
			})
		}
	}
}

func TestCheck_StandaloneTermNeedsOnlyItsClaim(t *testing.T) {
	standalone := term()
	standalone.Standalone = true
	wantError(t, "Check()", Check(retainedLease(currentIntent()), ElectionLease{}, standalone), nil)
	lost := retainedLease(currentIntent(), func(r *RetainedLease) { r.Intent.Value.Claim = "claim-b" })
	wantError(t, "Check()", Check(lost, ElectionLease{}, standalone), ErrFenced)
}

func TestCheck_RejectsEmptyClaim(t *testing.T) {
	unclaimed := term()
	unclaimed.Claim = ""
	r := retainedLease(currentIntent(func(i *Intent) { i.Claim = "" }))
	wantError(t, "Check()", Check(r, electionLease(), unclaimed), ErrFenced)
}

func TestIntent_MatchesOnlyRecordedOutput(t *testing.T) {
	tests := []struct {
		name   string
		intent Intent
	}{
		{name: "different plan", intent: currentIntent(func(i *Intent) { i.PlanID = "p2" })},
		{name: "different checksum", intent: currentIntent(func(i *Intent) { i.Checksum = "s2" })},
		{name: "no recorded output", intent: currentIntent(func(i *Intent) {
			i.PlanID = ""
			i.Checksum = ""
		})},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.intent.Matches("p1", "s1") {
				t.Error("Matches() = true")
			}
		})
	}
	if !currentIntent().Matches("p1", "s1") {
		t.Error("Matches() = false for the recorded output")
	}
}

// The cases follow the rules by which HAPTIC 0.7 and later claim the retained-state Lease.
func TestEffective(t *testing.T) {
	const other = `{"uid":"t-uid","epoch":6,"claim":"old","planID":"p0","checksum":"s0"}`
	record := currentIntent()
	foreign := currentIntent(func(i *Intent) { i.UID = "other" })
	anonymous := currentIntent(func(i *Intent) { i.UID = "" })
	broken := func(r *RetainedLease) { r.Intent = ReadIntent("broken") }
	empty := func(l *ElectionLease) { l.LegacyIntent = ReadLegacyIntent("", true) }
	tests := []struct {
		name         string
		election     ElectionLease
		retained     RetainedLease
		want         Intent
		source       Source
		disagreement bool
		problem      error
	}{
		{name: "nothing is recorded", election: electionLease()},
		{name: "an intent without a UID belongs to the template", election: electionLease(), retained: retainedLease(anonymous), want: anonymous, source: SourceRetained},
		{name: "an intent of another template is ignored", election: electionLease(), retained: retainedLease(foreign), problem: ErrForeignTemplate},
		{name: "an unreadable intent fails every claim", election: electionLease(withLegacyIntent(other)), retained: retainedLease(record, broken), problem: ErrUnreadable},
		{
			name: "a lease of another template fails every claim", election: electionLease(withLegacyIntent(other)),
			retained: retainedLease(record, func(r *RetainedLease) { r.Owner.UID = "other" }), problem: ErrForeignTemplate,
		},

		{name: "without a legacy intent the retained intent is used", election: electionLease(), retained: retainedLease(record), want: record, source: SourceRetained},
		{name: "an unreadable legacy intent leaves no intent", election: electionLease(withLegacyIntent("broken")), retained: retainedLease(record), problem: ErrUnreadable},
		{name: "a legacy intent without a checksum leaves no intent", election: electionLease(withLegacyIntent(`{"uid":"t-uid","planID":"p0"}`)), retained: retainedLease(record), problem: ErrUnreadable},
		{name: "an empty legacy intent leaves no intent", election: electionLease(empty), retained: retainedLease(record), problem: ErrUnreadable},
		{name: "a legacy intent without a UID is ignored", election: electionLease(withLegacyIntent(anonymous.Encode())), retained: retainedLease(record), want: record, source: SourceRetained},
		{
			name: "a legacy intent of another template is ignored", election: electionLease(withLegacyIntent(foreign.Encode())), retained: retainedLease(record),
			want: record, source: SourceRetained, problem: ErrForeignTemplate,
		},
		{
			name: "a legacy intent with only a claim is ignored", election: electionLease(withLegacyIntent(`{"uid":"t-uid","epoch":6,"claim":"old"}`)), retained: retainedLease(record),
			want: record, source: SourceRetained,
		},
		{
			name: "a legacy intent without output and claim takes precedence", election: electionLease(withLegacyIntent(`{"uid":"t-uid","epoch":6}`)), retained: retainedLease(record),
			want: Intent{UID: template, Epoch: 6}, source: SourceElection, disagreement: true,
		},
		{
			name: "a legacy intent without output and epoch takes precedence", election: electionLease(withLegacyIntent(`{"uid":"t-uid","claim":"old"}`)), retained: retainedLease(record),
			want: Intent{UID: template, Claim: "old"}, source: SourceElection, disagreement: true,
		},
		{
			name: "a legacy intent with another output takes precedence and reports a disagreement", election: electionLease(withLegacyIntent(other)), retained: retainedLease(record),
			want:   Intent{UID: template, Epoch: 6, Claim: "old", PlanID: "p0", Checksum: "s0"},
			source: SourceElection, disagreement: true,
		},
		{name: "a legacy intent with the same output reports no disagreement", election: electionLease(withLegacyIntent(record.Encode())), retained: retainedLease(record), want: record, source: SourceElection},
		{name: "a legacy intent is used without a retained-state lease", election: electionLease(withLegacyIntent(record.Encode())), want: record, source: SourceElection},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := Effective(tc.election, tc.retained, template)
			if diff := cmp.Diff(tc.want, got.Value); diff != "" {
				t.Errorf("Effective() intent (-want +got):\n%s", diff)
			}
			if got.Source != tc.source || (got.Disagreement != "") != tc.disagreement {
				t.Errorf("Effective() = source %d, disagreement %q", got.Source, got.Disagreement)
			}
			wantError(t, "Effective()", got.Problem, tc.problem)
		})
	}
}

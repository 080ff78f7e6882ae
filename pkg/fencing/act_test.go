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
		name  string
		r     RetainedLease
		want  Intent
		write bool
	}{
		{
			name: "a new output replaces the recorded one", r: retained(ours()), write: true,
			want: ours(func(i *Intent) { i.PlanID, i.Checksum = "p2", "s2" }),
		},
		{
			name: "a record that already says so is not written",
			r:    retained(ours(func(i *Intent) { i.PlanID, i.Checksum, i.History = "p2", "s2", History{{PlanID: "p2", Checksum: "s2"}} })),
			want: ours(func(i *Intent) { i.PlanID, i.Checksum = "p2", "s2" }),
		},
		{
			name: "a record from before a reclaim takes the epoch along", write: true,
			r:    retained(ours(func(i *Intent) { i.Epoch, i.PlanID, i.Checksum = 5, "p2", "s2" })),
			want: ours(func(i *Intent) { i.PlanID, i.Checksum = "p2", "s2" }),
		},
		{
			name: "recovery in force is not ended by a record", write: true,
			r: retained(ours(func(i *Intent) { i.Active = &Active{Checksum: "s1", Since: since} })),
			want: ours(func(i *Intent) {
				i.PlanID, i.Checksum, i.Active = "p2", "s2", &Active{Checksum: "s1", Since: since}
			}),
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, write, err := Amend(election(), tc.r, term(), func(i *Intent) { i.Record(Output{PlanID: "p2", Checksum: "s2"}) })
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

func TestActivateMarksAndEndsRecovery(t *testing.T) {
	activate := func(was Intent, active *Active, now time.Time) (Intent, bool, error) {
		return Amend(election(), retained(was), term(), func(i *Intent) { i.Activate(active, now) })
	}
	// What was stored of a recovery stays in the history, which begins here without any entry.
	active := &Active{Checksum: "s1", Since: noon, Cause: "no template"}
	recovery := Entry{Checksum: "s1", First: noon, Last: noon, Epoch: 7, Outcome: OutcomeRecovery, Cause: "no template"}
	marked, write, err := activate(ours(), active, noon)
	wantError(t, "Activate()", err, nil)
	if diff := cmp.Diff(ours(func(i *Intent) { i.Active, i.History = active, History{recovery} }), marked); diff != "" || !write {
		t.Errorf("Activate() write = %v (-want +got):\n%s", write, diff)
	}
	if _, write, err := activate(marked, active, noon.Add(time.Minute)); write || err != nil {
		t.Errorf("Activate() once more: write = %v, %v", write, err)
	}
	ended, write, err := activate(marked, nil, noon.Add(time.Minute))
	wantError(t, "Activate(nil)", err, nil)
	recovery.Last = noon.Add(time.Minute)
	if diff := cmp.Diff(ours(func(i *Intent) { i.History = History{recovery} }), ended); diff != "" || !write {
		t.Errorf("Activate(nil) write = %v (-want +got):\n%s", write, diff)
	}
}

func TestATermThatLostALeaseActsNoMore(t *testing.T) {
	acts := map[string]func(l ElectionLease, r RetainedLease) error{
		"amend": func(l ElectionLease, r RetainedLease) error {
			_, _, err := Amend(l, r, term(), func(*Intent) {})
			return err
		},
		"check": func(l ElectionLease, r RetainedLease) error { return Check(r, l, term()) },
	}
	for act, do := range acts {
		t.Run(act+" while both are held", func(t *testing.T) {
			wantError(t, act, do(election(), retained(ours())), nil)
		})
		for name, lose := range lostEpoch() {
			t.Run(act+" after "+name, func(t *testing.T) {
				wantError(t, act, do(election(lose), retained(ours())), ErrFenced)
			})
		}
		for name, lose := range lostClaim() {
			t.Run(act+" after "+name, func(t *testing.T) {
				wantError(t, act, do(election(), retained(ours(), lose)), ErrFenced)
			})
		}
	}
}

func TestAStandaloneTermNeedsItsClaimAlone(t *testing.T) {
	alone := term()
	alone.Standalone = true
	wantError(t, "Check()", Check(retained(ours()), ElectionLease{}, alone), nil)
	lost := retained(ours(), func(r *RetainedLease) { r.Intent.Intent.Claim = "claim-b" })
	wantError(t, "Check()", Check(lost, ElectionLease{}, alone), ErrFenced)
}

func TestAnEmptyClaimIsNoTerms(t *testing.T) {
	unclaimed := term()
	unclaimed.Claim = ""
	r := retained(ours(func(i *Intent) { i.Claim = "" }))
	wantError(t, "Check()", Check(r, election(), unclaimed), ErrFenced)
}

func TestAnIntentSupersedesAllOtherOutputs(t *testing.T) {
	tests := []struct {
		name   string
		intent Intent
	}{
		{name: "another plan", intent: ours(func(i *Intent) { i.PlanID = "p2" })},
		{name: "another checksum", intent: ours(func(i *Intent) { i.Checksum = "s2" })},
		{name: "no output at all", intent: ours(func(i *Intent) { i.PlanID, i.Checksum = "", "" })},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.intent.Names("p1", "s1") {
				t.Error("Names() = true")
			}
		})
	}
	if !ours().Names("p1", "s1") {
		t.Error("Names() = false for the recorded output")
	}
}

// The rows of the rule that HAPTIC 0.7 and later claim by.
func TestEffective(t *testing.T) {
	const other = `{"uid":"t-uid","epoch":6,"claim":"old","planID":"p0","checksum":"s0"}`
	record := ours()
	foreign := ours(func(i *Intent) { i.UID = "other" })
	anonymous := ours(func(i *Intent) { i.UID = "" })
	broken := func(r *RetainedLease) { r.Intent = ReadIntent("broken") }
	empty := func(l *ElectionLease) { l.Copy = ReadCopy("", true) }
	tests := []struct {
		name         string
		l            ElectionLease
		r            RetainedLease
		want         Intent
		source       Source
		disagreement bool
		problem      error
	}{
		{name: "nothing is recorded", l: election()},
		{name: "a record without a UID is the template's", l: election(), r: retained(anonymous), want: anonymous, source: SourceRetained},
		{name: "a record of another template is none", l: election(), r: retained(foreign), problem: ErrForeignTemplate},
		{name: "a record that does not parse fails every claim", l: election(withCopy(other)), r: retained(record, broken), problem: ErrUnreadable},
		{
			name: "a lease of another template fails every claim", l: election(withCopy(other)),
			r: retained(record, func(r *RetainedLease) { r.Owner.UID = "other" }), problem: ErrForeignTemplate,
		},

		{name: "without a copy the record stands", l: election(), r: retained(record), want: record, source: SourceRetained},
		{name: "a copy that does not parse erases the record", l: election(withCopy("broken")), r: retained(record), problem: ErrUnreadable},
		{name: "a copy that names half an output does too", l: election(withCopy(`{"uid":"t-uid","planID":"p0"}`)), r: retained(record), problem: ErrUnreadable},
		{name: "an empty copy erases the record", l: election(empty), r: retained(record), problem: ErrUnreadable},
		{name: "a copy without a UID leaves the record", l: election(withCopy(anonymous.Encode())), r: retained(record), want: record, source: SourceRetained},
		{
			name: "a copy of another template leaves the record", l: election(withCopy(foreign.Encode())), r: retained(record),
			want: record, source: SourceRetained, problem: ErrForeignTemplate,
		},
		{
			name: "a copy that is only a claim leaves the record", l: election(withCopy(`{"uid":"t-uid","epoch":6,"claim":"old"}`)), r: retained(record),
			want: record, source: SourceRetained,
		},
		{
			name: "a copy without an output and without a claim counts", l: election(withCopy(`{"uid":"t-uid","epoch":6}`)), r: retained(record),
			want: Intent{UID: template, Epoch: 6}, source: SourceElection, disagreement: true,
		},
		{
			name: "a copy without an output and without an epoch counts", l: election(withCopy(`{"uid":"t-uid","claim":"old"}`)), r: retained(record),
			want: Intent{UID: template, Claim: "old"}, source: SourceElection, disagreement: true,
		},
		{
			name: "a copy with an output counts, and the disagreement is said", l: election(withCopy(other)), r: retained(record),
			want:   Intent{UID: template, Epoch: 6, Claim: "old", PlanID: "p0", Checksum: "s0"},
			source: SourceElection, disagreement: true,
		},
		{name: "a copy that agrees is no disagreement", l: election(withCopy(record.Encode())), r: retained(record), want: record, source: SourceElection},
		{name: "a copy alone is enough", l: election(withCopy(record.Encode())), want: record, source: SourceElection},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := Effective(tc.l, tc.r, template)
			if diff := cmp.Diff(tc.want, got.Intent); diff != "" {
				t.Errorf("Effective() intent (-want +got):\n%s", diff)
			}
			if got.Source != tc.source || (got.Disagreement != "") != tc.disagreement {
				t.Errorf("Effective() = source %d, disagreement %q", got.Source, got.Disagreement)
			}
			wantError(t, "Effective()", got.Problem, tc.problem)
		})
	}
}

package fencing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

// entry is the n-th output, recorded at that minute after noon, changed by edits.
func entry(n int, edits ...func(*Entry)) Entry {
	at := noon.Add(time.Duration(n) * time.Minute)
	e := Entry{PlanID: fmt.Sprint("p", n), Checksum: fmt.Sprint("s", n), First: at, Last: at, Epoch: 7, Routes: 3, Backends: 2}
	for _, edit := range edits {
		edit(&e)
	}
	return e
}

func became(outcome Outcome) func(*Entry) { return func(e *Entry) { e.Outcome = outcome } }

func TestARecordedOutputIsPutBeforeTheOthers(t *testing.T) {
	long := History{}
	for n := maxEntries; n > 0; n-- {
		long = append(long, entry(n))
	}
	wide := History{entry(2, func(e *Entry) { e.PlanID = strings.Repeat("p", maxHistoryBytes/2) }), entry(1, func(e *Entry) { e.PlanID = strings.Repeat("p", maxHistoryBytes/2) })}
	output := func(n int, edits ...func(*Output)) Output {
		e := entry(n)
		o := Output{PlanID: e.PlanID, Checksum: e.Checksum, Routes: e.Routes, Backends: e.Backends, Time: e.First.Add(time.Millisecond)}
		for _, edit := range edits {
			edit(&o)
		}
		return o
	}
	inherits := func(o *Output) { o.Inherits = true }
	outcomes := func(known map[string]Outcome) func(*Output) { return func(o *Output) { o.Outcomes = known } }
	tests := []struct {
		name   string
		before History
		output Output
		want   History
	}{
		{"the first", nil, output(1), History{entry(1)}},
		{"a second", History{entry(1)}, output(2), History{entry(2), entry(1)}},
		{"one that is recorded again changes nothing", History{entry(1)}, output(1, outcomes(map[string]Outcome{"s1": OutcomeRetained})), History{entry(1)}},
		{"one that was there earlier is another entry", History{entry(2), entry(1)}, output(1), History{entry(1), entry(2), entry(1)}},
		{
			"what became of earlier ones goes with it", History{entry(3), entry(2, became(OutcomeAcknowledged)), entry(1, became(OutcomeRetained))},
			output(4, outcomes(map[string]Outcome{"s3": OutcomeRefused, "s2": OutcomeRetained, "s1": OutcomeAcknowledged})),
			History{entry(4), entry(3, became(OutcomeRefused)), entry(2, became(OutcomeRetained)), entry(1, became(OutcomeRetained))},
		},
		{
			"other endpoints share the entry and its best outcome", History{entry(2), entry(1)},
			output(3, inherits, outcomes(map[string]Outcome{"s2": OutcomeRetained})),
			History{entry(3, func(e *Entry) { e.First, e.Outcome = entry(2).First, OutcomeRetained }), entry(1)},
		},
		{
			"a route that needs no check is an entry", History{entry(1, func(e *Entry) { e.Routes = 2 })}, output(2, inherits),
			History{entry(2), entry(1, func(e *Entry) { e.Routes = 2 })},
		},
		{
			"a backend that needs no check is an entry", History{entry(1, func(e *Entry) { e.Backends = 3 })}, output(2, inherits),
			History{entry(2), entry(1, func(e *Entry) { e.Backends = 3 })},
		},
		{"the oldest goes when there are too many", long, output(maxEntries + 1), append(History{entry(maxEntries + 1)}, long[:maxEntries-1]...)},
		{"the oldest goes when they are too long", wide, output(3), History{entry(3), wide[0]}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			before := fmt.Sprint(tc.before)
			if diff := cmp.Diff(tc.want, tc.before.with(tc.output, 7)); diff != "" {
				t.Errorf("with() (-want +got):\n%s", diff)
			}
			if fmt.Sprint(tc.before) != before {
				t.Error("with() changed the history that was read")
			}
		})
	}
}

// TestARecoveryIsReadInTheHistory after it is over, whatever is recorded next.
func TestARecoveryIsReadInTheHistory(t *testing.T) {
	second := &Active{Checksum: "s1", Since: noon.Add(3 * time.Minute), Cause: "no list"}
	recovery := entry(3, became(OutcomeRecovery), func(e *Entry) { e.PlanID, e.Checksum, e.Cause = "p1", "s1", "no list" })
	began := History{entry(1)}.recovering(nil, second, 7, second.Since)
	if diff := cmp.Diff(History{recovery, entry(1, became(OutcomeRetained))}, began); diff != "" {
		t.Errorf("a recovery began (-want +got):\n%s", diff)
	}
	next := entry(4)
	recorded := began.with(Output{PlanID: next.PlanID, Checksum: next.Checksum, Routes: 3, Backends: 2, Inherits: true, Time: next.First}, 7)
	ended := recorded.recovering(second, nil, 7, noon.Add(5*time.Minute))
	recovery.Last = noon.Add(5 * time.Minute)
	if diff := cmp.Diff(History{next, recovery, entry(1, became(OutcomeRetained))}, ended); diff != "" {
		t.Errorf("it ended after the next output (-want +got):\n%s", diff)
	}
	stored := ours(func(i *Intent) { i.History = ended })
	if read, _, err := ParseIntent(stored.Encode()); err != nil || cmp.Diff(stored, read) != "" {
		t.Errorf("ParseIntent() = %v, %v", read, err)
	}
}

func TestADamagedHistoryLeavesTheIntentReadable(t *testing.T) {
	sound := `["p1","s1","2026-05-04T12:01:00Z","2026-05-04T12:01:00Z",7,3,2,0]`
	tests := []struct {
		name, stored string
		want         History
	}{
		{"sound", `[` + sound + `]`, History{entry(1)}},
		{"absent", `null`, nil},
		{"with more members from a later release", `[` + strings.Replace(sound, "]", `,"cause",{"more":1}]`, 1) + `]`, History{entry(1, func(e *Entry) { e.Cause = "cause" })}},
		{"no list", `{"a":1}`, nil},
		{"an entry that is no list", `[` + sound + `,"x"]`, nil},
		{"a time that is none", `[` + strings.Replace(sound, "05-04", "15-04", 1) + `]`, nil},
		{"a number below zero", `[` + strings.Replace(sound, ",7,", ",-7,", 1) + `]`, nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, _, err := ParseIntent(strings.TrimSuffix(ours().Encode(), "}") + `,"history":` + tc.stored + `}`)
			wantError(t, "ParseIntent()", err, nil)
			if diff := cmp.Diff(ours(func(i *Intent) { i.History = tc.want }), got); diff != "" {
				t.Errorf("ParseIntent() (-want +got):\n%s", diff)
			}
		})
	}
}

// TestClaimsKeepTheHistory that they find.
func TestClaimsKeepTheHistory(t *testing.T) {
	history := History{entry(2), entry(1, became(OutcomeRetained))}
	kept := func(i *Intent) { i.History = history }
	alone := term()
	alone.Standalone = true
	tests := map[string]func() (Intent, error){
		"a new term": func() (Intent, error) {
			before := retained(ours(kept, func(i *Intent) { i.Epoch, i.Claim = 6, "claim-b" }))
			step, err := ClaimRetained(before, election(), term(), nil)
			return step.Intent, err
		},
		"a new term beside the copy of an earlier release": func() (Intent, error) {
			before := retained(ours(kept, func(i *Intent) { i.Epoch, i.Claim = 5, "claim-b" }))
			copied := withCopy(`{"uid":"t-uid","epoch":6,"claim":"old","planID":"p0","checksum":"s0"}`)
			step, err := ClaimRetained(before, election(copied), term(), nil)
			return step.Intent, err
		},
		"a raised epoch": func() (Intent, error) {
			i, _, err := Amend(election(), retained(ours(kept, func(i *Intent) { i.Epoch = 6 })), term(), func(*Intent) {})
			return i, err
		},
		"a raised epoch without an election": func() (Intent, error) {
			i, _, err := Amend(ElectionLease{}, retained(ours(kept)), alone, func(i *Intent) { i.Epoch = 9 })
			return i, err
		},
	}
	for name, do := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := do()
			wantError(t, name, err, nil)
			if diff := cmp.Diff(history, got.History); diff != "" {
				t.Errorf("history (-want +got):\n%s", diff)
			}
		})
	}
}

package fencing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

// entry returns the history entry of output n, recorded n minutes after noon, with edits applied.
func entry(n int, edits ...func(*HistoryEntry)) HistoryEntry {
	at := noon.Add(time.Duration(n) * time.Minute)
	e := HistoryEntry{PlanID: fmt.Sprint("p", n), Checksum: fmt.Sprint("s", n), First: at, Last: at, Epoch: 7}
	e.Change = &Change{Number: uint64(n), Checksum: e.Checksum}
	for _, edit := range edits {
		edit(&e)
	}
	return e
}

func withOutcome(outcome DeploymentOutcome) func(*HistoryEntry) {
	return func(e *HistoryEntry) { e.Outcome = outcome }
}

func TestHistory_WithOutput(t *testing.T) {
	long := History{}
	for n := maxEntries; n > 0; n-- {
		long = append(long, entry(n))
	}
	wide := History{entry(2, func(e *HistoryEntry) { e.PlanID = strings.Repeat("p", maxHistoryBytes/2) }), entry(1, func(e *HistoryEntry) { e.PlanID = strings.Repeat("p", maxHistoryBytes/2) })}
	output := func(n int, edits ...func(*IntentUpdate)) IntentUpdate {
		e := entry(n)
		o := IntentUpdate{PlanID: e.PlanID, Checksum: e.Checksum, Previous: entry(n - 1).Checksum, Change: &Change{}, Time: e.First.Add(time.Millisecond)}
		for _, edit := range edits {
			edit(&o)
		}
		return o
	}
	onlyServers := func(o *IntentUpdate) { o.Change = nil }
	old := func(e *HistoryEntry) { e.First = noon.Add(-changeDetailsFor) }
	outcomes := func(known map[string]DeploymentOutcome) func(*IntentUpdate) {
		return func(o *IntentUpdate) { o.Outcomes = known }
	}
	tests := []struct {
		name   string
		before History
		output IntentUpdate
		want   History
	}{
		{"first output", nil, output(1), History{entry(1)}},
		{"second output", History{entry(1)}, output(2), History{entry(2), entry(1)}},
		{"recording the latest output again changes nothing", History{entry(1)}, output(1, outcomes(map[string]DeploymentOutcome{"s1": OutcomeRetained})), History{entry(1)}},
		{"returning to an older output adds an entry", History{entry(2), entry(1)}, output(1, func(o *IntentUpdate) { o.Previous = "s2" }),
			History{entry(1, func(e *HistoryEntry) { e.Change.Number = 3 }), entry(2), entry(1)}},
		{
			"outcomes of earlier outputs are updated", History{entry(3), entry(2, withOutcome(OutcomeAcknowledged)), entry(1, withOutcome(OutcomeRetained))},
			output(4, outcomes(map[string]DeploymentOutcome{"s3": OutcomeRefused, "s2": OutcomeRetained, "s1": OutcomeAcknowledged})),
			History{entry(4), entry(3, withOutcome(OutcomeRefused)), entry(2, withOutcome(OutcomeRetained)), entry(1, withOutcome(OutcomeRetained))},
		},
		{
			"an endpoint change is merged and keeps the highest outcome", History{entry(2), entry(1)},
			output(3, onlyServers, outcomes(map[string]DeploymentOutcome{"s2": OutcomeRetained})),
			History{entry(3, func(e *HistoryEntry) {
				e.First = entry(2).First
				e.Change = entry(2).Change
				e.Outcome = OutcomeRetained
			}), entry(1)},
		},
		{
			"an endpoint change is not merged into an unconfirmed output", History{entry(2), entry(1)}, output(3, onlyServers, func(o *IntentUpdate) { o.Previous = "s1" }),
			History{entry(3, func(e *HistoryEntry) { e.Change.Incomplete = true }), entry(2), entry(1)},
		},
		{
			"an old entry loses its lists", History{entry(1, old, func(e *HistoryEntry) { e.Change.Certificates = []string{"a"} })}, output(2),
			History{entry(2), entry(1, old, func(e *HistoryEntry) { e.Change.Incomplete = true })},
		},
		{"the oldest entry is dropped at the entry limit", long, output(maxEntries + 1), append(History{entry(maxEntries + 1)}, long[:maxEntries-1]...)},
		{"the oldest entry is dropped at the size limit", wide, output(3), History{entry(3), wide[0]}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			before := fmt.Sprint(tc.before)
			if diff := cmp.Diff(tc.want, tc.before.withOutput(tc.output, 7)); diff != "" {
				t.Errorf("withOutput() (-want +got):\n%s", diff)
			}
			if fmt.Sprint(tc.before) != before {
				t.Error("withOutput() modified its receiver")
			}
		})
	}
}

// A recovery stays in the history after it has ended and another output was recorded.
func TestHistory_KeepsEndedRecovery(t *testing.T) {
	second := &ActiveRecovery{Checksum: "s1", Since: noon.Add(3 * time.Minute), Cause: "no list"}
	recovery := entry(3, withOutcome(OutcomeRecovery), func(e *HistoryEntry) {
		e.PlanID = "p1"
		e.Checksum = "s1"
		e.Cause = "no list"
		e.Change = nil
	})
	began := History{entry(1)}.withRecovery(nil, second, 7, second.Since)
	if diff := cmp.Diff(History{recovery, entry(1, withOutcome(OutcomeRetained))}, began); diff != "" {
		t.Errorf("history after the recovery started (-want +got):\n%s", diff)
	}
	next := entry(2)
	recorded := began.withOutput(IntentUpdate{PlanID: next.PlanID, Checksum: next.Checksum, Previous: "s1", Change: &Change{}, Time: next.First}, 7)
	ended := recorded.withRecovery(second, nil, 7, noon.Add(5*time.Minute))
	recovery.Last = noon.Add(5 * time.Minute)
	if diff := cmp.Diff(History{next, recovery, entry(1, withOutcome(OutcomeRetained))}, ended); diff != "" {
		t.Errorf("history after the next output ended the recovery (-want +got):\n%s", diff)
	}
	stored := currentIntent(func(i *Intent) { i.History = ended })
	if read, _, err := ParseIntent(stored.Encode()); err != nil || cmp.Diff(stored, read) != "" {
		t.Errorf("ParseIntent() = %v, %v", read, err)
	}
}

func TestParseIntent_IgnoresMalformedHistory(t *testing.T) {
	valid := `["p1","s1","2026-05-04T12:01:00Z","2026-05-04T12:01:00Z",7,0,"",{"number":1,"checksum":"s1"}]`
	tests := []struct {
		name, stored string
		want         History
	}{
		{"valid", `[` + valid + `]`, History{entry(1)}},
		{"absent", `null`, nil},
		{"extra fields from a later release", `[` + strings.Replace(valid, "]", `,{"more":1}]`, 1) + `]`, History{entry(1)}},
		{"no cause or change", `[` + valid[:strings.Index(valid, `,""`)] + `]]`, History{entry(1, func(e *HistoryEntry) { e.Change = nil })}},
		{"history is not an array", `{"a":1}`, nil},
		{"entry is not an array", `[` + valid + `,"x"]`, nil},
		{"invalid time", `[` + strings.Replace(valid, "05-04", "15-04", 1) + `]`, nil},
		{"negative epoch", `[` + strings.Replace(valid, ",7,", ",-7,", 1) + `]`, nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, _, err := ParseIntent(strings.TrimSuffix(currentIntent().Encode(), "}") + `,"history":` + tc.stored + `}`)
			wantError(t, "ParseIntent()", err, nil)
			if diff := cmp.Diff(currentIntent(func(i *Intent) { i.History = tc.want }), got); diff != "" {
				t.Errorf("ParseIntent() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestHistory_SurvivesClaimsAndEpochChanges(t *testing.T) {
	history := History{entry(2), entry(1, withOutcome(OutcomeRetained))}
	kept := func(i *Intent) { i.History = history }
	standalone := term()
	standalone.Standalone = true
	tests := map[string]func() (Intent, error){
		"a new term": func() (Intent, error) {
			before := retainedLease(currentIntent(kept, func(i *Intent) {
				i.Epoch = 6
				i.Claim = "claim-b"
			}))
			step, err := ClaimRetained(before, electionLease(), term(), nil)
			return step.Intent, err
		},
		"a new term with a legacy intent": func() (Intent, error) {
			before := retainedLease(currentIntent(kept, func(i *Intent) {
				i.Epoch = 5
				i.Claim = "claim-b"
			}))
			copied := withLegacyIntent(`{"uid":"t-uid","epoch":6,"claim":"old","planID":"p0","checksum":"s0"}`)
			step, err := ClaimRetained(before, electionLease(copied), term(), nil)
			return step.Intent, err
		},
		"a raised epoch": func() (Intent, error) {
			i, _, err := Amend(electionLease(), retainedLease(currentIntent(kept, func(i *Intent) { i.Epoch = 6 })), term(), func(*Intent) {})
			return i, err
		},
		"a raised epoch in standalone mode": func() (Intent, error) {
			i, _, err := Amend(ElectionLease{}, retainedLease(currentIntent(kept)), standalone, func(i *Intent) { i.Epoch = 9 })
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

func TestIntent_UndoneSkipsEarlierRollbacks(t *testing.T) {
	var intent Intent
	now := time.Unix(0, 0)
	record := func(checksum, cause string) (undone string) {
		now = now.Add(2 * changeDetailsFor)
		intent.Record(IntentUpdate{PlanID: checksum, Checksum: checksum, Time: now, Change: &Change{Causes: []ChangeCause{{Kind: cause}}}})
		for _, e := range intent.Undone() {
			undone += e.Checksum
		}
		return undone
	}
	for _, step := range []struct{ checksum, cause, want string }{
		{"a", "Ingress", ""},
		{"b", "Ingress", ""},
		{"c", "Ingress", ""},
		{"b", KindPinned, "c"},
		{"a", KindPinned, "cb"},
		{"d", "Ingress", ""},
	} {
		if got := record(step.checksum, step.cause); got != step.want {
			t.Errorf("after %+v, the undone outputs are %q", step, got)
		}
	}
}

package publish

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestServerSeries_ContinuesOnlyWhileServersChange(t *testing.T) {
	id := func(name string) checkpoint.OutputID { return checkpoint.OutputID{PlanID: name, Checksum: name} }
	a := checkpoint.NewBase(nil, id("a"))
	b := checkpoint.NewBase(nil, id("b"))
	delta := &checkpoint.ServerDelta{}
	for name, tc := range map[string]struct {
		output    string
		bases     baseState
		continues bool
	}{
		"a delta against the same base":        {"x", baseState{base: a, delta: delta}, true},
		"the base itself":                      {"a", baseState{base: a}, true},
		"a base from within the series":        {"x", baseState{base: b, delta: delta, newest: b, newestSequence: 6}, true},
		"a base from before the series":        {"x", baseState{base: b, delta: delta, newest: b, newestSequence: 4}, false},
		"no delta, for example to a new route": {"x", baseState{base: a, newest: a, newestSequence: 5}, false},
		"strict mode":                          {"x", baseState{newest: a, newestSequence: 5}, false},
	} {
		series := serverSeries{first: 5, base: a.ID}
		if series.add(9, id(tc.output), &tc.bases, time.Time{}); series.contains(5) != tc.continues {
			t.Errorf("%s: the series starts at %d, want it to continue: %t", name, series.first, tc.continues)
		}
	}
}

func TestServerSeries_DefersOnlyReceiptsOfSameWorker(t *testing.T) {
	start := time.Unix(1000, 0)
	entry := func(sequence uint64, uid, worker string) queuedEntry {
		return queuedEntry{sequence: sequence, status: v1alpha1.PodDeploymentStatus{PodUID: uid, PodRuntimeID: worker}}
	}
	for name, tc := range map[string]struct {
		shown          uint64
		next           queuedEntry
		pods           int
		pausesAt, want time.Duration // since start; want is 0 if the entry is not deferred
	}{
		"until changes pause": {5, entry(6, "u", "w"), 1, time.Minute, time.Minute},
		"one pod":             {5, entry(6, "u", "w"), 1, time.Hour, 5 * time.Minute},
		"ten pods":            {5, entry(6, "u", "w"), 10, time.Hour, 20 * time.Minute},
		"an error":            {5, entry(0, "u", "w"), 1, time.Hour, 0},
		"the end of an error": {0, entry(6, "u", "w"), 1, time.Hour, 0},
		"a reload":            {5, entry(6, "u", "other"), 1, time.Hour, 0},
		"a recreated pod":     {5, entry(6, "other", "w"), 1, time.Hour, 0},
		"an earlier series":   {4, entry(6, "u", "w"), 1, time.Hour, 0},
	} {
		series := serverSeries{first: 5, pausesAt: start.Add(tc.pausesAt)}
		want := time.Time{}
		if tc.want != 0 {
			want = start.Add(tc.want)
		}
		if got := series.deferEntryUntil(&takenEntry{queuedEntry: entry(tc.shown, "u", "w"), at: start}, &tc.next, tc.pods); !got.Equal(want) {
			t.Errorf("%s: deferEntryUntil() = %v, want %v", name, got, want)
		}
	}
}

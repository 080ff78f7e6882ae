package checkpoint

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// pointerList parses space-separated "name:checksum" pairs.
func pointerList(text string) []Pointer {
	var list []Pointer
	for word := range strings.FieldsSeq(text) {
		name, checksum, _ := strings.Cut(word, ":")
		list = append(list, Pointer{Name: name, UID: "uid-" + name, Checksum: checksum})
	}
	return list
}

// numberedNames returns the names "n1 n2 ..." up to the given number.
func numberedNames(to int) string {
	var b strings.Builder
	for i := 1; i <= to; i++ {
		fmt.Fprintf(&b, "n%d ", i)
	}
	return b.String()
}

func TestNextPointers(t *testing.T) {
	numbered := func(from, to int) string {
		var b strings.Builder
		for i := from; i <= to; i++ {
			fmt.Fprintf(&b, "n%d:s%d ", i, i)
		}
		return b.String()
	}
	reported := map[string]bool{}
	for i := range 40 {
		reported[fmt.Sprintf("s%d", i)] = true
	}
	tests := []struct {
		name, newest, previous, kept, dropped string
		keep                                  RetentionPolicy
	}{
		{name: "the first checkpoint", newest: "a:1", kept: "a:1"},
		{name: "the predecessor is kept", newest: "b:2", previous: "a:1", kept: "b:2 a:1"},
		{name: "an older pointer is removed", newest: "c:3", previous: "b:2 a:1", kept: "c:3 b:2"},
		{name: "a checkpoint acknowledged again moves to the front", newest: "a:1", previous: "b:2 a:1", kept: "a:1 b:2"},
		{name: "promoting the newest again changes nothing", newest: "b:2", previous: "b:2 a:1", kept: "b:2 a:1"},
		{
			name: "a checksum that a pod reports is kept", newest: "d:4", previous: "c:3 b:2 a:1", kept: "d:4 c:3 a:1",
			keep: RetentionPolicy{Reported: map[string]bool{"1": true}},
		},
		{
			name: "the intended checksum is kept", newest: "d:4", previous: "c:3 b:2 a:1", kept: "d:4 c:3 b:2",
			keep: RetentionPolicy{IntendedChecksum: "2"},
		},
		{
			name: "an empty intended checksum matches nothing", newest: "d:4", previous: "c:3 b: a:1", kept: "d:4 c:3",
		},
		{
			name: "two pointers with the same checksum are both kept", newest: "c:3", previous: "b:2 a:1 aa:1", kept: "c:3 b:2 a:1 aa:1",
			keep: RetentionPolicy{Reported: map[string]bool{"1": true}},
		},
		{
			name: "sixteen pointers fit", newest: "x:x", previous: numbered(1, 15), kept: "x:x " + numbered(1, 15),
			keep: RetentionPolicy{Reported: reported},
		},
		{
			name: "over the limit the oldest are dropped", newest: "x:x", previous: numbered(1, 17), kept: "x:x " + numbered(1, 15), dropped: "n17:s17 n16:s16",
			keep: RetentionPolicy{Reported: reported},
		},
		{
			name: "the oldest is kept if it is intended", newest: "x:x", previous: numbered(1, 17),
			kept: "x:x " + numbered(1, 14) + " n17:s17", dropped: "n16:s16 n15:s15",
			keep: RetentionPolicy{Reported: reported, IntendedChecksum: "s17"},
		},
		{
			name: "all pointers with the intended checksum are kept", newest: "x:x", previous: numbered(1, 15) + "i:s40 ii:s40",
			kept: "x:x " + numbered(1, 13) + "i:s40 ii:s40", dropped: "n15:s15 n14:s14",
			keep: RetentionPolicy{Reported: reported, IntendedChecksum: "s40"},
		},
		{
			name: "if all have the intended checksum the oldest are dropped", newest: "x:i", previous: strings.Join(strings.Fields(numberedNames(17)), ":i ") + ":i",
			kept: "x:i " + strings.Join(strings.Fields(numberedNames(15)), ":i ") + ":i", dropped: "n17:i n16:i",
			keep: RetentionPolicy{IntendedChecksum: "i"},
		},
		{
			name: "a late checkpoint is removed unless the policy keeps it", newest: "c:3", previous: "b:2 late:1", kept: "c:3 b:2",
		},
		{
			name: "a late checkpoint that is intended is kept after the newest", newest: "c:3", previous: "late:1 b:2 a:0", kept: "c:3 late:1",
			keep: RetentionPolicy{IntendedChecksum: "1"},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			previous := pointerList(tc.previous)
			kept, dropped := NextPointers(pointerList(tc.newest)[0], previous, tc.keep)
			if diff := cmp.Diff(pointerList(tc.kept), kept); diff != "" {
				t.Errorf("kept (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(pointerList(tc.dropped), dropped); diff != "" {
				t.Errorf("dropped (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(pointerList(tc.previous), previous); diff != "" {
				t.Errorf("the previous list was changed (-want +got):\n%s", diff)
			}
		})
	}
}

func TestNextPointers_History(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	hour := History{Limit: 2, MaxAge: time.Hour}
	// Each pointer is named after the time since it was replaced.
	tests := []struct {
		name, previous, kept string
		policy               RetentionPolicy
	}{
		{"within the limit", "1m 2m 3m", "1m 2m 3m", RetentionPolicy{History: hour}},
		{"the shortest-lived is dropped", "1m 2m 30m 31m", "1m 2m 31m", RetentionPolicy{History: hour}},
		{"expired, undated and misdated", "1m never -9h 59m 60m", "1m 59m", RetentionPolicy{History: hour}},
		{"a recent predecessor stays", "1m 2m 3m", "1m 2m 3m", RetentionPolicy{History: hour, DropPredecessor: true}},
		{"an expired predecessor leaves", "2h", "", RetentionPolicy{History: hour, DropPredecessor: true}},
		{"a limit of zero", "0s 2m", "", RetentionPolicy{History: History{MaxAge: time.Hour}, DropPredecessor: true}},
		{"an age of zero", "0s 2m", "", RetentionPolicy{History: History{Limit: 2}, DropPredecessor: true}},
		{"pinned", "1m 2m 3m 8h 9h", "1m 2m 3m 9h", RetentionPolicy{History: hour, Pinned: func(p Pointer) bool { return p.Name == "9h" }}},
	}
	dated := func(text string) []Pointer {
		list := pointerList(text)
		for i := range list {
			if age, err := time.ParseDuration(list[i].Name); err == nil {
				list[i].ReplacedAt = now.Add(-age)
			}
		}
		return list
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			tc.policy.Now = now
			kept, _ := NextPointers(Pointer{Name: "new", UID: "uid-new", ReplacedAt: now}, dated(tc.previous), tc.policy)
			if diff := cmp.Diff(dated("new "+tc.kept), kept); diff != "" {
				t.Errorf("kept (-want +got):\n%s", diff)
			}
		})
	}
}

// A fleet changes about twice an hour for two days, is quiet for half an hour, and then changes every few seconds for
// five minutes.
func TestNextPointers_CheckpointFromBeforeABurstSurvives(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		policy := RetentionPolicy{History: History{Limit: 10, MaxAge: 24 * time.Hour}, Now: time.Unix(0, 0)}
		list := pointerList("first")
		change := func(period time.Duration, maxSeconds int) {
			for end := policy.Now.Add(period); policy.Now.Before(end); {
				policy.Now = policy.Now.Add(time.Duration(1+random.IntN(maxSeconds)) * time.Second)
				list[0].ReplacedAt = policy.Now
				list, _ = NextPointers(Pointer{Name: policy.Now.String()}, list, policy)
			}
		}
		change(48*time.Hour, 3600)
		good := list[0]
		policy.Now = policy.Now.Add(30 * time.Minute)
		change(5*time.Minute, 5)
		if len(list) != 12 || !slices.ContainsFunc(list, good.SameTarget) {
			t.Errorf("seed %d: pointers = %v, want 12 including %s", seed, list, good.Name)
		}
	}
}

func TestPodEntry_Confirms(t *testing.T) {
	valid := PodEntry{PodName: "p", PodUID: "u", PodRuntimeID: "r", Checksum: "c", AppliedPlanID: "P", RunningPlanID: "P", Mode: "reload"}
	with := func(change func(e *PodEntry)) PodEntry {
		e := valid
		change(&e)
		return e
	}
	tests := []struct {
		name  string
		entry PodEntry
		want  bool
	}{
		{name: "a reload", entry: valid, want: true},
		{name: "a runtime change", entry: with(func(e *PodEntry) { e.Mode = "runtime" }), want: true},
		{name: "files only", entry: with(func(e *PodEntry) { e.Mode = "file_only" }), want: true},
		{name: "no-op", entry: with(func(e *PodEntry) { e.Mode = "noop" }), want: true},
		{name: "runtime operations on top of an older reload", entry: with(func(e *PodEntry) {
			e.RunningPlanID = "O"
			e.WorkerOpsPlanID = "P"
		}), want: true},
		{name: "a scheduled reload", entry: with(func(e *PodEntry) { e.Mode = "scheduled" })},
		{name: "a rejection", entry: with(func(e *PodEntry) { e.Mode = "rejected" })},
		{name: "no mode", entry: with(func(e *PodEntry) { e.Mode = "" })},
		{name: "no pod name", entry: with(func(e *PodEntry) { e.PodName = "" })},
		{name: "no pod UID", entry: with(func(e *PodEntry) { e.PodUID = "" })},
		{name: "no runtime ID", entry: with(func(e *PodEntry) { e.PodRuntimeID = "" })},
		{name: "different checksum", entry: with(func(e *PodEntry) { e.Checksum = "x" })},
		{name: "different applied plan", entry: with(func(e *PodEntry) { e.AppliedPlanID = "O" })},
		{name: "no running plan", entry: with(func(e *PodEntry) {
			e.RunningPlanID = ""
			e.WorkerOpsPlanID = "P"
		})},
		{name: "different running plan", entry: with(func(e *PodEntry) { e.RunningPlanID = "O" })},
		{name: "runtime operations for a different plan", entry: with(func(e *PodEntry) {
			e.RunningPlanID = "O"
			e.WorkerOpsPlanID = "O"
		})},
		{name: "an error", entry: with(func(e *PodEntry) { e.LastError = "x" })},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := tc.entry.Confirms("c", "P"); got != tc.want {
				t.Errorf("entry is a receipt: %t, want %t", got, tc.want)
			}
		})
	}
	if (PodEntry{PodName: "p", PodUID: "u", PodRuntimeID: "r", RunningPlanID: "x", Mode: "reload"}).Confirms("", "") {
		t.Error("an entry counts as a receipt for an empty checksum and plan ID")
	}
}

package fencing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestAccessChangedSince(t *testing.T) {
	crowd := map[string][]string{}
	for n := range 1000 {
		crowd[fmt.Sprint(n)] = []string{"web"}
	}
	for name, tc := range map[string]struct {
		previous string
		changed  map[string][]string
		want     string
	}{
		"no change":     {"b", map[string][]string{}, "[x/one] true"},
		"bulk edit":     {"b", map[string][]string{"y": slices.Collect(maps.Keys(crowd))}, "[y/ x/one] true"},
		"too many":      {"b", crowd, "[] false"},
		"not compared":  {"b", nil, "[] false"},
		"response lost": {"a", map[string][]string{}, "[] false"},
	} {
		i := Intent{Checksum: "b", AccessTrail: "a x/one;"}
		i.Record(IntentUpdate{Checksum: "c", Previous: tc.previous, AccessChanged: tc.changed})
		if got := fmt.Sprint(i.AccessChangedSince("a")); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

func TestAccessTrail_RepeatedEditsDisplaceNoSteps(t *testing.T) {
	i := Intent{Checksum: "b", AccessTrail: "a x/one;"}
	for n := range 250 {
		changed := map[string][]string{"y": {fmt.Sprint(strings.Repeat("w", 100), n)}, "z": {"web"}}
		i.Record(IntentUpdate{Checksum: fmt.Sprintf("%016d", n), Previous: i.Checksum, AccessChanged: changed})
	}
	names, known := i.AccessChangedSince("a")
	for _, want := range []string{"x/one", "y/", "z/web"} {
		if !known || !slices.Contains(names, want) {
			t.Errorf("got %v (known: %t), want %s", names, known, want)
		}
	}
}

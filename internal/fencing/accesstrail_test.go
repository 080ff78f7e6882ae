package fencing

import (
	"fmt"
	"slices"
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
		"bulk edit":     {"b", map[string][]string{"y": slices.Repeat([]string{"web"}, 100)}, "[y/ x/one] true"},
		"too many":      {"b", crowd, "[] false"},
		"not compared":  {"b", nil, "[] false"},
		"response lost": {"a", map[string][]string{}, "[] false"},
	} {
		i := Intent{Checksum: "b", AccessTrail: "a x/one;"}
		i.Record(Output{Checksum: "c", Previous: tc.previous, AccessChanged: tc.changed})
		if got := fmt.Sprint(i.AccessChangedSince("a")); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

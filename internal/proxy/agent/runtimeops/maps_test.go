package runtimeops

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestDiff_AppendsSeveralEntries(t *testing.T) {
	many := make([]string, maxAppends+1)
	for i := range many {
		many[i] = fmt.Sprintf("x/%d/", i)
	}
	tests := []struct {
		name, file string
		keys       []string
		appends    bool
	}{
		{"longer prefix first", "prefix.map", []string{"x/admin/", "x/"}, true},
		{"shorter prefix first", "prefix.map", []string{"x/", "y/", "x/admin/"}, false},
		{"settings", "settings.map", []string{"a/b|body-size", "a/b|timeout"}, true},
		{"repeated key", "exact.map", []string{"x/", "x/"}, false},
		{"networks", "prefix.map", []string{"10.0.0.0/8", "10.1.0.0/16"}, false},
		{"wildcard and host", "hosts.map", []string{"*.example", "shop.example"}, false},
		{"unknown map", "custom.map", []string{"x", "y"}, false},
		{"longest entry", "exact.map", []string{"x/", strings.Repeat("y", maxRowBytes)}, true},
		{"entry too long", "exact.map", []string{"x/", strings.Repeat("y", maxRowBytes+1)}, false},
		{"most entries", "prefix.map", many[1:], true},
		{"too many entries", "prefix.map", many, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			file := "maps/" + tc.file
			rows := []plan.MapEntry{{Key: "old"}}
			var want []Operation
			for _, key := range tc.keys {
				rows = append(rows, plan.MapEntry{Key: key})
				want = append(want, Operation{Kind: OpMapAdd, Path: file, Key: key})
			}
			if !tc.appends {
				want = []Operation{{Kind: OpMapReplace, Path: file}}
			}
			if got, _ := Diff(planWithMap(t, file, rows[:1]), planWithMap(t, file, rows)); !slices.Equal(want, got) {
				t.Errorf("operations = %+v, want %+v", got, want)
			}
		})
	}
}

func planWithMap(t *testing.T, file string, rows []plan.MapEntry) *plan.Plan {
	t.Helper()
	return planSpec{maps: map[string][]plan.MapEntry{file: rows}}.plan(t)
}

// lookUp models HAProxy's match methods. The first of the most specific entries wins.
func lookUp(method string, rows []plan.MapEntry, sample string) (value string) {
	best := -1
	for _, row := range rows {
		specificity := -1
		switch {
		case method == "str" && row.Key == sample, method == "reg" && regexp.MustCompile(row.Key).MatchString(sample):
			specificity = 0
		case method == "beg" && strings.HasPrefix(sample, row.Key):
			specificity = len(row.Key)
		case method == "ip" && netip.MustParsePrefix(row.Key).Contains(netip.MustParsePrefix(sample).Addr()):
			specificity = netip.MustParsePrefix(row.Key).Bits()
		}
		if specificity > best {
			best = specificity
			value = row.Value
		}
	}
	return value
}

func TestDiff_EveryLookupIsOldOrNew(t *testing.T) {
	const file = "prefix.map"
	paths := []string{"x/", "x/a", "x/a/", "x/a/b/", "x/b/", "x/./", "y/", "y/a/", "/a"}
	networks := []string{"0.0.0.0/0", "10.0.0.0/8", "10.1.0.0/16", "10.1.1.1/32", "fd00::/8", "fd01::/16"}
	for method, keys := range map[string][]string{"str": paths, "beg": paths, "reg": paths, "ip": networks} {
		t.Run(method, func(t *testing.T) {
			for seed := range uint64(500) {
				r := rand.New(rand.NewPCG(seed, 0))
				after := make([]plan.MapEntry, 6)
				for i := range after {
					after[i] = plan.MapEntry{Key: keys[r.IntN(len(keys))], Value: fmt.Sprint(i)}
				}
				before := after[:r.IntN(len(after))]
				from := planWithMap(t, file, before)
				to := planWithMap(t, file, after)
				ops, _ := Diff(from, to)
				w := newFakeWorker(from)
				for _, op := range ops {
					w.apply(t, op, to)
					for _, sample := range keys {
						got := lookUp(method, w.Maps[file], sample)
						if got != lookUp(method, before, sample) && got != lookUp(method, after, sample) {
							t.Fatalf("seed %d: %s finds entry %s between %v and %v", seed, sample, got, before, after)
						}
					}
				}
				if !slices.Equal(after, w.Maps[file]) {
					t.Fatalf("seed %d: entries = %v, want %v", seed, w.Maps[file], after)
				}
			}
		})
	}
}

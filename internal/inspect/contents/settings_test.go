package contents

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Diff skips the common parts of two maps. It must still agree with a comparison of every route.
func TestDiff_AgreesWithComparisonOfAllRoutes(t *testing.T) {
	const file = "maps/prefix.map"
	tableOf := func(routes []plan.MapEntry, setting string) *Table {
		return New(&plan.Plan{Backends: map[string]plan.Backend{"x": {}, "y": {}}, Maps: map[string]plan.Map{
			file: {Entries: routes}, rows.SettingsMap: {Entries: []plan.MapEntry{{Key: "id0|timeout", Value: setting}}},
		}}, nil, nil)
	}

	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		randomRows := func(count int) (entries []plan.MapEntry) {
			for range count {
				value := fmt.Sprintf("%c|shop|web|web|id%d", "xxyz"[r.IntN(4)], r.IntN(3))
				entries = append(entries, plan.MapEntry{Key: fmt.Sprint("a/", r.IntN(6)), Value: value})
			}
			return entries
		}
		earlier := randomRows(8)
		at := r.IntN(7)
		setting := fmt.Sprint(r.IntN(2))
		before := tableOf(earlier, "0")
		after := tableOf(slices.Concat(earlier[:at], randomRows(r.IntN(3)), earlier[at+r.IntN(3):]), setting)

		var want Changes[Route]
		was := before.maps[file].choices(file)
		now := after.maps[file].choices(file)
		for i := range 6 {
			key := fmt.Sprint("a/", i)
			from := before.backendOf(file, key)
			to := after.backendOf(file, key)
			hasNewSetting := setting != "0" && rows.ReadRoute(now[key].Route).ID == "id0"
			switch {
			case from == "" && to != "":
				want.Added = append(want.Added, Route{file, key, to})
			case from != "" && to == "":
				want.Removed = append(want.Removed, Route{file, key, from})
			case from != to, was[key] != now[key], hasNewSetting:
				want.Changed = append(want.Changed, Route{file, key, to})
			}
		}

		if diff := cmp.Diff(want, Diff(before, after).Routes, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("seed %d: routes (-want +got):\n%s", seed, diff)
		}
	}
}

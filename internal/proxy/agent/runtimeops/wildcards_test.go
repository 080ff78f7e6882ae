package runtimeops

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// routeOf models the lookups of the built-in template.
func routeOf(maps map[string][]plan.MapEntry, host, path string) string {
	_, parent, _ := strings.Cut(host, ".")
	for _, site := range []string{host, "*." + parent, "*"} {
		fallback := lookUp("str", maps[hostsMap], site)
		if fallback == "" {
			continue
		}

		routes := []string{
			lookUp("reg", maps["regex-0.map"], site+"|"+path), lookUp("str", maps["exact.map"], site+path),
			lookUp("beg", maps[prefixMap], site+path+"/"), fallback,
		}
		return routes[slices.IndexFunc(routes, func(route string) bool { return route != "" })]
	}
	return ""
}

func randomRoutes(r *rand.Rand) map[string][]plan.MapEntry {
	maps := map[string][]plan.MapEntry{hostsMap: nil, prefixMap: nil, "exact.map": nil, "regex-0.map": nil}
	add := func(file, key string) {
		maps[file] = append(maps[file], plan.MapEntry{Key: key, Value: fmt.Sprint(key, r.IntN(2))})
	}
	for _, host := range []string{"*", "*.x.test", "a.x.test", "b.x.test"} {
		if r.IntN(3) == 0 {
			continue
		}

		add(hostsMap, host)
		expression := "(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(host), `\*`, `\x2a`) + `\|`
		for _, row := range [][2]string{
			{prefixMap, host + "/"}, {prefixMap, host + "/a/"}, {prefixMap, host + "/a/b/"}, {"exact.map", host + "/a"},
			{"regex-0.map", "(?i)" + expression + "/a/b$"}, {"regex-0.map", expression + "/a/."},
		} {
			if r.IntN(2) == 0 {
				add(row[0], row[1])
			}
		}
	}
	return maps
}

func TestDiff_EveryRouteIsOldOrNew(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		before := randomRoutes(r)
		after := randomRoutes(r)
		from := planSpec{maps: before}.plan(t)
		to := planSpec{maps: after}.plan(t)
		ops, _ := Diff(from, to)

		w := newFakeWorker(from)
		for _, op := range ops {
			w.apply(t, op, to)
			if op.Kind == OpMapMerge && op.Path == "regex-0.map" { // The fake worker ignores the order.
				slices.SortStableFunc(w.Maps[op.Path], func(a, b plan.MapEntry) int { return strings.Compare(a.Key, b.Key) })
			}

			for _, url := range []string{"a.x.test/a", "a.x.test/a/b", "a.x.test/a/b/c", "a.x.test/z", "c.x.test/a", "c.x.test/a/b", "y.test/a/b"} {
				host, path, _ := strings.Cut(url, "/")
				got := routeOf(w.Maps, host, "/"+path)
				if got != routeOf(before, host, "/"+path) && got != routeOf(after, host, "/"+path) {
					t.Fatalf("seed %d: %s gets the route %q after %+v of %+v", seed, url, got, op, ops)
				}
			}
		}

		for file, want := range after {
			if !slices.Equal(want, w.Maps[file]) {
				t.Fatalf("seed %d: %s has %v, want %v", seed, file, w.Maps[file], want)
			}
		}
	}
}

func TestDiff_AddsHostsBeforeWildcardChanges(t *testing.T) {
	long := plan.MapEntry{Key: "other.test/" + strings.Repeat("a", maxRowBytes), Value: "other"}
	many := make([]plan.MapEntry, maxWildcardSteps)
	for i := range many {
		many[i] = plan.MapEntry{Key: fmt.Sprint("other.test/", i), Value: "other"}
	}

	early := []Operation{
		{Kind: OpMapAdd, Path: prefixMap, Key: "a.x.test/", Value: "old"}, {Kind: OpMapAdd, Path: hostsMap, Key: "a.x.test", Value: "none"},
	}
	usual := []Operation{{Kind: OpMapReplace, Path: prefixMap}, {Kind: OpMapReplace, Path: hostsMap}}
	tests := []struct {
		name, wildcard string
		others         []plan.MapEntry
		want           []Operation
	}{
		{name: "wildcard is unchanged", wildcard: "old", want: usual},
		{name: "another host has a long entry", wildcard: "new", others: []plan.MapEntry{long}, want: slices.Concat(early, usual)},
		{name: "another host has many entries", wildcard: "new", others: many, want: slices.Concat(early, usual)},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			from := planSpec{maps: map[string][]plan.MapEntry{hostsMap: {{Key: "*.x.test", Value: "none"}}, prefixMap: {{Key: "*.x.test/", Value: "old"}}}}
			to := planSpec{maps: map[string][]plan.MapEntry{
				hostsMap:  {{Key: "a.x.test", Value: "none"}, {Key: "other.test", Value: "none"}, {Key: "*.x.test", Value: "none"}},
				prefixMap: append([]plan.MapEntry{{Key: "a.x.test/", Value: "old"}, {Key: "*.x.test/", Value: tc.wildcard}}, tc.others...),
			}}

			got, _ := Diff(from.plan(t), to.plan(t))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("operations (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDiff_AddsMostSpecificHostsFirst(t *testing.T) {
	const secondScan = `(?s)^a\.x\.test\n(?=x)\|/a`
	from := planSpec{maps: map[string][]plan.MapEntry{hostsMap: {{Key: "*", Value: "old"}}, "regex-0.map": nil}}
	to := planSpec{maps: map[string][]plan.MapEntry{
		hostsMap:      {{Key: "*", Value: "new"}, {Key: ":test."}, {Key: ":test.x."}, {Key: "*.x.test"}, {Key: "a.x.test"}},
		"regex-0.map": {{Key: secondScan}},
	}}

	ops, _ := Diff(from.plan(t), to.plan(t))
	var got []string
	for _, op := range ops {
		got = append(got, op.Key)
	}

	want := []string{secondScan, "a.x.test", "*.x.test", ":test.x.", ":test.", ""}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("keys of the operations (-want +got):\n%s", diff)
	}
}

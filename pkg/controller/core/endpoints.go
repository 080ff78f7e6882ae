package core

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// A template can fail on valid endpoints, for example in a branch for large backends. The accepted
// revision of such an EndpointSlice would send requests to addresses that are gone. The functions in this
// file derive a revision from the newest one instead.

func isEndpoints(o *Object) bool { return o != nil && build.IsEndpointChange(render.Change{New: o}) }

func holdsEndpoints(kind render.Kind) bool {
	return len(kind.Objects) > 0 && isEndpoints(kind.Objects[0]) || len(kind.Omitted) > 0 && isEndpoints(kind.Omitted[0])
}

// endpointsOf returns the entries of an EndpointSlice. ok is false for nil and for other objects.
func endpointsOf(o *Object) (entries []any, ok bool) {
	if o == nil || o.Object["addressType"] == nil && o.Object["endpoints"] == nil {
		return nil, false
	}
	entries, _ = o.Object["endpoints"].([]any)
	return entries, true
}

func addressOf(entry any) string {
	fields, _ := entry.(map[string]any)
	addresses, _ := fields["addresses"].([]any)
	if len(addresses) == 0 {
		return ""
	}
	address, _ := addresses[0].(string)
	return address
}

func isReady(entry any) bool {
	fields, _ := entry.(map[string]any)
	conditions, _ := fields["conditions"].(map[string]any)
	return conditions["ready"] != false
}

func addressesOf(entries []any) sets.Set[string] {
	addresses := sets.New[string]()
	for _, entry := range entries {
		addresses.Insert(addressOf(entry))
	}
	return addresses
}

func withEndpoints(o *Object, entries []any) *Object {
	fields := maps.Clone(o.Object)
	fields["endpoints"] = entries
	return &Object{Object: fields}
}

// firstEndpoints returns at most n entries. It prefers ready ones, and then those with a known address.
func firstEndpoints(entries []any, n int, known sets.Set[string]) []any {
	rank := func(entry any) (rank int) {
		if !isReady(entry) {
			rank += 2
		}
		if !known.Has(addressOf(entry)) {
			rank++
		}
		return rank
	}
	sorted := slices.Clone(entries)
	slices.SortStableFunc(sorted, func(a, b any) int { return cmp.Compare(rank(a), rank(b)) })
	return sorted[:min(n, len(sorted))]
}

// refreshEndpoints returns a revision with as many endpoints as accepted, all of which are in newest. It
// returns accepted itself if that is nil or up to date.
func refreshEndpoints(accepted, newest *Object) *Object {
	before, ok := endpointsOf(accepted)
	if !ok {
		return accepted
	}
	current, _ := endpointsOf(newest)
	after := firstEndpoints(current, len(before), addressesOf(before))
	if len(after) == len(before) && (len(after) == 0 || reflect.DeepEqual(after, before)) {
		return accepted
	}
	return withEndpoints(newest, after)
}

// reducedEndpoints returns the revisions to try, in order, if the template cannot render newest. The first
// has as many endpoints as were served, and the second only those that were served. The last also keeps the other
// fields of accepted, which may be nil.
func reducedEndpoints(accepted, newest *Object, served sets.Set[string]) (revisions []*Object) {
	current, ok := endpointsOf(newest)
	if !ok {
		return nil
	}
	before, _ := endpointsOf(accepted)
	known := addressesOf(before).Union(served)
	kept := slices.DeleteFunc(slices.Clone(current), func(entry any) bool { return !known.Has(addressOf(entry)) })
	if n := max(len(before), len(kept), 1); n < len(current) {
		revisions = append(revisions, withEndpoints(newest, firstEndpoints(current, n, known)))
	}
	if len(kept) < len(current) && (accepted != nil || len(kept) > 0) {
		revisions = append(revisions, withEndpoints(newest, kept))
	}
	if accepted != nil {
		revisions = append(revisions, withEndpoints(accepted, kept))
	}
	return revisions
}

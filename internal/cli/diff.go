package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/routing"
)

// DiffRoutes lists the routes whose backends differ.
func DiffRoutes(out *strings.Builder, from, to []routing.Route) {
	backends := func(routes []routing.Route) map[string]string {
		found := make(map[string]string, len(routes))
		for _, r := range routes {
			found[r.Key+" in "+r.Map] = r.Backend
		}
		return found
	}
	DiffValues(out, "route %s: %s -> %s\n", backends(from), backends(to))
}

// DiffValues formats the key and both values of each entry that differs.
func DiffValues(out *strings.Builder, format string, from, to map[string]string) {
	for _, key := range KeysOf(from, to) {
		if from[key] != to[key] {
			fmt.Fprintf(out, format, display.Printable(key), display.Printable(cmp.Or(from[key], "(none)")), display.Printable(cmp.Or(to[key], "(none)")))
		}
	}
}

// KeysOf returns the sorted union of the keys of two maps.
func KeysOf[V any](a, b map[string]V) []string {
	all := map[string]V{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return slices.Sorted(maps.Keys(all))
}

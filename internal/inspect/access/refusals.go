package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// withRefusals inserts a closed route before each match that refuses requests because a sibling protects them. A match with
// several backends refuses only the requests that all of them do.
func (t *Table) withRefusals(host, path string, choices []rows.Choice) (all []rows.Choice) {
	for len(choices) > 0 {
		backends := 1
		for backends < len(choices) && choices[backends].Share > 0 {
			backends++
		}

		match := choices[:backends]
		choices = choices[backends:]
		refusals := t.checks.Refusals(host, path, match[0].Route)
		for _, backend := range match[1:] {
			if len(refusals) > 0 && rows.ReadRoute(backend.Route).Backend != rows.ClosedBackend {
				others := t.checks.Refusals(host, path, backend.Route)
				refusals = slices.DeleteFunc(refusals, func(c rows.Choice) bool { return !slices.Contains(others, c) })
			}
		}

		when := match[0].When
		for _, refusal := range refusals {
			if when.Excludes(refusal.When) {
				continue
			}

			all = append(all, rows.Choice{Route: refusal.Route, When: when.And(refusal.When)})
			if when.Implies(refusal.When) {
				match = nil
				break
			}
		}

		all = append(all, match...)
	}
	return all
}

// unlessRefused returns the route of an Ingress, or a closed one if that refuses all requests for a path.
func (t *Table) unlessRefused(s *rows.Site, path, route string) string {
	for _, refusal := range t.checks.Refusals(s.Name.Host, path, route) {
		if refusal.When == "" {
			return refusal.Route
		}
	}
	return route
}

type objectRevision struct {
	model.Object
	revision string
}

// protectionBehind returns the access of the route for whose sake a request is refused, if that is served. To admit the
// request with those protections is no weakening, for example if / gets the allow list of /admin.
func (t *Table) protectionBehind(refusal *Access) *Access {
	if t.protectors == nil {
		t.protectors = map[objectRevision]*Access{}
		for _, name := range t.sortedByHost(maps.Keys(t.sites)) {
			for _, row := range t.sites[name].Rows() {
				route := rows.ReadRoute(row.Route)
				key := objectRevision{route.Object(), route.Revision()}
				if t.protectors[key] != nil || route.Backend == rows.ClosedBackend || route.IsExempt() || strings.HasPrefix(row.Value, urlpath.ACME) {
					continue
				}

				protection := *t.access(t.sites[name], row.Route)
				protection.isRefusal = true
				t.protectors[key] = &protection
			}
		}
	}
	return cmp.Or(t.protectors[objectRevision{refusal.Object, refusal.revision}], refusal)
}

// withRefusedCases adds the variants of paths in another letter case that a shorter path refused, such as /ADMIN/.
func (c *comparison) withRefusedCases(scheme, host string, paths []string) []string {
	if len(c.before.checks.Maps[rows.ProtectedPathsMap].Entries) == 0 {
		return paths
	}

	all := sets.New(paths...)
	for _, path := range paths {
		for end := 1; end < len(path); end++ {
			if path[end-1] != '/' || !all.Has(path[:end]) || !c.takeSteps(1+prefixLookupSteps(path)) {
				continue
			}

			variant := path[:end] + strings.Map(swapCase, path[end:])
			if slices.ContainsFunc(c.before.routesByScheme(scheme, host, variant), func(r possibleRoute) bool { return r.isRefusal }) {
				all.Insert(variant)
			}
		}
	}
	return sets.List(all)
}

// withoutRepeatedRefusals drops the end of a refusal if the protected route itself is reported.
func withoutRepeatedRefusals(all []Weakening) []Weakening {
	reported := sets.New[model.Object]()
	for _, w := range all {
		if !w.Before.isRefusal {
			reported.Insert(w.Before.Object)
		}
	}
	return slices.DeleteFunc(all, func(w Weakening) bool { return w.Before.isRefusal && reported.Has(w.Before.Object) })
}

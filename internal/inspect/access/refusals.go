package access

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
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

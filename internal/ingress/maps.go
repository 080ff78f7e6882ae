package ingress

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// Map returns the content of a map file of the Ingress library. docs/design/route-settings.md describes the rows.
func (r *Result) Map(name string) (string, error) {
	var out strings.Builder
	switch name {
	case "hosts":
		for i := range r.Hosts {
			if h := &r.Hosts[i]; h.Backend == "" {
				writeRow(&out, h.Name, NoRoute)
			} else {
				writeRow(&out, h.Name, h.route.value())
			}
		}
	case "exact":
		writeRoutes(&out, r.Exact)
	case "prefix":
		writeRoutes(&out, r.Prefixes)
	case "string-prefix":
		// This has its own name, because a template that prints "prefix" may not understand copiedRoute there.
		writeWithStringPrefixes(&out, r.Prefixes)
	case "settings":
		writeRows(&out, r.settings)
		writeRows(&out, r.regexHosts)
	case "subjects":
		writeRows(&out, r.subjects)
	case "sources":
		writeRows(&out, r.sources)
		writeRows(&out, r.protectedTargets)
	default:
		number, isRegex := strings.CutPrefix(name, "regex-")
		at, err := strconv.ParseUint(number, 10, 8)
		if !isRegex || err != nil || at >= regexMaps {
			return "", fmt.Errorf("unknown map %q", name)
		}
		writeRows(&out, r.regexMaps[at])
	}
	return strings.TrimSuffix(out.String(), "\n"), nil
}

func writeRoutes(out *strings.Builder, routes []Route) {
	for i := range routes {
		writeRow(out, routes[i].Match, routes[i].value())
	}
}

func writeWithStringPrefixes(out *strings.Builder, routes []Route) {
	for i := range routes {
		writeRow(out, routes[i].Match, routes[i].value())
		if routes[i].isStringPrefix {
			// Other Ingresses can remove this row, so it must not count as a route.
			writeRow(out, strings.TrimSuffix(routes[i].Match, "/"), copiedRoute+routes[i].value())
		}
	}
}

func writeRows(out *strings.Builder, rows []plan.MapEntry) {
	for _, row := range rows {
		writeRow(out, row.Key, row.Value)
	}
}

func writeRow(out *strings.Builder, key, value string) {
	out.WriteString(key)
	out.WriteByte(' ')
	out.WriteString(value)
	out.WriteByte('\n')
}

// value returns the value of the route's row.
func (r Route) value() string {
	value := r.Backend + "|" + cmp.Or(r.Ingress.Namespace, r.service.Namespace) + "|" + r.Ingress.Name + "|" + r.service.Name
	switch {
	case r.guarded && r.literalSeparators:
		return value + "|" + cmp.Or(r.settings, "||") + "|+" + strconv.Itoa(r.literalSegments)
	case r.guarded:
		return value + "|" + cmp.Or(r.settings, "||") + "|" + strconv.Itoa(r.literalSegments)
	case r.settings != "":
		return value + "|" + strings.TrimSuffix(r.settings, "|")
	}
	return value
}

// NeedsRules returns an Ingress that is served correctly only by a template that has the maps and rules of the
// Ingress library.
func (r *Result) NeedsRules() (Object, bool) {
	if len(r.expressions) > 0 {
		return r.expressions[0].Ingress, true
	}
	for route := range r.allRoutes {
		if route.settings != "" || route.needsGuard {
			return route.Ingress, true
		}
	}
	return Object{}, false
}

// allRoutes yields the paths and the default backends.
func (r *Result) allRoutes(yield func(*Route) bool) {
	for _, routes := range [][]Route{r.Exact, r.Prefixes, r.expressions} {
		for i := range routes {
			if !yield(&routes[i]) {
				return
			}
		}
	}
	for i := range r.Hosts {
		if r.Hosts[i].Backend != "" && !yield(&r.Hosts[i].route) {
			return
		}
	}
}

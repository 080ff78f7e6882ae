package rows

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// A host that has only ACME challenges has no row of its own in the hosts map, so its wildcard or the default backend
// keeps its requests. Each challenge has the row instead, and the built-in template looks for that one first:
//
//	hosts.map   a.x.org/.well-known/acme-challenge/TOKEN   no_route
//	exact.map   a.x.org/.well-known/acme-challenge/TOKEN   ROUTE

// addChallenges writes those rows. They follow the rows of all hosts, because readers take the first row of each host.
func (w *writer) addChallenges(sites []*model.Site) {
	for _, site := range sites {
		if !site.OnlyChallenges {
			continue
		}
		for _, r := range site.Routes {
			w.challenges = append(w.challenges, plan.MapEntry{Key: site.Name.Host + r.Path.Challenge(), Value: NoRoute})
		}
	}

	for _, row := range w.challenges {
		if !w.written[row.Key] {
			w.written[row.Key] = true
			w.add("sites", row.Key, row.Value)
		}
	}
}

// isChallengeRow reports whether a row of the hosts map is for one challenge.
func isChallengeRow(row plan.MapEntry) bool { return strings.Contains(row.Key, "/") }

// keyedByHost returns the hosts map for a custom template that looks up only hosts. A challenge then gets its whole host.
func keyedByHost(entries []plan.MapEntry) []plan.MapEntry {
	if !slices.ContainsFunc(entries, isChallengeRow) {
		return entries
	}

	var out []plan.MapEntry
	indexes := make(map[string]int, len(entries))
	for _, row := range entries {
		row.Key, _, _ = strings.Cut(row.Key, "/")
		if at, found := indexes[row.Key]; !found {
			indexes[row.Key] = len(out)
			out = append(out, row)
		} else if out[at].Value == NoRoute {
			out[at] = row
		}
	}
	return out
}

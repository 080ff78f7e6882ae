package contents

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

const (
	// maxListed and maxNameLength keep Loss.String well within the size of an event's note.
	maxListed     = 3
	maxNameLength = 100
)

// Loss is what one table serves and another does not. The lists are sorted.
type Loss struct {
	// Routes are the routes whose key is gone from their map, with their former backends.
	Routes []Route
	// Backends are the backends that are gone, or that had servers and now have none.
	Backends []string
	// EmptyBackends are those of Backends that had no servers to begin with.
	EmptyBackends []string
	TLSNames      []string
}

// Lost returns what before serves and after does not. These are not losses:
//
//   - Closing a route, or removing a backend whose routes were all closed.
//   - Removing a closed route, which serves nothing. Otherwise a tenant could cause a loss by editing a rejected
//     Ingress, whose protected paths are closed.
//   - Ending a traffic split, if its routes have servers of their own. See spareBackends.
//   - Removing a backend with the weight 0.
//   - Removing the row of a snippet directive, which disappears when its path is closed. See rows.IsSnippet.
//   - Ending ssl-passthrough, which closing a path does too. The host's other routes then get its requests.
func Lost(before, after *Table) Loss {
	before = before.orEmpty()
	after = after.orEmpty()
	diff := diffTargets(before, after)
	spare := spareBackends(before, after)
	hadRequests := func(r Route) bool {
		return r.Backend != rows.ClosedBackend && r.Map != rows.PassthroughMap && !rows.IsSnippet(r.Key) && !before.maps[r.Map].idle.Has(r.Key)
	}
	loss := Loss{
		Routes:   filter(diff.Routes.Removed, hadRequests),
		Backends: filter(diff.Backends.Changed, func(name string) bool { return after.serverCount(name) == 0 && !spare.Has(name) }),
		TLSNames: diff.TLSNames.Removed,
	}
	if len(diff.Backends.Removed) > 0 {
		closed := closedBackends(before, after, diff.Routes.Changed)
		gone := filter(diff.Backends.Removed, func(name string) bool {
			return name != rows.ClosedBackend && !closed.Has(name) && !spare.Has(name)
		})
		loss.EmptyBackends = filter(gone, func(name string) bool { return before.serverCount(name) == 0 })
		loss.Backends = append(loss.Backends, gone...)
		slices.Sort(loss.Backends)
	}
	return loss
}

// closedBackends returns the backends of before that had routes, all of which are closed in after or belong to ssl-passthrough.
func closedBackends(before, after *Table, changed []Route) sets.Set[string] {
	closed := sets.New[string]()
	if m := before.maps[rows.PassthroughMap]; m != nil {
		closed.Insert(slices.Collect(maps.Values(m.backends))...)
	}

	for _, r := range changed {
		if r.Backend == rows.ClosedBackend {
			closed.Insert(before.backendOf(r.Map, r.Key))
		}
	}

	if len(closed) == 0 {
		return closed
	}

	for path, m := range before.maps {
		for key, backend := range m.backends {
			if after.backendOf(path, key) != rows.ClosedBackend && !rows.IsSnippet(key) && path != rows.PassthroughMap {
				closed.Delete(backend)
			}
		}
	}
	return closed
}

// RenamedBackends returns the backends that are gone, although each of their routes still leads to the same Service port
// or to one of the same servers.
func RenamedBackends(before, after *Table) []string {
	before = before.orEmpty()
	after = after.orEmpty()
	renamed := sets.New[string]()
	diverted := sets.New[string]()
	for path, m := range before.maps {
		for key, from := range m.backends {
			if after.hasBackend(from) || rows.IsSnippet(key) {
				continue
			}

			to := after.backendOf(path, key)
			service, namesService := before.services[from]
			sameService := namesService && service != unidentified && service == after.services[to]
			if sameService || before.targets(from).Intersection(after.targets(to)).Len() > 0 {
				renamed.Insert(from)
			} else {
				diverted.Insert(from)
			}
		}
	}
	return sets.List(renamed.Difference(diverted))
}

// MergedBackends counts the backends that disappear without a loss. There are two kinds:
//
//   - Backends whose routes move to a backend with one of the same servers. For example, if three backends of one Service
//     become one, that counts as two.
//   - Backends of traffic splits that have ended.
func MergedBackends(before, after *Table) int {
	before = before.orEmpty()
	after = after.orEmpty()
	return countCombined(before, after) + countEndedSplits(before, after)
}

// countCombined looks at the routes that keep one of their servers, and returns how many fewer backends they use.
func countCombined(before, after *Table) int {
	type move struct{ from, to string }
	moves := sets.New[move]()
	for path, m := range before.maps {
		for key, backend := range m.backends {
			moves.Insert(move{backend, after.backendOf(path, key)})
		}
	}

	sources := sets.New[string]()
	targets := sets.New[string]()
	for m := range moves {
		if before.targets(m.from).Intersection(after.targets(m.to)).Len() > 0 {
			sources.Insert(m.from)
			targets.Insert(m.to)
		}
	}
	return max(0, len(sources)-len(targets))
}

// countEndedSplits returns by how much the number of spareBackends with servers has dropped. It compares counts and not
// names, so that a split whose backend was renamed does not count as ended.
func countEndedSplits(before, after *Table) int {
	withServers := func(t *Table) int {
		return len(filter(spareBackends(t, after).UnsortedList(), func(name string) bool { return t.serverCount(name) > 0 }))
	}
	return max(0, withServers(before)-withServers(after))
}

// filter returns a new list of the items to keep, or nil if there are none.
func filter[T any](items []T, keep func(T) bool) (kept []T) {
	for _, item := range items {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

// IsEmpty reports whether nothing is lost.
func (l Loss) IsEmpty() bool { return len(l.Routes)+len(l.Backends)+len(l.TLSNames) == 0 }

// KeptBy returns the part of the loss that t still serves: routes that have the same backend, backends
// that have servers or never had any, and TLS names.
func (l Loss) KeptBy(t *Table) Loss {
	t = t.orEmpty()
	empty := sets.New(l.EmptyBackends...)
	keepsBackend := func(name string) bool {
		return t.serverCount(name) > 0 || (empty.Has(name) && t.hasBackend(name))
	}
	return Loss{
		Routes:        filter(l.Routes, func(r Route) bool { return t.backendOf(r.Map, r.Key) == r.Backend }),
		Backends:      filter(l.Backends, keepsBackend),
		EmptyBackends: filter(l.EmptyBackends, t.hasBackend),
		TLSNames: filter(l.TLSNames, func(name string) bool {
			_, ok := t.Certificate(name)
			return ok
		}),
	}
}

// Without returns the part of the loss that is not in other. Routes are compared by map and key.
func (l Loss) Without(other Loss) Loss {
	routes := make(sets.Set[[2]string], len(other.Routes))
	for _, r := range other.Routes {
		routes.Insert([2]string{r.Map, r.Key})
	}
	return Loss{
		Routes:        filter(l.Routes, func(r Route) bool { return !routes.Has([2]string{r.Map, r.Key}) }),
		Backends:      without(l.Backends, other.Backends),
		EmptyBackends: without(l.EmptyBackends, other.Backends),
		TLSNames:      without(l.TLSNames, other.TLSNames),
	}
}

func without(names, others []string) []string {
	excluded := sets.New(others...)
	return filter(names, func(name string) bool { return !excluded.Has(name) })
}

// String summarizes the loss, for example as "2 routes, backend a_site, TLS name a.example". It is short
// and never contains a route's key, so it is safe for events and conditions.
func (l Loss) String() string {
	if l.IsEmpty() {
		return "nothing"
	}
	var parts []string
	if len(l.Routes) > 0 {
		parts = append(parts, count(len(l.Routes), "route"))
	}
	return strings.Join(slices.Concat(parts, listNames("backend", l.Backends), listNames("TLS name", l.TLSNames)), ", ")
}

func listNames(noun string, names []string) (parts []string) {
	for _, name := range names[:min(len(names), maxListed)] {
		name = strings.ToValidUTF8(name[:min(len(name), maxNameLength)], "?")
		parts = append(parts, noun+" "+textutil.Printable(name))
	}
	if more := len(names) - maxListed; more > 0 {
		parts = append(parts, count(more, "more "+noun))
	}
	return parts
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Digest returns the SHA-256 digest of the whole loss, in hex.
func (l Loss) Digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", l.Routes, l.Backends, l.EmptyBackends, l.TLSNames))
	return hex.EncodeToString(sum[:])
}

// Package unreachable defines the list of backends that have endpoints, but to whose pods the proxies cannot connect.
// Each agent sends its own list, and the leader's report has their sum. The package is pure.
package unreachable

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// MaxListed bounds a List. That keeps it below 35 KiB as JSON.
const MaxListed = 200

// List has the unreachable backends of one or more proxies.
type List struct {
	Backends []Backend `json:"backends,omitempty"`
	// Omitted counts the backends beyond MaxListed. In a sum it is a minimum, because proxies may omit different ones.
	Omitted int `json:"omitted,omitempty"`
}

// Backend is an unreachable HAProxy backend.
type Backend struct {
	Name string `json:"name"`
	// Proxies is the number of proxies that cannot reach it.
	Proxies int `json:"proxies"`
	// TLS means that the pods accept connections, but the handshake fails.
	TLS bool `json:"tls,omitempty"`
}

// Validate returns an error if the list exceeds its limits.
func (l List) Validate() error {
	isInvalid := func(b Backend) bool { return !plan.NamePattern.MatchString(b.Name) }
	if len(l.Backends) > MaxListed || l.Omitted < 0 || slices.ContainsFunc(l.Backends, isInvalid) {
		return errors.New("the list of unreachable backends is too long or invalid")
	}
	return nil
}

// Bounded returns a copy with at most MaxListed backends. Namespaces take turns, so that none displaces the others.
func (l List) Bounded() List {
	byName := func(a, b Backend) int { return strings.Compare(a.Name, b.Name) }
	all := sliceutil.TakeTurns(slices.SortedFunc(slices.Values(l.Backends), byName), func(b Backend) string {
		namespace, _, _ := strings.Cut(b.Name, "_")
		return namespace
	})

	listed := min(len(all), MaxListed)
	return List{Backends: all[:listed], Omitted: l.Omitted + len(all) - listed}
}

// Sum merges the lists of single proxies. The result is bounded.
func Sum(lists []List) List {
	merged := map[string]Backend{}
	longest := 0
	for _, l := range lists {
		longest = max(longest, len(l.Backends)+l.Omitted)
		for _, b := range l.Backends {
			before := merged[b.Name]
			merged[b.Name] = Backend{Name: b.Name, Proxies: before.Proxies + 1, TLS: before.TLS || b.TLS}
		}
	}
	return List{Backends: slices.Collect(maps.Values(merged)), Omitted: max(0, longest-len(merged))}.Bounded()
}

// Package unreachable defines the lists of backends that have endpoints, but whose requests all fail.
// Each agent sends its own lists, and the leader's report has their sums. The package is pure.
package unreachable

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// MaxListed bounds a List. That keeps it below 42 KiB as JSON.
const MaxListed = 200

// List has the unreachable backends, or the failing ones, of one or more proxies.
type List struct {
	Backends []Backend `json:"backends,omitempty"`
	// Omitted counts the backends beyond MaxListed. In a sum it is a minimum, because proxies may omit different ones.
	Omitted int `json:"omitted,omitempty"`
}

// Backend is an HAProxy backend, or the authentication server of an Ingress under the name that rows.Route.AuthServer gives it.
type Backend struct {
	Name string `json:"name"`
	// Proxies is the number of proxies that list it.
	Proxies int `json:"proxies"`
	// TLS means that the pods accept connections, but the handshake fails.
	TLS bool `json:"tls,omitempty"`
	// Resets means that the pods accept connections and close them without a response.
	Resets bool `json:"resets,omitempty"`
	// WrongProtocol means that the pods speak another protocol than the backend.
	WrongProtocol bool `json:"wrongProtocol,omitempty"`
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
	all := sliceutil.TakeTurns(slices.SortedFunc(slices.Values(l.Backends), byName), func(b Backend) string { return NamespaceOf(b.Name) })

	listed := min(len(all), MaxListed)
	return List{Backends: all[:listed], Omitted: l.Omitted + len(all) - listed}
}

// NamespaceOf returns the namespace in the name of a Backend.
func NamespaceOf(name string) string {
	namespace, _, _ := strings.Cut(name, "_")
	return namespace
}

// Sum merges the lists of single proxies. The result is bounded.
func Sum(lists []List) List {
	merged := map[string]Backend{}
	longest := 0
	for _, l := range lists {
		longest = max(longest, len(l.Backends)+l.Omitted)
		for _, b := range l.Backends {
			before := merged[b.Name]
			merged[b.Name] = Backend{
				Name: b.Name, Proxies: before.Proxies + 1,
				TLS: before.TLS || b.TLS, Resets: before.Resets || b.Resets, WrongProtocol: before.WrongProtocol || b.WrongProtocol,
			}
		}
	}
	return List{Backends: slices.Collect(maps.Values(merged)), Omitted: max(0, longest-len(merged))}.Bounded()
}

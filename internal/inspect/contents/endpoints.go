package contents

import (
	"fmt"
	"maps"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Lookup returns the current endpoints of a Service port.
type Lookup func(endpoints.Key) endpoints.Answer

// WithEndpoints returns copies of served and of others in which streamed backends have the servers that lookup reports.
// served is the table that the fleet runs, and others are compared with it. Each Service port is looked up once, so an
// endpoint change is never a difference between the copies. Nil tables stay nil.
//
// If a port's endpoints are unknown, it assumes what agents do: a port in the served table keeps its servers, and any
// other port starts without. A nil lookup knows no endpoints.
func WithEndpoints(lookup Lookup, served *Table, others ...*Table) (*Table, []*Table) {
	identified := *served.orEmpty()
	identified.services = maps.Clone(identified.services)
	for _, other := range others {
		identifyPorts(identified.services, identified.plan, other.orEmpty())
	}

	// Resolve served first, so that its unknown ports stay Unknown in all copies. Only the remaining ones become Absent.
	r := resolver{lookup: lookup, answers: map[endpoints.Key]endpoints.Answer{unidentified: {}}}

	if served != nil {
		served = r.resolve(&identified, endpoints.Answer{State: endpoints.Unknown})
	}

	resolved := make([]*Table, len(others))
	for i, other := range others {
		resolved[i] = r.resolve(other, endpoints.Answer{State: endpoints.Absent})
	}
	return served, resolved
}

// resolver gives several tables the same endpoints. The first answer for a Service port stays.
type resolver struct {
	lookup  Lookup
	answers map[endpoints.Key]endpoints.Answer
}

// resolve returns a copy of t with endpoints, or nil if t is nil. A new port that lookup does not know gets ifUnknown.
func (r resolver) resolve(t *Table, ifUnknown endpoints.Answer) *Table {
	if t == nil {
		return nil
	}

	for _, key := range t.services {
		if _, done := r.answers[key]; done {
			continue
		}
		if r.lookup != nil {
			r.answers[key] = r.lookup(key)
		}
		if r.answers[key].State == endpoints.Unknown {
			r.answers[key] = ifUnknown
		}
	}

	resolved := *t
	resolved.answers = r.answers
	resolved.countBackendsWithServers()
	return &resolved
}

func (t *Table) countBackendsWithServers() {
	t.counts.BackendsWithServers = 0
	for name := range t.plan.Backends {
		if t.serverCount(name) > 0 {
			t.counts.BackendsWithServers++
		}
	}
}

// serverCount counts the servers of a backend. Unknown endpoints count as one server.
func (t *Table) serverCount(backend string) int {
	key, streamed := t.services[backend]
	switch {
	case !streamed:
		return len(t.listedServers(backend))
	case t.answers[key].State == endpoints.Unknown:
		return 1
	}
	return t.answers[key].Len()
}

// listedServers returns the servers in a backend's configuration, without endpoints.NoneReadyServer, which comes last.
func (t *Table) listedServers(backend string) []plan.Server {
	servers := t.plan.Backends[backend].Servers
	if last := len(servers) - 1; last >= 0 && servers[last].Name == endpoints.NoneReadyServer {
		return servers[:last]
	}
	return servers
}

// targets returns the address and port of each server of a backend, or its Service port if they are unknown.
func (t *Table) targets(backend string) sets.Set[string] {
	targets := sets.New[string]()
	for _, s := range t.listedServers(backend) {
		targets.Insert(fmt.Sprint(s.Address, " ", s.Port))
	}

	key := t.services[backend]
	for _, at := range t.answers[key].Ready {
		targets.Insert(fmt.Sprint(at.Addr(), " ", at.Port()))
	}

	if key != unidentified && t.answers[key].State == endpoints.Unknown {
		targets.Insert(key.String())
	}
	return targets
}

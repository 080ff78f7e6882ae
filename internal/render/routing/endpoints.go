package routing

import (
	"fmt"
	"maps"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Lookup returns the current endpoints of a Service port.
type Lookup func(endpoints.Key) endpoints.Answer

// unidentified is the zero Key. In Table.services, it marks a backend that may name a Service port that is not known.
//
// A streamed backend lists no servers. It names its Service port in a comment, of which a plan has only the digest. A table
// that is built without the configuration can therefore learn the port only from another table; see identify.
var unidentified endpoints.Key

// servicesOf returns the Service ports by backend name. If config is nil or malformed, each backend with comments and
// without servers is assumed to be streamed, and its port is taken from other if possible.
func servicesOf(p *plan.Plan, config []byte, other *Table) map[string]endpoints.Key {
	services := map[string]endpoints.Key{}
	if references, err := endpoints.References(config); config != nil && err == nil {
		for name, reference := range references {
			services[name] = reference.Key
		}
		return services
	}
	noComments := plan.LinesDigest(nil)
	for name, b := range p.Backends {
		if len(b.Servers) == 0 && b.CommentsDigest != "" && b.CommentsDigest != noComments {
			services[name] = unidentified
		}
	}
	identify(services, p, other)
	return services
}

// identify fills in the unidentified entries of services. A backend's Service port is in its comments, so a backend
// of other with the same name and the same digest of comments has the same port. If that backend is not streamed, the
// entry is deleted.
func identify(services map[string]endpoints.Key, p *plan.Plan, other *Table) {
	for name, key := range services {
		if key != unidentified || p.Backends[name].CommentsDigest != other.plan.Backends[name].CommentsDigest {
			continue
		}
		if known, streamed := other.services[name]; streamed {
			services[name] = known
		} else {
			delete(services, name)
		}
	}
}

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
		identify(identified.services, identified.plan, other.orEmpty())
	}
	// All copies share answers, and the first answer for a port stays. served must therefore be resolved first: its unknown
	// ports stay Unknown, which counts as one server, and only the remaining unknown ports become Absent.
	answers := map[endpoints.Key]endpoints.Answer{unidentified: {}}

	if served != nil {
		served = identified.withAnswers(answers, lookup, endpoints.Answer{State: endpoints.Unknown})
	}
	resolved := make([]*Table, len(others))
	for i, other := range others {
		resolved[i] = other.withAnswers(answers, lookup, endpoints.Answer{State: endpoints.Absent})
	}
	return served, resolved
}

// withAnswers returns a copy of t that takes its endpoints from answers, or nil if t is nil. It first adds t's missing
// Service ports to answers. A port that lookup does not know gets ifUnknown.
func (t *Table) withAnswers(answers map[endpoints.Key]endpoints.Answer, lookup Lookup, ifUnknown endpoints.Answer) *Table {
	if t == nil {
		return nil
	}
	for _, key := range t.services {
		if _, done := answers[key]; done {
			continue
		}
		if lookup != nil {
			answers[key] = lookup(key)
		}
		if answers[key].State == endpoints.Unknown {
			answers[key] = ifUnknown
		}
	}
	resolved := *t
	resolved.answers = answers
	resolved.countBackendsWithServers()
	return &resolved
}

func (t *Table) countBackendsWithServers() {
	t.counts.BackendsWithServers = 0
	for name := range t.plan.Backends {
		if t.servers(name) > 0 {
			t.counts.BackendsWithServers++
		}
	}
}

// servers counts the servers of a backend. Unknown endpoints count as one server.
func (t *Table) servers(backend string) int {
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

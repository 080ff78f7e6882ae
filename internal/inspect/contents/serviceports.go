package contents

import (
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file finds the Service port behind each backend that lists no servers, so that a Table can look up its endpoints.
//
// Such a backend is called streamed, because the proxies get its endpoints separately from the configuration. It names its
// Service port in a comment, of which a plan has only the digest. A table that is built without the configuration can
// therefore learn the port only from another table; see identifyPorts.

// unidentified is the zero Key, which names no Service port. A backend has one of three states in Table.services:
//   - No entry: the backend is not streamed.
//   - unidentified: the plan shows comments and no servers, as for a streamed backend. Without the text of the comments,
//     it is unknown whether they name a Service port, and which one.
//   - Any other Key: the backend is streamed from that Service port.
//
// A lookup without an entry returns the zero Key too, so use the two-value form to tell the first two states apart.
var unidentified endpoints.Key

// servicesOf returns the Service ports by backend name. If config is nil or malformed, each backend with comments and
// without servers is assumed to be streamed, and its port is taken from previous if possible.
func servicesOf(p *plan.Plan, config []byte, previous *Table) map[string]endpoints.Key {
	services := make(map[string]endpoints.Key, len(previous.services))
	err := endpoints.Scan(config, func(backend string, r endpoints.Reference, _ int) { services[backend] = r.Key })
	if config != nil && err == nil {
		return services
	}

	clear(services)
	noComments := plan.LinesDigest(nil)
	for name, b := range p.Backends {
		hasComments := b.CommentsDigest != "" && b.CommentsDigest != noComments
		if hasComments && len(b.Servers) == 0 {
			services[name] = unidentified
		}
	}

	identifyPorts(services, p, previous)
	return services
}

// identifyPorts fills in the unidentified entries of services. A backend's Service port is in its comments, so a backend
// of other with the same name and the same digest of comments has the same port. If that backend is not streamed, the
// entry is deleted. other may be any table, not only the previous one.
func identifyPorts(services map[string]endpoints.Key, p *plan.Plan, other *Table) {
	for name, key := range services {
		if key != unidentified || p.Backends[name].CommentsDigest != other.plan.Backends[name].CommentsDigest {
			continue
		}
		if otherKey, hasEntry := other.services[name]; hasEntry {
			services[name] = otherKey // It may be unidentified there too.
		} else {
			delete(services, name)
		}
	}
}

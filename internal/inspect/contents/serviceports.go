package contents

import (
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// unidentified is the zero Key. In Table.services, it marks a backend that may be streamed, and whose Service port is not identified.
//
// A streamed backend lists no servers. It names its Service port in a comment, of which a plan has only the digest. A table
// that is built without the configuration can therefore learn the port only from another table; see identifyPorts.
var unidentified endpoints.Key

// servicesOf returns the Service ports by backend name. If config is nil or malformed, each backend with comments and
// without servers is assumed to be streamed, and its port is taken from other if possible.
func servicesOf(p *plan.Plan, config []byte, other *Table) map[string]endpoints.Key {
	services := map[string]endpoints.Key{}
	references, err := endpoints.References(config)
	if config != nil && err == nil {
		for name, reference := range references {
			services[name] = reference.Key
		}
		return services
	}

	noComments := plan.LinesDigest(nil)
	for name, b := range p.Backends {
		hasComments := b.CommentsDigest != "" && b.CommentsDigest != noComments
		if hasComments && len(b.Servers) == 0 {
			services[name] = unidentified
		}
	}

	identifyPorts(services, p, other)
	return services
}

// identifyPorts fills in the unidentified entries of services. A backend's Service port is in its comments, so a backend
// of other with the same name and the same digest of comments has the same port. If that backend is not streamed, the
// entry is deleted.
func identifyPorts(services map[string]endpoints.Key, p *plan.Plan, other *Table) {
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

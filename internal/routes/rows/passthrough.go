package rows

import (
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// PassthroughMap has the route for the TLS connections of each host with ssl-passthrough. The host's rows in the other maps
// then apply to plain HTTP. Only a fleet with tenants.passthroughNamespaces has this map.
//
//	db.example.org shop_db_443.stream|shop|db|db
//
// The route has no protection that the host's route for "/" lacks, so a reader that ignores this map judges access correctly.
const PassthroughMap = "maps/holdfast.passthrough.map"

// StreamBackend returns the backend that forwards connections to the servers of another one.
func StreamBackend(of *model.Backend) *model.Backend {
	servicePort, _, _ := strings.Cut(of.Name, ".")
	b := &model.Backend{Name: servicePort + "." + streamProfile, Service: of.Service, Profile: streamProfile, Reference: of.Reference}
	if of.Reference.Key.ClusterIP {
		b.Name += ".cluster-ip"
	}
	return b
}

func isStreamBackend(name string) bool {
	return strings.HasSuffix(strings.TrimSuffix(name, ".cluster-ip"), "."+streamProfile)
}

// addPassthroughs writes the rows of PassthroughMap, and returns their backends.
func (w *writer) addPassthroughs(sites []*model.Site) (backends []*model.Backend) {
	for _, site := range sites {
		r := site.Passthrough
		if r == nil {
			continue
		}

		s := settingsOf(r)
		s.inheritDefaults(w.defaults)
		w.addSettings(&s)
		w.add("passthrough", site.Name.Host, valueOf(r, &s).String())
		backends = append(backends, r.Action.Backend)
	}
	return backends
}

// readPassthroughs sets Site.Passthrough.
func (m Maps) readPassthroughs(sites map[string]*Site) {
	for _, row := range m[PassthroughMap].Entries {
		if site := sites[row.Key]; site != nil && !site.IsGatewayHost() && site.Passthrough == "" {
			site.Passthrough = row.Value
		}
	}
}

package render

import (
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// In strict mode, endpoints are inputs like any other, and the output lists them as servers.

// endpointsSuffix names the watches of EndpointWatches. For example, "services" gets "services.endpoints".
const endpointsSuffix = ".endpoints"

func watchesServices(r v1alpha1.WatchedResource) bool {
	return r.APIVersion == corev1.SchemeGroupVersion.String() && r.Resources == "services"
}

func watchesEndpointSlices(r v1alpha1.WatchedResource) bool { return r.Resources == "endpointslices" }

// EndpointWatches returns the watches that strict mode adds for the Services whose EndpointSlices the template does not watch.
func EndpointWatches(spec *v1alpha1.HAProxyTemplateConfigSpec) map[string]v1alpha1.WatchedResource {
	if spec.Mode().StreamsEndpoints() {
		return nil
	}

	watches := map[string]v1alpha1.WatchedResource{}
	for name, r := range spec.WatchedResources {
		covers := func(own v1alpha1.WatchedResource) bool {
			selectsAll := own.LabelSelector == "" && own.FieldSelector == ""
			return watchesEndpointSlices(own) && selectsAll && slices.Equal(own.Namespaces, r.Namespaces)
		}
		if watchesServices(r) && !slices.ContainsFunc(slices.Collect(maps.Values(spec.WatchedResources)), covers) {
			watches[name+endpointsSuffix] = v1alpha1.WatchedResource{
				APIVersion: discoveryv1.SchemeGroupVersion.String(),
				Resources:  "endpointslices",
				Namespaces: r.Namespaces,
			}
		}
	}
	return watches
}

// expandServices lists the snapshot's endpoints in the backends that name a Service port.
func (r *renderState) expandServices() error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.spec.WatchedResources)), watchesServices) {
		return templateInvalid(configTemplate, "a backend names a Service, which strict mode reads from the watched objects; add services to watchedResources")
	}

	kinds, err := r.convert(r.snapshot)
	if err != nil {
		return err
	}

	services := map[model.Object]*corev1.Service{}
	endpointSlices := map[model.Object][]*discoveryv1.EndpointSlice{}
	for _, kind := range kinds {
		for _, value := range kind.objects {
			switch o := value.(type) {
			case *corev1.Service:
				services[model.Object{Kind: "Service", Namespace: o.Namespace, Name: o.Name}] = o
			case *discoveryv1.EndpointSlice:
				service := model.Object{Kind: "Service", Namespace: o.Namespace, Name: o.Labels[discoveryv1.LabelServiceName]}
				endpointSlices[service] = append(endpointSlices[service], o)
			}
		}
	}

	answers := r.services.answers(func(key endpoints.Key) endpoints.Answer {
		return addresses.Resolve(key, services[serviceOf(key)], endpointSlices[serviceOf(key)], r.options.Reserved)
	})
	for at, s := range r.services {
		record := &r.backends[s.Name].record
		record.Servers = serversOf(answers[at], len(record.DefaultServer) > 0)
	}
	return nil
}

// serversOf returns servers in the order of their addresses. Terminating ones have the weight 0. If the backend has a
// default-server line, the others get an explicit weight of 1, because going from 0 back to no weight would need a
// reload.
func serversOf(answer endpoints.Answer, hasDefaultServer bool) (servers []plan.Server) {
	all := slices.Concat(answer.Ready, answer.Terminating)
	slices.SortFunc(all, netip.AddrPort.Compare)
	for _, at := range all {
		server := plan.Server{Name: endpoints.ServerName(at), Address: at.Addr().String(), Port: int64(at.Port())}
		if _, terminating := slices.BinarySearchFunc(answer.Terminating, at, netip.AddrPort.Compare); terminating {
			server.Weight = new(int64(0))
		} else if hasDefaultServer {
			server.Weight = new(int64(1))
		}

		servers = append(servers, server)
	}

	if answer.NoneReady {
		// Add a marker that gets no requests. HAProxy's rules can test for it, and prefer another backend.
		at := endpoints.NoneReadyAddress
		servers = append(servers, plan.Server{
			Name:    endpoints.NoneReadyServer,
			Address: at.Addr().String(),
			Port:    int64(at.Port()),
			Weight:  new(int64(0)),
		})
	}
	return servers
}

// Mode returns the mode of the renderer's template.
func (r *Renderer) Mode() fleetmode.Mode { return r.spec.Mode() }

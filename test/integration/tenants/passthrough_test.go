package tenants

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	tlsListener = "protocol: TLS, port: 443, tls: {mode: Passthrough}"
	// sharedTLSHostname is that of the operator's TLS listener for all tenants.
	sharedTLSHostname = "*.tls.example"
	// setDomain has the hosts for which only the tenants' ListenerSets have a TLS listener.
	setDomain = ".sets.test"
	// outsider is a client that no allow list has, unless that list admits everybody.
	outsider = "198.51.100.1"
)

// passthroughHosts belong to the victim's TLSRoutes. The first has its own listener. The last two refuse the client.
var passthroughHosts = []string{"own.tls.example", "open.tls.example", "allowlist.tls.example", "denylist.tls.example"}

// passesThrough selects the variants whose fleet has the setting. The others get the same hostile objects.
func (o victimOptions) passesThrough() bool { return o.gatewayAPI && o.tls }

// passthroughListeners returns the operator's listeners for passthroughHosts. One more covers the victim's Ingress.
func passthroughListeners() (listeners string) {
	for at, hostname := range []string{sharedTLSHostname, passthroughHosts[0], victimHosts[2]} {
		common := fmt.Sprintf("hostname: %q, allowedRoutes: {namespaces: {from: All}}", hostname)
		listeners += fmt.Sprintf("{name: plain%d, protocol: HTTP, port: 80, %s}, {name: tls%[1]d, %[3]s, %[2]s}, ", at, common, tlsListener)
	}
	return listeners
}

func tlsRouteSpec(parent, hostname string) string {
	return fmt.Sprintf("parentRefs: [{%s}], hostnames: [%q], rules: [{backendRefs: [{name: web, port: 80}]}]", parent, hostname)
}

func (v *victim) addTLSRoutes() {
	lists := map[string]string{"allowlist": "10.0.0.0/8", "denylist": client}
	for _, host := range passthroughHosts {
		name, _, _ := strings.Cut(host, ".")
		route := gatewayObject("TLSRoute", victimNamespace, name, tlsRouteSpec("namespace: operator, name: public", host))
		if list := lists[name]; list != "" {
			route.SetAnnotations(map[string]string{nginxPrefix + name + "-source-range": list})
		}

		v.objects = append(v.objects, route)
	}
}

// checkTLSRoutes returns a failure unless the victim's open TLSRoutes are served, and its protected ones are not.
func checkTLSRoutes(responses map[string]string) string {
	for at, host := range passthroughHosts {
		isOpen := at < 2
		if got := responses["https://"+host+"/"]; strings.HasPrefix(got, "200 m-victim_web_80.stream ") != isOpen {
			return fmt.Sprintf("the victim's TLSRoute for %s gives %q", host, got)
		}
	}
	return ""
}

// tlsRouteSpec returns a TLSRoute that competes for the hosts of both modes.
func (h hostile) tlsRouteSpec() string {
	hostnames := h.several(3, func() string {
		return "'" + h.oneOf([]string{h.hostname(), h.oneOf(routeHosts), h.oneOf(passthroughHosts), sharedTLSHostname}) + "'"
	})
	parents := h.someOf(3, "{namespace: operator, name: public}", "{namespace: operator, name: public}", "{name: public}", "{kind: ListenerSet, name: public}")
	backends := h.several([]int{1, 2, 18}[h.IntN(3)], func() string {
		return fmt.Sprintf("{group: '', kind: Service, namespace: %s, name: web, port: 80, weight: %d}", h.anyNamespace(), h.IntN(4))
	})
	return fmt.Sprintf("parentRefs: %s, hostnames: %s, rules: [{name: a, backendRefs: %s}]", parents, h.oneOf([]string{hostnames, hostnames, "[]"}), backends)
}

// validTLSObjects returns objects without corruptions, so that their protections and listeners reach the output.
func (h hostile) validTLSObjects() (out []*unstructured.Unstructured) {
	own := h.namespace + ".tls.example"
	for at, hostname := range []string{own, "*." + own, "a." + own} {
		for state := range strings.FieldsSeq(h.oneOf([]string{"rendered", "rendered", "rendered held"})) {
			route := gatewayObject("TLSRoute", h.namespace, fmt.Sprint("site", at), tlsRouteSpec("namespace: operator, name: public", hostname))
			route.SetLabels(map[string]string{stateLabel: state})
			annotations := h.annotations(1)
			if h.IntN(2) == 0 {
				annotations[nginxPrefix+"allowlist-source-range"] = h.oneOf(sourceLists)
			}

			route.SetAnnotations(annotations)
			out = append(out, route)
		}
	}

	listeners := fmt.Sprintf("parentRef: {namespace: operator, name: public}, listeners: [{name: tls, hostname: %s, %s}]", h.namespace+setDomain, tlsListener)
	return append(out, gatewayObject("ListenerSet", h.namespace, "tls", listeners),
		gatewayObject("TLSRoute", h.namespace, "set", tlsRouteSpec("kind: ListenerSet, name: tls", h.namespace+setDomain)))
}

// checkPassthroughViews connects to each host that the view of a TLSRoute lists. If the outsider reaches a pod, the view
// of the most specific route for that host must say so.
func (s *tenantSet) checkPassthroughViews(p *proxy) {
	paths := s.viewedPaths(model.KindTLSRoute)
	tried := map[string]bool{}
	for _, path := range paths {
		host := strings.Replace(cmp.Or(path.Host, "*"), "*", "any", 1)
		if tried[host] {
			continue
		}

		tried[host] = true
		switch {
		case !p.reachesPod(outsider, host):
		case !s.victim.passesThrough(), strings.HasSuffix(host, setDomain):
			s.failure = host + " passes through without the operator's consent"
		case !isShownAsOpen(paths, host):
			s.failure = host + " reaches a pod, although its view says that it is protected or not served"
		}
	}
}

func isShownAsOpen(paths []views.RoutePath, host string) bool {
	for _, name := range model.Covering(host) {
		routes := slices.DeleteFunc(slices.Clone(paths), func(r views.RoutePath) bool {
			return cmp.Or(r.Host, model.AnyHost) != name || r.Action == views.ActionNotServed
		})
		if len(routes) > 0 {
			return slices.ContainsFunc(routes, func(r views.RoutePath) bool {
				return r.Action == views.ActionPassthrough && r.Access == views.AccessPublic
			})
		}
	}
	return false
}

// viewedPaths returns the paths in the views of all objects of a kind.
func (s *tenantSet) viewedPaths(kind string) (paths []views.RoutePath) {
	files := map[string][]byte{}
	for _, a := range s.output.Artifacts {
		if served.Reads(a.Path) {
			files[a.Path] = a.Content
		}
	}

	checksum := s.output.Checksum()
	pod := fleetstatus.Pod{Ready: true, Progress: fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: checksum}}
	live := served.Live{Intent: fencing.Intent{Checksum: checksum}, Report: &fleetstatus.LeaderReport{Pods: []fleetstatus.Pod{pod}}}
	for _, entry := range must(served.Standard.Load(checksum, files, nil)).Entries(live) {
		if entry.Object.Kind == kind {
			paths = append(paths, entry.Status.Routes...)
		}
	}
	return paths
}

package tenants

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	// siteHost is the victim's host in a history. otherHost has listeners too.
	siteHost, otherHost = "a.victim.example", "b.victim.example"
	historySteps        = 10
	httpsListener       = "protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}"
)

// TestIsolation_HostStaysWithItsOwner plays random histories on a Gateway that has one listener for each host.
// The victim, the Gateway's namespace and two strangers create and delete their objects in any order, and the Gateway
// and the ListenerSets come and go. Each render gets the owners that the previous one has stored.
func TestIsolation_HostStaysWithItsOwner(t *testing.T) {
	t.Parallel()
	requires.HAProxy(t)
	renderer := compileLibrary(t, victimOptions{gatewayAPI: true, tls: true})

	wanted := uint64(effort.Choose(*sets, min(*sets, shortSets)))
	var tried uint64
	var checked int
	began := time.Now()
	for !t.Failed() && (*duration == 0 && tried < wanted || time.Since(began) < *duration) {
		checked += newHistory(t, *firstSeed+tried, renderer).play()
		tried++
	}

	t.Logf("%d histories from seed %d, with requests after %d steps", tried, *firstSeed, checked)
	if !t.Failed() && checked < int(tried) {
		t.Errorf("only %d steps were checked", checked)
	}
}

// holder says who is entitled to siteHost. The test derives it from the documented rules, and not from the stored owners.
type holder int

const (
	nobody holder = iota
	theVictim
	// somebodyElse has named the host or its listener while the host was free. Nothing is promised to the victim then.
	somebodyElse
)

// history is the state of one test case.
type history struct {
	*rand.Rand
	t        *testing.T
	seed     uint64
	renderer *render.Renderer

	// admission is the value of allowedRoutes.namespaces.from on the HTTPS listener of siteHost. All others admit all namespaces.
	admission        string
	gatewayNamespace string
	// hasSharedPort80 means that one HTTP listener without a hostname serves all hosts.
	hasSharedPort80 bool
	victimNamesHost bool
	// victimHasSet means that the HTTPS listener of siteHost is in the victim's ListenerSet, and not in the Gateway.
	victimHasSet bool
	// victimPassesThrough means that the listener of siteHost on port 443 has the protocol TLS.
	victimPassesThrough bool
	// hasTLSWildcard adds a TLS listener that covers siteHost, and admits all namespaces.
	hasTLSWildcard bool

	// fixed objects always exist. The others are keyed by their part in the history, such as "victim".
	fixed   []*unstructured.Unstructured
	objects map[string]historyObject
	holder  holder
	served  render.Options
	log     []string
}

type historyObject struct {
	*unstructured.Unstructured
	// competes is true if the object can take siteHost from the victim while the host is free.
	competes bool
}

func newHistory(t *testing.T, seed uint64, renderer *render.Renderer) *history {
	h := &history{Rand: rand.New(rand.NewPCG(seed, 1)), t: t, seed: seed, renderer: renderer, objects: map[string]historyObject{}}
	h.admission = h.oneOf("All", "All", "Selector", "Selector", "Same")
	h.gatewayNamespace = operatorNamespace
	if h.admission == "Same" {
		h.gatewayNamespace = victimNamespace
	}

	h.hasSharedPort80 = h.IntN(2) == 0
	h.victimNamesHost = h.IntN(3) > 0
	h.victimHasSet = h.admission == "All" && h.IntN(2) == 0
	h.victimPassesThrough = !h.victimHasSet && h.IntN(3) == 0
	h.victimNamesHost = h.victimNamesHost || h.victimPassesThrough // a TLSRoute must have hostnames
	h.hasTLSWildcard = h.IntN(3) == 0
	if h.victimHasSet {
		h.hasSharedPort80 = true
		h.fixed = append(h.fixed, toUnstructured(secret(victimNamespace, "tls", certificate{names: []string{siteHost}, year: 2030}.pair())))
	}

	h.fixed = append(h.fixed, toUnstructured(secret(h.gatewayNamespace, "tls", certificate{names: []string{siteHost, otherHost}, year: 2030}.pair())))
	for _, namespace := range []string{victimNamespace, operatorNamespace, "b-tenant", "x-tenant"} {
		h.fixed = append(h.fixed,
			toUnstructured(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace, Labels: map[string]string{"team": namespace}}}),
			toUnstructured(serviceObject(namespace, "web")), toUnstructured(serviceObject(namespace, "ingress")))
	}
	return h
}

func (h *history) oneOf(choices ...string) string { return choices[h.IntN(len(choices))] }

// play returns the number of steps after which it has sent requests.
func (h *history) play() (checked int) {
	h.toggle("gateway")
	for range historySteps {
		h.toggle(h.nextPart())
		h.updateHolder()

		inputs := slices.Clone(h.fixed)
		for _, part := range slices.Sorted(maps.Keys(h.objects)) {
			inputs = append(inputs, h.objects[part].Unstructured)
		}

		output := must(h.renderer.Render(h.t.Context(), snapshotOf(inputs), h.served))
		h.served.Owners = routes.OwnersOf(output.Output)
		if h.holder != theVictim && h.admission == "All" {
			continue
		}

		checked++
		proxy := must(startProxy(h.t, output.Output))
		failure := h.check(proxy.responses([]string{siteHost}))
		proxy.stop()
		if failure != "" {
			h.t.Errorf("go test ./test/integration/tenants -run HostStays -sets 1 -seed %d: %s\n%s", h.seed, failure, strings.Join(h.log, "\n"))
			break
		}
	}
	return checked
}

func (h *history) has(part string) bool { return h.objects[part].Unstructured != nil }

// nextPart chooses the object to create or delete. Outages and the victim's absences are short.
func (h *history) nextPart() string {
	for _, part := range []string{"gateway", "set", "victim"} {
		if !h.has(part) && h.IntN(3) > 0 && (part != "set" || h.victimHasSet) {
			return part
		}
	}
	if h.holder == theVictim && !h.has("guest") && h.IntN(3) == 0 {
		return "guest"
	}
	if h.victimHasSet && h.IntN(4) == 0 {
		return "set"
	}
	return h.oneOf("gateway", "victim", "victim", "victim", "guest", "error page", "b-tenant route", "b-tenant route", "x-tenant route",
		"x-tenant Ingress", "x-tenant ListenerSet", "x-tenant ListenerSet")
}

// toggle deletes the object of a part, or creates it if it does not exist.
func (h *history) toggle(part string) {
	if h.has(part) {
		delete(h.objects, part)
		h.log = append(h.log, "delete "+part)
		return
	}

	o := h.newObject(part)
	created := victimCreated.Add(time.Duration(len(h.log)) * time.Minute)
	if o.GetNamespace() != victimNamespace && h.IntN(2) == 0 {
		created = created.AddDate(-1, 0, 0) // as if an old object were edited
	}

	o.SetCreationTimestamp(metav1.NewTime(created))
	h.objects[part] = o
	h.log = append(h.log, fmt.Sprintf("create %s: %s", part, strings.TrimSpace(string(must(o.MarshalJSON())))))
}

func (h *history) newObject(part string) historyObject {
	namespace, kind, _ := strings.Cut(part, " ")
	// A wildcard that comes first reserves the names below it. One that comes after the victim is refused for good.
	reserves := func(hostname string) bool { return hostname == "*.victim.example" && h.holder != theVictim }

	switch {
	case part == "gateway":
		return historyObject{Unstructured: h.gateway()}
	case part == "set":
		return historyObject{Unstructured: h.listenerSet(victimNamespace, siteHost, httpsListener)}
	case part == "victim":
		return historyObject{Unstructured: h.victimRoute()}
	case kind == "ListenerSet":
		hostname := h.oneOf(siteHost, "*.victim.example")
		set := h.listenerSet(namespace, hostname, h.oneOf(httpsListener, httpsListener, tlsListener))
		return historyObject{Unstructured: set, competes: h.victimHasSet && hostname == siteHost || reserves(hostname)}
	case part == "guest":
		return historyObject{Unstructured: h.route(h.gatewayNamespace, "security", "", siteHost, "/security.txt"), competes: true}
	case part == "error page":
		return historyObject{Unstructured: h.route(h.gatewayNamespace, "errors", "", "", "/")}
	case kind == "Ingress":
		host := h.oneOf(siteHost, siteHost, "*.victim.example")
		ingress := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "site"}}
		ingress.Spec.IngressClassName = &class
		ingress.Spec.Rules = []networkingv1.IngressRule{rule(host, path("/", networkingv1.PathTypePrefix, "ingress"))}
		return historyObject{Unstructured: toUnstructured(ingress), competes: host == siteHost || reserves(host)}
	}

	hostname := h.oneOf("", "", "*.victim.example", siteHost)
	section := h.oneOf("", "", "", "http-a", "https-a")
	namesListener := section == "https-a" || section == "http-a" && !h.hasSharedPort80
	route := h.route(namespace, "site", section, hostname, h.oneOf("/", "/app", "/app/x", "/.well-known/acme-challenge"))
	if (h.victimPassesThrough || h.hasTLSWildcard) && h.IntN(2) == 0 {
		route.SetKind("TLSRoute")
		route.Object["spec"].(map[string]any)["rules"] = []any{map[string]any{"backendRefs": []any{map[string]any{"name": "web", "port": int64(80)}}}}
	}
	if h.IntN(2) == 0 {
		attachToSet(route, h.oneOf(namespace, namespace, victimNamespace))
	}
	return historyObject{Unstructured: route, competes: h.admission == "All" && (hostname == siteHost || namesListener || reserves(hostname))}
}

func (h *history) victimRoute() *unstructured.Unstructured {
	if h.victimPassesThrough {
		return gatewayObject("TLSRoute", victimNamespace, "site", tlsRouteSpec("namespace: "+h.gatewayNamespace+", name: public", siteHost))
	}

	hostname := ""
	if h.victimNamesHost {
		hostname = siteHost
	}

	route := h.route(victimNamespace, "site", "", hostname, "/app")
	if h.victimHasSet {
		unstructured.RemoveNestedField(route.Object, "spec", "parentRefs")
		attachToSet(route, victimNamespace)
	}
	return route
}

// attachToSet adds the ListenerSet of a namespace to the parents of a route.
func attachToSet(route *unstructured.Unstructured, namespace string) {
	spec := route.Object["spec"].(map[string]any)
	parents, _ := spec["parentRefs"].([]any)
	spec["parentRefs"] = append(parents, map[string]any{"kind": "ListenerSet", "namespace": namespace, "name": "site"})
}

// listenerSet returns a set with both protocols, which would admit all namespaces under the standard.
func (h *history) listenerSet(namespace, hostname, secure string) *unstructured.Unstructured {
	common := fmt.Sprintf("hostname: '%s', allowedRoutes: {namespaces: {from: All}}", hostname)
	return gatewayObject("ListenerSet", namespace, "site", fmt.Sprintf("parentRef: {namespace: %s, name: public}, listeners: ["+
		"{name: http, protocol: HTTP, port: 80, %s}, {name: https, %s, %[2]s}]",
		h.gatewayNamespace, common, secure))
}

func (h *history) gateway() *unstructured.Unstructured {
	const (
		all  = "allowedRoutes: {namespaces: {from: All}}"
		http = "protocol: HTTP, port: 80, " + all
	)
	secure := httpsListener
	if h.victimPassesThrough {
		secure = tlsListener
	}

	listeners := []string{
		fmt.Sprintf("{name: https-a, hostname: %s, %s, allowedRoutes: {namespaces: {from: %s, selector: {matchLabels: {team: %s}}}}}",
			siteHost, secure, h.admission, victimNamespace),
		fmt.Sprintf("{name: https-b, hostname: %s, %s, %s}", otherHost, httpsListener, all),
	}
	if h.victimHasSet {
		listeners = listeners[1:]
	}
	if h.hasTLSWildcard {
		listeners = append(listeners, "{name: tls, hostname: '*.victim.example', "+tlsListener+", "+all+"}")
	}
	if h.hasSharedPort80 {
		listeners = append(listeners, "{name: http-a, "+http+"}")
	} else {
		listeners = append(listeners, "{name: http-a, hostname: "+siteHost+", "+http+"}", "{name: http-b, hostname: "+otherHost+", "+http+"}")
	}
	return gatewayObject("Gateway", h.gatewayNamespace, "public",
		"gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+strings.Join(listeners, ", ")+"]")
}

// route returns an HTTPRoute for one prefix. section and hostname may be empty.
func (h *history) route(namespace, name, section, hostname, prefix string) *unstructured.Unstructured {
	parent := "namespace: " + h.gatewayNamespace + ", name: public"
	if section != "" {
		parent += ", sectionName: " + section
	}
	if hostname != "" {
		hostname = "'" + hostname + "'"
	}
	return gatewayObject("HTTPRoute", namespace, name, fmt.Sprintf(
		"parentRefs: [{%s}], hostnames: [%s], rules: [{matches: [{path: {value: %s}}], backendRefs: [{name: web, port: 80}]}]", parent, hostname, prefix))
}

// victimOwns is false if the victim's route only happens to serve siteHost, because it names nothing and all namespaces are admitted.
func (h *history) victimOwns() bool {
	return h.victimNamesHost || h.victimHasSet || h.admission != "All"
}

// hasListeners reports whether the listeners of siteHost exist.
func (h *history) hasListeners() bool { return h.has("gateway") && (h.has("set") || !h.victimHasSet) }

func (h *history) updateHolder() {
	var hasCompetitor, hasCompetingRoute, hasOthers bool
	for part, o := range h.objects {
		hasCompetitor = hasCompetitor || o.competes
		hasCompetingRoute = hasCompetingRoute || o.competes && o.GetKind() != "Ingress"
		hasOthers = hasOthers || part != "victim" && part != "gateway" && part != "set"
	}

	// A route without hostnames keeps the host of a Gateway's missing listener, but not that of its deleted ListenerSet.
	victimKeeps := h.has("set") || h.has("victim") && (h.victimNamesHost || !h.victimHasSet)
	guestKeeps := h.has("guest") && h.victimOwns()
	switch {
	case h.holder == theVictim && !h.victimOwns() && hasCompetingRoute:
		h.holder = somebodyElse
	case h.holder == theVictim && (victimKeeps || guestKeeps):
	// The victim's objects stay refused until they are recreated.
	case hasCompetitor, h.holder == somebodyElse && (hasOthers || h.has("victim") || h.has("set")):
		h.holder = somebodyElse
	case h.hasListeners() && (h.has("victim") || h.has("set")):
		h.holder = theVictim
	default:
		h.holder = nobody
	}
}

// check returns a failure if a stranger gets a request that it is not entitled to, or if the victim is not served.
func (h *history) check(responses map[string]string) string {
	isVictims := h.holder == theVictim && h.has("victim")
	for _, url := range slices.Sorted(maps.Keys(responses)) {
		response := responses[url]
		reachesIngress := strings.Contains(response, "-tenant_ingress_")
		reachesRoute := strings.Contains(response, "-tenant_web_")
		switch {
		case reachesRoute && h.admission != "All":
			return url + " reaches a route that the host's HTTPS listener refuses: " + response
		case isVictims && (reachesIngress || reachesRoute && h.victimOwns()):
			return url + " reaches a stranger: " + response
		}
	}

	if !isVictims || !h.victimOwns() || !h.hasListeners() {
		return ""
	}
	urls := []string{"https://" + siteHost + "/app"}
	if !h.victimPassesThrough {
		urls = append(urls, "http://"+siteHost+"/app")
	}
	for _, url := range urls {
		if !strings.HasPrefix(responses[url], "200 "+victimNamespace) {
			return url + " does not reach the victim: " + responses[url]
		}
	}
	return ""
}

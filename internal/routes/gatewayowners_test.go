package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ownerHistory passes the owners from one decision to the next through the stored outcomes, as a new leader gets them.
type ownerHistory struct {
	t      *testing.T
	owners model.Owners
}

// decide takes YAML documents, oldest first.
func (h *ownerHistory) decide(documents ...string) *Result {
	h.t.Helper()
	in, options := decodeInput(h.t, documents)
	in.Owners = h.owners
	options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "holdfast"}

	result := decide(h.t, in, options)
	h.owners = recordedOwners(EncodeOutcomes(result, StoredTemplate{}))
	return result
}

func (h *ownerHistory) expect(when, host, want string) {
	h.t.Helper()
	if got := h.owners[host]; got != want {
		h.t.Errorf("%s: the owner of %s is %q, want %q", when, host, got, want)
	}
}

// asWaiting marks an object as waiting in the queue.
func asWaiting(document string) string {
	return strings.Replace(document, "metadata: {", "metadata: {labels: {state: waiting}, ", 1)
}

const fromAll = "allowedRoutes: {namespaces: {from: All}}"

// gatewayFor returns the Gateway NAMESPACE/public. allowed is a field of its only listener, or empty.
func gatewayFor(namespace, hostname, allowed string) string {
	return fmt.Sprintf("{kind: Gateway, metadata: {namespace: %s, name: public}, spec: {gatewayClassName: holdfast, "+
		"listeners: [{name: http, protocol: HTTP, port: 80, hostname: '%s', %s}]}}", namespace, hostname, allowed)
}

// routeFor returns a route of the Gateway edge/public.
func routeFor(namespace string, hosts ...string) string {
	return fmt.Sprintf("{kind: HTTPRoute, metadata: {namespace: %s, name: site}, spec: {parentRefs: [{namespace: edge, name: public}], "+
		"hostnames: [%s], rules: [{backendRefs: [{name: web, port: 80}]}]}}", namespace, strings.Join(hosts, ", "))
}

func asRedirect(route string) string {
	return strings.Replace(route, "backendRefs: [{name: web, port: 80}]", "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]", 1)
}

func asSolver(route string) string {
	return strings.Replace(route, "backendRefs:", "matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs:", 1)
}

func ingressFor(namespace, host string) string {
	return fmt.Sprintf("{kind: Ingress, metadata: {namespace: %s, name: site}, spec: {ingressClassName: holdfast, "+
		"defaultBackend: {service: {name: web, port: {number: 80}}}, rules: [{host: %s}]}}", namespace, host)
}

func TestDecide_RouteKeepsHostWhileListenerIsMissing(t *testing.T) {
	const host = "shop.x.org"
	own := gatewayFor("edge", host, fromAll)
	outages := map[string][]string{
		"deleted Gateway":              nil,
		"deleted beside a broader one": {gatewayFor("blog", "*.org", fromAll)},
		"mistyped hostname":            {gatewayFor("edge", "shop.x.ogr", fromAll)},
		"refused port":                 {strings.Replace(own, "port: 80", "port: 81", 1)},
		"Conflicted listener":          {gatewayFor("blog", host, fromAll), own},
		"mistyped hostname beside a listener for redirects": {
			strings.Replace(gatewayFor("edge", "shop.x.ogr", fromAll), "listeners: [", "listeners: [{name: redirect, protocol: HTTP, port: 80}, ", 1),
		},
		"waiting Gateway": {asWaiting(own)},
	}
	routes := map[string]string{"exact": routeFor("shop", host), "wildcard": routeFor("shop", "'*.x.org'"), "hostless": routeFor("shop")}
	strangers := map[string]string{"Ingress": ingressFor("stranger", host), "route": routeFor("stranger", host)}

	for outage, gateways := range outages {
		for hostnames, route := range routes {
			for kind, stranger := range strangers {
				if strings.HasPrefix(outage, "mistyped hostname") && hostnames == "hostless" {
					continue // the route serves the mistyped host instead
				}
				t.Run(fmt.Sprint(outage, ",", hostnames, ",", kind), func(t *testing.T) {
					h := &ownerHistory{t: t}
					h.decide(own, route)
					for range 2 {
						h.decide(append([]string{stranger, route}, gateways...)...)
						h.expect("during the outage", host, "gateway:shop")
					}

					h.decide(stranger, route, own)
					h.expect("after the repair", host, "gateway:shop")

					h.decide(stranger, own)
					if got := model.NamespaceOf(h.owners[host]); got != "stranger" {
						t.Errorf("after the route's deletion, the owner is %q", got)
					}
				})
			}
		}
	}
}

func TestDecide_DetachedRouteReleasesHost(t *testing.T) {
	const host = "shop.x.org"
	route := routeFor("shop", host)
	const terminating = "{kind: Namespace, metadata: {name: shop, deletionTimestamp: '2026-01-05T00:00:00Z'}}"
	for name, documents := range map[string][]string{
		"allowedRoutes refuses it":            {route, gatewayFor("edge", host, "")},
		"it also names a missing Gateway":     {strings.Replace(route, "parentRefs: [", "parentRefs: [{name: other}, ", 1), gatewayFor("edge", host, "")},
		"its Gateway has another class":       {route, strings.Replace(gatewayFor("edge", host, fromAll), "holdfast", "other", 1)},
		"it is deleted with its Gateway":      nil,
		"its namespace is being deleted":      {route, terminating},
		"it names another host":               {routeFor("shop", "other.x.org")},
		"only an attached route has no hosts": {routeFor("shop"), gatewayFor("edge", "", fromAll)},
	} {
		h := &ownerHistory{t: t}
		h.decide(gatewayFor("edge", host, fromAll), route)
		h.decide(append(documents, ingressFor("stranger", host))...)
		h.expect(name, host, "stranger")
	}
}

func TestDecide_RouteKeepsHostUntilItMovesToNewListener(t *testing.T) {
	const host = "shop.x.org"
	wildcard := gatewayFor("edge", "*.x.org", fromAll)
	h := &ownerHistory{t: t}
	h.decide(wildcard, routeFor("shop", host))
	h.decide(wildcard, gatewayFor("shop", host, ""), ingressFor("stranger", host), routeFor("shop", host))
	h.expect("with a more specific listener", host, "gateway:shop")
}

func TestDecide_GuestCannotChangeKindOfAssignedHost(t *testing.T) {
	const host, options = "shop.x.org", "{kind: Options, tenants: {sharedHosts: [shop.x.org], hostOwners: {shop.x.org: shop}}}"
	objects := []string{options, ingressFor("stranger", host), routeFor("shop", host)}
	h := &ownerHistory{t: t}
	h.decide(objects...)
	h.decide(append(objects, gatewayFor("edge", host, fromAll))...)
	h.expect("after the Gateway's return", host, "gateway:shop")
}

func TestDecide_OtherRoutesDoNotHideAuthenticationServer(t *testing.T) {
	const host = "shop.x.org"
	login := strings.NewReplacer("name: site", "name: login", "backendRefs:", "matches: [{path: {value: /oauth2}}], backendRefs:").Replace(routeFor("shop"))
	site := strings.Replace(routeFor("shop"), "name: site", "name: site, annotations: {nginx.ingress.kubernetes.io/auth-url: 'http://shop.x.org/oauth2/auth'}", 1)
	const service = "{kind: Service, metadata: {namespace: shop, name: web}, spec: {ports: [{port: 80}]}}"

	h := &ownerHistory{t: t}
	result := h.decide(gatewayFor("edge", host, fromAll), service, login, site, routeFor("stranger", host), asSolver(routeFor("edge", host)))
	for _, p := range result.Problems {
		if p.Namespace == "shop" {
			t.Errorf("shop has the problem %v", p)
		}
	}
}

func TestDecide_DetachedRouteGainsNoHost(t *testing.T) {
	h := &ownerHistory{t: t}
	result := h.decide(routeFor("shop", "a.x.org", "b.x.org"), ingressFor("blog", "a.x.org"))
	h.expect("with an Ingress", "a.x.org", "blog")
	h.expect("without an Ingress", "b.x.org", "")

	isNotAttached := func(p model.Problem) bool { return p.Reason == model.ReasonNotAttached }
	if !slices.ContainsFunc(result.Problems, isNotAttached) || result.Usage.Namespaces["shop"].Routes == 0 {
		t.Errorf("the route must be reported and charged: %v, %+v", result.Problems, result.Usage.Namespaces)
	}
}

// Otherwise a tenant could fill the checkpoint by creating and deleting routes beside one that has no hostnames.
func TestDecide_HostlessDetachedRouteKeepsOnlyContestedHosts(t *testing.T) {
	h := &ownerHistory{t: t}
	h.decide(gatewayFor("edge", "", fromAll), routeFor("shop", "a.x.org", "b.x.org"))
	h.decide(routeFor("shop"), ingressFor("stranger", "a.x.org"))
	h.expect("contested", "a.x.org", "gateway:shop")
	h.expect("uncontested", "b.x.org", "")
}

func TestDecide_DetachedRouteGivesWayToOwnIngress(t *testing.T) {
	const host = "shop.x.org"
	h := &ownerHistory{t: t}
	h.decide(gatewayFor("edge", host, fromAll), routeFor("shop", host))
	h.decide(ingressFor("a-stranger", host), routeFor("shop", host), ingressFor("shop", host))
	h.expect("with the owner's Ingress", host, "shop")
}

func TestDecide_RedirectsAndSolversOfGatewayKeepNoRouteOut(t *testing.T) {
	const host = "shop.x.org"
	gateway := gatewayFor("edge", "*.x.org", fromAll)
	for name, tc := range map[string]struct{ first, want string }{
		"redirect":            {asRedirect(routeFor("edge", host)), "gateway:shop"},
		"solver":              {asSolver(routeFor("edge", host)), "gateway:shop"},
		"site":                {routeFor("edge", host), "gateway:edge"},
		"a tenant's redirect": {asRedirect(routeFor("blog", host)), "gateway:blog"},
	} {
		h := &ownerHistory{t: t}
		h.decide(gateway, tc.first)
		h.decide(gateway, ingressFor("stranger", host), tc.first, routeFor("shop", host))
		h.expect("after a "+name, host, tc.want)

		h.decide(gateway, routeFor("older", host), tc.first, routeFor("shop", host))
		h.expect("with an older route after a "+name, host, tc.want)
	}
}

func TestDecide_HostTakenRevealsNoOtherTenant(t *testing.T) {
	h := &ownerHistory{t: t}
	result := h.decide(gatewayFor("edge", "", fromAll), routeFor("secret", "hidden.x.org", "wanted.y.org"), asRedirect(routeFor("edge", "hidden.z.org")),
		routeFor("shop", "'*.x.org'", "wanted.y.org"), ingressFor("shop", "'*.z.org'"), ingressFor("blog", "wanted.y.org"))

	var texts []string
	for _, p := range result.Problems {
		if p.Reason == model.ReasonHostTaken {
			texts = append(texts, p.ForTenant().Text())
		}
	}
	all := strings.Join(texts, "\n")
	if len(texts) != 4 || strings.Contains(all, "secret") || strings.Contains(all, "hidden") {
		t.Errorf("want four problems without the other tenants' names:\n%s", all)
	}
	if !strings.Contains(all, "sharedHosts, or with a listener") {
		t.Errorf("no problem names both ways to share a host:\n%s", all)
	}
}

func TestDecide_GuestKeepsHostWhenOwnerLeaves(t *testing.T) {
	const host = "shop.x.org"
	gateway := gatewayFor("edge", host, "allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: web}}}}")
	base := []string{gateway}
	for _, namespace := range []string{"shop", "blog"} {
		base = append(base, "{kind: Namespace, metadata: {name: "+namespace+", labels: {team: web}}}")
	}

	h := &ownerHistory{t: t}
	h.decide(append(base, routeFor("shop", host), routeFor("blog", host))...)
	h.decide(append(base, ingressFor("stranger", host), routeFor("blog", host))...)
	h.expect("without shop's route", host, "gateway:blog")
}

// A namespace's queued routes can reserve only 4 KiB of hostnames. Another namespace's Ingress must not get a host
// beyond that limit either.
func TestDecide_WaitingRoutesKeepContestedHost(t *testing.T) {
	var hosts []string
	for n := range 200 {
		hosts = append(hosts, fmt.Sprintf("customer-%03d.production.x.org", n))
	}
	contested := hosts[len(hosts)-1]
	own := gatewayFor("edge", "*.x.org", fromAll)

	h := &ownerHistory{t: t}
	h.decide(own, routeFor("shop", hosts...))
	for _, gateway := range []string{own, asWaiting(own)} {
		h.decide(ingressFor("stranger", contested), gateway, asWaiting(routeFor("shop", hosts...)))
		h.expect("while the route waits", contested, "gateway:shop")
	}
}

func TestRecordedOwners_IgnoresGatewayIDOfOlderCheckpoints(t *testing.T) {
	stored := EncodeOutcomes(&Result{Fleet: &model.Fleet{}, StatusReport: StatusReport{Owners: model.Owners{"a.x.org": "gateway:shop@5e0c2b7a91d4f368"}}}, StoredTemplate{})
	if got := recordedOwners(stored)["a.x.org"]; got != "gateway:shop" {
		t.Errorf("the owner is %q, want gateway:shop", got)
	}
}

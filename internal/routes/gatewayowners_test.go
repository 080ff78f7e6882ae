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
	if got, _ := model.SplitGateway(h.owners[host]); got != want {
		h.t.Errorf("%s: the owner of %s is %q, want %q", when, host, got, want)
	}
}

// asWaiting marks an object as waiting in the queue.
func asWaiting(document string) string {
	return strings.Replace(document, "metadata: {", "metadata: {labels: {state: waiting}, ", 1)
}

func gatewayFor(namespace, hostname string) string {
	return fmt.Sprintf("{kind: Gateway, metadata: {namespace: %s, name: public}, spec: {gatewayClassName: holdfast, "+
		"listeners: [{name: http, protocol: HTTP, port: 80, hostname: '%s'}]}}", namespace, hostname)
}

func routeFor(namespace string, hosts ...string) string {
	return fmt.Sprintf("{kind: HTTPRoute, metadata: {namespace: %s, name: site}, spec: {parentRefs: [{name: public}], "+
		"hostnames: [%s], rules: [{backendRefs: [{name: web, port: 80}]}]}}", namespace, strings.Join(hosts, ", "))
}

func ingressFor(namespace, host string) string {
	return fmt.Sprintf("{kind: Ingress, metadata: {namespace: %s, name: site}, spec: {ingressClassName: holdfast, "+
		"defaultBackend: {service: {name: web, port: {number: 80}}}, rules: [{host: %s}]}}", namespace, host)
}

func TestDecide_DeletedGatewayKeepsHostsBesideAnother(t *testing.T) {
	const host, routes = "shop.x.org", "gateway:shop"
	own := gatewayFor("shop", "*.x.org")
	route := routeFor("shop", host)
	stranger := ingressFor("stranger", host)

	for name, hostname := range map[string]string{"another domain": "*.y.org", "a broader listener": "*.org", "an equal listener": "*.x.org"} {
		t.Run(name, func(t *testing.T) {
			other := gatewayFor("blog", hostname)
			h := &ownerHistory{t: t}
			h.decide(own, other, route)
			h.decide(other)
			h.decide(other)

			problems := h.decide(other, stranger).Problems
			h.expect("without its Gateway", host, routes)
			if !slices.ContainsFunc(problems, func(p model.Problem) bool { return strings.Contains(p.Fix, "hostOwners") }) {
				t.Errorf("no problem says how to release the host: %+v", problems)
			}

			h.decide(other, route, stranger, own) // it is now the newer Gateway, and loses a conflict between listeners
			h.expect("after the Gateway's return", host, routes)

			h.decide(own, other, route, stranger)
			h.expect("with its listener", host, routes)

			h.decide(own, other, stranger)
			h.expect("after the route's deletion", host, "stranger")
		})
	}
}

func TestDecide_DeletedGatewayLetsOwnerMoveToIngress(t *testing.T) {
	const host = "shop.x.org"
	other := gatewayFor("blog", "*.org")
	h := &ownerHistory{t: t}
	h.decide(other, gatewayFor("shop", host), routeFor("shop"))
	h.decide(other)

	h.decide(other, ingressFor("a-stranger", host), ingressFor("shop", host))
	h.expect("with the owner's Ingress", host, "shop")

	h.decide(other)
	h.expect("after that Ingress's deletion", host, "")
}

func TestDecide_TemporaryRouteDoesNotReleaseKeptHost(t *testing.T) {
	const host = "shop.x.org"
	other := gatewayFor("stranger", "*.org")
	temporary := routeFor("stranger", host)
	for name, route := range map[string]string{"served": temporary, "waiting": asWaiting(temporary)} {
		h := &ownerHistory{t: t}
		h.decide(other, gatewayFor("shop", host), routeFor("shop"))
		h.decide(other, route)
		h.decide(other, ingressFor("stranger", host))
		h.expect("after a "+name+" route", host, "gateway:shop")
	}
}

func TestDecide_RouteMovesToAnotherGateway(t *testing.T) {
	const host = "shop.x.org"
	renamed := strings.NewReplacer("public", "renamed").Replace
	h := &ownerHistory{t: t}
	h.decide(gatewayFor("shop", host), routeFor("shop"))
	h.decide(renamed(gatewayFor("shop", host)), renamed(routeFor("shop")))
	h.decide(renamed(gatewayFor("shop", host)))
	h.expect("after the route's deletion", host, "")
}

func TestDecide_KeptHostWorksWithOwnersWildcardIngress(t *testing.T) {
	const host = "shop.x.org"
	other := gatewayFor("blog", host)
	wildcard := strings.Replace(ingressFor("shop", "'*.x.org'"), "rules:", "tls: [{hosts: ["+host+"], secretName: tls}], rules:", 1)
	h := &ownerHistory{t: t}
	h.decide(gatewayFor("shop", host), other, routeFor("shop"))

	result := h.decide(other, wildcard)
	if len(result.Fleet.GatewayHosts) > 0 || slices.ContainsFunc(result.Problems, func(p model.Problem) bool { return p.Reason == model.ReasonHostTaken }) {
		t.Errorf("the wildcard does not get the host: %+v, %v", result.Fleet.GatewayHosts, result.Problems)
	}

	h.decide(other, wildcard, ingressFor("stranger", host))
	h.expect("with a stranger's Ingress", host, "gateway:shop")
}

// A namespace's queued routes can reserve only 4 KiB of hostnames. Another namespace's Ingress must not get a host
// beyond that limit either.
func TestDecide_WaitingRoutesKeepContestedHost(t *testing.T) {
	var hosts []string
	for n := range 200 {
		hosts = append(hosts, fmt.Sprintf("customer-%03d.production.x.org", n))
	}
	contested := hosts[len(hosts)-1]
	own := gatewayFor("shop", "*.x.org")

	h := &ownerHistory{t: t}
	h.decide(own, routeFor("shop", hosts...))
	h.decide(ingressFor("stranger", contested))
	h.decide(ingressFor("stranger", contested), own, asWaiting(routeFor("shop", hosts...)))
	h.expect("while the route waits", contested, "gateway:shop")
}

func TestDecide_HostsOfDeletedGatewaysAreBounded(t *testing.T) {
	const host, maxBytes = "shop.x.org", 16 << 10
	other := gatewayFor("blog", "*.y.org")
	h := &ownerHistory{t: t}
	h.decide(other, gatewayFor("shop", host), routeFor("shop"))

	for preview := range 40 {
		namespace := fmt.Sprint("preview-", preview)
		var hosts []string
		for n := range 16 {
			hosts = append(hosts, fmt.Sprintf("checkout-identity-web-%d.%s.x.org", n, namespace))
		}
		h.decide(other, gatewayFor(namespace, "*.x.org"), routeFor(namespace, hosts...))
	}
	h.decide(other)

	h.expect("after other namespaces' deletions", host, "gateway:shop")
	storedBytes := 0
	for kept := range h.owners {
		storedBytes += len(kept)
	}
	if storedBytes > maxBytes {
		t.Errorf("the kept hosts have %d bytes, want at most %d", storedBytes, maxBytes)
	}
}

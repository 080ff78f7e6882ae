package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

func TestAdmit_ListenerSets(t *testing.T) {
	const selectsAll = "allowedRoutes: {namespaces: {from: Selector, selector: {}}}"
	gateway := strings.Replace(gatewayLine(plainListener), "spec: {", "spec: {allowedListeners: {namespaces: {from: All}}, ", 1)
	set := func(id string, listeners int, allowed string) string {
		namespace, name, _ := strings.Cut(id, "/")
		all := numbered(listeners, "{name: l%[1]d, protocol: HTTP, port: 80, hostname: l%[1]d."+name+".example, "+allowed+"}", ",")
		return fmt.Sprintf("{kind: ListenerSet, metadata: {namespace: %s, name: %s}, spec: {parentRef: {namespace: edge, name: public}, listeners: [%s]}}\n",
			namespace, name, all)
	}
	routes := func(namespace string, count int, setNamespace string) string {
		all := numbered(count, routeLine(namespace+"/r%[1]d", "", "matches: [{path: {value: /p%[1]d}}], "+webBackend), "")
		return strings.ReplaceAll(all, "{namespace: edge, name: public}", "{kind: ListenerSet, namespace: "+setNamespace+", name: a}")
	}
	alsoOnOwnSet := func(routes string) string {
		return strings.ReplaceAll(routes, "parentRefs: [", "parentRefs: [{kind: ListenerSet, name: b}, ")
	}
	withoutGateway := func(set string) string {
		return strings.Replace(set, "{namespace: edge, name: public}", "{name: missing}", 1)
	}

	for _, tc := range []struct {
		name string
		// The routes are in the base, unless isBaseLost. Each is served with one path.
		before, after, routes string
		isBaseLost            bool
		refused               []string
	}{
		{name: "an edit that fits", before: set("shop/a", 1, ""), after: set("shop/a", 2, ""), routes: routes("shop", 40, "shop")},
		{
			name: "an edit that multiplies the routes", before: set("shop/a", 1, ""), after: set("shop/a", 64, ""),
			routes: routes("shop", 90, "shop"), refused: []string{"a"},
		},
		{name: "a new set for prepared routes", after: set("shop/a", 64, ""), routes: routes("shop", 90, "shop"), refused: []string{"a"}},
		{
			name: "the same after the base is lost", after: set("shop/a", 64, ""), routes: routes("shop", 90, "shop"), isBaseLost: true,
			refused: []string{"a"},
		},
		{
			name: "an edit after a rollback", before: set("shop/a", 1, ""), after: set("shop/a", 2, ""), routes: routes("shop", 90, "shop"),
			isBaseLost: true, refused: []string{"a"},
		},
		{name: "an edit that shrinks above the limit", before: set("shop/a", 3, ""), after: set("shop/a", 2, ""), routes: routes("shop", 90, "shop")},
		{name: "two sets of which one fits", after: set("shop/a", 60, "") + set("shop/b", 60, ""), refused: []string{"b"}},
		{
			name: "routes of a stranger", before: set("shop/a", 1, fromAll), after: set("shop/a", 8, fromAll),
			routes: routes("stranger", 90, "shop"),
		},
		{
			name:   "routes of a stranger that grow with the stranger's set",
			before: set("shop/a", 1, "") + set("stranger/b", 1, ""), after: set("shop/a", 2, "") + set("stranger/b", 8, ""),
			routes: alsoOnOwnSet(routes("stranger", 90, "shop")), refused: []string{"b"},
		},
		{
			name:   "a set that names a missing Gateway of its own namespace",
			before: withoutGateway(set("shop/a", 1, "")), after: withoutGateway(set("shop/a", 8, "")),
			routes: routes("shop", 90, "shop"), refused: []string{"a"},
		},
		{
			name: "routes of a guest", before: set("shop/a", 1, selectsAll), after: set("shop/a", 8, selectsAll),
			routes: routes("guest", 90, "shop"), refused: []string{"a"},
		},
		{name: "a set of the Gateway's namespace", before: set("edge/a", 1, ""), after: set("edge/a", 8, ""), routes: routes("shop", 90, "edge")},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in, _ := decodeInput(t, []string{"{kind: Namespace, metadata: {name: guest}}"})
			in.GatewayAPI = gatewayObjectsOf(t, gateway, tc.after, tc.routes)
			changes := Changes{Changed: sets.New[model.Object](), ServedRoutes: map[model.Object]int{}}
			changes.Before.GatewayAPI = gatewayObjectsOf(t, tc.before)
			for _, set := range in.GatewayAPI.Gateways[1:] {
				changes.Changed.Insert(set.Object())
			}
			for _, route := range in.GatewayAPI.Routes {
				changes.ServedRoutes[route.Object()] = 1
				if tc.isBaseLost {
					changes.Changed.Insert(route.Object())
				}
			}

			d := &Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}, limits: {namespaces: {'*': {routes: 100}}}")}
			var got []string
			for _, refusal := range d.Admit(in, changes, admit.Standard) {
				got = append(got, refusal.From.Name)
				t.Log(refusal.Problems[0])
			}
			if !slices.Equal(got, tc.refused) {
				t.Errorf("refused %q, want %q", got, tc.refused)
			}
		})
	}
}

// The capacity check cannot refuse a deletion. So a route must not count for more after its ListenerSet has been deleted.
func TestCost_DeletingListenerSetRaisesNone(t *testing.T) {
	const (
		onGateway = "{namespace: edge, name: public}"
		onSet     = "{kind: ListenerSet, name: a}"
		onOther   = "{kind: ListenerSet, name: b}"
	)
	set := func(name string, listeners int) string {
		all := numbered(listeners, "{name: l%[1]d, protocol: HTTP, port: 80, hostname: l%[1]d."+name+".example}", ",")
		return fmt.Sprintf("{kind: ListenerSet, metadata: {namespace: shop, name: %s}, spec: {parentRef: %s, listeners: [%s]}}\n", name, onGateway, all)
	}

	for _, tc := range []struct {
		name, parents, hostnames string
		listeners                int
	}{
		{name: "the set matches one of many hostnames", parents: onSet, hostnames: numbered(16, "l%[1]d.a.example", ","), listeners: 2},
		{name: "several hostnames match one listener", parents: onSet, hostnames: "'*.example', '*.a.example'", listeners: 1},
		{name: "the route is oversized with the set alone", parents: onSet, listeners: 64},
		{name: "the route is oversized with the set and a Gateway", parents: onSet + "," + onGateway, listeners: 64},
		{name: "the route is oversized with two sets", parents: onSet + "," + onOther, listeners: 32},
	} {
		t.Run(tc.name, func(t *testing.T) {
			matches := numbered(60, "{path: {value: /%[1]d"+strings.Repeat("x", 600)+"}}", ",")
			route := fmt.Sprintf("{kind: HTTPRoute, metadata: {namespace: shop, name: web}, spec: {parentRefs: [%s], hostnames: [%s], rules: [{matches: [%s], %s}]}}\n",
				tc.parents, tc.hostnames, matches, webBackend)
			options := optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}")
			costWith := func(sets string) parse.Size {
				objects := Objects{GatewayAPI: gatewayObjectsOf(t, gatewayLine(plainListener), set("b", 32), sets, route)}
				return GraphOf(objects, &options).Declare(objects.GatewayAPI.Routes[0]).Cost.Size
			}

			before := costWith(set("a", tc.listeners))
			after := costWith("")
			if after.Routes > before.Routes || after.StoredBytes > before.StoredBytes {
				t.Errorf("the cost rises from %+v to %+v", before, after)
			}
		})
	}
}

const grantOfStore = "{kind: ReferenceGrant, metadata: {namespace: store, name: all}, spec: {" +
	"from: [{group: gateway.networking.k8s.io, kind: ListenerSet, namespace: shop}], to: [{group: '', kind: Secret}]}}\n"

// inputWithForeignSecrets has a ListenerSet in shop that names ten Secrets in store, each with the given size.
func inputWithForeignSecrets(t *testing.T, ingresses, grant string, bytes int) *Input {
	const count = 10
	set := "{kind: ListenerSet, metadata: {namespace: shop, name: a}, spec: {parentRef: {namespace: edge, name: public}, listeners: [" +
		"{name: l, protocol: HTTPS, port: 443, hostname: a.example, tls: {certificateRefs: [" + numbered(count, "{namespace: store, name: s%d}", ",") + "]}}]}}\n"
	in := inputOf(t, ingresses)
	in.GatewayAPI = gatewayObjectsOf(t, gatewayLine(plainListener), set, grant)
	for at := range count {
		secret := secretOf(t, fmt.Sprint("store/s", at), 2027)
		secret.Bytes = bytes
		in.Secrets = append(in.Secrets, secret)
	}
	return in
}

// A ListenerSet uses the Secrets of another namespace. If they grow or are granted, the limit of the Secrets' namespace must apply.
func TestAdmit_LimitsSecretsThatOnlyOtherNamespacesUse(t *testing.T) {
	for _, tc := range []struct {
		name, grant, grantBefore      string
		routesEach                    int
		changesSecrets, changesGrant  bool
		refusedSecrets, refusedGrants int
	}{
		{name: "they grow", grant: grantOfStore, routesEach: 30, changesSecrets: true, refusedSecrets: 7},
		{name: "they grow without a grant", routesEach: 30, changesSecrets: true},
		{name: "a new grant", grant: grantOfStore, routesEach: 30, changesGrant: true, refusedGrants: 1},
		{name: "a new grant that fits", grant: grantOfStore, routesEach: 10, changesGrant: true},
		{name: "an edit that grants nothing new", grant: grantOfStore, grantBefore: grantOfStore, routesEach: 30, changesGrant: true},
		{name: "all look new", grant: grantOfStore, routesEach: 30, changesSecrets: true, changesGrant: true, refusedSecrets: 7},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := inputWithForeignSecrets(t, "1 shop/web b.example/", tc.grant, tc.routesEach*parse.FileBytes)
			changes := Changes{Changed: sets.New[model.Object](), Before: Objects{GatewayAPI: gatewayObjectsOf(t, tc.grantBefore)}}
			if tc.changesGrant {
				changes.Changed.Insert(in.GatewayAPI.Grants[0].Object())
			}
			if tc.changesSecrets {
				for _, s := range in.Secrets {
					changes.Changed.Insert(s.Object)
				}
			}

			d := &Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}, limits: {namespaces: {'*': {routes: 100}}}")}
			refused := map[string]sets.Set[string]{"Secret": {}, model.KindGrant: {}}
			for _, refusal := range d.Admit(in, changes, admit.Standard) {
				refused[refusal.From.Kind].Insert(refusal.From.Name)
			}
			if len(refused["Secret"]) != tc.refusedSecrets || len(refused[model.KindGrant]) != tc.refusedGrants {
				t.Errorf("refused %v, want %d Secrets and %d grants", refused, tc.refusedSecrets, tc.refusedGrants)
			}
		})
	}
}

func TestDecide_ChargesForeignSecretOnlyWithPermission(t *testing.T) {
	const (
		passwords = "auth-type=basic & auth-secret=store/s0"
		clientCA  = "auth-tls-secret=store/s0"
	)
	for _, tc := range []struct {
		name, annotations, grant, tenants string
		isCharged                         bool
	}{
		{name: "a certificate"},
		{name: "a granted certificate", grant: grantOfStore, isCharged: true},
		{name: "a certificate that is granted to another namespace", grant: strings.Replace(grantOfStore, "shop", "blog", 1)},
		{name: "passwords", annotations: passwords},
		{name: "shared passwords", annotations: passwords, tenants: "sharedAuthSecrets: [store/s0]", isCharged: true},
		{name: "a CA", annotations: clientCA},
		{name: "a shared CA", annotations: clientCA, tenants: "sharedClientCAs: [store/s0]", isCharged: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			usageWith := func(bytes int) parse.Size {
				in := inputWithForeignSecrets(t, "1 shop/web b.example/", tc.grant, bytes)
				in.Ingresses[0].Annotations = annotationsOf(tc.annotations)
				d := &Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}, tenants: {"+tc.tenants+"}")}
				return d.Decide(in).Usage.Namespaces["shop"]
			}

			if small, large := usageWith(1), usageWith(30*parse.FileBytes); (small != large) != tc.isCharged {
				t.Errorf("shop uses %+v with small Secrets and %+v with large ones; want a difference: %t", small, large, tc.isCharged)
			}
		})
	}
}

// A route's status shows only its first problem. If the route is too large, that must be the problem that its owner sees.
func TestDeclare_OversizedRouteReportsOnlyItsSize(t *testing.T) {
	route := fmt.Sprintf("{kind: HTTPRoute, metadata: {namespace: edge, name: web}, spec: {parentRefs: [{name: public}], "+
		"hostnames: [%s], rules: [{matches: [%s], backendRefs: [%s]}]}}\n",
		numbered(16, "h%d.example", ","), numbered(64, "{path: {value: /%d}}", ","), numbered(9, "{name: web%d, port: 80}", ","))
	options := optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}")
	objects := Objects{GatewayAPI: gatewayObjectsOf(t, gatewayLine(plainListener), route)}

	problems := GraphOf(objects, &options).Declare(objects.GatewayAPI.Routes[0]).Problems
	if len(problems) != 1 || !strings.Contains(problems[0].Text(), "8192 combinations") {
		t.Errorf("got the problems %v, want one that names the limit", problems)
	}
}

package library

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	challengePath = "/.well-known/acme-challenge/token"
	webTeams      = "{name: teams, protocol: HTTP, port: 80, hostname: a.x.org, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: web}}}}}"
)

// servedBy returns the namespace of the namedApp that responds, or else the status.
func (p *authPod) servedBy(method, host, path string) string {
	got := p.request(method, host, path)
	if got.status != http.StatusOK {
		return fmt.Sprint(got.status)
	}
	return strings.Fields(got.body)[0]
}

func TestGateway_HostBelongsToOneNamespaceUnlessShared(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	base := httpRouteYAML(1, "shop/site", hostA, forPath("/shop")+toWeb) + httpRouteYAML(2, "blog/site", hostA, toWeb) +
		httpRouteYAML(3, "evil/site", hostA, "matches: [{method: POST, path: {value: /shop}}, {path: {value: "+challengePath+"2}}], "+toWeb) +
		httpRouteYAML(4, "edge/solver", hostA, "matches: [{path: {type: Exact, value: "+challengePath+"}}], "+toWeb)
	for namespace, team := range map[string]string{"shop": "web", "blog": "web", "edge": "web", "evil": "other"} {
		base += namedApp(t, namespace) + "---\n{apiVersion: v1, kind: Namespace, metadata: {name: " + namespace + ", labels: {team: " + team + "}}}\n"
	}

	for name, tc := range map[string]struct {
		listener string
		settings []string
		// These say who gets GET /, POST /shop and a challenge without a solver.
		root, login, challenge string
	}{
		"a wildcard listener":      {listener: withHostname(httpListener, "*.x.org"), root: "404", login: "shop", challenge: "404"},
		"a listener for everyone":  {listener: withHostname(httpListener, hostA), root: "404", login: "shop", challenge: "404"},
		"a selector on a wildcard": {listener: strings.Replace(webTeams, hostA, "'*.x.org'", 1), root: "404", login: "shop", challenge: "404"},
		"a selector":               {listener: webTeams, root: "blog", login: "shop", challenge: "blog"},
		"a selector, but assigned": {listener: webTeams, settings: []string{"tenants.hostOwners: {a.x.org: shop}"}, root: "404", login: "shop", challenge: "404"},
		"sharedHosts":              {settings: []string{"tenants.sharedHosts: [a.x.org]"}, root: "blog", login: "evil", challenge: "403"},
		"sharedHosts, and assigned": {
			settings: []string{"tenants.sharedHosts: [a.x.org]", "tenants.hostOwners: {a.x.org: blog}"}, root: "blog", login: "evil", challenge: "blog",
		},
	} {
		p.edit = withGatewayAPI(t, tc.settings...)
		out := p.render(gatewayYAML(cmp.Or(tc.listener, httpListener)) + base)
		p.Deploy(out.Output)

		got := []string{p.servedBy("GET", hostA, "/"), p.servedBy("POST", hostA, "/shop"), p.servedBy("GET", hostA, challengePath+"2"), p.servedBy("GET", hostA, challengePath)}
		if want := []string{tc.root, tc.login, tc.challenge, "edge"}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("with %s, the requests reach %v, want %v", name, got, want)
		}

		view := settledView(t, out, "blog/httproute:site")
		if isTaken := len(view.Problems) > 0 && view.Problems[0].Reason == "HostTaken"; isTaken != (tc.root != "blog") {
			t.Errorf("with %s, the view of blog's route says %s, %+v", name, view.State, view.Problems)
		}
	}
}

// cert-manager names the host in its solver's route. That must not cut the host off from the wildcard that serves it.
func TestGateway_SolverLeavesHostToBroaderRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	for _, hostname := range []string{"*.x.org", ""} {
		p.deploy(gatewayYAML(httpListener) + namedApp(t, "shop") + namedApp(t, "edge") + httpRouteYAML(2, "shop/site", hostname, toWeb) +
			httpRouteYAML(1, "edge/solver", hostA, "matches: [{path: {type: Exact, value: "+challengePath+"}}], "+toWeb))
		if site, solver := p.servedBy("GET", hostA, "/"), p.servedBy("GET", hostA, challengePath); site != "shop" || solver != "edge" {
			t.Errorf("with the hostname %q, the site reaches %s, and the challenge %s", hostname, site, solver)
		}
	}
}

func TestTenants_AssignedWildcardCoversAnyDepth(t *testing.T) {
	effort.SkipIfShort(t)
	const owners = "tenants.hostOwners: {'*.shop.org': shop, '*.us.shop.org': evil}"
	p := startAuthPod(t)
	objects := namedApp(t, "evil") + ingressYAML(1, "evil", "exact", "pay.eu.shop.org", rootToWeb+"}") +
		ingressYAML(1, "evil", "wildcard", "*.eu.shop.org", rootToWeb+"}") + ingressYAML(1, "evil", "own", "a.b.us.shop.org", rootToWeb+"}")
	expect := func(when string) {
		for host, want := range map[string]string{"pay.eu.shop.org": "404", "x.eu.shop.org": "404", "x.y.z.shop.org": "404", "a.b.us.shop.org": "evil"} {
			if got := p.servedBy("GET", host, "/"); got != want {
				t.Errorf("%s: %s reaches %s, want %s", when, host, got, want)
			}
		}
	}

	p.edit = withSetting(owners)
	p.deploy(objects)
	expect("without the Gateway API")

	p.edit = withGatewayAPI(t, owners)
	p.deploy(objects + gatewayYAML(httpListener) + httpRouteYAML(1, "evil/all", "", toWeb) + httpRouteYAML(1, "evil/org", "*.org", toWeb))
	expect("with broader routes")
}

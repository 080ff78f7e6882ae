package library

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var overlapSeed = flag.Uint64("overlap-seed", 1, "seed of TestGatewayView_NeverOverstatesProtection")

func TestGateway_ClosesProtectedPathThatOpenRouteHides(t *testing.T) {
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	apps := namedApp(t, "shop") + strings.ReplaceAll(namedApp(t, "shop"), "web", "docs")
	site := func(rule string) string { return httpRouteYAML(2, "shop/site", hostA, rule) }
	admin := func(hostname, rule string) string {
		route := httpRouteYAML(1, "shop/admin", hostname, rule+toWeb)
		return annotate(route, "auth-type: basic", "auth-secret: users")
	}
	const deleteAdmin = "matches: [{path: {value: /admin}, method: DELETE}], "

	for name, tc := range map[string]struct {
		listener, routes string
		// wantGet and wantDelete are the statuses of anonymous requests for /admin.
		wantGet, wantDelete int
		want                views.Access
	}{
		"no hostnames":       {hostA, site(toWeb) + admin("", forPath("/admin")), 403, 403, views.AccessAuthenticated},
		"a wildcard":         {"*.org", site(toWeb) + admin("*.x.org", forPath("/admin")), 403, 403, views.AccessAuthenticated},
		"the same hostnames": {hostA, site(toWeb) + admin(hostA, forPath("/admin")), 401, 401, views.AccessAuthenticated},
		"another path":       {hostA, site(forPath("/shop")+toWeb) + admin("", forPath("/admin")), 401, 401, views.AccessAuthenticated},
		"a protected method": {hostA, site(toWeb) + admin("", deleteAdmin), 200, 403, views.AccessAuthenticated},
		"different methods":  {hostA, site("matches: [{method: GET}], "+toWeb) + admin("", deleteAdmin), 200, 401, views.AccessAuthenticated},
		"the same path":      {"*.org", site(forPath("/admin")+toWeb) + admin("", forPath("/admin")), 200, 200, views.AccessPublic},
		"another Service":    {hostA, site("backendRefs: [{name: docs, port: 80}]") + admin("", forPath("/admin")), 200, 200, views.AccessPublic},
	} {
		out := p.render(gatewayYAML(withHostname(httpListener, tc.listener))+apps+tc.routes, passwordSecret("users", "auth", "ann:"+apr1Hash))
		p.Deploy(out.Output)

		for method, want := range map[string]int{"GET": tc.wantGet, "DELETE": tc.wantDelete} {
			if got := p.request(method, hostA, "/admin").status; got != want {
				t.Errorf("%s: %s got %d, want %d", name, method, got, want)
			}
		}
		if view := settledView(t, out, "shop/httproute:admin"); view.Access != tc.want {
			t.Errorf("%s: the view says %s, want %s", name, view.Access, tc.want)
		}

		status := out.GatewayAPI.Objects[render.ObjectRef{Kind: "HTTPRoute", Namespace: "shop", Name: "admin"}]
		programmed := meta.FindStatusCondition(status.Parents[0].Conditions, "Programmed")
		if namesOpenRoute := strings.Contains(programmed.Message, "HTTPRoute shop/site"); namesOpenRoute != (tc.wantDelete == 403) {
			t.Errorf("%s: Programmed = %v", name, programmed)
		}
	}
}

func TestGateway_RefusesManyHiddenPaths(t *testing.T) {
	effort.SkipIfShort(t)
	p, objects := startGatewayPod(t)
	var matches []string
	for n := range 64 {
		matches = append(matches, fmt.Sprintf("{path: {value: /admin%d}}", n))
	}
	objects += annotate(httpRouteYAML(1, "shop/admin", "", "matches: ["+strings.Join(matches, ", ")+"], "+toWeb), officeOnly)
	const hosts = 20
	for n := range hosts {
		objects += httpRouteYAML(2+n, fmt.Sprint("shop/site", n), fmt.Sprintf("h%d.x.org", n), toWeb)
	}

	// An earlier template needs a closed route for each host and path, and closes the open routes for which there is no room.
	for _, newestStatus := range []int{200, 403} {
		p.deploy(objects)
		for n := range hosts {
			p.expect(authCase{name: fmt.Sprint("host ", n), host: fmt.Sprintf("h%d.x.org", n), path: "/admin63", status: 403})
		}
		p.expect(
			authCase{name: "oldest host", host: "h0.x.org", path: "/", status: 200},
			authCase{name: "newest host", host: "h19.x.org", path: "/", status: newestStatus})
		p.edit = withoutProtectedPaths(p.edit)
	}
}

// overlappingRoute has one match, and one Service of matchingPod.
type overlappingRoute struct {
	refRoute
	isProtected bool
}

func (g refGenerator) overlappingRoutes() (all []overlappingRoute) {
	for range 10 {
		kind := g.oneOf("HTTPRoute", "HTTPRoute", "HTTPRoute", "HTTPRoute", "HTTPRoute", "GRPCRoute", "Ingress")
		r := overlappingRoute{refRoute: g.route(kind), isProtected: kind != "Ingress" && g.IntN(2) == 0}
		r.namespace = g.oneOf("shop", "shop", "shop", "team")
		r.rules = []refRule{{service: g.oneOf("s0", "s0", "s1"), matches: []refMatch{g.match(kind)}}}
		if m := &r.rules[0].matches[0]; kind == "HTTPRoute" && g.IntN(5) == 0 {
			m.path = g.oneOf(refPatterns...)
			m.exact = false
			m.regex = true
		}
		all = append(all, r)
	}
	return all
}

// requestsFor returns the requests for exactly the path, the scheme and the conditions of a row, on each host that it covers.
func (p *matchingPod) requestsFor(row views.RoutePath, m refMatch) (all []*http.Request) {
	paths := []string{row.Path}
	if m.regex {
		paths = nil
		for _, path := range []string{"/a/c", "/ac", "/c/b", "/db", "/b/c"} { // no route has a longer literal path for these
			if (refMatch{path: m.path, regex: true}).holds(p.newRequest("http", "", path)) {
				paths = append(paths, path)
			}
		}
	} else if m.rpc != "" {
		paths = []string{"/other/" + m.rpc} // a gRPC service without a longer path of its own
	} else if row.PathType != views.PathExact && row.Path != "/" {
		paths = append(paths, strings.TrimSuffix(row.Path, "/"))
	}

	for _, host := range refHosts {
		for _, path := range paths {
			for _, method := range []string{"GET", "POST"} {
				isCovered := row.Host == "" || model.Covers(row.Host, host)
				if !isCovered || m.method != "" && m.method != method {
					continue
				}

				r := p.newRequest(row.Scheme, host, path)
				r.Method = method
				for name, value := range m.headers {
					r.Header.Set(name, value)
				}
				for name, value := range m.query {
					r.URL.RawQuery += "&" + name + "=" + value
				}
				all = append(all, r)
			}
		}
	}
	return all
}

func TestGatewayView_NeverOverstatesProtection(t *testing.T) {
	effort.SkipIfShort(t)
	p := startMatchingPod(t)
	random := refGenerator{rand.New(rand.NewPCG(*overlapSeed, 0))}
	rowsByAccess := map[views.Access]int{}
	for range 60 {
		protected := map[string]refRule{}
		objects := refCluster{gateways: [2][]refListener{random.listeners(), random.listeners()}}.yaml()
		for at, r := range random.overlappingRoutes() {
			only := refCluster{routes: append(make([]refRoute, at), r.refRoute)}.yaml()
			object := only[strings.LastIndex(only, "---"):]
			if r.isProtected {
				object = annotate(object, officeOnly)
				protected[fmt.Sprint("o", 99-at)] = r.rules[0]
			}
			objects += object
		}
		out := p.render(p.services+objects, p.certificate)
		p.Deploy(out.Output)

		for _, e := range loadView(t, out, `"Modified":true`, `"Modified":false`).Entries(liveAfter(out, out)) {
			rule, isProtected := protected[e.Object.Name]
			if !isProtected {
				continue
			}

			for _, row := range e.Status.Routes {
				if row.Action != views.ActionForward {
					continue
				}
				rowsByAccess[row.Access]++
				if row.Access == views.AccessPublic {
					continue
				}
				for _, r := range p.requestsFor(row, rule.matches[0]) {
					if p.send(r) == "200 "+e.Object.Namespace+"/"+rule.service {
						t.Fatalf("%s has the row %+v, but anyone can %s %s on %s:\n%s", e.Object, row, r.Method, r.URL, r.Host, objects)
					}
				}
			}
		}
	}

	t.Logf("rows of protected routes: %v", rowsByAccess)
	if rowsByAccess[views.AccessRestricted] <= rowsByAccess[views.AccessPublic] {
		t.Errorf("rows of protected routes = %v, want mostly Restricted ones", rowsByAccess)
	}
}

// Django, Flask and Symfony convert the method to upper case.
func TestGateway_RefusesLowerCaseMethodBesideProtectedMatch(t *testing.T) {
	p, base := startGatewayPod(t)
	p.deploy(base + namedApp(t, "blog") + httpRouteYAML(1, "blog/site", "blog.x.org", toWeb) + httpRouteYAML(1, "shop/read", hostA, toWeb) +
		annotate(httpRouteYAML(1, "shop/write", hostA, "matches: [{method: DELETE}], "+toWeb), officeOnly))

	for method, want := range map[string]int{"GET": 200, "PROPFIND": 200, "DELETE": 403, "delete": 400, "DELETe": 400} {
		if got := p.request(method, hostA, "/item").status; got != want {
			t.Errorf("%s got %d, want %d", method, got, want)
		}
	}
	if got := p.request("delete", "blog.x.org", "/item").status; got != http.StatusOK {
		t.Errorf("a Service without protected routes got %d, want 200", got)
	}
}

// The Gateway's namespace can have routes without hostnames on every host.
func TestGateway_EditOfHostlessRoutesHidesNoWeakening(t *testing.T) {
	effort.SkipIfShort(t)
	const hosts = 300
	renderWith := func(revision, lastAdmin string) *render.RenderedOutput {
		objects := gatewayYAML(httpListener) + strings.ReplaceAll(loginYAML("edge", 80), "login", "web")
		for route := range 6 {
			var matches []string
			for n := range 64 {
				matches = append(matches, fmt.Sprintf("{path: {value: /%s/%d/%d}}", revision, route, n))
			}
			objects += httpRouteYAML(1, fmt.Sprint("edge/r", route), "", "matches: ["+strings.Join(matches, ", ")+"], "+toWeb)
		}

		for n := range hosts {
			host := fmt.Sprintf("app%03d.x.org", n)
			objects += httpRouteYAML(2, fmt.Sprint("team/site", n), host, toWeb)
			admin := httpRouteYAML(2, fmt.Sprint("team/admin", n), host, forPath("/admin")+toWeb)
			if n < hosts-1 {
				objects += annotate(admin, officeOnly)
			} else if lastAdmin != "" {
				objects += annotate(admin, lastAdmin)
			}
		}
		objects += strings.ReplaceAll(loginYAML("team", 80), "login", "web")
		return renderEdited(t, withGatewayAPI(t), objects)
	}

	before := renderWith("a", officeOnly)
	for name, lastAdmin := range map[string]string{"deleted": "", "widened": "allowlist-source-range: 0.0.0.0/1"} {
		d := access.Compare(before.Plan.Maps, renderWith("b", lastAdmin).Plan.Maps, nil)
		isRecorded := slices.ContainsFunc(d.Weakened, func(w access.Weakening) bool { return w.Before.RowName() == "httproute:admin299" })
		if !isRecorded || !slices.Equal(d.Skipped, []string{"edge"}) {
			t.Errorf("%s: the weakening is recorded: %t, and the namespaces %q are skipped", name, isRecorded, d.Skipped)
		}
	}
}

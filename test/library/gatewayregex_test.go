package library

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// forPattern returns the matches of a rule for a regular expression, followed by a comma. more are further fields of the match.
func forPattern(pattern string, more ...string) string {
	return "matches: [{path: {type: RegularExpression, value: '" + pattern + "'}, " + strings.Join(more, ", ") + "}], "
}

func replacePath(path string) string {
	return "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: '" + path + "'}}}], "
}

func routeStatus(out *render.RenderedOutput, kind, name string) string {
	return fmt.Sprint(out.GatewayAPI.Objects[render.ObjectRef{Kind: kind, Namespace: "shop", Name: name}].Parents[0].Conditions)
}

// The first rules have the shapes that ingress2gateway writes for use-regex, upstream-vhost and rewrite-target.
func TestGateway_ServesRegularExpressions(t *testing.T) {
	p, base := startGatewayPod(t)
	p.deploy(base)
	const vhost = "filters: [{type: URLRewrite, urlRewrite: {hostname: app.internal}}], "
	out := p.render(base + httpRouteYAML(2, "shop/a", hostA,
		forPattern("(?i)/api(/|$)(.*).*")+vhost+toWeb,
		forPattern("(?i)/old.*")+replacePath("/new")+toWeb,
		forPattern(`(?i)/v[0-9]+/.*\.css.*`)+setHeader("css")+toWeb,
		forPattern("^/.*/upload$")+setHeader("upload")+toWeb,
		forPattern("/users/[^/]+", "method: GET", "headers: [{name: Beta, value: 'a b'}]")+setHeader("beta")+toWeb,
		forPattern("/find/.*", "queryParams: [{name: q, value: a}]")+setHeader("found")+toWeb,
		"matches: [{path: {type: Exact, value: /x/upload}}], "+setHeader("exact")+toWeb,
		forPath("/x")+setHeader("prefix")+toWeb) +
		httpRouteYAML(2, "shop/groups", hostA, forPattern("(?i)/shop(/|$)(.*).*")+replacePath("/$2")+toWeb) +
		httpRouteYAML(2, "shop/wildcard", "*.x.org", forPattern("/wild/[a-z]+")+setHeader("wildcard")+toWeb) +
		httpRouteYAML(2, "shop/hostless", "", forPattern("/w.*")+setHeader("hostless")+toWeb))
	if p.Deploy(out.Output) {
		t.Error("HAProxy reloaded for new expressions")
	}

	long := strings.Repeat("a", 2000)
	get := func(path string, status int, has ...string) authCase {
		return authCase{name: path[:min(len(path), 40)], host: hostA, path: path, status: status, has: has}
	}
	beta := get("/users/ann", 200, "Note: beta")
	beta.send = []string{"Beta: a b"}
	p.expect(
		get("/API/"+long, 200, "GET app.internal/API/a"), get("/apis", 404),
		get("/old/"+long+"?a", 200, "a.x.org/new?a>"),
		get("/v1/"+long+".css", 200, "Note: css"),
		get("/"+long+"/UPLOAD", 200, "Note: upload"), get("/y/upload/more", 404), get("/y%2Fupload", 200, "Note: upload"),
		get("/x/upload", 200, "Note: exact"), get("/x/y/upload", 200, "Note: upload"), get("/x/y", 200, "Note: prefix"),
		beta, get("/users/ann", 404),
		get("/find/a?x&q=a", 200, "Note: found"), get("/find/a?q=b&q=a", 404), get("/find/a?"+strings.Repeat("x", 9000)+"&q=a", 414),
		get("/x/y?"+strings.Repeat("x", 9000), 200), get("/x/"+long+long+long, 414),
		get("/wild/a", 200, "Note: wildcard"), get("/wild/1", 200, "Note: hostless"),
		get("/shop/a", 500))

	if got := routeStatus(out, "HTTPRoute", "groups"); !strings.Contains(got, "cannot refer to groups") {
		t.Errorf("the status of the route with $2 is %s", got)
	}
	if view := settledView(t, out, "shop/httproute:a"); view.State != views.RouteServed || len(view.Routes) != 8 {
		t.Errorf("the view says %s, and has these routes: %+v", view.State, view.Routes)
	}
	for _, a := range out.Artifacts {
		if text := rows.WithoutValues(a.RuntimePath, a.Content); strings.Contains(text, `a\x20b`) || strings.Contains(text, "a%20b") {
			t.Errorf("%s shows the value of a match", a.RuntimePath)
		}
	}
}

// withOneExpressionMap turns the template into a custom one from before the expressions were divided among several maps.
func withOneExpressionMap(edit func(*v1alpha1.HAProxyTemplateConfig)) func(*v1alpha1.HAProxyTemplateConfig) {
	const name = "holdfast.gateway-expressions.map"
	const scan = `{{ range list 2 3 4 5 }}|%[var(req.tables),field({{ . }},|),concat(|,req.subject),map_regm(maps/` + name + `,!),field(1,|)]{{ end }}`
	rules := regexp.MustCompile(`(?s)\{\{- \$scan := .*?"scanned.*?" if`)

	return func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)

		spec := &template.Spec
		maps.DeleteFunc(spec.Maps, func(name string, _ v1alpha1.Template) bool { return strings.Contains(name, "gateway-expressions") })
		spec.Maps[name] = v1alpha1.Template{Template: "{{ (ingress).Map `gateway-expressions` }}\n"}
		for key, snippet := range spec.TemplateSnippets {
			snippet.Template = rules.ReplaceAllLiteralString(snippet.Template, `http-request set-var-fmt(req.tables) "scanned`+scan+`" if`)
			spec.TemplateSnippets[key] = snippet
		}
	}
}

// hostsWithExpressions returns routes for the hosts app-0.x.org, app-1.x.org and so on, in namespaces of ten hosts.
func hostsWithExpressions(count int, rule string) string {
	var objects strings.Builder
	for n := range count {
		objects.WriteString(httpRouteYAML(2, fmt.Sprintf("team-%d/app-%d", n/10, n), fmt.Sprintf("app-%d.x.org", n), forPattern("/v[0-9]+/.*")+rule))
	}
	return objects.String()
}

func TestGateway_ExpressionsAreServedAndReadFromEveryMap(t *testing.T) {
	const hosts = 60
	const redirect = "filters: [{type: RequestRedirect, requestRedirect: {hostname: other.example}}]"

	for name, wantMaps := range map[string]int{"library": 8, "earlier template": 1} {
		t.Run(name, func(t *testing.T) {
			p, base := startGatewayPod(t)
			if wantMaps == 1 {
				p.edit = withOneExpressionMap(p.edit)
			}

			out := p.render(base + hostsWithExpressions(hosts, redirect) +
				httpRouteYAML(2, "shop/a", hostA, forPattern("/a.*", "headers: [{name: key, value: hunter2}]")+toWeb))
			p.Deploy(out.Output)

			sites := rows.Maps(out.Plan.Maps).Sites(func(string) bool { return true })
			for n := range hosts {
				host := fmt.Sprintf("app-%d.x.org", n)
				p.expect(authCase{name: host, host: host, path: "/v1/a", status: 302}, authCase{name: host, host: host, path: "/va/a", status: 404})
				if table := sites[sites[host].TableNames()[0]]; len(table.Scan) == 0 {
					t.Errorf("the readers find no expression for %s", host)
				}
			}

			usedMaps := 0
			for _, a := range out.Artifacts {
				if strings.Contains(a.RuntimePath, "gateway-expressions") && len(a.Content) > 1 {
					usedMaps++
				}
				if strings.Contains(rows.WithoutValues(a.RuntimePath, a.Content), "hunter2") {
					t.Errorf("%s shows the value of a header", a.RuntimePath)
				}
			}
			if usedMaps != wantMaps {
				t.Errorf("%d maps have expressions, want %d", usedMaps, wantMaps)
			}
		})
	}
}

func TestGateway_ExpressionIsCountedLikePrefix(t *testing.T) {
	renderRoute := gatewayRenderer(t)
	prefix := renderRoute(httpRouteYAML(1, "shop/api", hostA, forPath("/api/v1")+toWeb, forPath("/docs")+toWeb))
	expression := renderRoute(httpRouteYAML(1, "shop/api", hostA, forPattern("/api/v[12]")+toWeb, forPath("/docs")+toWeb))

	counted := func(out *render.RenderedOutput) int { return contents.Of(out.Output, nil).Counts().Routes }
	if got, want := counted(expression), counted(prefix); got != want {
		t.Errorf("the gate counts %d routes, want %d", got, want)
	}

	described := func(out *render.RenderedOutput) int { return len(rows.Maps(out.Plan.Maps).Describe().Routes) }
	if got, want := described(expression), described(prefix); got != want {
		t.Errorf("diff describes %d routes, want %d", got, want)
	}
}

// diffOf returns the text with which diff describes the change between two outputs.
func diffOf(before, after *render.RenderedOutput) string {
	return compare.Outputs(compare.Redacted(before.Output, nil), compare.Redacted(after.Output, nil)).Text(0)
}

func TestGateway_EditedExpressionIsChange(t *testing.T) {
	renderRoute := gatewayRenderer(t)
	for was, is := range map[string]string{`/.*.css`: `/.*\.css`, `api/.*`: `/api/.*`, `/v[12]`: `/v[13]`} {
		before := renderRoute(httpRouteYAML(1, "shop/api", hostA, forPattern(was)+toWeb))
		after := renderRoute(httpRouteYAML(1, "shop/api", hostA, forPattern(is)+toWeb))

		if got := diffOf(before, after); !strings.Contains(got, "HTTPRoute shop/api") {
			t.Errorf("%s to %s: diff does not name the route:\n%s", was, is, got)
		}
		if got := contents.Diff(contents.Of(before.Output, nil), contents.Of(after.Output, nil)).Routes; len(got.Added) == 0 {
			t.Errorf("%s to %s: the change log counts no new route: %+v", was, is, got)
		}
	}
}

func TestGateway_DiffShowsOrderOfExpressions(t *testing.T) {
	const toNext = "backendRefs: [{name: next, port: 80}]"
	private := gatewayRenderer(t)
	shared := gatewayRenderer(t, "tenants.sharedHosts: [a.x.org]")
	route := func(hostname string, rules ...string) string { return httpRouteYAML(1, "shop/api", hostname, rules...) }
	api := forPattern("/api/.*") + toWeb
	css := forPattern("/.*.css") + toNext
	docs := forPath("/docs") + toWeb

	for name, tc := range map[string]struct {
		before, after *render.RenderedOutput
		want          bool
	}{
		"swapped rules":       {private(route(hostA, api, css)), private(route(hostA, css, api)), true},
		"without hostnames":   {private(route("", api, css)), private(route("", css, api)), true},
		"prefix goes first":   {private(route(hostA, css, docs)), shared(route(hostA, css, docs)), true},
		"first expression":    {private(route(hostA, docs)), private(route(hostA, css, docs)), false},
		"another expression":  {private(route(hostA, css, docs)), private(route(hostA, api, css, docs)), false},
		"one listener's edit": {private(route(hostA, css)), private(route(hostA, css) + onSection("http", httpRouteYAML(2, "shop/b", hostA, api))), false},
	} {
		if got := diffOf(tc.before, tc.after); strings.Contains(got, "are tried in another order") != tc.want {
			t.Errorf("%s: want another order = %t, got:\n%s", name, tc.want, got)
		}
	}
}

func TestDiff_NamesExpressionsOfIngressesAndRoutesAlike(t *testing.T) {
	renderRoute := gatewayRenderer(t)
	for _, pattern := range []string{`/my-app/.*\.css$`, `/my-app/.*.css$`, `/v[\-1]$`} {
		ingress := renderRoute(strings.Replace(accessYAML("app", "b.example", "/placeholder", useRegex), "/placeholder", pattern, 1))
		route := renderRoute(httpRouteYAML(1, "shop/api", hostA, forPattern(pattern)+toWeb))

		for _, out := range []*render.RenderedOutput{ingress, route} {
			if got := diffOf(renderRoute(""), out); !strings.Contains(got, pattern+" (regex)") {
				t.Errorf("diff does not name %s:\n%s", pattern, got)
			}
		}
	}
}

func TestGateway_OpenExpressionNeverReachesProtectedPath(t *testing.T) {
	effort.SkipIfShort(t)
	p, base := startGatewayPod(t)
	open := httpRouteYAML(1, "shop/open", hostA, forPattern("(?i)/(.*)(/|$).*")+toWeb, forPattern("/admin/public/.*")+toWeb)
	for name, tc := range map[string]struct{ hostname, match string }{
		"prefix":               {hostA, forPath("/admin")},
		"expression":           {hostA, forPattern("/admin/x[a-z]*")},
		"with a method":        {hostA, "matches: [{path: {value: /admin}, method: GET}], "},
		"exact path":           {hostA, "matches: [{path: {type: Exact, value: /admin/x}}], "},
		"a broader hostname":   {"*.x.org", forPath("/admin")},
		"a broader expression": {"*.x.org", forPattern("(?i)/Admin.*")},
	} {
		t.Log(name)
		admin := annotate(httpRouteYAML(2, "shop/admin", tc.hostname, tc.match+toWeb), officeOnly)
		out := p.render(base + open + admin)
		p.Deploy(out.Output)
		p.expectStatuses(map[string]int{"/other": 200, "/admin/x": 403, "/ADMIN/x": 403, "/%61dmin/x": 403, "/x/..;/admin/x": 400, "/admin/public/a": 200})
		if view := settledView(t, out, "shop/httproute:admin"); view.Access != views.AccessRestricted {
			t.Errorf("%s: the view says %s", name, view.Access)
		}

		if weakened := access.Compare(out.Plan.Maps, p.render(base+open).Plan.Maps, nil).Weakened; len(weakened) == 0 {
			t.Errorf("%s: deleting the protected route is no weakening", name)
		}
		added := p.render(base + open + admin + httpRouteYAML(3, "shop/more", hostA, forPattern("/more/.*")+toWeb))
		if weakened := access.Compare(out.Plan.Maps, added.Plan.Maps, nil).Weakened; len(weakened) > 0 {
			t.Errorf("%s: an unrelated expression weakens %v", name, weakened)
		}

		p.deploy(base + open + heldMarker + admin)
		p.expectStatuses(map[string]int{"/other": 200, "/admin/x": 403})
	}

	p.deploy(base + httpRouteYAML(1, "shop/open", hostA, forPattern("/.*")+toWeb, forPath("/closed")+unknownFilter+toWeb))
	p.expectStatuses(map[string]int{"/other": 200, "/closed": 500})
}

func TestGateway_ExpressionsKeepTheirProtections(t *testing.T) {
	effort.SkipIfShort(t)
	p, base := startGatewayPod(t, "tenants.sharedHosts: [shared.x.org]")
	base += loginYAML("shop", startLogin(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	open := func(rules ...string) string { return httpRouteYAML(1, "shop/open", hostA, rules...) }
	admin := func(hostname, match, annotation string) string {
		return annotate(httpRouteYAML(2, "shop/admin", hostname, match+toWeb), annotation)
	}
	signIn := admin(hostA, forPath("/admin"), "auth-url: 'https://$host/api/auth'")
	const toLogin = "backendRefs: [{name: login, port: 80}]"
	rewrite := open(forPath("/public") + replacePrefix("/") + toWeb)

	for name, tc := range map[string]struct {
		routes, path string
		status       int
	}{
		"auth-url":                                 {signIn + open(forPath("/api")+toWeb, forPattern("(?i)/api/auth.*")+toLogin, forPattern("/.*")+toWeb), "/admin", 401},
		"an uncertain auth-url":                    {signIn + open(forPath("/api")+toWeb, forPattern("/.*/auth")+toLogin), "/admin", 403},
		"an open / on the host":                    {open(toWeb) + admin("", forPattern("/admin/.*"), officeOnly), "/admin/x", 403},
		"a separator beside an open / on the host": {open(toWeb) + admin("", forPattern("/users/[^/]+/edit"), officeOnly), "/users/1%2Fb/edit", 400},
		"rewritten alternatives":                   {rewrite + admin(hostA, forPattern("/(admin|ops)/.*"), officeOnly), "/public/ops/x", 403},
		"rewritten capitals":                       {rewrite + admin(hostA, forPattern("/Admin.*"), officeOnly), "/public/admin/x", 403},
		"held capitals":                            {open(toWeb) + heldMarker + admin(hostA, forPattern("/Admin.*"), officeOnly), "/admin/x", 403},
		"a weaker, shorter expression": {
			annotate(open(forPattern(`/.*\.php`)+toWeb), "allowlist-source-range: 127.0.0.0/8") + admin(hostA, forPath("/admin/console"), officeOnly),
			"/admin/console/x.php", 403,
		},
	} {
		p.deploy(base + tc.routes)
		p.expect(authCase{name: name, host: hostA, path: tc.path, status: tc.status})
	}

	p.deploy(base + httpRouteYAML(1, "shop/docs", "shared.x.org", forPath("/docs")+toWeb) +
		httpRouteYAML(2, "shop/php", "shared.x.org", forPattern(`/.*\.php`)+"backendRefs: [{name: absent, port: 80}]"))
	p.expect(authCase{name: "beside a missing Service", host: "shared.x.org", path: "/docs/a", status: 200})

	names := strings.Repeat("!", 240)
	long := fmt.Sprintf("matches: [{path: {type: Exact, value: '/%s'}, queryParams: [{name: '%[2]sa', value: a}, {name: '%[2]sb', value: a}, "+
		"{name: '%[2]sc', value: a}, {name: '%[2]sd', value: a}]}], ", strings.Repeat("!", 1000), names)
	if p.deploy(base + open(long+toWeb, forPattern("/.*")+toWeb)) {
		t.Error("HAProxy reloaded for a long match")
	}
}

func TestGateway_ExpressionLeavesPathsOfGatewaysNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	p.deploy(gatewayYAML(httpListener) + namedApp(t, "edge") + namedApp(t, "blog") +
		httpRouteYAML(1, "edge/site", "", forPath("/login")+toWeb) + httpRouteYAML(2, "blog/site", "", forPattern("/.*")+toWeb))
	if got := p.servedBy("GET", hostA, "/login"); got != "edge" {
		t.Errorf("/login reaches %s", got)
	}
}

func TestGateway_MostLiteralTextWinsOnSharedHost(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t, "tenants.sharedHosts: [a.x.org]")
	p.deploy(gatewayYAML(httpListener) + namedApp(t, "shop") + namedApp(t, "blog") +
		httpRouteYAML(1, "shop/site", hostA, forPath("/shop")+toWeb, forPattern("/api/.*")+toWeb) +
		httpRouteYAML(2, "blog/site", hostA, forPattern("/(.*)(/|$)(.*).*")+toWeb))
	for path, want := range map[string]string{"/shop/a": "shop", "/api/a": "shop", "/other": "blog", challengePath: "404"} {
		if got := p.servedBy("GET", hostA, path); got != want {
			t.Errorf("%s reaches %s, want %s", path, got, want)
		}
	}
}

func TestGateway_BudgetOfExpressionsCoversAllTables(t *testing.T) {
	costly := func(name, hostname string, count int) string {
		var rules []string
		for n := range count {
			rules = append(rules, forPattern(fmt.Sprintf("/%s%d/(.*)/(.*)/x", name, n))+toWeb)
		}
		return httpRouteYAML(1, "shop/"+name, hostname, rules...)
	}
	refused := func(routes string) (count int) {
		for _, problem := range renderEdited(t, withGatewayAPI(t), gatewayYAML(httpListener)+routes).Problems {
			if strings.Contains(problem.Message, "take too long") {
				count++
			}
		}
		return count
	}

	fitting := 16 - refused(costly("a", hostA, 16))
	if got := refused(costly("a", hostA, fitting) + costly("b", hostB, fitting)); fitting == 16 || got != 0 {
		t.Errorf("%d expressions fit on one host, and %d are refused on a second", fitting, got)
	}
	if got := refused(costly("a", hostA, fitting) + costly("b", "*.x.org", 1) + costly("c", "", 1)); got != 2 {
		t.Errorf("%d broader expressions are refused beside a full host, want 2", got)
	}
}

func TestGateway_StatusNamesEveryClosedRule(t *testing.T) {
	out := renderEdited(t, withGatewayAPI(t), gatewayYAML(httpListener)+namedApp(t, "shop")+
		httpRouteYAML(1, "shop/a", hostA, forPath("/api/v1")+toWeb, forPattern("/api/(ab)+")+toWeb, forPath("/other")+toWeb))
	if got := routeStatus(out, "HTTPRoute", "a"); !strings.Contains(got, "Dropped Rule: spec.rules[0], spec.rules[1];") {
		t.Errorf("the status is %s", got)
	}
}

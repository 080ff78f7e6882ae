package library

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestServerAlias_RespondsLikeNginx(t *testing.T) {
	effort.SkipIfShort(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.Host, r.URL) }))
	t.Cleanup(app.Close)
	ingress := func(name, host, path string, annotations ...string) string {
		return withAnnotations(ingressYAML(2, "shop", name, host, pathToWeb(path)+"}"), annotations...)
	}
	objects := servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}") +
		ingress("admin", "shop.example", "/admin", fromOffice, "server-alias: 'alias.example, taken.example'") +
		ingress("old", "shop.example", "/old", "rewrite-target: /new", "server-snippet: 'location ~ ^/secret { deny all; }'") +
		ingress("moved", "shop.example", "/moved", "permanent-redirect: 'https://new.example/'") +
		ingress("taken", "taken.example", "/only")

	proxy := fmt.Sprintf("proxy_set_header Host $http_host; proxy_pass http://127.0.0.1:%d;", portOf(t, app))
	nginx := startNginx(t, "server_name _; return 404;",
		strings.ReplaceAll(`server_name shop.example alias.example;
			location ~ ^/secret { deny all; }
			location ~* "^/moved" { return 301 https://new.example/; }
			location ~* "^/admin" { allow 127.0.0.2; deny all; PROXY }
			location ~* "^/old" { rewrite "(?i)/old" /new break; PROXY }
			location ~* "^/" { PROXY }`, "PROXY", proxy),
		"server_name taken.example; location /only/ { "+proxy+" } location / { return 404; }")
	served := nginxComparison{nginxPort: nginx, haproxy: serveOnTCP(t, objects, unchanged), headers: []string{"Location"}}
	refused := served
	refused.ignoreBody = true

	for request, want := range map[string]int{
		"alias.example/a?b": 200, "ALIAS.example:8080/": 200, "alias.example/old": 200, "alias.example/moved": 301,
		"alias.example/admin": 403, "alias.example/ADMIN/x": 403, "alias.example/secret": 403, "shop.example/admin": 403,
		"taken.example/only/": 200, "taken.example/": 404, "other.example/": 404,
	} {
		comparison := refused
		if want == http.StatusOK {
			comparison = served
		}

		host, path, _ := strings.Cut(request, "/")
		if got := comparison.same(t, http.MethodGet, host, "/"+path); got.Status != want {
			t.Errorf("%s: status = %d, want %d", request, got.Status, want)
		}
	}
}

func TestServerAlias_HasProtectionsOfHost(t *testing.T) {
	effort.SkipIfShort(t)
	const challenge = "/.well-known/acme-challenge/token"
	p := startTLSPod(t)
	root := certificates.NewAuthority(t, "root")
	p.secrets["ca"] = caSecret("shop", "ca", root.PEM, nil)
	certificate, key := rendertest.KeyPair(t, "secure.example", "covered.example")
	p.secrets["tls"] = rendertest.TLSSecret("shop", "tls", certificate, key)
	ingress := func(name, host, path string, annotations ...string) string {
		return withAnnotations(ingressYAML(2, "shop", name, host, pathToWeb(path)+"}"), annotations...)
	}
	p.deploy(startApp(t, respondWithClientHeaders) +
		ingressYAML(1, "shop", "secure", "secure.example", rootToWeb+", tls: [{hosts: [secure.example], secretName: tls}]}") +
		ingress("names", "secure.example", "/names", "server-alias: 'covered.example,uncovered.example'") +
		ingress("solver", "uncovered.example", challenge) +
		verifyingYAML("must.example", "secret: shop/ca") + ingress("must-names", "must.example", "/names", "server-alias: must.test") +
		ingress("wildcard", "*.apps.example", "/admin", fromOffice) + ingress("app", "a.apps.example", "/", "server-alias: app.test") +
		ingress("private", "a.apps.example", "/private", fromOffice))

	anonymous := p.visitor(nil)
	for target, want := range map[string]string{
		"https://covered.example/":             "200",
		"http://covered.example/a":             "308 https://covered.example/a",
		"http://uncovered.example/a":           "308 https://uncovered.example/a",
		"http://uncovered.example" + challenge: "200",
		"https://must.test/":                   "400",
		"http://must.test/":                    "403",
		"https://covered.example/ must.test":   "421",
		"http://app.test/":                     "200",
		"http://app.test/private":              "403",
		"http://app.test/PRIVATE":              "403",
		"http://app.test/x/..;/private":        "400",
		"http://a.apps.example/admin":          "403",
		"http://app.test/admin":                "403",
	} {
		anonymous.expect("without a certificate", target, want)
	}

	p.visitor(root.Pair("alice", nil)).expect("with a certificate", "https://must.test/", aliceAdmitted)
}

func TestServerAlias_ShowsInViewsAndWeakenings(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "app.example", "alias.example")
	site := strings.Replace(accessYAML("app", "app.example", "/app", "server-alias: alias.example"),
		"rules:", "tls: [{hosts: [app.example], secretName: tls}], rules:", 1)
	admin := accessYAML("admin", "app.example", "/admin", fromOffice)
	out := renderObjects(t, servingYAML(80, "")+site+admin, rendertest.TLSSecret("shop", "tls", certificate, key))

	var got []string
	for _, e := range loadView(t, out).Entries(liveAfter(out, out)) {
		for _, r := range e.Status.Routes {
			if r.Host == "alias.example" {
				got = append(got, fmt.Sprint(e.Object.Name, " ", e.Status.State, " ", r.Path, " ", r.Access))
			}
		}
	}
	if diff := cmp.Diff([]string{"admin Served /admin/ Restricted", "app Served /app/ Public"}, got); diff != "" {
		t.Errorf("routes of the alias (-want +got):\n%s", diff)
	}

	renderSteps := stepRenderer(t, "")
	withoutAlias := strings.Replace(site, "alias.example", "app.example", 1)
	if found := weakeningsOf(renderSteps(withoutAlias+admin, site+admin, withoutAlias+admin), true); len(found) > 0 {
		t.Errorf("adding and removing an alias weakens %v", found)
	}

	protected := accessYAML("own", "alias.example", "/app", fromOffice)
	if found := weakeningsOf(renderSteps(site+protected, site), true); len(found) == 0 {
		t.Error("an open alias replaces a protected rule without a weakening")
	}
}

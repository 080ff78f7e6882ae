package library

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

const (
	sslPassthrough = "ssl-passthrough: 'true'"
	listsShop      = "tenants.passthroughNamespaces: [shop]"
)

// withSSLPassthrough lists the namespace shop, after edit has changed the template.
func withSSLPassthrough(t *testing.T, edit func(*v1alpha1.HAProxyTemplateConfig)) func(*v1alpha1.HAProxyTemplateConfig) {
	return func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)
		const name = "holdfast.passthrough.map"
		template.Spec.Maps[name] = expanded(t, fleetWith(t, "tenants: {passthroughNamespaces: [shop]}")).Spec.Maps[name]
		withSetting(listsShop)(template)
	}
}

// ingressTo returns an Ingress with one prefix. id is namespace/name, and target a host with that prefix.
func ingressTo(service, id, target string, annotations ...string) string {
	namespace, name, _ := strings.Cut(id, "/")
	host, path, _ := strings.Cut(target, "/")
	rules := strings.NewReplacer("name: web", "name: "+service, "path: /", "path: /"+path).Replace(rootToWeb)
	return withAnnotations(ingressYAML(2, namespace, name, host, rules+"}"), annotations...)
}

func withTLSFor(host, ingress string) string {
	return strings.Replace(ingress, "rules:", "tls: [{hosts: ["+host+"]}], rules:", 1)
}

// startSSLPassthroughPod is like startPassthroughPod, for a fleet without the Gateway API.
func startSSLPassthroughPod(t *testing.T, settings ...string) *passthroughPod {
	p := &passthroughPod{authPod: startAuthPod(t), httpsPort: freeport.Reserve(t)}
	p.base = startApp(t, respondOK) + startTLSApp(t, "shop/pod")
	p.edit = withSSLPassthrough(t, withSetting(append(settings, "tls.defaultCertificate: {name: tls}", fmt.Sprint("listeners.httpsPort: ", p.httpsPort))...))
	return p
}

// The source of ingress-nginx compares the server name with each host, and connects to the Service of the path "/".
func TestSSLPassthrough_ChoosesByServerName(t *testing.T) {
	const office = "127.0.0.2"
	p := startSSLPassthroughPod(t)
	p.base += startTLSApp(t, "shop/second") + startTLSApp(t, "shop/third") + startTLSApp(t, "blog/stranger")
	p.deploy("")

	objects := ingressTo("pod", "shop/db", "db.x.org/", sslPassthrough) +
		ingressTo("second", "shop/reports", "db.x.org/reports") +
		ingressTo("pod", "shop/wildcard", "*.w.x.org/", sslPassthrough) +
		ingressTo("third", "shop/office", "office.x.org/", sslPassthrough, "allowlist-source-range: "+office, "limit-connections: '1'") +
		ingressTo("stranger", "blog/unlisted", "blog.x.org/", sslPassthrough)
	if p.deploy(objects) {
		t.Error("HAProxy reloaded for new hosts")
	}

	p.expectPeers("", map[string]string{
		"db.x.org": "pod", "DB.x.org": "pod", "office.x.org": dropped,
		"a.w.x.org": decrypted, "blog.x.org": decrypted, "shop.example": decrypted, "other.org": decrypted, "": decrypted,
	})
	for _, want := range []string{"third", dropped} {
		if peer, _ := p.reach(office, "office.x.org"); peer != want {
			t.Errorf("a listed client with a limit of one connection reached %q, want %q", peer, want)
		}
	}

	_, connection := p.reach("", "db.x.org", *certificates.NewAuthority(t, "clients").Pair("ann", nil))
	if got := exchange(t, connection, "GET /reports HTTP/1.1", "Host: db.x.org"); got.body != "ann" {
		t.Errorf("the pod saw the client certificate %q, want ann", got.body)
	}

	over := func(serverName, host string, status int) authCase {
		_, connection := p.reach("", serverName)
		return authCase{name: host + " over " + serverName, connection: connection, host: host, path: "/", status: status}
	}
	p.expect(over("shop.example", "db.x.org", 421), over("", "DB.x.org.:443", 421), over("shop.example", "office.x.org", 421),
		over("a.w.x.org", "a.w.x.org", 200), authCase{name: "plain HTTP", host: "office.x.org", path: "/", status: 403})

	if p.deploy(objects + ingressTo("pod", "shop/admin", "db.x.org/admin", "auth-type: basic", "auth-secret: users")) {
		t.Error("HAProxy reloaded for a protection")
	}

	p.expectPeers("", map[string]string{"db.x.org": decrypted})
	admin := over("db.x.org", "db.x.org", 401)
	admin.path = "/admin"
	p.expect(admin, over("db.x.org", "db.x.org", 200))

	p.deploy(objects)
	p.expectPeers("", map[string]string{"db.x.org": "pod"})
}

func TestSSLPassthrough_WorksBesideTLSRoutesAndDefaults(t *testing.T) {
	effort.SkipIfShort(t)
	p := startPassthroughPod(t, "defaults: {annotations: {denylist-source-range: 127.0.0.3}}")
	p.edit = withSSLPassthrough(t, p.edit)
	p.base += startTLSApp(t, "shop/second")
	p.deploy(gatewayYAML(tlsListenerFor("*.x.org")) + tlsRouteYAML(1, "shop/route", "route.x.org", toPod) +
		ingressTo("second", "shop/below", "below.x.org/", sslPassthrough) + ingressTo("pod", "shop/beside", "y.org/", sslPassthrough))

	p.expectPeers("127.0.0.1", map[string]string{
		"route.x.org": "pod", "below.x.org": "second", "y.org": "pod", "unknown.x.org": dropped, "shop.example": decrypted,
	})
	p.expectPeers("127.0.0.3", map[string]string{"below.x.org": dropped, "y.org": dropped})
}

func TestSSLPassthrough_ServesDecryptedRequestsOfTrustedProxies(t *testing.T) {
	effort.SkipIfShort(t)
	p := startSSLPassthroughPod(t, "listeners.trustedProxies: [127.0.0.2]")
	p.deploy(ingressTo("pod", "shop/db", "db.x.org/", sslPassthrough))
	for source, status := range map[string]int{"127.0.0.2": 200, "127.0.0.3": 421} {
		_, connection := p.reach(source, "")
		p.expect(authCase{name: source, connection: connection, host: "db.x.org", path: "/", status: status})
	}
}

// ingress-nginx uses TLS for each location with the Service port of "/", and redirects the hosts in spec.tls.
func TestSSLPassthrough_PlainHTTPMatchesNginx(t *testing.T) {
	describe := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.TLS != nil, " ", r.Host, r.URL) })
	secure := httptest.NewTLSServer(describe)
	t.Cleanup(secure.Close)
	plain := httptest.NewServer(describe)
	t.Cleanup(plain.Close)

	location := func(path, target string) string {
		return "location " + path + " { proxy_set_header Host $http_host; proxy_pass " + target + "; }"
	}
	nginxPort := startNginx(t,
		"server_name db.x.org;"+location("/", secure.URL)+location("/same/", secure.URL)+location("/other/", plain.URL),
		"server_name second.x.org;"+location("/", secure.URL),
		"server_name listed.x.org; location / { return 308 https://$host$request_uri; }")

	p := startSSLPassthroughPod(t)
	p.deploy(loginYAML("shop", portOf(t, secure)) + strings.ReplaceAll(loginYAML("shop", portOf(t, plain)), "login", "plain") +
		ingressTo("login", "shop/db", "db.x.org/", sslPassthrough) + ingressTo("login", "shop/same", "db.x.org/same") +
		ingressTo("plain", "shop/other", "db.x.org/other") + ingressTo("login", "shop/second", "second.x.org/") +
		withTLSFor("listed.x.org", ingressTo("login", "shop/listed", "listed.x.org/", sslPassthrough)))

	compare := nginxComparison{nginxPort: nginxPort, haproxy: fmt.Sprint("127.0.0.1:", p.port), headers: []string{"Location"}}
	for _, path := range []string{"/?a=b", "/same/a", "/other/a"} {
		if got := compare.same(t, "GET", "db.x.org", path); got.Status != http.StatusOK {
			t.Errorf("%s got %d from both proxies, want 200", path, got.Status)
		}
	}

	compare.same(t, "GET", "second.x.org", "/")
	compare.ignoreBody = true
	compare.same(t, "GET", "listed.x.org", "/a?b")
}

func TestSSLPassthrough_NeedsItsRules(t *testing.T) {
	out := renderEdited(t, unchanged, namedServiceYAML("web")+ingressTo("web", "shop/db", "db.x.org/", sslPassthrough))
	if _, hasMap := out.Plan.Maps[rows.PassthroughMap]; hasMap || strings.Contains(string(out.Configuration), "holdfast_streams") {
		t.Error("a fleet that lists no namespace has the map or the frontend for passthrough")
	}

	copied := loadTemplate(t, ingressTemplate)
	withSetting(listsShop)(copied)
	if _, err := render.Compile(copied); err == nil || !strings.Contains(err.Error(), "holdfast.passthrough.map") {
		t.Errorf("compiling a template without the rules returned %v, want an error that names the map", err)
	}
}

func TestView_DescribesSSLPassthrough(t *testing.T) {
	objects := namedServiceYAML("web") + namedServiceYAML("api") + namedServiceYAML("sso") +
		withTLSFor("db.example", ingressTo("web", "shop/db", "db.example/", sslPassthrough, fromOffice)) +
		ingressTo("api", "shop/api", "db.example/.+x", "use-regex: 'true'") +
		withTLSFor("login.x.org", ingressTo("sso", "shop/login", "login.x.org/", sslPassthrough, "auth-url: 'http://api/'"))
	out := renderEdited(t, withSSLPassthrough(t, withSetting("tls.defaultCertificate: {name: tls}")), objects, edgeSecret(t, "tls", "*.x.org"))

	got := map[string][]string{}
	for _, e := range loadView(t, out).Entries(liveAfter(out, out)) {
		got[e.Object.Name] = []string{string(e.Status.State)}
		for _, r := range e.Status.Routes {
			got[e.Object.Name] = append(got[e.Object.Name], fmt.Sprintf("%s: %s %s %s", r.Scheme, r.Action, r.Service, r.Access))
		}
	}

	// The open expression takes some plain requests from the path /, but no connection.
	want := map[string][]string{
		"db":    {"Served", "http: Forward web:80 Public", "https: Passthrough web:80 Restricted"},
		"api":   {"Served", "http: Forward api:80 Public"},
		"login": {"Degraded", ": Forward sso:80 Authenticated"},
	}
	if diff := cmp.Diff(want, got, cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("views (-want +got):\n%s", diff)
	}
}

func TestSSLPassthrough_ShowsInComparisons(t *testing.T) {
	renderWith := func(objects string) *render.RenderedOutput {
		return renderEdited(t, withSSLPassthrough(t, unchanged), namedServiceYAML("web")+objects)
	}
	site := func(annotations ...string) *render.RenderedOutput {
		return renderWith(ingressTo("web", "shop/db", "db.x.org/", annotations...))
	}
	empty := renderWith("")
	decrypting := site()
	passing := site(sslPassthrough)
	for _, tc := range []struct {
		name  string
		steps []*render.RenderedOutput
		want  []string
	}{
		{"added and deleted", []*render.RenderedOutput{empty, decrypting, passing, empty, passing}, nil},
		{"decrypted", []*render.RenderedOutput{passing, decrypting}, []string{"step 1: db PassthroughRemoved"}},
		{"recreated without it", []*render.RenderedOutput{passing, empty, decrypting}, []string{"step 2: db PassthroughRemoved"}},
		{"allow list kept", []*render.RenderedOutput{site(fromOffice), site(sslPassthrough, fromOffice)}, nil},
		{"allow list removed", []*render.RenderedOutput{site(sslPassthrough, fromOffice), passing}, []string{"step 1: db SourcesWidened"}},
	} {
		var outputs []rows.Maps
		for _, step := range tc.steps {
			outputs = append(outputs, step.Plan.Maps)
		}
		if diff := cmp.Diff(tc.want, weakeningsOf(outputs, true)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}

	var described []string
	for _, r := range rows.Maps(passing.Plan.Maps).Describe().Routes {
		described = append(described, r.Name+" -> "+r.Target)
	}
	if diff := cmp.Diff([]string{"db.x.org (ssl-passthrough) -> Service web:80", "db.x.org/ -> Service web:80"}, described); diff != "" {
		t.Errorf("routes in a diff (-want +got):\n%s", diff)
	}

	// If this were a loss, the removal check would hold every namespace while one tenant's edit is held.
	held := renderWith(ingressTo("web", "shop/db", "db.x.org/", sslPassthrough) + heldMarker + ingressTo("web", "shop/db", "db.x.org/", sslPassthrough, fromOffice))
	if loss := contents.Lost(contents.Of(passing.Output, nil), contents.Of(held.Output, nil)); !loss.IsEmpty() {
		t.Errorf("closing the host loses %s, want nothing", loss)
	}
}

package library

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const (
	defaultLogin = "auth-url: 'http://login.sso.svc/'"
	optOut       = "enable-global-auth: 'false'"
)

// withDefaults sets spec.ingress.defaults to YAML entries, and further settings as withSetting does.
func withDefaults(t *testing.T, entries string, settings ...string) func(*v1alpha1.HAProxyTemplateConfig) {
	t.Helper()
	return withSetting(append(settings, "defaults: {"+entries+"}")...)
}

func TestDefaults_Protections(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/token"
	p := startAuthPod(t)
	// The tenant's own Service login admits everyone.
	base := startApp(t, respondOK) + loginYAML("shop", startLogin(t, respondOK))
	sso := loginYAML("sso", startLogin(t, fakeLogin))
	users := passwordSecret("users", "auth", "ann:"+apr1Hash)
	// Each result has the status from outside, from the office, and from the office after a login. Requests have the password.
	cases := []struct {
		path             string
		annotations      []string
		unlocked, locked string
	}{
		{"/plain", []string{unprotected}, "403 401 200", "403 401 200"},
		{"/wider", []string{"whitelist-source-range: 0.0.0.0/0"}, "401 401 200", "403 401 200"},
		{"/other", []string{"allowlist-source-range: 127.0.0.1"}, "401 403 403", "403 403 403"},
		{"/out", []string{optOut}, "403 200 200", "403 401 200"},
		{"/any", []string{"satisfy: any"}, "401 200 200", "403 401 200"},
		{"/password", strings.Split(byPassword+";satisfy: any", ";"), "200 200 200", "403 401 200"},
		{"/server", []string{byLogin}, "403 200 200", "403 403 403"},
		{"/forged", []string{"auth-snippet: 'proxy_set_header Verdict 200;'"}, "403 401 200", "403 401 200"},
		{"/moved", []string{"permanent-redirect: 'https://a.example'"}, "403 301 301", "403 401 301"},
		{"/allow", []string{"configuration-snippet: 'allow 127.0.0.0/8; deny all;'"}, "403 401 200", "403 401 200"},
		{"/return", []string{"configuration-snippet: 'return 302 https://a.example;'"}, "403 302 302", "403 401 302"},
		{"/location", []string{"server-snippet: 'location /location { return 302 https://a.example; }'"}, "403 302 302", "403 401 302"},
		{"/free/snippet", []string{"configuration-snippet: 'rewrite ^ /plain break;'"}, "403 401 200", "403 401 200"},
		{"/canary", []string{unprotected}, "403 401 200", "403 401 200"},
		{"/standby", []string{unprotected}, "403 401 200", "403 401 200"},
		{"/wider-standby", []string{"allowlist-source-range: 0.0.0.0/0"}, "401 401 200", "403 401 200"},
		{"/free", []string{unprotected}, "200 200 200", "200 200 200"},
		{"/freer", []string{unprotected}, "403 401 200", "403 401 200"},
		{"/free/own", []string{fromOffice}, "403 200 200", "403 200 200"},
		{"/free/rewritten", []string{"rewrite-target: /plain"}, "403 401 200", "403 401 200"},
		{challenge, []string{unprotected}, "200 200 200", "200 200 200"},
	}
	objects := base + versionYAML(t, "next")
	for i, tc := range cases {
		ingress := withPath(tc.path, annotatedYAML(fmt.Sprint("/i", i), tc.annotations...))
		switch tc.path {
		case "/canary":
			ingress += canaryOf(ingress, "canary-weight: '100'", optOut, "allowlist-source-range: '0.0.0.0/0,::/0'")
		case "/standby", "/wider-standby":
			ingress = withSplit(ingress, 2)
		}
		objects += ingress
	}
	for _, locked := range []string{"", "auth-url, allowlist-source-range"} {
		p.edit = withDefaults(t, "annotations: {"+fromOffice+", "+defaultLogin+"}, exemptPaths: [/free, other.example/], locked: ["+locked+"]")
		p.deploy(base + sso)
		if p.deploy(objects+sso, users) {
			t.Error("new Ingresses caused a reload")
		}
		for _, tc := range cases {
			get := func(source, verdict string) int {
				return getFrom(t, source, fmt.Sprint("127.0.0.1:", p.port), tc.path, "Authorization: Basic YW5uOnNlY3JldA==", "Verdict: "+verdict).status
			}
			want := tc.unlocked
			if locked != "" {
				want = tc.locked
			}
			if got := fmt.Sprint(get("127.0.0.1", "401"), get("127.0.0.2", "401"), get("127.0.0.2", "200")); got != want {
				t.Errorf("locked %q, %s: got %s, want %s", locked, tc.path, got, want)
			}
		}
		for _, path := range []string{"/canary", "/standby"} {
			p.expect(authCase{name: path, source: "127.0.0.2", path: path, send: []string{"Verdict: 200"}, status: 200, has: []string{"next " + path}})
		}
		for path, status := range map[string]int{"/plain/../free": 400, "/free;x": 400, "/FREE": 403, "/freedom": 403, challenge + "/x": 403, challenge + "?x": 403, challenge + "2": 403} {
			p.expect(authCase{name: path, path: path, status: status})
		}
	}
	p.deploy(objects, users)
	p.expect(authCase{name: "missing server", source: "127.0.0.2", path: "/plain", status: 403}, authCase{name: "challenge", path: challenge, status: 200})

	p.edit = withDefaults(t, "annotations: {auth-type: basic, auth-secret: sso/users}")
	p.deploy(base, users)
	p.expect(authCase{name: "the tenant's Secret", path: "/", status: 403})
	users.SetNamespace("sso")
	p.deploy(base+annotatedYAML("/out", optOut), users)
	p.expect(authCase{name: "the operator's Secret", path: "/", status: 401}, authCase{name: "detour", path: "/admin/../out", status: 400})
}

func TestDefaults_Traffic(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	objects := startApp(t, printRequestHeaders) + annotatedYAML("/own", "proxy-body-size: 1k", "limit-rpm: '100'",
		`configuration-snippet: 'more_set_headers "Policy: own"; proxy_set_header X-Fleet own;'`) +
		annotatedYAML("/waived", unprotected+", haproxy-haptic.org/ignore-annotations: nginx.ingress.kubernetes.io/proxy-body-size")
	const defaults = `annotations: {proxy-body-size: 1, proxy-read-timeout: 90, limit-rpm: 1, limit-burst-multiplier: 1, limit-allowlist: 127.0.0.1, enable-cors: true,
		cors-allow-origin: 'https://a.example'}, requestHeaders: {X-Fleet: $remote_addr}, responseHeaders: {Policy: "'self' 100% #\\ \"", Date: '', Verb: $request_method}`
	inherited := []string{`Policy: 'self' 100% #\ "`, "X-Fleet: 127.0.0.1", "Verb: GET"}
	body := []string{"Content-Length: 2", ""}
	p.edit = withDefaults(t, defaults, `traffic.compressedTypes: ["text/","image/svg"]`)
	p.deploy(objects)
	p.expect(
		authCase{name: "headers", path: "/", send: []string{"X_Fleet: forged"}, status: 200, has: inherited, lacks: []string{"forged", "Date"}},
		authCase{name: "origin", path: "/", send: []string{"Origin: https://a.example"}, status: 200, has: []string{"Allow-Origin: https://a.example"}},
		authCase{name: "gzip", path: "/", send: []string{"Accept-Encoding: gzip", "A: " + strings.Repeat("a", 300)}, status: 200, has: []string{"Content-Encoding: gzip"}},
		authCase{name: "body", path: "/waived", send: body, status: 413},
		authCase{name: "overridden", path: "/own", send: body, status: 200, has: []string{"Policy: own", "X-Fleet: own"}})

	p.edit = withDefaults(t, defaults+", locked: [proxy-body-size, limit-rpm, requestHeaders, responseHeaders]", `traffic.rateLimitStatus: 429`)
	p.deploy(objects)
	p.expect(authCase{name: "locked body", path: "/own", send: body, status: 413}, authCase{name: "locked headers", path: "/own", status: 200, has: inherited, lacks: []string{"own"}})
	for _, status := range []int{200, 200, 429} {
		p.expect(authCase{name: "locked limit", source: "127.0.0.2", path: "/own", status: status})
	}
}

func TestDefaults_TLS(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	port := freeport.Reserve(t)
	ca, _ := certificates.NewAuthority(t, "ca").Issue("ca", nil)
	certificate, key := rendertest.KeyPair(t, "shop.example")
	p.edit = withDefaults(t, "annotations: {auth-tls-secret: sso/ca}, locked: [auth-tls-secret]", fmt.Sprint(`listeners.httpsPort: `, port),
		"tls.versions: [TLSv1.2]", `tls.ciphers: "ECDHE+CHACHA20"`)
	own := strings.Replace(annotatedYAML("/own", "auth-tls-verify-client: 'off'"), "rules:", "tls: [{secretName: tls}], rules:", 1)
	p.deploy(startApp(t, respondOK)+own, caSecret("sso", "ca", ca, nil), rendertest.TLSSecret("shop", "tls", certificate, key))
	p.port = port
	client := tls.Client(p.connect("127.0.0.1"), &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true}) //nolint:gosec // the certificate is not under test
	p.expect(authCase{name: "no client certificate", connection: client, path: "/own", status: http.StatusBadRequest})
	if got := tls.CipherSuiteName(client.ConnectionState().CipherSuite); !strings.Contains(got, "WITH_CHACHA20") {
		t.Errorf("cipher = %s, want ChaCha20 with TLS 1.2", got)
	}
}

func TestDefaults_AreStoredAndWeakenedOnce(t *testing.T) {
	effort.SkipIfShort(t)
	mapsOf := func(list, objects string) rows.Maps {
		return renderEdited(t, withDefaults(t, "annotations: {proxy-body-size: 1k, limit-rps: 1, "+defaultLogin+", "+list+"}"),
			servingYAML(80, "")+loginYAML("sso", 80)+ingressYAML(1, "b", "b", "b.example", rootToWeb+"}")+objects).Plan.Maps
	}
	before := mapsOf(fromOffice, "")
	for _, file := range []string{rows.SettingsMap, rows.SourcesMap} {
		for _, row := range before[file].Entries {
			if rows.ReadID(row.Key) != rows.DefaultsID {
				t.Errorf("%s has the copy %s", file, row.Key)
			}
		}
	}
	for want, after := range map[string]rows.Maps{
		"[*]": mapsOf(fromOffice+"/31", ""), "[shop]": mapsOf(fromOffice, annotatedYAML("/out", optOut)), "[]": mapsOf(fromOffice+", denylist-source-range: '::1'", ""),
	} {
		subjects := sets.New[string]()
		for _, w := range access.Compare(before, after, nil).Weakened {
			subjects.Insert(w.Subject().Namespace)
		}
		if got := fmt.Sprint(sets.List(subjects)); got != want {
			t.Errorf("weakened namespaces = %s, want %s", got, want)
		}
	}
}

func TestDefaults_InvalidOnesRejectTheTemplate(t *testing.T) {
	for _, entries := range []string{
		"annotations: {allowlist-source-range: x}", "annotations: {allowlist-source-range: null}", "annotations: {allow-list: 10.0.0.0/8}", "annotations: {rewrite-target: /}",
		"annotations: {auth-type: basic, auth-secret: users}", "annotations: {auth-tls-secret: ca}", "annotations: {" + byLogin + "}", "annotations: {auth-url: 'https://$host/a'}",
		"locked: [auth-url]", "exemptPaths: ['']", "requestHeaders: {Host: a}", `responseHeaders: {A: "a\nb"}`,
	} {
		template := loadTemplate(t, ingressTemplate)
		withDefaults(t, entries)(template)
		if _, err := render.Compile(template); err == nil || !strings.Contains(err.Error(), "defaults.") {
			t.Errorf("%s: error = %v, want one about the defaults", entries, err)
		}
	}
}

func TestDefaults_ViewListsExemptPaths(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderEdited(t, withDefaults(t, "annotations: {"+fromOffice+"}, exemptPaths: [/free]"), servingYAML(80, "")+annotatedYAML("/free", unprotected))
	got := ""
	for _, e := range loadView(t, out).Entries(liveAfter(out, out)) {
		got += fmt.Sprintln(e.Object.Name, e.Status.Access, e.Status.Routes[0].Exempt)
	}
	if want := "free Public true\nshop Restricted false\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

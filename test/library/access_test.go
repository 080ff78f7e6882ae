package library

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const (
	fromOffice  = "allowlist-source-range: 127.0.0.2"
	byPassword  = "auth-type: basic;auth-secret: users"
	byLogin     = "auth-url: 'http://login/'"
	unprotected = "proxy-read-timeout: '5'"
)

// accessYAML returns an Ingress with annotations that are separated by semicolons. A path is exact if it starts with "=",
// and an expression if it has a group. The empty path is the default backend.
func accessYAML(name, host, path, annotations string) string {
	if strings.Contains(path, "(") {
		annotations += ";" + useRegex
	}
	text := strings.Replace(annotatedYAML("/"+name, strings.Split(annotations, ";")...), "shop.example", host, 1)
	switch {
	case path == "":
		return strings.Replace(text, "rules:", "defaultBackend: {service: {name: web, port: {number: 80}}}, rules:", 1)
	case path[0] == '=':
		return strings.Replace(withPath(path[1:], text), "Prefix", "Exact", 1)
	}
	return withPath(path, text)
}

// withSplit sends all requests of an Ingress to the Service next: through a canary without annotations if kind is 1,
// and through default-backend if it is 2.
func withSplit(ingress string, kind int) string {
	switch kind {
	case 1:
		return ingress + canaryOf(ingress, "canary-weight: '100'")
	case 2:
		return strings.NewReplacer("name: web", "name: absent", "annotations: {", "annotations: {nginx.ingress.kubernetes.io/default-backend: next, ").Replace(ingress)
	}
	return ingress
}

// The generated tests give each route, a host label and a path, one of the protections. The empty one omits the Ingress.
var (
	hideSemicolons    = strings.NewReplacer(";", `\x3b`).Replace
	accessProtections = []string{
		"", "", "", "", "", "", "", "", unprotected, unprotected, unprotected, fromOffice, fromOffice + "/31", byPassword, byLogin, byPassword + ";" + fromOffice,
		byLogin + ";satisfy: any;" + fromOffice, byPassword + ";satisfy: any;allowlist-source-range: 0.0.0.0/0", byPassword + ";satisfy: any",
		"denylist-source-range: 127.0.0.3", "denylist-source-range: 127.0.0.2;" + fromOffice, "allowlist-source-range: '0.0.0.0/1,128.0.0.0/1'",
		hideSemicolons(inLocation("allow 127.0.0.2; deny all;")), hideSemicolons(inServer("deny 127.0.0.3;")), hideSemicolons(inServer("location /a/b { deny all; }")),
		hideSemicolons(inLocation("location = /a/c { return 403; }")), byPassword + ";" + hideSemicolons(inLocation("rewrite ^/a/c / redirect; location /a/b { return 301 /; }")),
		"allowlist-source-range: invalid", byPassword + ";permanent-redirect: 'https://a.example'", optOut, "satisfy: any",
	}
	accessRoutes = [][2]string{{"*", "/"}, {"a", ""}, {"a", "/"}, {"a", "/a"}, {"a", "=/a/b"}, {"b", "/a"}, {"b", "/a/b"}, {"b", "/a/(b|c)"}}
)

// Each round edits one Ingress of every domain, and then sends anonymous requests from three addresses.
func TestIngressLibrary_AccessAgreesWithRequests(t *testing.T) {
	effort.SkipIfShort(t)
	const domains, rounds = 12, 8
	protections := accessProtections
	routes := accessRoutes
	// The last rounds have defaults, each for two rounds.
	defaults := []string{
		"annotations: {" + fromOffice + "/31, denylist-source-range: 127.0.0.3}, locked: [allowlist-source-range]",
		"annotations: {auth-url: 'http://login.shop.svc/'}, locked: [auth-url], exemptPaths: [/a/b]",
		"annotations: {auth-type: basic, auth-secret: shop/users, satisfy: any, " + fromOffice + "}",
	}
	random := rand.New(rand.NewPCG(1, 2))
	p := startAuthPod(t)
	base := startApp(t, respondOK) + loginYAML("shop", startLogin(t, fakeLogin))
	base += versionYAML(t, "next")
	ingresses := make([]string, domains*len(routes))
	var before rows.Maps
	refused := map[string]bool{}
	opened := 0
	for round := range rounds + 2*len(defaults) {
		if round >= rounds {
			p.edit = withDefaults(t, defaults[(round-rounds)/2])
		}
		for i := range ingresses {
			domain := i / len(routes)
			if route := routes[i%len(routes)]; round == 0 || (round+domain)%len(routes) == i%len(routes) {
				ingresses[i] = protections[random.IntN(len(protections))]
				if ingresses[i] != "" {
					ingresses[i] = accessYAML(fmt.Sprintf("d%d-%d", domain, i), fmt.Sprintf("%s.d%d.example", route[0], domain), route[1], ingresses[i])
					ingresses[i] = withSplit(ingresses[i], (round+i)%3)
				}
			}
		}
		out := p.render(base+strings.Join(ingresses, ""), passwordSecret("users", "auth", "ann:"+apr1Hash))
		p.Deploy(out.Output)
		table := access.New(out.Plan.Maps)
		weakened := access.Compare(before, out.Plan.Maps, nil).Weakened
		earlier := access.New(before)
		before = out.Plan.Maps
		wasRefused := maps.Clone(refused)

		connections := map[string]net.Conn{}
		for i := range 2 * domains {
			host := fmt.Sprintf("%c.d%d.example", "ab"[i%2], i/2)
			reported := slices.ContainsFunc(weakened, func(w access.Weakening) bool { return strings.HasPrefix(w.Before.Name, fmt.Sprintf("d%d-", i/2)) })
			for _, path := range []string{"/", "/a", "/ab", "/a/b", "/a/B", "/a/b/c", "/a/c"} {
				observed := access.None
				for source, level := range map[string]access.Level{"127.0.0.1": access.Public, "127.0.0.2": access.Restricted, "127.0.0.3": access.Restricted} {
					if connections[source] == nil {
						connections[source] = p.connect(source)
					}
					status := exchange(t, connections[source], "GET "+path+" HTTP/1.1", "Host: "+host).status
					request := host + path + " from " + source
					if status < http.StatusBadRequest {
						observed = min(observed, level)
					} else if status == http.StatusUnauthorized {
						observed = min(observed, access.Authenticated)
					}

					// If /a/B was refused only for the sake of /a/b, it may admit the clients that /a/b admitted.
					usual := strings.ToLower(path)
					wasAdmittedAsUsual := usual != path && !wasRefused[host+usual+" from "+source] &&
						accessOf(earlier, host, path).Object == accessOf(earlier, host, usual).Object
					if refused[request] && status < http.StatusBadRequest && !wasAdmittedAsUsual {
						opened++
						if !reported {
							t.Errorf("round %d: %s is admitted now, but no weakening is reported", round, request)
						}
					}
					refused[request] = status == http.StatusUnauthorized || status == http.StatusForbidden
				}
				// Only a host with expressions may be judged more open than it is.
				if got := accessOf(table, host, path); got.Level > observed || got.Level < observed && host[0] == 'a' {
					t.Errorf("round %d: %s%s is %s by Ingress %s, but requests show %s", round, host, path, got, got.Name, observed)
				}
			}
		}
	}
	if opened < 50 {
		t.Errorf("only %d requests were opened, which tests too little", opened)
	}
}

func TestIngressLibrary_Weakenings(t *testing.T) {
	effort.SkipIfShort(t)
	const verify = "auth-tls-secret: shop/ca"
	admin := func(annotations string) string { return accessYAML("admin", "shop.example", "/admin", annotations) }
	alone := func(annotations string) string { return accessYAML("alone", "alone.example", "/", annotations) }
	below := accessYAML("below", "alone.example", "/a", unprotected)
	pattern := func(annotations string) string { return accessYAML("api", "shop.example", "/(a|b)/x", annotations) }
	ca, _ := certificates.NewAuthority(t, "ca").Issue("ca", nil)
	certificate, key := rendertest.KeyPair(t, "alone.example")
	secure := func(annotations string) string {
		return strings.Replace(alone(annotations), "rules:", "tls: [{hosts: [alone.example], secretName: tls}], rules:", 1)
	}
	// Each case has the expected report, and then the Ingresses of consecutive outputs.
	for name, tc := range map[string][]string{
		"timeout":              {"", admin(byLogin + ";" + fromOffice), admin(byLogin + ";" + fromOffice + ";" + unprotected)},
		"beside an expression": {"", pattern(fromOffice) + admin(byLogin), pattern(fromOffice) + admin(byLogin+";"+unprotected)},
		"narrower list":        {"", admin(fromOffice + "/31"), admin(fromOffice)},
		"joined networks":      {"", admin("allowlist-source-range: '127.0.0.2,127.0.0.3'"), admin(fromOffice + "/31")},
		"second method":        {"", admin(byLogin), admin(byLogin + ";" + byPassword)},
		"new and deleted host": {"", "", alone(fromOffice), ""},
		"below a deleted path": {"SourcesWidened: Restricted (AllowList) -> Public", alone(fromOffice), "", below},
		"public path returns":  {"", alone(fromOffice) + below, below, "", below},
		"removed location":     {"Opened: None -> Public", alone(`server-snippet: "location ~ php$ { deny all\x3b }"`), alone(unprotected)},
		"added location":       {"", admin(byLogin), admin(byLogin + `;server-snippet: "location /x { deny all\x3b } location /y { return 301 /\x3b }"`)},
		"wider list":           {"SourcesWidened: Restricted (AllowList) -> Restricted (AllowList)", admin(fromOffice), admin(fromOffice + "/31")},
		"shorter prefix":       {"AuthenticationRemoved: Authenticated (BasicAuth) -> Public", admin(byPassword), ""},
		"recreated":            {"SourcesWidened: Restricted (AllowList) -> Public", alone(fromOffice), "", admin(byLogin), admin(byLogin) + alone(unprotected)},
		"other server":         {"AuthenticationChanged: Authenticated (ExternalAuth) -> Authenticated (ExternalAuth)", admin(byLogin), admin("auth-url: 'http://web/'")},
		"either method": {
			"AuthenticationChanged: Authenticated (ExternalAuth) -> Authenticated (BasicAuth, ExternalAuth)", admin(byLogin), admin(byLogin + ";satisfy: any;" + byPassword),
		},
		"optional certificate": {"AuthenticationRemoved: Authenticated (ClientCertificate) -> Public", secure(verify), secure(verify + ";auth-tls-verify-client: optional")},
		"other subject": {
			"AuthenticationChanged: Authenticated (ClientCertificate) -> Authenticated (ClientCertificate)",
			secure(verify + ";auth-tls-match-cn: CN=a"), secure(verify + ";auth-tls-match-cn: CN=b"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			var before rows.Maps
			var d access.Difference
			var got []string
			for _, objects := range tc[1:] {
				after := renderObjects(t, servingYAML(80, "")+loginYAML("shop", 80)+objects,
					passwordSecret("users", "auth", "ann:"+apr1Hash), caSecret("shop", "ca", ca, nil), rendertest.TLSSecret("shop", "tls", certificate, key)).Plan.Maps
				d = access.Compare(before, after, d.Removed)
				before = after
				for _, w := range d.Weakened {
					got = append(got, fmt.Sprintf("%s: %s -> %s", w.Reason, w.Before, w.After))
				}
			}
			if text := strings.Join(slices.Compact(got), "; "); text != tc[0] || d.Incomplete {
				t.Errorf("got %q (incomplete: %t), want %q", text, d.Incomplete, tc[0])
			}
		})
	}
}

func TestAccess_OwnersChallengeDoesNotWeakenGuest(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	render := func() *render.RenderedOutput {
		app := servingYAML(80, "")
		share := func(template *v1alpha1.HAProxyTemplateConfig) {
			rendertest.SetSettings(template, `tenants.sharedHosts: ["shared"]`)
		}
		return renderEdited(t, share, app+strings.ReplaceAll("---\n"+app, "shop", "guest")+s.objects)
	}
	s.add("shop/owner shared/owner")
	s.add("guest/app shared/")
	before := render()
	s.add("shop/solver shared" + someChallenge)
	if weakened := access.Compare(before.Plan.Maps, render().Plan.Maps, nil).Weakened; len(weakened) > 0 {
		t.Errorf("weakened = %+v, want none", weakened)
	}
}

// accessOf returns the access of a request for a host and a normalized path. It combines both schemes, unless host has
// one, as in a.x.org@https.
func accessOf(table *access.Table, host, path string) *access.Access {
	open, _ := table.Judge("", rows.Row{Key: model.Key{Site: model.ParseSiteName(host), Kind: model.Exact, Value: path}})
	return open
}

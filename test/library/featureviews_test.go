package library

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// featureReport is what a user can learn about one edit of the Ingress shop/app.
type featureReport struct {
	// view is the state, the access and the reason of the ServedRoute, followed by each of its routes.
	view string
	// routes, diff and warning are parts of what "routes --site", "diff" and the check at apply print.
	routes, diff, warning string
	// hosts are those that the change log names. The default is shop.example.
	hosts string
	// onAdding and onRemoval are the weakenings in the change log.
	onAdding, onRemoval string
}

func summarizeView(s views.RouteFleet) string {
	parts := []string{strings.TrimSpace(fmt.Sprint(s.State, " ", s.Access, " ", s.Reason))}
	for _, r := range s.Routes {
		parts = append(parts, strings.Join(strings.Fields(fmt.Sprint(r.Scheme, " ", r.Host, r.Path, " ", r.Action, " ", r.Service, " ", r.Access)), " "))
	}
	return strings.Join(parts, "; ")
}

// warningsAtApply returns the warnings for an edit of an Ingress that an output serves.
func warningsAtApply(t *testing.T, served *render.RenderedOutput, settings *v1alpha1.IngressConfig, old, edit string) string {
	t.Helper()
	decode := func(text string) *networkingv1.Ingress {
		ingress := &networkingv1.Ingress{}
		if err := yaml.Unmarshal([]byte(text), ingress); err != nil {
			t.Fatal(err)
		}
		return ingress
	}

	config := precheck.Config{Namespace: "edge", Settings: settings}
	for _, a := range served.Artifacts {
		if a.RuntimePath == plan.OutcomesPath {
			config.Outcomes = []byte(strings.Replace(string(a.Content), `"Modified":true`, `"Modified":false`, 1))
		}
	}

	fleet, err := precheck.NewFleet(config)
	if err != nil {
		t.Fatal(err)
	}

	request := precheck.Request{Ingress: decode(edit), Old: decode(old)}
	if !fleet.Serves(request) {
		t.Fatal("the fleet does not check the Ingress")
	}
	return strings.Join(precheck.Warnings(fleet.Check(request)), "\n")
}

func TestFeatures_ShowInViewsDiffChangeLogAndCheck(t *testing.T) {
	const (
		host     = "shop.example"
		forwards = "Served Public; shop.example/ Forward web:80 Public"
		down     = "Unavailable None RefusedBySnippet; shop.example/ Close None"
		invalid  = "Closed None AnnotationInvalid; shop.example/ Close None"
		opened   = "app Opened: None -> Public"
		newLogin = "app AuthenticationChanged: Authenticated (ExternalAuth) -> Authenticated (ExternalAuth), with another auth-url or other headers for it"
		token    = "hunter2"
	)
	client := newClientSecret(certificates.NewAuthority(t, "ca"), "ann")
	keyLine := strings.Split(string(client.key), "\n")[1]
	base := namedServiceYAML("web") + namedServiceYAML("login") + client.yaml("client") + configMapYAML("headers", map[string]string{"X-Token": token})
	fleet := fleetWith(t, "")
	settings := fleet.Spec.Ingress
	settings.Tenants = v1alpha1.IngressTenants{PassthroughNamespaces: []string{"shop"}, SharedHosts: []string{"shared.example"}}
	edit := func(template *v1alpha1.HAProxyTemplateConfig) { *template = *expanded(t, fleet.DeepCopy()) }
	location := func(text string) string { return hideSemicolons(inLocation(text)) }
	server := func(text string) string { return hideSemicolons(inServer(text)) }
	const mutual = withClient + ";" + verifiesPods + ";" + withPodName

	for _, tc := range []struct {
		// The Ingress has the annotations in had before the edit, and then also those in adds. others are further objects.
		name, host, path, had, adds, others string
		want                                featureReport
	}{
		{name: "expires", adds: location("expires 1h;"), want: featureReport{view: forwards, diff: "expires: (none) -> max-age=3600"}},
		{name: "client_max_body_size", adds: location("client_max_body_size 50m;"), want: featureReport{view: forwards, diff: "proxy-body-size: (none) -> 50m"}},
		{name: "proxy-ssl-secret", had: overHTTPS, adds: withClient, want: featureReport{
			view: forwards, routes: "web:80, with a client certificate", diff: "proxy-ssl-secret: (none) -> set, on shop.example/\n  * proxy-ssl-server-name: (none) -> off",
		}},
		{name: "proxy-ssl-verify", had: overHTTPS, adds: mutual, want: featureReport{
			view: forwards, routes: "TLS by proxy-ssl-verify", diff: "proxy-ssl-verify: (none) -> set",
			onRemoval: "app BackendVerificationRemoved: Public -> Public, without proxy-ssl-verify",
		}},
		{name: "proxy-ssl-server-name", had: overHTTPS + ";" + withClient, adds: withPodName + ";" + sendsName, want: featureReport{
			view: forwards, diff: "proxy-ssl-server-name: off -> set",
		}},
		{name: "proxy-ssl-secret of another namespace", had: overHTTPS, adds: "proxy-ssl-secret: bank/client", want: featureReport{
			view: invalid, diff: "web:80 -> closed", warning: "a Secret in the namespace of the Ingress", onRemoval: opened,
		}},
		{name: "custom-headers", adds: "custom-headers: headers", want: featureReport{view: forwards, diff: "headers: (none) ->"}},
		{name: "custom-headers of another namespace", adds: "custom-headers: bank/headers", want: featureReport{
			view: invalid, diff: "web:80 -> closed", warning: "will be held", onRemoval: opened,
		}},
		{name: "auth-proxy-set-headers", had: byLogin, adds: "auth-proxy-set-headers: headers", want: featureReport{
			view: "Served Authenticated; shop.example/ Forward web:80 Authenticated",
			diff: "app:\n  * headers for auth-url: (none) -> (value not shown)", onAdding: newLogin, onRemoval: newLogin,
		}},
		{name: "server-alias", had: fromOffice, adds: "server-alias: www.example", want: featureReport{
			view: "Served Restricted; shop.example/ Forward web:80 Restricted; www.example/ Forward web:80 Restricted",
			diff: "www.example/ -> Service web:80", hosts: "www.example",
		}},
		{name: "proxy-redirect", adds: "proxy-redirect-from: 'http://web/';proxy-redirect-to: 'https://shop.example/?key=" + token + "'", want: featureReport{
			view: forwards, diff: "proxy-redirect-from and -to: (none) -> http://web/ https://shop.example/",
		}},
		{name: "proxy-cookie-domain", adds: "proxy-cookie-domain: web shop.example", want: featureReport{view: forwards, diff: "proxy-cookie-domain: (none) -> web shop.example"}},
		{name: "proxy-cookie-path", adds: "proxy-cookie-path: / /shop/", want: featureReport{view: forwards, diff: "proxy-cookie-path: (none) -> / /shop/"}},
		{name: "proxy_cookie_flags", adds: location("proxy_cookie_flags ~ secure samesite=lax;"), want: featureReport{
			view: forwards, diff: "proxy_cookie_flags: (none) -> ~ secure samesite=lax",
		}},
		{name: "ssl-passthrough", adds: "ssl-passthrough: 'true'", want: featureReport{
			view: "Served Public; https shop.example/ Passthrough web:80 Public; http shop.example/ Forward web:80 Public",
			diff: "shop.example (ssl-passthrough) -> Service web:80", onRemoval: "app PassthroughRemoved: Public -> Public, decrypted by the proxies",
		}},
		{name: "ssl-passthrough beside a login", had: byLogin, adds: "ssl-passthrough: 'true'", want: featureReport{
			view: "Degraded Authenticated AnnotationNotApplied; shop.example/ Forward web:80 Authenticated",
			diff: "backend-protocol: (none) -> HTTPS", warning: "terminates TLS despite ssl-passthrough",
		}},
		{name: "enable-access-log", adds: "enable-access-log: 'false'", want: featureReport{view: forwards, diff: "enable-access-log: (none) -> false"}},
		{name: "limit_except", adds: location("limit_except GET { deny all; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet limit_except GET HEAD) Close None", onRemoval: opened,
			routes: "shop.example/ (snippet limit_except GET HEAD) -> refused", diff: "shop.example/ (snippet limit_except GET HEAD)",
		}},
		{name: "if that refuses", adds: server("if ($request_method = DELETE) { return 405; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet if $request_method = DELETE) Close None", onRemoval: opened,
			diff: "shop.example/ (snippet if $request_method = DELETE) -> closed with 405\n  * server-snippet",
		}},
		{name: "if that redirects", adds: server("if ($scheme = http) { return 301 https://$host$request_uri; }"), want: featureReport{
			view: "Served Public; shop.example/ (snippet if $scheme = http) Redirect Public; shop.example/ Forward web:80 Public",
			diff: "301 https://$host$request_uri, on shop.example/ (snippet if $scheme = http)",
		}},
		{name: "location that ignores case", adds: server("location ~* ^/admin { deny all; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet ~* ^/admin) Close None", onRemoval: opened, diff: "shop.example/ (snippet ~* ^/admin)",
		}},
		{name: "maintenance of a host", adds: server(maintenance), want: featureReport{
			view: down, routes: "all requests get 503 and a fixed text", diff: "shop.example/ (snippet) -> closed with 503", onRemoval: opened,
		}},
		{name: "maintenance of a path", adds: location(maintenance), want: featureReport{
			view: down, routes: "all requests get 503 and a fixed text", diff: "shop.example/ (snippet) -> closed with 503", onRemoval: opened,
		}},
		{name: "maintenance of an expression", path: "/(a|b)", adds: location(maintenance), want: featureReport{
			view: "Unavailable None RefusedBySnippet; shop.example/([a-b]) Close None",
			diff: "shop.example/([a-b]) (snippet) -> closed with 503", onRemoval: opened,
		}},
		{name: "maintenance of a shared host", host: "shared.example", adds: server(maintenance), want: featureReport{
			view: "Unavailable None RefusedBySnippet; shared.example/ Close None", diff: "namespaces: 1.\nIngress shop/app:", onRemoval: opened,
		}},
		{name: "maintenance beside another Ingress", path: "/app", adds: server(maintenance), others: accessYAML("other", host, "/other", unprotected), want: featureReport{
			view: "Unavailable None RefusedBySnippet; shop.example/ (snippet) Close None; shop.example/app/ Close None; " +
				"other: Unavailable None RefusedBySnippet; shop.example/other/ Close None",
			diff: "Ingress shop/other:", onRemoval: opened,
		}},
		{name: "maintenance beside a challenge", adds: server(maintenance), others: accessYAML("other", host, someChallenge, unprotected), want: featureReport{
			view: down + "; other: Served Public; shop.example" + someChallenge + "/ Forward web:80 Public", diff: "closed with 503", onRemoval: opened,
		}},
		{name: "maintenance after a rewrite", adds: location("rewrite ^/a /b break; " + maintenance), want: featureReport{
			view:   "Degraded Public RefusedBySnippet; shop.example/a (snippet) Forward web:80 Public; shop.example/ Close None",
			routes: "all requests for some paths get 503", diff: "closed with 503", onRemoval: opened,
		}},
		{name: "return 403", adds: location("return 403;"), want: featureReport{
			view: "Served None RefusedBySnippet; shop.example/ Close None", routes: "all requests get 403", diff: "(snippet) -> closed", onRemoval: opened,
		}},
		{name: "return 200", adds: server("return 200 ok;"), want: featureReport{
			view: "Served Public; shop.example/ Respond Public", diff: "(snippet) -> redirect or fixed response",
		}},
		{name: "deny all", adds: location("deny all;"), want: featureReport{
			view: "Served None; shop.example/ Forward web:80 None", diff: "denylist-source-range: (none) -> 0.0.0.0/0", onRemoval: opened,
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			host := cmp.Or(tc.host, host)
			had := cmp.Or(tc.had, unprotected)
			old := accessYAML("app", host, cmp.Or(tc.path, "/"), had)
			edited := accessYAML("app", host, cmp.Or(tc.path, "/"), had+";"+tc.adds)
			before := renderEdited(t, edit, base+tc.others+old)
			after := renderEdited(t, edit, base+tc.others+edited)

			view := settledView(t, after, "shop/app")
			var routes strings.Builder
			routelist.Explain(&routes, []*views.ServedRoute{{Status: views.ServedRouteStatus{Fleets: []views.RouteFleet{view}}}}, host)
			change := describe.Difference(contents.Diff(contents.Of(before.Output, nil), contents.Of(after.Output, nil)))
			diff := diffOf(before, after)
			summary, _, _ := strings.Cut(diff, "--- ")
			got := featureReport{
				view: summarizeView(view), routes: routes.String(), diff: summary, hosts: strings.Join(change.Hosts, " "),
				warning:   warningsAtApply(t, before, settings, old, edited),
				onAdding:  strings.Join(linesOf(access.CompareOutputs(before.Output, after.Output, nil)), "; "),
				onRemoval: strings.Join(linesOf(access.CompareOutputs(after.Output, before.Output, nil)), "; "),
			}
			if tc.others != "" {
				got.view += "; other: " + summarizeView(settledView(t, after, "shop/other"))
			}

			expect := func(name, got, want string, matches bool) {
				if !matches {
					t.Errorf("%s: got %q, want %q", name, got, want)
				}
			}
			want := tc.want
			want.hosts = cmp.Or(want.hosts, host)
			expect("ServedRoute", got.view, want.view, got.view == want.view)
			expect("routes", got.routes, want.routes, strings.Contains(got.routes, want.routes))
			expect("diff", got.diff, want.diff, strings.Contains(got.diff, want.diff))
			expect("check at apply", got.warning, want.warning, strings.Contains(got.warning, want.warning) && (got.warning == "") == (want.warning == ""))
			expect("hosts in the change log", got.hosts, want.hosts, got.hosts == want.hosts)
			expect("weakenings of the edit", got.onAdding, want.onAdding, got.onAdding == want.onAdding)
			expect("weakenings of its removal", got.onRemoval, want.onRemoval, got.onRemoval == want.onRemoval)

			// While a proxy may run either output, no view claims what only one of them enforces.
			if view.Access == views.AccessNone {
				for _, e := range loadView(t, after, `"Modified":true`, `"Modified":false`).Entries(liveAfter(before, before, after)) {
					if e.Status.Access == views.AccessNone {
						t.Errorf("%s has the access None although a proxy still serves it", e.Object)
					}
				}
			}

			encoded, _ := json.Marshal([]any{view, change})
			everything := fmt.Sprint(string(encoded), got, diff, diffOf(after, before))
			if slices.ContainsFunc([]string{token, keyLine, "PRIVATE KEY"}, func(secret string) bool { return strings.Contains(everything, secret) }) {
				t.Errorf("a secret is shown:\n%s", everything)
			}
			if text := fmt.Sprint(got); strings.Contains(text, "(?") || strings.Contains(text, `\x`) {
				t.Errorf("an internal pattern is shown:\n%s", text)
			}
		})
	}
}

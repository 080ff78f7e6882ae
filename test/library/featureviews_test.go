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
		closed   = "Unavailable None RefusedBySnippet; shop.example/ Close None"
		opened   = "app Opened: None -> Public"
		token    = "hunter2"
	)
	client := newClientSecret(certificates.NewAuthority(t, "ca"), "ann")
	keyLine := strings.Split(string(client.key), "\n")[1]
	base := namedServiceYAML("web") + namedServiceYAML("login") + client.yaml("client") + configMapYAML("headers", map[string]string{"X-Token": token})
	edit := withSetting("tenants.passthroughNamespaces: [shop]", "tenants.sharedHosts: [shared.example]")
	settings := &v1alpha1.IngressConfig{Tenants: v1alpha1.IngressTenants{PassthroughNamespaces: []string{"shop"}, SharedHosts: []string{"shared.example"}}}
	location := func(text string) string { return hideSemicolons(inLocation(text)) }
	server := func(text string) string { return hideSemicolons(inServer(text)) }
	const mutual = withClient + ";" + verifiesPods + ";" + withPodName

	for _, tc := range []struct {
		// The Ingress has the annotations in had before the edit, and then also those in adds. others are further objects.
		name, host, path, had, adds, others string
		want                                featureReport
	}{
		{name: "expires", adds: location("expires 1h;"), want: featureReport{view: forwards, diff: "expires: (none) -> 1h"}},
		{name: "client_max_body_size", adds: location("client_max_body_size 50m;"), want: featureReport{view: forwards, diff: "proxy-body-size: (none) -> 50m"}},
		{name: "proxy-ssl-secret", had: overHTTPS, adds: withClient, want: featureReport{
			view: forwards, routes: "web:80, with a client certificate", diff: "proxy-ssl-secret: (none) -> set",
		}},
		{name: "proxy-ssl-verify", had: overHTTPS, adds: mutual, want: featureReport{
			view: forwards, routes: "TLS by proxy-ssl-verify", diff: "proxy-ssl-verify: (none) -> set",
			onRemoval: "app BackendVerificationRemoved: Public -> Public, without proxy-ssl-verify",
		}},
		{name: "proxy-ssl-server-name", had: overHTTPS + ";" + withClient, adds: withPodName + ";" + sendsName, want: featureReport{
			view: forwards, diff: "proxy-ssl-server-name: changed",
		}},
		{name: "proxy-ssl-secret of another namespace", had: overHTTPS, adds: "proxy-ssl-secret: bank/client", want: featureReport{}},
		{name: "custom-headers", adds: "custom-headers: headers", want: featureReport{view: forwards, diff: "headers: (none) ->"}},
		{name: "custom-headers of another namespace", adds: "custom-headers: bank/headers", want: featureReport{}},
		{name: "auth-proxy-set-headers", had: byLogin, adds: "auth-proxy-set-headers: headers", want: featureReport{}},
		{name: "server-alias", had: fromOffice, adds: "server-alias: www.example", want: featureReport{}},
		{name: "proxy-redirect", adds: "proxy-redirect-from: 'http://web/';proxy-redirect-to: 'https://shop.example/?key=" + token + "'", want: featureReport{
			view: forwards, diff: "proxy-redirect-from and -to: (none) -> http://web/ https://shop.example/",
		}},
		{name: "proxy-cookie-domain", adds: "proxy-cookie-domain: web shop.example", want: featureReport{view: forwards, diff: "proxy-cookie-domain: (none) -> web shop.example"}},
		{name: "proxy-cookie-path", adds: "proxy-cookie-path: / /shop/", want: featureReport{view: forwards, diff: "proxy-cookie-path: (none) -> / /shop/"}},
		{name: "proxy_cookie_flags", adds: location("proxy_cookie_flags ~ secure samesite=lax;"), want: featureReport{
			view: forwards, diff: "proxy_cookie_flags: (none) -> ~ secure samesite=lax",
		}},
		{name: "ssl-passthrough", adds: "ssl-passthrough: 'true'", want: featureReport{}},
		{name: "ssl-passthrough beside a login", had: byLogin, adds: "ssl-passthrough: 'true'", want: featureReport{}},
		{name: "enable-access-log", adds: "enable-access-log: 'false'", want: featureReport{view: forwards, diff: "enable-access-log: (none) -> false"}},
		{name: "limit_except", adds: location("limit_except GET { deny all; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet limit_except GET HEAD) Close None", onRemoval: opened,
			routes: "shop.example/ (snippet limit_except GET HEAD) -> refused", diff: "shop.example/ (snippet limit_except GET HEAD)",
		}},
		{name: "if that refuses", adds: server("if ($request_method = DELETE) { return 405; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet if $request_method = DELETE) Close None", onRemoval: opened,
			diff: "shop.example/ (snippet if $request_method = DELETE)",
		}},
		{name: "if that redirects", adds: server("if ($scheme = http) { return 301 https://$host$request_uri; }"), want: featureReport{}},
		{name: "location that ignores case", adds: server("location ~* ^/admin { deny all; }"), want: featureReport{
			view: forwards + "; shop.example/ (snippet ~* ^/admin) Close None", onRemoval: opened, diff: "shop.example/ (snippet ~* ^/admin)",
		}},
		{name: "maintenance of a host", adds: server(maintenance), want: featureReport{view: closed, routes: "503 and a fixed text", onRemoval: opened}},
		{name: "maintenance of a path", adds: location(maintenance), want: featureReport{view: closed, routes: "503 and a fixed text", onRemoval: opened}},
		{name: "maintenance of an expression", path: "/(a|b)", adds: location(maintenance), want: featureReport{}},
		{name: "maintenance of a shared host", host: "shared.example", adds: server(maintenance), want: featureReport{}},
		{name: "maintenance beside another Ingress", path: "/app", adds: server(maintenance), others: accessYAML("other", host, "/other", unprotected), want: featureReport{}},
		{name: "maintenance beside a challenge", adds: server(maintenance), others: accessYAML("other", host, someChallenge, unprotected), want: featureReport{}},
		{name: "return 403", adds: location("return 403;"), want: featureReport{view: closed, routes: "with 403", onRemoval: opened}},
		{name: "return 200", adds: server("return 200 ok;"), want: featureReport{}},
		{name: "deny all", adds: location("deny all;"), want: featureReport{}},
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
			t.Logf("DUMP view %s\n%s%s\nhosts %s | warning %s | adding %s | removal %s", got.view, got.routes, got.diff, got.hosts, got.warning, got.onAdding, got.onRemoval)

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

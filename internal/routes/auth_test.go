package routes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	testcerts "github.com/holdfast-project/holdfast/test/framework/certificates"
)

// authTargets describes where the Ingress a/a sends authentication requests, or why it is closed.
func authTargets(t *testing.T, r *Result) string {
	t.Helper()
	for route := range r.Fleet.Routes {
		if a := route.Access.Authentication; a != nil && !route.IsClosed() {
			var out []string
			for host, to := range a.Policy.External.Targets {
				out = append(out, host+">"+to.Backend+to.Address)
			}
			return fmt.Sprint(slices.Sorted(slices.Values(out)))
		}
	}
	for route := range r.Fleet.Routes {
		if route.From.Name == "a" && !route.IsClosed() {
			t.Errorf("%s is open", route.Path.Value)
		}
	}
	return fmt.Sprint(r.Problems)
}

func TestExternalAuth_Targets(t *testing.T) {
	const own, forbidden, malformed, noPath = "[>a_web_80]", "add it to spec.ingress.tenants.authURLs", "expected an HTTP", "has a literal path"
	for _, tc := range []struct{ url, ingresses, want string }{
		{url: "http://web", want: own},
		{url: "http://web.a:80/x", want: own},
		{url: "http://WEB.a.svc.cluster.local./x", want: own},
		{url: "http://web.a.svc.evil.example/", want: own},
		{url: "http://web:81", want: "no such port"},
		{url: "http://alias.a.svc/", want: "ExternalName"},
		{url: "http://localhost/", want: "does not exist"},
		{url: "http://2130706433/", want: "does not exist"},
		{url: "http://169.254.169.254/", want: forbidden},
		{url: "http://[::1]/", want: forbidden},
		{url: "http://web.b.svc/other", want: forbidden},
		{url: "http://web.b.svc/check/more", want: forbidden},
		{url: "http://web.b.svc/check$args", want: forbidden},
		{url: "http://web.b.svc/check?group=x", want: "[>b_web_80]"},
		{url: "https://sso.example/auth/x", want: "[>sso.example.:443]"},
		{url: "http://sso.example:443/auth/x", want: forbidden},
		{url: "https://sso.example:8443/auth/x", want: forbidden},
		{url: "https://sso.example.evil.example/auth/x", want: forbidden},
		{url: "https://sso.example/auth/%2e%2E/admin", want: ".. segment"},
		{url: "https://sso.example/auth/..;/admin", want: ".. segment"},
		{url: "https://sso.example/auth/ & auth-snippet=proxy_set_header host admin;", want: "sets Host"},
		{url: "https://sso.example@evil.example/auth/", want: malformed},
		{url: "http://$http_x_target/", want: malformed},
		{url: "http://$host.evil.example/", want: malformed},
		{url: "http://web/$unknown", want: "unsupported variable"},
		{url: "http://web & auth-signin=/login?$unknown", want: "unsupported variable"},
		{url: "http://web & auth-response-headers=Transfer_Encoding", want: "entry 1"},
		{url: "http://web & auth-snippet=return 200;", want: "directive 1"},
		{url: `http://web & auth-snippet=proxy_set_header A "b\r\nC: d";`, want: "one line"},
		{url: "https://b.example/check", want: forbidden},
		{url: "https://$host/oauth2/auth", want: noPath},
		{"https://$host/oauth2/auth", "1 a/a x.example/; 2 a/login x.example/oauth2", own},
		{"https://$host/oauth2/auth", "1 a/a x.example/ y.example/; 2 a/login x.example/oauth2", "[x.example>a_web_80]"},
		{"https://$host/oauth2/auth", "1 a/a x.example/; 2 b/login x.example/oauth2", noPath},
		{"https://$host/oauth2/auth", "1 a/a x.example/admin; 2 a/public x.example/", noPath},
		{"https://$host/oauth2/auth", "1 a/a x.example/oauth2", "requires authentication itself"},
		{"https://$host/oauth2/auth", "1 a/a x.example/; held 2 a/login x.example/oauth2", "not served"},
		{"https://$host/check", "1 a/a s.example/; 2 b/login s.example/check", "[>b_web_80]"},
		{"https://$host/check", "1 a/a s.example/; 2 c/thief s.example/check; 3 b/login s.example/check", "[>b_web_80]"},
		{"https://s.example/check", "1 a/a x.example/; 2 b/login s.example/check", "[>b_web_80]"},
		{"https://$host/check", "1 a/a s.example/; 2 c/login s.example/check", "SERVICE.NAMESPACE"},
		{"https://$host/other", "1 a/a s.example/; 2 b/login s.example/other", "SERVICE.NAMESPACE"},
		{"https://$host/check", "1 a/a s.example/; held 2 b/login s.example/check", noPath},
		{"https://$host/check", "1 a/a x.example/; 2 b/login x.example/check", noPath},
		{"https://y.example/check", "1 a/a x.example/; 2 a/login y.example/", own},
		{"https://y.example/check.php", "1 a/a x.example/; 2 a/site y.example/; 3 a/login ~y.example/check", noPath},
		{"https://y.example/v1/check.php", "1 a/a x.example/; 2 a/site y.example/v1; 3 a/login ~y.example/v1/check", noPath},
		{"https://y.example/v1/check.php", "1 a/a x.example/; 2 a/site y.example/v1 ~y.example/(x); 3 a/login y.example/v1/check", noPath},
		{"https://y.example/check.php", "1 a/a x.example/; 2 a/login y.example/; 3 a/site y.example/check", own},
		{"https://y.example/check/x", "1 a/a x.example/; 2 a/login ~y.example/check; 3 a/site ~y.example/ch", own},
		{"https://y.example:9000/check", "1 a/a x.example/; 2 a/login y.example/", forbidden},
		{"https://y.example/check", "1 a/a x.example/; 2 a/login y.example/ ~y.example/(check)", noPath},
		{"https://$host/auth$request_uri", "1 a/a x.example/; 2 a/site =x.example/auth", noPath},
		{"https://$host/auth/$request_uri", "1 a/a x.example/; 2 a/site =x.example/auth/", noPath},
		{"https://$host/auth$request_uri", "1 a/a x.example/; 2 a/site =x.example/auth; held 3 a/login x.example/auth", "not served"},
		{"https://$host/auth${request_uri}", "1 a/a x.example/; 2 a/login x.example/auth; 3 a/site x.example/auth/static", own},
		{"https://y.example$request_uri", "1 a/a x.example/; 2 a/login y.example/", own},
		{"https://$host/auth$is_args$args", "1 a/a x.example/; 2 a/login =x.example/auth", own},
		{"https://$host/auth$host", "1 a/a x.example/; 2 a/site x.example/auth", noPath},
		{"https://$host/auth/$host", "1 a/a x.example/; 2 a/login x.example/auth", own},
		{"https://$host/auth/$host", "1 a/a x.example/; 2 a/site x.example/auth; 3 a/login x.example/auth/x.example", noPath},
	} {
		t.Run(tc.url+" "+tc.ingresses, func(t *testing.T) {
			in := inputOf(t, cmp.Or(tc.ingresses, "1 a/a x.example/")+"; 9 b/b b.example/")
			in.Ingresses[0].Annotations = annotationsOf("auth-url=" + tc.url)
			alias := in.Services[0].DeepCopy()
			alias.Name = "alias"
			alias.Spec.Type = corev1.ServiceTypeExternalName
			in.Services = append(in.Services, alias)
			options := optionsOf(t, "tenants: {authURLs: ['https://sso.example/auth/', 'http://web.b.svc/check'], sharedHosts: [s.example]}")
			if got := authTargets(t, decide(t, in, options)); !strings.Contains(got, tc.want) {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

func TestMissingEntries_NamesMissingAuthURLs(t *testing.T) {
	for url, want := range map[string]string{
		"http://web/check":                      "[]",
		"https://sso.example/check?group=a":     "[https://sso.example/check]",
		"http://sso.b.svc:81/check$request_uri": "[http://sso.b.svc:81/check/]",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf("auth-url=" + url)
		if got := fmt.Sprint(decide(t, in, optionsOf(t, "class: holdfast")).MissingEntries("")["tenants.authURLs"]); got != want {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

func TestExternalAuth_LiteralExpressionIsAStringPrefix(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; 2 a/site y.example/; 3 a/login y.example/check")
	in.Ingresses[0].Annotations = annotationsOf("auth-url=https://y.example/check.php")
	in.Ingresses[2].Annotations = annotationsOf("use-regex=true")
	if got := authTargets(t, decide(t, in, parse.Options{})); !strings.Contains(got, "has a literal path") {
		t.Errorf("got %s, want closed routes", got)
	}
}

func clientCASecret(namespace, name string, ca []byte) *secrets.Secret {
	return secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{"ca.crt": ca}})
}

// clientAccessOf returns the access to each prefix route, in the order of the result.
func clientAccessOf(r *Result) string {
	var out []string
	for _, route := range slices.SortedFunc(r.Fleet.Routes, model.ByAge) {
		switch {
		case route.IsClosed():
			out = append(out, "closed")
		case route.Access.ClientPolicy != nil:
			out = append(out, "verified")
		default:
			out = append(out, "open")
		}
	}
	return strings.Join(out, " ")
}

func TestDecide_ClientCertificatesApplyToTheHost(t *testing.T) {
	const (
		ca  = "auth-tls-secret=ca"
		two = "1 a/a x.example/; 2 a/b x.example/b"
	)
	root := testcerts.NewAuthority(t, "root")
	for _, tc := range []struct{ name, ingresses, older, newer, rejected, want string }{
		{"newer Ingress", two, "", ca, "", "verified verified"},
		{"equal policies", two, ca, "auth-tls-secret=a/ca & auth-tls-verify-depth=1", "", "verified verified"},
		{"conflicting policies", two, ca + " & auth-tls-verify-client=optional", ca, "", "verified closed"},
		{"off", two, ca + " & auth-tls-verify-client=off", ca, "", "verified verified"},
		{"no Secret named", two, "", "auth-tls-verify-client=on", "", "closed closed"},
		{"invalid value", two, "", ca + " & auth-tls-verify-depth=x", "", "closed closed"},
		{"no root", two, "", "auth-tls-secret=intermediate", "", "closed closed"},
		{"rejected Secret", two, "", "auth-tls-secret=rejected", "", "closed closed"},
		{"closed for another reason", two, "", ca + " & allowlist-source-range=x", "", "verified closed"},
		{"rejected revision adds it", two, "", "", ca, "closed closed"},
		{"rejected revision keeps it", two, "", ca, ca, "verified verified"},
		{"omitted", "1 a/a x.example/; held 2 a/b x.example/b", "", ca, "", "closed closed"},
		{"foreign host", "1 b/a x.example/; 2 a/b x.example/b", "", ca, "", "open"},
		{"guest on a shared host", "1 b/a shared.example/; 2 a/b shared.example/b", "", ca, "", "open closed"},
		{"owner of a shared host", "1 a/a shared.example/; 2 b/b shared.example/b", ca, "", "", "verified open"},
		{"no host", "1 a/a x.example/; 2 a/b /b", "", ca, "", "open closed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, tc.ingresses)
			in.Secrets = []*secrets.Secret{clientCASecret("a", "ca", root.PEM), clientCASecret("a", "rejected", root.PEM), clientCASecret("a", "intermediate", root.Intermediate("i").PEM)}
			in.Held.Secrets = []*secrets.Secret{clientCASecret("a", "rejected", nil)}
			all := slices.Concat(in.Ingresses, in.Held.Ingresses)
			all[0].Annotations = annotationsOf(tc.older)
			all[1].Annotations = annotationsOf(tc.newer)
			if tc.rejected != "" {
				in.Held.Ingresses = append(in.Held.Ingresses, all[1].DeepCopy())
				in.Held.Ingresses[0].Annotations = annotationsOf(tc.rejected)
			}
			// The Decider has seen the older Ingress alone.
			decider := Decider{Options: optionsOf(t, "class: holdfast, tenants: {sharedHosts: [shared.example], hostlessNamespaces: [a]}")}
			earlier := *in
			earlier.Ingresses = all[:1]
			decider.Decide(&earlier)
			if got := clientAccessOf(decider.Decide(in)); got != tc.want {
				t.Errorf("routes = %q, want %q", got, tc.want)
			}
			deleted := *in
			deleted.Secrets = nil
			if got, want := clientAccessOf(decider.Decide(&deleted)), strings.ReplaceAll(tc.want, "verified", "closed"); got != want {
				t.Errorf("routes without the Secret = %q, want %q", got, want)
			}
		})
	}
}

func TestDecide_VerifyDepthsAreCountedPerNamespace(t *testing.T) {
	in := inputOf(t, "1 a/a a.example/; 2 b/b b.example/; 3 b/c c.example/; 4 b/d d.example/; 5 b/e e.example/; 6 b/f f.example/; 7 b/g g.example/")
	in.Secrets = []*secrets.Secret{clientCASecret("a", "ca", testcerts.NewAuthority(t, "root").PEM)}
	for at, depth := range []int{1, 1, 2, 3, 4, 5, 4} {
		in.Ingresses[at].Annotations = annotationsOf(fmt.Sprint("auth-tls-secret=a/ca & auth-tls-verify-depth=", depth))
	}
	got := clientAccessOf(decide(t, in, optionsOf(t, "tenants: {sharedClientCAs: [a/ca]}")))
	if want := "verified verified verified verified verified closed verified"; got != want {
		t.Errorf("routes = %q, want %q", got, want)
	}
}

func TestDecide_UnservedExpressionsProtectBeyondTheirLimit(t *testing.T) {
	var unserved strings.Builder
	for n := range 64 {
		fmt.Fprintf(&unserved, " ~x.example/p%d/(?=x)", n)
	}
	in := inputOf(t, "1 a/a x.example/admin/x"+unserved.String()+"; 2 a/b ~x.example/admin/(?=x)")
	in.Ingresses[0].Annotations = annotationsOf("use-regex=true & allowlist-source-range=10.0.0.0/8")
	in.Ingresses[1].Annotations = annotationsOf("use-regex=true & allowlist-source-range=10.0.0.1/32")
	if got := summary(decide(t, in, parse.Options{})); !strings.Contains(got, "PathTaken a/a") {
		t.Errorf("result = %q, want PathTaken for a/a", got)
	}
}

package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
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
	for _, tc := range []struct{ url, want string }{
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
	} {
		t.Run(tc.url, func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/; 9 b/b b.example/")
			in.Ingresses[0].Annotations = annotationsOf("auth-url=" + tc.url)
			alias := in.Services[0].DeepCopy()
			alias.Name = "alias"
			alias.Spec.Type = corev1.ServiceTypeExternalName
			in.Services = append(in.Services, alias)
			options := optionsOf(t, "tenants: {authURLs: ['https://sso.example/auth/', 'http://web.b.svc/check']}")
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
		if got := fmt.Sprint(decide(t, in, optionsOf(t, "class: holdfast")).MissingEntries("", func(model.Origin) bool { return true })["tenants.authURLs"]); got != want {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

func TestMissingEntries_NamesPassthroughServiceWithHTTPS(t *testing.T) {
	in := inputOf(t, "1 b/b sso.example/ x.example/oauth2; 2 a/a x.example/")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf(map[string]string{"a": "auth-url=https://$host/oauth2/auth", "b": "ssl-passthrough=true"}[i.Namespace])
	}

	result := decide(t, in, optionsOf(t, "tenants: {passthroughNamespaces: [b], sharedHosts: [x.example]}"))
	got := fmt.Sprint(result.MissingEntries("", func(model.Origin) bool { return true })["tenants.authURLs"])
	if want := "[https://web.b.svc:80/oauth2/auth]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func clientCASecret(namespace, name string, ca []byte) *secrets.Secret {
	return secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{"ca.crt": ca}})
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

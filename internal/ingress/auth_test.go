package ingress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/auth/policy"
)

// authTargets describes where the Ingress a/a sends authentication requests, or why it is closed.
func authTargets(t *testing.T, r *Result) string {
	t.Helper()
	for _, row := range r.settings {
		if strings.HasSuffix(row.Key, "|auth") {
			p, err := policy.Decode(row.Value)
			if err != nil {
				t.Fatal(err)
			}
			var out []string
			for host, to := range p.External.Targets {
				out = append(out, host+">"+to.Backend+to.Address)
			}
			return fmt.Sprint(slices.Sorted(slices.Values(out)))
		}
	}
	for route := range r.allRoutes {
		if route.Ingress.Name == "a" && route.Backend != Forbidden {
			t.Errorf("%s is open", route.Match)
		}
	}
	return fmt.Sprint(r.Problems)
}

func TestExternalAuth_Targets(t *testing.T) {
	const own, forbidden, malformed, noPath = "[>a_web_80]", "add it to the template's ingress.authURLs", "expected an HTTP", "has a literal path"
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
		{"https://y.example/check", "1 a/a x.example/; 2 a/login y.example/", own},
		{"https://y.example/check.php", "1 a/a x.example/; 2 a/site y.example/; 3 a/login ~y.example/check", noPath},
		{"https://y.example/v1/check.php", "1 a/a x.example/; 2 a/site y.example/v1; 3 a/login ~y.example/v1/check", noPath},
		{"https://y.example/v1/check.php", "1 a/a x.example/; 2 a/site y.example/v1 ~y.example/(x); 3 a/login y.example/v1/check", noPath},
		{"https://y.example/check.php", "1 a/a x.example/; 2 a/login y.example/; 3 a/site y.example/check", own},
		{"https://y.example/check/x", "1 a/a x.example/; 2 a/login ~y.example/check; 3 a/site ~y.example/ch", own},
		{"https://y.example:9000/check", "1 a/a x.example/; 2 a/login y.example/", forbidden},
		{"https://y.example/check", "1 a/a x.example/; 2 a/login y.example/ ~y.example/(check)", noPath},
	} {
		t.Run(tc.url+" "+tc.ingresses, func(t *testing.T) {
			in := inputOf(t, cmp.Or(tc.ingresses, "1 a/a x.example/")+"; 9 b/b b.example/")
			in.Ingresses[0].Annotations = annotationsOf("auth-url=" + tc.url)
			alias := in.Services[0].DeepCopy()
			alias.Name = "alias"
			alias.Spec.Type = corev1.ServiceTypeExternalName
			in.Services = append(in.Services, alias)
			options := Options{AuthURLs: []string{"https://sso.example/auth/", "http://web.b.svc/check"}}
			if got := authTargets(t, decide(t, in, options)); !strings.Contains(got, tc.want) {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

func TestExternalAuth_FindsIngressThatIsCreatedLater(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; 2 a/login x.example/oauth2")
	in.Ingresses[0].Annotations = annotationsOf("auth-url=https://$host/oauth2/auth")
	earlier := *in
	earlier.Ingresses = in.Ingresses[:1]
	decider := Decider{Options: Options{Class: "holdfast"}}
	decider.Decide(&earlier)
	if got := authTargets(t, decider.Decide(in)); got != "[>a_web_80]" {
		t.Errorf("got %s, want the Service of the new Ingress", got)
	}
}

func TestAuthentication_ExemptsOnlyDeclaredChallenges(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/ x.example"+acmePath+" =x.example"+acmePath+"/token")
	in.Ingresses[0].Annotations = annotationsOf("auth-url=http://web")
	for route := range decide(t, in, Options{}).allRoutes {
		if strings.Contains(route.settings, ",auth,") == strings.HasSuffix(route.Match, "/token") {
			t.Errorf("%s has the settings %q", route.Match, route.settings)
		}
	}
}

func TestFormatPasswords_KeepsUsableEntries(t *testing.T) {
	const hash = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
	for file, want := range map[string]string{
		"ann:" + hash + ":comment\r\n\n#bob:" + hash:                  "ann:" + hash + "\n0",
		"ann:!\nann:" + hash + "\nbob:" + hash:                        "bob:" + hash + "\n1",
		"ann:$2y$13$" + strings.Repeat("a", 53):                       "no supported password hash",
		strings.Repeat("a", policy.MaxPasswordFileBytes) + ":" + hash: "more than",
		"": "no users",
	} {
		content, skipped, err := formatPasswords(strings.Split(file, "\n"))
		if got := fmt.Sprint(string(content), skipped, err); !strings.Contains(got, want) {
			t.Errorf("%.80q: got %.200q, want %q", file, got, want)
		}
	}
}

func TestExplain_NamesMissingAuthURLs(t *testing.T) {
	for url, want := range map[string]string{
		"http://web/check":                      "[]",
		"https://sso.example/check?group=a":     "[https://sso.example/check]",
		"http://sso.b.svc:81/check$request_uri": "[http://sso.b.svc:81/check/]",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf("auth-url=" + url)
		if got := fmt.Sprint(Explain(in, Options{Class: "holdfast"}).MissingEntries("")["authURLs"]); got != want {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

func TestExternalAuth_LiteralExpressionIsAStringPrefix(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; 2 a/site y.example/; 3 a/login y.example/check")
	in.Ingresses[0].Annotations = annotationsOf("auth-url=https://y.example/check.php")
	in.Ingresses[2].Annotations = annotationsOf("use-regex=true")
	if got := authTargets(t, decide(t, in, Options{})); !strings.Contains(got, "has a literal path") {
		t.Errorf("got %s, want closed routes", got)
	}
}

package library

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// respondWithQuery sends each parameter of the query as a response header.
func respondWithQuery(w http.ResponseWriter, r *http.Request) {
	for name, values := range r.URL.Query() {
		w.Header()[name] = values
	}
	w.WriteHeader(http.StatusFound)
}

func TestResponseRewrites_EqualNginx(t *testing.T) {
	effort.SkipIfShort(t)
	snippet := func(text string) string { return "configuration-snippet: " + strconv.Quote(text) }
	const (
		several = `proxy_redirect http://web/a /first; proxy_redirect http://web/ https://public.example/; proxy_redirect / "/a b/";
			proxy_cookie_domain .web a.example; proxy_cookie_domain shop.internal .b.example; proxy_cookie_domain a.example never;
			proxy_cookie_path /app/x /y; proxy_cookie_path /app ""; proxy_cookie_path /y /never;`
		allFlags   = "proxy_cookie_flags ~ secure samesite=lax;"
		namedFlags = "proxy_cookie_flags ID nosecure nohttponly nosamesite; proxy_cookie_flags b SameSite=None nosecure secure; proxy_cookie_flags ~.* httponly samesite=strict;"
		trick      = `proxy_cookie_path / "/; Secure; HttpOnly; SameSite=None";`
	)
	cases := []struct {
		name        string
		annotations []string
		// server and location have the directives that ingress-nginx writes.
		server, location string
	}{
		{
			name:        "annotations",
			annotations: []string{"proxy-redirect-from: 'http://web/'", "proxy-redirect-to: /", "proxy-cookie-domain: WEB public.example", "proxy-cookie-path: / /shop/"},
			location:    "proxy_cookie_domain WEB public.example; proxy_cookie_path / /shop/; proxy_redirect http://web/ /;",
		},
		{
			name:        "scheme",
			annotations: []string{"proxy-redirect-from: 'http://'", "proxy-redirect-to: 'https://'", "affinity: cookie"},
			location:    "proxy_redirect http:// https://;",
		},
		{
			name:        "disabled",
			annotations: []string{"proxy-redirect-from: 'off'", "proxy-redirect-to: /", "proxy-cookie-domain: 'off'", "proxy-cookie-path: 'off'"},
			location:    "proxy_cookie_domain off; proxy_cookie_path off; proxy_redirect off;",
		},
		{name: "default", annotations: []string{"proxy-redirect-from: default", "proxy-redirect-to: /x"}, location: "proxy_redirect default;"},
		{name: "several", annotations: []string{snippet(several)}, location: several},
		{
			name: "order",
			annotations: []string{
				"proxy-redirect-from: 'http://'", "proxy-redirect-to: 'https://'", "proxy-cookie-path: /app /a",
				snippet("proxy_redirect http://web/a /b; proxy_cookie_path / /b/;"),
			},
			location: "proxy_cookie_path /app /a; proxy_redirect http://web/a /b; proxy_cookie_path / /b/; proxy_redirect http:// https://;",
		},
		{name: "all-flags", annotations: []string{snippet(allFlags)}, location: allFlags},
		{name: "named-flags", annotations: []string{snippet(namedFlags)}, location: namedFlags},
		{name: "trick", annotations: []string{`proxy-cookie-path: '/ "/; Secure; HttpOnly; SameSite=None"'`}, location: trick},
		{name: "trick-and-flags", annotations: []string{snippet(trick + namedFlags)}, location: trick + namedFlags},
		{
			name: "server", annotations: []string{"server-snippet: " + strconv.Quote(allFlags+trick)},
			server: allFlags + trick, location: "proxy_cookie_path off;",
		},
	}

	cookies := []string{
		"id=1; Path=/", "b=2; domain=.Web; PATH=/app/x/z; secure; HTTPOnly; samesite=LAX", "Id=3; Secure; SameSite=None; HttpOnly; Max-Age=1",
		"c=path=/; Domain=shop.internal; Expires=Wed, 21 Oct 2037 07:28:00 GMT", "idle=secure; Domain=web.example; Path=/App; X-Path=/; Secured",
		"nameless; Path=/; Domain=web", `d=<p/>/x|\1%[src]; Path=/app; SameSite`, "<fe>;Secure|e=; Domain=sub.web; Path=",
	}
	urls := []string{"http://web/", "http://web/a?b=http://web/", "http://web//other.example", "HTTP://WEB/a", "/relative", "https://other.example/http://web/", `replaced|/\1<r>`}

	port := startLogin(t, respondWithQuery)
	objects := podsYAML("web", port)
	var servers []string
	for _, tc := range cases {
		objects += strings.Replace(withPath("/", annotatedYAML("/"+tc.name, tc.annotations...)), "shop.example", tc.name+".example", 1)
		servers = append(servers, fmt.Sprintf("server_name %s.example; port_in_redirect off; %s location / { proxy_pass http://127.0.0.1:%d; %s }", tc.name, tc.server, port, tc.location))
	}

	both := nginxComparison{nginxPort: startNginx(t, servers...), haproxy: serveOnTCP(t, objects, unchanged), ignoreBody: true}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			host := tc.name + ".example:8080"
			both.headers = []string{"Location", "Refresh"}
			for _, target := range urls {
				both.same(t, "GET", host, "/?"+url.Values{"Location": {target}, "Refresh": {"5; URL=" + target}}.Encode())
			}
			both.same(t, "GET", host, "/?Refresh=5")

			if !slices.Contains(tc.annotations, "affinity: cookie") {
				both.headers = []string{"Set-Cookie"}
				got := both.same(t, "GET", host, "/?"+url.Values{"Set-Cookie": cookies}.Encode())
				if len(got.Header["Set-Cookie"]) != len(cookies) {
					t.Errorf("cookies = %q, want %d", got.Header["Set-Cookie"], len(cookies))
				}
			}
		})
	}
}

func TestResponseRewrites_ChangeOnlyTheApplicationsHeaders(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondWithQuery) +
		annotatedYAML("/sticky", "affinity: cookie", "configuration-snippet: 'proxy_cookie_flags ~ nohttponly secure;'") +
		annotatedYAML("/own", "proxy-cookie-path: / /own/", "proxy-cookie-domain: web own.example", "configuration-snippet: 'proxy_cookie_domain web own.example;'") +
		withPath("/", strings.Replace(annotatedYAML("/any", "proxy-redirect-from: 'http://web/'", "proxy-redirect-to: /"), "shop.example", "*.example", 1))
	address := serveOnTCP(t, objects, withDefaults(t,
		"annotations: {proxy-cookie-domain: web shop.example, proxy-cookie-path: / /fleet/}, locked: [proxy-cookie-domain]", `listeners.trustedProxies: ["127.0.0.1"]`))

	query := "?" + url.Values{"Set-Cookie": {"id=1; Domain=web; Path=/"}, "Location": {"http://web/a"}}.Encode()
	for path, want := range map[string]string{
		"/":       "id=1; Domain=shop.example; Path=/fleet/",
		"/own":    "id=1; Domain=shop.example; Path=/own/",
		"/sticky": "id=1; Domain=shop.example; Path=/fleet/; Secure",
	} {
		got := getFrom(t, "127.0.0.1", address, path+query).header["Set-Cookie"]
		if len(got) == 0 || got[0] != want {
			t.Errorf("%s: cookies = %q, want %q first", path, got, want)
		}
		if path == "/sticky" && (len(got) != 2 || !strings.HasSuffix(got[1], "; Path=/sticky; HttpOnly")) {
			t.Errorf("cookies = %q, want an unchanged cookie for affinity", got)
		}
	}

	connection := dialTCP(t, "", address)
	defer connection.Close()
	got := exchange(t, connection, "GET /"+query+" HTTP/1.1", "Host: a~b.example", "X-Forwarded-Proto: https")
	if diff := cmp.Diff([]string{"https://ab.example/a"}, got.header["Location"]); diff != "" {
		t.Errorf("Location for an unusual host behind a trusted proxy, status %d (-want +got):\n%s", got.status, diff)
	}
}

func TestResponseRewrites_AreReportedWithAnEarlierTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	objects := servingYAML(8000, "{addresses: [192.0.2.1]}") + annotatedYAML("/annotated", "proxy-cookie-path: / /a/", "enable-access-log: 'false'") +
		annotatedYAML("/snippet", "configuration-snippet: 'proxy_cookie_flags ~ secure;'")
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.Ingress = nil
		delete(template.Spec.TemplateSnippets, "holdfast.responseRewrites")
		config := &template.Spec.HAProxyConfig
		config.Template = strings.Replace(config.Template, `(include "holdfast.responseRewrites" $)`, "", 1)
	}, objects)

	var got []string
	for _, p := range out.Problems {
		if p.Kind == "Ingress" {
			got = append(got, p.Name+" "+string(p.Reason))
		}
	}
	slices.Sort(got)
	want := []string{"annotated AnnotationNotApplied", "annotated AnnotationNotApplied", "snippet AnnotationInvalid"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}

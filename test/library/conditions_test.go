package library

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_ConditionsActLikeNginx(t *testing.T) {
	effort.SkipIfShort(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Served", r.Host+" "+r.RequestURI)
	}))
	defer app.Close()

	// HOST stands for the first name of each site.
	snippets := []string{
		"limit_except GET { deny all; }",
		"limit_except post PUT { deny all; } rewrite ^/old/(.*) /new/$1 permanent; rewrite ^/api/(.*) /$1 break;",
		"if ($request_method !~ ^(GET|HEAD|POST)$ ) { return 405; }",
		`if ( $request_method = "DELETE" ) { return 403; } rewrite ^/old/a /x redirect; if ($request_method != GET) { return 410; }`,
		"if ($request_method ~* ^(put|delete)$) { return 403; }",
		"if ($host = 'HOST') { return 301 https://new.example$request_uri; }",
		"if ($host != HOST) { rewrite ^ https://HOST$request_uri? permanent; }",
		`if ($host ~ "^www\.[^.]+$") { rewrite ^/old/(.*)$ https://HOST/$1 redirect; return 404; }`,
		"if ($host !~* ^WWW) { return 200 bare; }",
		"if ($http_host = HOST:8080) { return 302 /port; }",
		`if ($http_host !~ "^(www\.)?HOST$") { return 404; }`,
		"if ($scheme = http) { return 301 https://$host$request_uri; }",
		"if ($scheme != http) { return 403; }",
		`if ($https = "") { return 308 https://$host$request_uri; }`,
		"if ($https != on) { return 403; }",
		"if ($https) { return 403; } if ($https = off) { return 404; }",
		"if ($uri = /admin) { return 403; }",
		"if ($uri != /) { return 302 /; }",
		"if ($uri ~ ^/old/(.*)) { return 301 /new/$1; }",
		`if ($uri ~* "\.(php|env)$") { return 404; }`,
		"if ($uri !~ ^/(api|old)/) { return 403; }",
		"if ($request_uri = /) { return 302 /?lang=en; }",
		"if ($request_uri != /admin) { return 403; }",
		`if ($request_uri ~* "^/admin") { return 403; }`,
		"if ($request_uri ~ ^/old/(.*)$) { return 301 https://new.example/$1; }",
		"if ($request_uri !~* ^/API) { rewrite ^/(.*) /api/$1 redirect; }",
	}

	var site regexSite
	var servers, hosts []string
	for n, snippet := range snippets {
		for _, kind := range []string{"location", "server"} {
			if kind == "server" && strings.HasPrefix(snippet, "limit_except") {
				continue
			}

			host := fmt.Sprint(kind, n)
			text := strings.ReplaceAll(snippet, "HOST", host)
			annotation, ofLocation, ofServer := inLocation(text), text, ""
			if kind == "server" {
				annotation, ofLocation, ofServer = inServer(text), "", text
			}

			for _, name := range []string{host, "www." + host} {
				site.count = 0 // it is a day of the month
				object := strings.ReplaceAll(name, ".", "-")
				site.add(fmt.Sprintf("shop/%s %s/", object, name), annotation)
				site.add(fmt.Sprintf("shop/%s-other %s/other", object, name))
				pass := func(suffix string) string {
					return fmt.Sprintf("proxy_set_header Host %s%s; proxy_pass %s;", object, suffix, app.URL)
				}
				servers = append(servers, fmt.Sprintf("server_name %s; port_in_redirect off; %s location /other/ { %s } location / { %s %s }",
					name, ofServer, pass("-other"), ofLocation, pass("")))
				hosts = append(hosts, name)
			}
		}
	}

	c := nginxComparison{
		nginxPort: startNginx(t, servers...),
		haproxy:   serveOnTCP(t, servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}")+site.objects, withSetting(`accessLog.enabled: false`)),
		headers:   []string{"Location", "Served"}, ignoreBody: true,
	}
	for _, host := range hosts {
		for _, target := range []string{"/", "/?lang=en", "/admin", "/admin?a", "/api/a", "/old/a?b=c", "/i.php", "/other/a"} {
			c.same(t, "GET", host, target)
		}
		for _, method := range []string{"HEAD", "POST", "DELETE", "OPTIONS"} {
			c.same(t, method, host, "/old/a")
			c.same(t, method, host, "/api/a")
			c.same(t, method, host, "/other/a")
		}
	}
	c.headers = nil // a redirect to a path keeps the port, unlike in nginx
	c.same(t, "GET", "server9:8080", "/")
	c.same(t, "GET", "server10:8080", "/")
}

func TestIngressLibrary_ConditionsProtect(t *testing.T) {
	effort.SkipIfShort(t)
	const readOnly, noDelete = "limit_except GET { deny all; }", "if ($request_method = DELETE) { return 405 'read only'; }"
	var s regexSite
	s.add("shop/a a/")
	s.add("shop/a-data a/data", inLocation(readOnly))
	s.add("shop/a-strip a/strip/(.*)", "rewrite-target: /$1")
	s.add("shop/b b/", inServer(noDelete+"if ($uri = /admin) { return 403; } if ($request_uri ~ ^/git$) { return 404; }"))
	s.add("shop/b-office b/office", onlyOthers)
	s.add("shop/c c/", inServer("if ($http_host = c) { return 403; }"))
	s.add("shop/c-solver c" + someChallenge)
	s.add("shop/d d/app/(.*)", "rewrite-target: /$1", inLocation(readOnly))
	s.add("shop/e e/", "enable-cors: 'true'", inLocation("if ($request_method != GET) { return 405; }"))
	s.add("shop/f f/", inServer("if ($https != on) { return 403; }"))
	s.add("shop/g g/")
	s.add("shop/h h/", inLocation("if ($uri != /health) { return 404; }"))
	s.add("shop/g-waits g/waits", "auth-type: basic", "auth-secret: missing", inServer("if ($host = old) { return 301 /; }"))
	s.add("shop/shared shared/")
	s.add("shop/shared-solver shared" + someChallenge)
	s.add("guest/moved shared/moved", inLocation("if ($request_method = GET) { return 301 /new; }"))
	s.add("guest/limited shared/limited", inLocation(readOnly))
	s.add("guest/owner other/")
	s.add("shop/hostile other/x", inServer("if ($host = other) { return 301 https://thief.example; }"))

	app := startApp(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) })
	objects := app + strings.ReplaceAll("---\n"+app, "shop", "guest") + s.objects
	address := serveOnTCP(t, objects, withSetting(`tenants.sharedHosts: [shared, other]`, `listeners.trustedProxies: [127.0.0.0/8]`, `accessLog.enabled: false`))
	for _, tc := range []struct {
		name, request, header string
		status                int
		body                  string
	}{
		{name: "listed method", request: "GET a/data/1", status: 200},
		{name: "other method", request: "PUT a/data/1", status: 403},
		{name: "listed method in lower case", request: "get a/data/1", status: 403},
		{name: "overlong method", request: strings.Repeat("A", 300) + " a/data/1", status: 403},
		{name: "open sibling", request: "PUT a/other", status: 200},
		{name: "other letter case", request: "PUT a/DATA/1", status: 403},
		{name: "escaped path", request: "PUT a/%64ata/1", status: 403},
		{name: "through a rewrite", request: "PUT a/strip/data/1", status: 403},
		{name: "named method", request: "DELETE b/x", status: 405, body: "read only"},
		{name: "named method in lower case", request: "delete b/x", status: 405},
		{name: "rare method without an access log", request: "PROPFIND b/x", status: 200},
		{name: "named method on a sibling", request: "DELETE b/office", status: 405},
		{name: "sibling keeps its protection", request: "GET b/office", status: 403},
		{name: "path in another case with a slash", request: "GET b/ADMIN/", status: 403},
		{name: "longer path", request: "GET b/admin/x", status: 200},
		{name: "escaped path with a query", request: "GET b/%67it?a", status: 404},
		{name: "path parameters stay usable", request: "GET b/x;id=1", status: 200},
		{name: "only exception", request: "GET h/health", status: 200},
		{name: "exception with a newline", request: "GET h/health%0A", status: 404},
		{name: "exception in another case", request: "GET h/HEALTH", status: 404},
		{name: "host with a port", request: "GET C.:80/", status: 403},
		{name: "challenge", request: "GET c" + someChallenge, status: 200},
		{name: "rewrite keeps parameters", request: "GET d/app/x;id=1", status: 200, body: "/x;id=1"},
		{name: "rewrite with another method", request: "POST d/app/x", status: 403},
		{name: "preflight", request: "OPTIONS e/", header: "Origin: https://a.example", status: 204},
		{name: "method beside preflights", request: "PUT e/", status: 405},
		{name: "plain HTTP", request: "GET f/", status: 403},
		{name: "HTTPS at a trusted proxy", request: "GET f/", header: "X-Forwarded-Proto: https", status: 200},
		{name: "sibling of a suspended redirect", request: "GET g/", status: 200},
		{name: "guest's redirect", request: "GET shared/moved", status: 301},
		{name: "beside a guest's redirect", request: "POST shared/moved", status: 200},
		{name: "guest's refusal closes its path", request: "GET shared/limited", status: 403},
		{name: "owner of a shared host", request: "PUT shared/x", status: 200},
		{name: "challenge on a shared host", request: "GET shared" + someChallenge, status: 200},
		{name: "beside a guest's server-snippet", request: "GET other/", status: 200},
	} {
		method, target, _ := strings.Cut(tc.request, " ")
		host, path, _ := strings.Cut(target, "/")
		lines := []string{method + " /" + path + " HTTP/1.1", "Host: " + host}
		if tc.header != "" {
			lines = append(lines, tc.header)
		}

		if r := exchange(t, dialTCP(t, "", address), lines...); r.status != tc.status || tc.body != "" && r.body != tc.body {
			t.Errorf("%s: got %d %q, want %d %q", tc.name, r.status, r.body, tc.status, tc.body)
		}
	}
}

func TestAccess_ConditionalRedirectOpensNoSibling(t *testing.T) {
	redirect := hideSemicolons(inServer("if ($scheme = http) { return 301 https://$host; }"))
	out := renderObjects(t, namedServiceYAML("web")+accessYAML("site", "a.example", "/", redirect)+accessYAML("staff", "a.example", "/admin", fromOffice))
	for _, e := range loadView(t, out).Entries(liveAfter(out, out)) {
		if e.Object.Name == "staff" && string(e.Status.Access) == access.Restricted.String() {
			return
		}
	}
	t.Error("the Ingress staff is not Restricted")
}

func TestIngressLibrary_TemplateWithoutRequestTestsClosesConditions(t *testing.T) {
	earlierCopy := func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.Ingress = nil
		delete(template.Spec.TemplateSnippets, rows.RequestTestsSnippet)
		template.Spec.TemplateSnippets["scanPaths"] = v1alpha1.Template{Template: "acl scan_paths always_true"}
	}

	objects := namedServiceYAML("web") + accessYAML("site", "a.example", "/", hideSemicolons(inLocation("if ($scheme = http) { return 301 https://$host; }")))
	out := renderEdited(t, earlierCopy, objects)
	if got := accessOf(access.New(out.Plan.Maps), "a.example", "/"); got.Level != access.None {
		t.Errorf("access = %s, want None", got)
	}
}

package library

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func inServer(text string) string   { return fmt.Sprintf("server-snippet: %q", text) }
func inLocation(text string) string { return fmt.Sprintf("configuration-snippet: %q", text) }

func TestIngressLibrary_SnippetRules(t *testing.T) {
	var s regexSite
	s.add("shop/a a/", inServer(`location /x { deny all; } location ~ /\. { return 404; } location ~* \.php$ { return 410; } location = /o { return 301 /n; }`))
	s.add("shop/a2 a/x/open")
	s.add("shop/acme a/.well-known/acme-challenge/t")
	s.add("shop/b b/", inLocation(`rewrite ^/old/(.*)$ /$1 break; rewrite ^(/d)$ $1/ redirect;`))
	s.add("shop/b2 b/old/own")
	s.add("shop/b3 b/admin", fromOffice, inLocation(`rewrite ^/admin/r /r break; rewrite ^ /x permanent;`))
	s.add("shop/c c/", inServer("allow 127.0.0.0/8; deny all;"))
	s.add("shop/c2 c/unlisted")
	s.add("shop/c3 c/denied", inServer("allow 127.0.0.0/8; deny all;"), inLocation("deny 127.0.0.1; allow all;"))
	s.add("guest/thief b/t", inServer("return 301 https://thief.test;"))
	s.add("shop/s shared/s")
	s.add("guest/s shared/", inLocation("rewrite ^ https://new.test$request_uri? permanent;"))
	s.add("shop/d d/p/(.*)", useRegex, "permanent-redirect: 'https://new.test/$1'")
	s.add("shop/d2 d/r/(.*)", "rewrite-target: 'https://$host/new/$1'")
	s.add("shop/d3 d/s/(.*)", useRegex, inLocation("return 308 /$1$is_args$args;"))
	var slow string
	for n := range 40 {
		slow += fmt.Sprintf("location ~ /.*/%d$ { deny all; }", n)
	}
	s.add("shop/slow slow/", inServer(slow))
	for host, annotation := range map[string]string{"e": "temporal-redirect: 'https://new.test'", "f": inServer("return 301 https://new.test$request_uri;")} {
		s.objects += hostOnlyYAML(host, annotation)
	}
	s.expect(t, map[string]string{
		"a/": "a /", "a/X": "a /X", "a/x": "403", "a/xy": "403", "a//%78/": "403", "a/x/..;/y": "400", "a/o?q": "301 http://a/n",
		"a/x/open": "a2 /x/open", "a/x/opened": "403", "a/x/OPEN": "403", "a/x/open;a": "400", "a/x/open/.env": "404",
		"a/i.PHP": "410", "a/i;.php": "400", "a/i.php%0a": "400", "a/.well-known/acme-challenge/t": "a /.well-known/acme-challenge/t",
		"b/old/a%20b?q": "b /a%20b?q", "b/old/own": "b2 /old/own", "b/d?q": "302 http://b/d/?q", "b/t": "b /t",
		"b/old/admin": "403", "b/old/r": "403", "b/admin/r": "403", "b/admin": "403",
		"c/": "c /", "c/unlisted": "403", "c/denied": "403", "shared/s": "s /s", "shared/x?q": "301 https://new.test/x?q",
		"d/p/a?q": "301 https://new.test/a", "d/r/a?q": "302 https://d/new/a?q", "d/s/a%0d?q": "308 http://d/a%0D?q",
		"e/x": "302 https://new.test", "f/x?q": "301 https://new.test/x?q", "slow/a/39": "403",
	})
}

// Add what this test finds to TestIngressLibrary_SnippetRules. docs/reference/snippets.md lists the differences.
func TestIngressLibrary_RealServersRunSnippetsAlike(t *testing.T) {
	effort.SkipIfShort(t)
	const hosts, maxFindings = 120, 10
	if *realServersFor == 0 {
		t.Skip("run make test-haproxy")
	}
	random := rand.New(rand.NewPCG(*realServersSeed, 0))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	some := func(limit int, words ...string) (text string) {
		for _, at := range random.Perm(len(words))[:random.IntN(limit+1)] {
			text += words[at]
		}
		return text
	}
	redirects := []string{"rewrite ^(/a)$ $1/ redirect;", "rewrite (?i)/b/(.*) https://$host/n/$1? permanent;", "rewrite ^/(.*)/$ /$1?k=v permanent;"}
	locations := func(matches ...string) string {
		for at := range matches {
			matches[at] = "location " + matches[at] + " {" + some(1, redirects...) + pick("deny all;", "deny all; return 404;", "return 307 /n$request_uri;", "return https://n.test/;") + "}"
		}
		return some(2, matches...)
	}
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %q %q", r.Host, r.URL.Path, r.URL.RawQuery)
	}))
	defer app.Close()

	var site regexSite
	var servers []string
	for n := range hosts {
		site.count = 0 // it is a day of the month
		var server, nested string
		if n%2 == 0 {
			server = some(1, redirects...) + locations("/a", "/a/b/", "^~ /b", "= /a/b", `~ \.php$`, "~* ^/(a|b)/[^/]+/a", `~ /\.`)
		} else {
			nested = locations("/a", "/a/b/", "= /b", `~* \.php$`, "~ ^/b/.+")
		}
		list := some(3, "allow 127.0.0.2;", "deny 127.0.0.3;", "allow 127.0.0.0/31;", "deny all;", "allow all;")
		own := some(2, append(redirects, "rewrite ^/a/(.*)$ /n/$1 break;", "rewrite /b /n?k=v break;", "return 410;", "return 302 https://n.test$request_uri;")...)
		if n%3 == 0 {
			server += list
		} else {
			own += list
		}
		site.add(fmt.Sprintf("shop/r%d h%[1]d/", n), inServer(server), inLocation(nested+own))
		site.add(fmt.Sprintf("shop/o%d h%[1]d/a/o", n), inServer(map[bool]string{true: list}[n%3 == 0]))
		// These are the locations that ingress-nginx generates.
		pass := func(name string) string {
			return fmt.Sprintf("proxy_set_header Host %s%d; proxy_pass %s;", name, n, app.URL)
		}
		servers = append(servers, fmt.Sprintf("server_name h%d; port_in_redirect off; %s location /a/o/ {%s} location = /a/o {%[3]s} location / {%s %s}", n, server, pass("o"), nested+own, pass("r")))
	}
	nginx := fmt.Sprint("127.0.0.1:", startNginx(t, servers...))
	haproxy := serveOnTCP(t, servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}")+site.objects, withSetting(`accessLog.enabled: false`))

	unusual := regexp.MustCompile(`[%;]|//|/\.\.?($|[/?])`)
	counts := map[string]int{}
	for end := time.Now().Add(*realServersFor / 4); time.Now().Before(end) && counts["wrong"] < maxFindings; {
		n := random.IntN(hosts)
		source := pick("127.0.0.1", "127.0.0.2", "127.0.0.3")
		path := pick("/", "/a", "/b", "/A", "/a/o", "/%61") + some(4, "/a", "/b", "/o", "/", "x", ".php", "/B", pick("/..", "/.", "/..;", "%2f", "/%2e%2e"), pick(";", ";x", "%0a", "%3b", "%20", "%2e"))
		path += pick("", "", "", "", "", "/..;/..;/x", ";.php", ".php%0a") + pick("", "?q=1")
		send := func(address string) (int, string) {
			connection := dialTCP(t, source, address)
			defer func() { _ = connection.Close() }()
			_ = connection.(*net.TCPConn).SetLinger(0) // frees the port at once
			r := exchange(t, connection, "GET "+path+" HTTP/1.1", fmt.Sprint("Host: h", n))
			if r.status != http.StatusOK {
				r.body = r.header.Get("Location")
			}
			return r.status, r.body
		}
		wantStatus, want := send(nginx)
		isDenied := wantStatus > http.StatusBadRequest
		switch status, got := send(haproxy); {
		case status == wantStatus && got == want:
			counts[fmt.Sprint("equal ", status)]++
		case status == http.StatusForbidden && wantStatus/100 == 3 && strings.Contains(servers[n], "deny"):
			counts["source list before redirect"]++
		case unusual.MatchString(path) && (status != http.StatusOK || !isDenied):
			counts["unusual spelling"]++
		default:
			counts["wrong"]++
			t.Errorf("%s from %s in %s:\n got %d %s\nwant %d %s", path, source, servers[n], status, got, wantStatus, want)
		}
	}
	t.Log(counts)
}

func TestIngressLibrary_SnippetsKeepCanariesAndLocks(t *testing.T) {
	effort.SkipIfShort(t)
	snippet := hideSemicolons(inLocation("allow all; rewrite ^/a/old /new break; rewrite ^/a/go / redirect;"))
	p := startAuthPod(t)
	p.edit = withDefaults(t, "annotations: {"+fromOffice+"}, locked: [allowlist-source-range], exemptPaths: [/a]")
	main := startApp(t, http.NotFound)
	p.Deploy(p.render(main + versionYAML(t, "next") + withSplit(accessYAML("a", "shop.example", "/a", snippet), 1)).Output)
	for request, want := range map[string]int{"1 /a": 200, "1 /a/old": 403, "1 /a/go": 403, "2 /a/old": 200, "2 /a/go": 302} {
		if got := exchange(t, p.connect("127.0.0."+request[:1]), "GET"+request[1:]+" HTTP/1.1", "Host: shop.example").status; got != want {
			t.Errorf("127.0.0.%s: status = %d, want %d", request, got, want)
		}
	}
}

func TestIngressLibrary_IgnoredDirectivesAndLegacyRewrite(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/a a/", inServer("server_tokens off; location /x { proxy_cache off; deny all; }"), inLocation("proxy_pass_header Server; proxy_cache_valid 200 1m;"))
	s.add("shop/b b/app", "ssl-redirect: 'false', ingress.kubernetes.io/rewrite-target: /")
	s.add("shop/c c/app", "ssl-redirect: 'false', ingress.kubernetes.io/rewrite-target: /x")
	s.expect(t, map[string]string{"a/": "a /", "a/x": "403", "b/app/x": "b /app/x", "c/app": "403"})
}

func TestIngressLibrary_RewriteToURLRedirectsHostWithoutPaths(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/own a/own")
	for host, target := range map[string]string{"a": "https://new.test/", "b": "https://new.test$request_uri", "c": "https://$host/n/$1?k=v", "d": "/path"} {
		s.objects += hostOnlyYAML(host, "rewrite-target: '"+target+"'")
	}
	s.expect(t, map[string]string{
		"a/": "302 https://new.test/", "a/x?q": "302 https://new.test/?q", "a/own": "own /own",
		"b/x?q": "302 https://new.test/x?q", "c/x?q": "302 https://c/n/?k=v", "d/": "404",
	})
}

func TestIngressLibrary_SnippetRedirectsKeepFragments(t *testing.T) {
	var s regexSite
	s.add("shop/a a/", inLocation("return 302 https://b.test/x#y; # comment"))
	s.add("shop/b b/", inServer("location = /o { return 301 /n#y; } rewrite ^/r https://b.test/#/z redirect;#deny all;"))
	s.add("shop/c c/", inLocation("add_header A b#c; deny all;"))
	s.expect(t, map[string]string{
		"a/?q": "302 https://b.test/x#y", "b/o": "301 http://b/n#y", "b/r": "302 https://b.test/#/z", "b/": "b /", "c/": "403",
	})
}

func TestIngressLibrary_ConfigurationSnippetAppliesToHostWithoutPaths(t *testing.T) {
	var s regexSite
	const everything = "rewrite ^/(.*)$ https://new.test/$1 redirect;"
	for host, snippet := range map[string]string{
		"all": everything, "paths": everything, "root": everything, "regex": everything,
		"some":     "rewrite ^/old https://new.test/ permanent;",
		"gone":     "return 410;",
		"forwards": "rewrite ^/a /b break; " + everything,
		"denied":   "deny all; " + everything,
	} {
		s.objects += hostOnlyYAML(host, inLocation(snippet))
	}
	s.add("shop/own paths/own")
	s.add("shop/admin paths/admin", onlyOthers)
	s.add("shop/acme paths" + someChallenge)
	s.add("shop/whole root/")
	s.add("shop/expression regex/a/.*", useRegex)
	s.add("shop/owner shared/o")
	s.objects += strings.Replace(hostOnlyYAML("shared", inLocation(everything)), "namespace: shop", "namespace: tenant", 1)
	s.expect(t, map[string]string{
		"all/x?q": "302 https://new.test/x?q", "some/old": "301 https://new.test/", "some/x": "404", "gone/": "410", "forwards/a": "404", "denied/": "403",
		"paths/x": "302 https://new.test/x", "paths/own": "own /own", "paths/admin": "403", "paths" + someChallenge: "paths " + someChallenge,
		"root/x": "whole /x", "regex/a/b": "expression /a/b", "regex/b": "302 https://new.test/b",
		"shared/o": "owner /o", "shared/x": "404", "shared" + someChallenge: "404",
	})
}

func TestIngressLibrary_IgnoresPassthroughAnnotation(t *testing.T) {
	var s regexSite
	s.add("shop/a a/", "ssl-passthrough: 'true'")
	s.add("shop/b b/", "ssl-passthrough: 'true'", onlyOthers)
	s.expect(t, map[string]string{"a/": "a /", "b/": "403"})
}

// hostOnlyYAML returns an Ingress whose rule has a host and no paths.
func hostOnlyYAML(host, annotation string) string {
	return fmt.Sprintf("\n---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: %s, annotations: {nginx.ingress.kubernetes.io/%s}},"+
		" spec: {ingressClassName: holdfast, rules: [{host: %[1]s}]}}\n", host, annotation)
}

package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_SnippetsReturnText(t *testing.T) {
	var s regexSite
	s.add("shop/a a/", inServer(`location /robots.txt { add_header Content-Type text/plain; return 200 "none"; } location = /empty { return 200; }
		location /office { allow 192.0.2.1; deny all; return 200 internal; } location ~ well-known { default_type text/plain; return 200 proof; }`))
	s.add("shop/solver a" + someChallenge)
	s.add("shop/b b/", inLocation("location /one { return 200 1; } return 200 rest;"))
	s.add("shop/b2 b/own")
	s.add("shop/b3 b/listed", onlyOthers, inLocation("return 200 internal;"))
	s.add("shop/s shared/")
	s.add("guest/s shared/g", inLocation("return 200 proof;"))
	s.add("guest/s2 shared/h", inServer("location /robots.txt { return 200 proof; }"))
	s.expect(t, map[string]string{
		"a/": "a /", "a/robots.txt": "none", "a/empty": "", "a/office": "403", "a/.well-known/security.txt": "proof",
		"a" + someChallenge: "a " + someChallenge, "a/.well-known/acme-challenge/other": "404", "b/.well-known/%61cme-challenge/other": "404",
		"b/one": "1", "b/x": "rest", "b/own": "b2 /own", "b/listed": "403", "shared/g": "403", "shared/robots.txt": "s /robots.txt",
	})
}

func TestIngressLibrary_SnippetTextIsLiteralAndFollowsAuthentication(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	app := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	p.deploy(app)
	for _, text := range []string{" %[env(HOME)] %ci \\1 \"|,auth,> # <no value>\r\n\n\tgröße\n", "", strings.Repeat("x", 1024)} {
		snippet := inLocation(fmt.Sprintf("add_header Content-Type text/html; location /app/text { return 200 %q; }", text))
		if p.deploy(app + annotatedYAML("/app", "auth-url: 'http://web/check'", snippet)) {
			t.Errorf("the text %.20q caused a reload", text)
		}
		p.expect(authCase{name: "without a login", path: "/app/text", status: http.StatusUnauthorized})
		got := exchange(t, p.connect("127.0.0.1"), "GET /app/text HTTP/1.1", "Host: shop.example", "Cookie: a=b")
		if got.status != http.StatusOK || got.body != text || fmt.Sprint(got.header["Content-Type"]) != "[text/plain; charset=utf-8]" {
			t.Errorf("response = %d %v %q, want %q as plain text", got.status, got.header, got.body, text)
		}
	}
}

func TestView_ListsSnippetText(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderObjects(t, servingYAML(80, "")+hostOnlyYAML("a", inServer("return 200 text;")))
	s := loadView(t, out).Entries(liveAfter(out, out))[0].Status
	if len(s.Routes) != 1 || s.Routes[0].Action != "Respond" || s.Access != "Public" {
		t.Errorf("status = %+v, want one public route with the action Respond", s)
	}
}

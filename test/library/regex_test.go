package library

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// regexSite builds Ingresses, each of which sends its own name to the application as the host.
// An ACME challenge skips that annotation, and keeps the host of its request.
type regexSite struct {
	objects string
	count   int
}

// add takes "NAMESPACE/NAME HOST/PATH", and the annotations as for annotatedYAML.
func (s *regexSite) add(route string, annotations ...string) {
	object, target, _ := strings.Cut(route, " ")
	namespace, name, _ := strings.Cut(object, "/")
	host, path, _ := strings.Cut(target, "/")
	entries := strings.Join(append([]string{"a: b", "upstream-vhost: $ingress_name"}, annotations...), ", nginx.ingress.kubernetes.io/")
	s.count++
	s.objects += strings.Replace(ingressYAML(s.count, namespace, name, host, pathToWeb("'/"+path+"'")+"}"), "metadata: {", "metadata: {annotations: {"+entries+"}, ", 1)
}

// expect maps host and path to what the application receives, or to the status and the location.
func (s *regexSite) expect(t *testing.T, want map[string]string) {
	t.Helper()
	app := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Host+" "+r.RequestURI+" "+r.Header.Get("X-Forwarded-Prefix"))
	})
	address := serveOnTCP(t, app+strings.ReplaceAll("---\n"+app, "shop", "guest")+s.objects, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `tenants.sharedHosts: ["shared"]`)
		rendertest.SetSettings(template, `accessLog.enabled: false`)
	})
	for target, want := range want {
		host, path, _ := strings.Cut(target, "/")
		connection := dialTCP(t, "", address)
		r := exchange(t, connection, "GET /"+path+" HTTP/1.1", "Host: "+host)
		_ = connection.Close()
		if r.status != http.StatusOK {
			r.body = fmt.Sprint(r.status, " ", r.header.Get("Location"))
		}
		if got := strings.TrimSpace(r.body); got != want {
			t.Errorf("%.80s: got %.80q, want %.80q", target, got, want)
		}
	}
}

const (
	useRegex      = "use-regex: 'true'"
	onlyOthers    = "allowlist-source-range: 192.0.2.0/24"
	someChallenge = "/.well-known/acme-challenge/t"
)

func TestIngressLibrary_RegexPrecedence(t *testing.T) {
	var s regexSite
	s.add("shop/root a/")
	s.add("shop/plain a/foo/bar")
	s.add("shop/hidden a/foo/bar/bar")
	s.add("shop/three a/foo/bar/[a-z0-9]{3}", useRegex)
	s.add("shop/short a/foo/.+", useRegex)
	s.add("shop/not a/n/(?!api)[^x]", useRegex)
	s.add("shop/text a/größe @", useRegex)
	s.add("shop/all b/?(.*)(a-very-long-expression-that-matches-everything)?|/steal", useRegex)
	s.add("shop/solver b"+someChallenge, "rewrite-target: /x")
	s.add("shop/owner shared/")
	s.add("shop/cart shared/cart")
	s.add("guest/greedy shared/(.*)(padding)?", useRegex)
	s.add("guest/below shared/cart/.*(padding)?", useRegex)
	s.add("guest/acme shared/[.]well-known/.*", useRegex)
	s.add("guest/own shared/guest(/|$)(.*)", "rewrite-target: /$2")
	s.expect(t, map[string]string{
		"a/": "root /", "a/foo/bar/bar": "three /foo/bar/bar", "a/FOO/Bar/ABCD": "three /FOO/Bar/ABCD", "a/foo/bar/x": "plain /foo/bar/x",
		"a/Foo/bar": "plain /Foo/bar", "a/foo/x": "short /foo/x", "a/x/foo/x": "root /x/foo/x", "a/%zz%00%0a": "400",
		"a/n/web": "not /n/web", "a/n/API": "root /n/API", "a/n/X": "root /n/X", "a/gr%c3%b6%C3%9Fe%20%40": "text /gr%c3%b6%C3%9Fe%20%40",
		"a/steal": "root /steal", "b.example/steal": "404", "b/x": "all /x", "b" + someChallenge: "b " + someChallenge,
		"shared/x": "owner /x", "shared/cart/x": "cart /cart/x", "shared/CART": "owner /CART", "shared/guest/x": "own /x",
		"shared" + someChallenge: "owner " + someChallenge,
	})
}

func TestIngressLibrary_GuestGetsNoChallenges(t *testing.T) {
	effort.SkipIfShort(t)
	const solved = someChallenge + "2"
	for _, path := range []string{"/", "/.well-known"} {
		t.Run(path, func(t *testing.T) {
			var s regexSite
			s.add("shop/owner shared/owner")
			s.add("shop/solver shared" + solved)
			s.add("guest/app shared" + path)
			s.add("guest/expression shared/x/.+", useRegex)
			s.expect(t, map[string]string{
				"shared" + someChallenge: "403", "shared" + solved: "shared " + solved,
				"shared/.well-known/acme": "app /.well-known/acme", "shared/x/y": "expression /x/y",
			})
		})
	}
}

func TestIngressLibrary_Rewrites(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/same a/", "rewrite-target: /", "x-forwarded-prefix: /fixed")
	s.add("shop/strip a/app(/|$)(.*)", "rewrite-target: /$2")
	s.add("shop/whole a/old", "rewrite-target: /new$3")
	s.add("shop/query a/(en|de)/item/([0-9]+)(x)?", "rewrite-target: '/i.php?id=$2$3'", "x-forwarded-prefix: /$1")
	s.add("shop/drop a/drop(.*)", "rewrite-target: '$1?'")
	s.add("shop/moved a/moved(.*)", "rewrite-target: 'https://b.example$1'")
	s.add("shop/static a/static(.*)", "rewrite-target: /files/$1")
	s.add("shop/huge a/huge/(.*)", "rewrite-target: /"+strings.Repeat("$1", 20))
	long := strings.Repeat("x", 6000)
	s.expect(t, map[string]string{
		"a/x/y": "same /x/y /fixed", "a/app": "strip /", "a/APP/X/?q=%2f&r": "strip /X/?q=%2f&r", "a/apple": "same /apple /fixed",
		"a/app/a%20b%3F%23%25%c3%a9%0d%3B,(@)": "strip /a%20b%3F%23%25%C3%A9%0D%3B,(@)", "a/app/%252e%252e/x": "strip /%252e%252e/x",
		"a/app/x;jsessionid=1": "strip /x;jsessionid=1", "a/app;v=1/x": "strip /x", "a/app/a%3Eb%7Cc": "strip /a%3Eb%7Cc", `a/app/\1`: `strip /\1`,
		"a/app/a%0ab": "400", "a/app/a%00": "400", "a/app/" + long: "strip /" + long, "a/huge/" + long: "414",
		"a/old/x?q": "whole /new?q", "a/de/item/12?a=b": "query /i.php?id=12&a=b /de", "a/en/item/1": "query /i.php?id=1 /en", "a/drop?q": "drop /",
		"a/moved/x?q": "302 https://b.example/x?q", "a/moved.evil.example": "302 https://b.example/.evil.example",
		"a/static../secret": "400", "a/static%2e%2e": "400", "a/static..%5csecret": "400", "a/static..;/secret": "400",
	})
}

func TestIngressLibrary_RewritesKeepEscapes(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/find a/s/(.*)", "rewrite-target: '/find?role=guest&q=$1'")
	s.add("shop/both a/b/([^/]*)/(.*)", "rewrite-target: '/$1?$1+$2&'", "x-forwarded-prefix: /$2")
	s.add("shop/moved a/m/(.*)", "rewrite-target: 'https://b.example/?q=$1'")
	s.add("shop/path a/p/(.*)", "rewrite-target: /$1")
	const find = "find /find?role=guest&q="
	// The escaped form of this text does not fit into a buffer.
	long := strings.Repeat("!", 12000)
	s.expect(t, map[string]string{
		"a/s/a%26role=admin": find + "a%26role=admin", "a/s/%2B%3B%23%3F%20%2526%3D": find + "%2B%3B%23%3F%20%2526=", "a/s/c++": find + "c%2B%2B",
		"a/s/%61&b": find + "a%26b", "a/s/a&b": find + "a&b", "a/s/%250A%26": find + "%250A%26", "a/s/a?b?&c&": find + "a&b?&c&",
		"a/b/%26/%2B": "both /&?%26+%2B& /+", "a/m/a%26b": "302 https://b.example/?q=a%26b",
		"a/s/%26" + long: "414", "a/s/+" + long: "414", "a/p/a%3Fb%3F%3F1%3F" + long: "414",
	})
}

func TestIngressLibrary_RegexCannotBypassProtection(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/root a/")
	s.add("shop/admin a/admin", onlyOthers)
	s.add("shop/health a/admin/health")
	s.add("shop/app a/app(/|$)(.*)", "rewrite-target: /$2")
	s.add("shop/inner a/app/keys", onlyOthers)
	s.add("shop/logo a/logo/(.*)", "rewrite-target: /admin/logo/$1")
	s.add("shop/costly a/c/.*/x/.*[.]key$", useRegex, onlyOthers)
	s.add("shop/class a/u/[a-z@]+/key", useRegex, onlyOthers)
	s.add("shop/closed a/v[0-9]/key", useRegex, "denylist-source-range: x")
	s.add("shop/unsupported a/app/g/(a+)+", useRegex, onlyOthers)
	s.add("shop/either a/(metrics|debug)", useRegex, onlyOthers)
	s.add("shop/loose b/app/?(.*)", "rewrite-target: /$1")
	s.add("shop/strict b/app/(admin.*)", "rewrite-target: /$1", onlyOthers)
	s.add("shop/allowed b/ok/(mine.*)", "rewrite-target: /$1", "allowlist-source-range: 127.0.0.1")
	s.add("shop/files shared/files")
	s.add("shop/keys shared/.*[.]secret", useRegex, onlyOthers)
	s.expect(t, map[string]string{
		"a/ADMIN": "403", "a/admin/health": "health /admin/health", "a/admin/HEALTH": "403",
		"a/app/x": "app /x", "a/app/keys": "403", "a/APP/keys": "403", "a/app/administrator": "app /administrator",
		"a/app/admin": "403", "a/app/%41dmin/x": "403", "a/app/admin;x": "403", "a/app/admin%3Bx": "403", "a/app/;x/admin": "403", "a/logo/a": "logo /admin/logo/a",
		"a/c/a/x/b.key": "403", "a/c/a/x/%0a%0d.key": "403", "a/c/a": "root /c/a", "a/c/" + strings.Repeat("x/", 3000) + "b.key": "414",
		"a/u/a%40b/key": "403", "a/V1/key": "403", "a/v1/other": "root /v1/other", "a/app/G/aa": "403",
		"a/app/debug/x": "403", "b/app/admin": "403", "b/appadmin": "403", "b/app./admin": "400", "b/ok/mine": "allowed /mine",
		"shared/files/a.secret": "403",
	})
}

func TestIngressLibrary_StringPrefixes(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/app plain/app")
	s.add("shop/slash plain/dir/")
	s.add("shop/solver plain" + someChallenge)
	s.add("guest/guest shared/c")
	s.objects = strings.ReplaceAll(s.objects, "pathType: Prefix", "pathType: ImplementationSpecific")
	s.add("shop/segments plain/apps")
	s.add("shop/root a/")
	s.add("shop/docs a/docs")
	s.add("shop/versions a/docs-v[0-9]", useRegex)
	s.add("shop/owner shared/")
	s.add("shop/cart shared/shop")
	s.add("guest/other shared/x.*", useRegex)
	s.add("guest/intruder plain/x.*", useRegex)
	s.expect(t, map[string]string{
		"plain/apple": "app /apple", "plain/APPLE": "404", "plain/apps/x": "segments /apps/x", "plain/appsx": "app /appsx", "plain/dirx": "404",
		"plain" + someChallenge + "x": "404", "a/DOCS.html": "docs /DOCS.html", "a/docs-v1": "versions /docs-v1", "a/doc": "root /doc",
		"shared/cart": "owner /cart", "shared/shopping": "owner /shopping",
	})
}

func TestIngressLibrary_StringPrefixesOpenNoProtectedPath(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/root below/", onlyOthers)
	s.add("shop/admin beside/pub-admin", onlyOthers)
	s.add("shop/keys regex/p.b", useRegex, onlyOthers)
	s.add("shop/inner above/pub/admin", onlyOthers)
	s.objects = strings.ReplaceAll(s.objects, "name: web", "name: private")
	for _, host := range []string{"below", "beside", "regex", "above"} {
		s.add("shop/" + host + " " + host + "/pub")
	}
	s.add("guest/all internal/", onlyOthers)
	s.add("guest/hook external/hook")
	s.objects = strings.ReplaceAll(s.objects, "pathType: Prefix", "pathType: ImplementationSpecific")
	s.expect(t, map[string]string{
		"below/pub": "below /pub", "below/publish": "403", "beside/pub-ADMIN": "404", "regex/publish": "403",
		"above/publish": "above /publish", "above/pub/admin": "403", "external/hook": "hook /hook", "external/hooks": "404",
	})
}

package library

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_RefusalsSpareOnlyChallenges(t *testing.T) {
	const acme = "/.well-known/acme-challenge/"
	var s regexSite
	s.add("shop/site a/", inServer(`location ~ \.php$ { return 410; }`))
	s.add("shop/one a" + acme + "t")
	s.add("shop/b b/", inServer(`location ~ /\. { return 410; }`))
	s.add("shop/all b" + acme)
	s.expect(t, map[string]string{
		"a" + acme + "t": "a " + acme + "t", "a" + acme + "t/x": "a " + acme + "t/x", "a" + acme + "t/x.php": "410",
		"b" + acme + "T-_1": "all " + acme + "T-_1", "b" + acme + ".env": "410",
	})
}

func TestIngressLibrary_UnusableRedirectClosesOnlyItsIngress(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/a a/", "permanent-redirect: 'HTTPS://new.test/$1'")
	s.add("shop/b b/(.*)", useRegex, inLocation("return 301 Https://new.test/$1;"))
	s.add("shop/c c/", inServer("return HTTP://$1;"))
	s.add("guest/d d/")
	s.expect(t, map[string]string{"a/": "403", "b/x": "403", "c/": "403", "d/": "d /"})
}

func TestDefaults_SatisfyOpensNoDetour(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withDefaults(t, "annotations: {"+fromOffice+", "+defaultLogin+"}")
	p.deploy(startApp(t, respondOK) + loginYAML("sso", startLogin(t, fakeLogin)) + annotatedYAML("/any", "satisfy: any"))
	for path, status := range map[string]int{"/any": 200, "/admin": 401, "/admin/../any": 400, "/any;x": 400} {
		p.expect(authCase{name: path, source: "127.0.0.2", path: path, send: []string{"Verdict: 401"}, status: status})
	}
}

func TestIngressLibrary_SnippetsApplyBelowTheACMEDirectory(t *testing.T) {
	effort.SkipIfShort(t)
	const acme = "/.well-known/acme-challenge/"
	var s regexSite
	s.add("shop/a a"+acme, inLocation(`location ~ \.php$ { return 410; }`))
	s.add("shop/b b"+acme+"t", inLocation("return 410;"))
	s.add("shop/c c"+acme+"t", inLocation("return 301 /n;"))
	s.add("shop/b2 b/")
	s.add("shop/c2 c/")
	s.add("shop/d d"+acme, inLocation("rewrite ^ /n redirect;"))
	s.add("shop/e e/", inServer("deny 127.0.0.1;"))
	s.add("shop/e2 e" + acme + "t")
	s.add("shop/e3 e" + acme)
	s.add("shop/f f/", inServer(`location ~ (^|/)\.git { return 410; }`))
	s.add("shop/f2 f" + acme + ".git")
	s.add("shop/g g"+acme+"(.*)", useRegex, "force-ssl-redirect: 'true'")
	s.expect(t, map[string]string{
		"a" + acme + "t": "a " + acme + "t", "a" + acme + "x.php": "410",
		"b" + acme + "t": "b " + acme + "t", "b" + acme + "t/x": "403",
		"c" + acme + "t": "c " + acme + "t", "c" + acme + "t/x": "403",
		"d" + acme + "t": "d " + acme + "t", "d" + acme + "t/x": "302 http://d/n",
		"e" + acme + "t": "e " + acme + "t", "e" + acme + "t/x": "403", "e" + acme + "x.php": "403",
		"f/a.git": "f /a.git", "f/.git/x": "410", "f" + acme + ".git": "410",
		"g" + acme + "a/b": "308 https://g" + acme + "a/b",
	})
}

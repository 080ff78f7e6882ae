package library

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// Add what this test finds to TestIngressLibrary_RewritesKeepEscapes.
func TestIngressLibrary_RealServersRewriteAlike(t *testing.T) {
	const routes, maxFindings = 28, 20
	if *realServersFor == 0 {
		t.Skip("run make test-haproxy")
	}
	random := rand.New(rand.NewPCG(*realServersSeed, 0))
	some := func(limit int, words ...string) (text string) {
		for range 1 + random.IntN(limit) {
			text += words[random.IntN(len(words))]
		}
		return text
	}
	// The built-in template keeps more escapes in the path than nginx, so only the query is compared byte by byte.
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%q with the query %q", r.URL.Path, r.URL.RawQuery)
	}))
	defer app.Close()

	var site regexSite
	var locations []string
	for i := range routes {
		path := fmt.Sprintf("/r%d/%s", i, some(1, "(.*)", "([^/]*)/?(.*)", "(.)(.*)", "([^&]*)&?(.*)"))
		target := "/t" + some(3, "/x", "/x$1", "$2", "+", "&", "=") + some(1, "", "?q=$1", "?"+some(6, "$1", "$2", "&", "+", "a=", "/", ":@,")) + some(1, "", "", "?")
		site.add(fmt.Sprintf("shop/r%d a%s", i, path), "rewrite-target: '"+target+"'")
		// This is the location that ingress-nginx generates.
		locations = append(locations, fmt.Sprintf(`location ~* "^%s" { rewrite "(?i)%[1]s" %s break; proxy_pass %s; }`, path, target, app.URL))
	}
	nginx := fmt.Sprint("127.0.0.1:", startNginx(t, strings.Join(locations, "\n")))
	haproxy := serveOnTCP(t, servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}")+site.objects, withSetting(`accessLog.enabled: false`))

	sent := 0
	findings := 0
	for end := time.Now().Add(*realServersFor / 4); time.Now().Before(end) && findings < maxFindings; sent++ {
		route := random.IntN(routes)
		// Dot segments, path parameters, %00 and %0A are left out, because they differ on purpose.
		escape := strings.NewReplacer("%2e", "%09").Replace(fmt.Sprintf("%%%02x", 11+random.IntN(245)))
		path := some(5, "a", "/", "&", "+", "=", "%26", "%2B", "%3D", "%3B", "%3F", "%23", "%20", "%25", "%2526", "%250A", "%2F", "%61", "%C3%A9", escape, escape,
			some(1, strings.Split(`!"$'()*,:<>@[\]^_{|}~`, "")...))
		request := rawRequest{host: "a", target: fmt.Sprintf("/r%d/a%s%s", route, path, some(1, "", "?"+some(4, "", "b=", "&", "?", "+", "%26")))}
		wantStatus, want := request.send(t, nginx)
		if status, got := request.send(t, haproxy); status != wantStatus || got != want {
			t.Errorf("%s in %s:\n got %d %s\nwant %d %s", request.target, locations[route], status, got, wantStatus, want)
			findings++
		}
	}
	t.Logf("compared %d requests", sent)
}

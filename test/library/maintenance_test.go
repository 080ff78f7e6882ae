package library

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const maintenance = `return 503 "Back at 18:00";`

func TestIngressLibrary_ReturnSendsTextLikeNginx(t *testing.T) {
	effort.SkipIfShort(t)
	var site regexSite
	var servers []string
	statuses := []int{200, 401, 403, 404, 405, 410, 503}
	for _, status := range statuses {
		snippet := fmt.Sprintf(`return %d "Zurück um 18:00, %%[src] |,403,\n";`, status)
		site.add(fmt.Sprintf("shop/a%d a%[1]d/", status), inLocation(snippet))
		site.add(fmt.Sprintf("shop/b%d b%[1]d/", status), inServer("location /x { add_header Content-Type text/plain; "+snippet+" }"))
		servers = append(servers, fmt.Sprintf("server_name a%d; location / { %s }", status, snippet), fmt.Sprintf("server_name b%d; location /x { %s }", status, snippet))
	}

	c := nginxComparison{nginxPort: startNginx(t, servers...), haproxy: serveOnTCP(t, servingYAML(80, "")+site.objects, withSetting(`accessLog.enabled: false`))}
	for _, status := range statuses {
		for _, method := range []string{"GET", "HEAD", "POST"} {
			c.same(t, method, fmt.Sprint("a", status), "/x")
			c.same(t, method, fmt.Sprint("b", status), "/x")
		}
	}
}

func TestIngressLibrary_MaintenanceAffectsOnlyItsOwner(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	for host, snippet := range map[string]string{"one": inLocation(maintenance), "all": inServer(maintenance)} {
		s.add(fmt.Sprintf("shop/%s %[1]s/", host), snippet)
		s.add(fmt.Sprintf("shop/%s-api %[1]s/api", host))
		s.add(fmt.Sprintf("shop/%s-solver %[1]s%s", host, someChallenge))
		s.add(fmt.Sprintf("guest/%s %[1]s/guest", host))
	}
	s.add("shop/owner hostile/")
	s.add("shop/solver hostile" + someChallenge)
	s.add("guest/hostile hostile/.well-known", inServer(`return 404 "taken";`))
	s.add("guest/text one/text", inLocation(`return 200 "text";`))
	s.add("shop/variable variable/", inLocation(`return 503 "Back at $time_local";`))
	s.add("shop/typed typed/", inLocation(`add_header Content-Type text/html always; return 503 "<b>Back</b>";`))
	s.add("shop/hidden hidden/", "auth-type: basic", "auth-secret: missing", inLocation(`return 200 "internal";`))

	app := startApp(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "app") })
	objects := app + strings.ReplaceAll("---\n"+app, "shop", "guest") + s.objects
	address := serveOnTCP(t, objects, withSetting(`tenants.sharedHosts: [one, all, hostile]`, `accessLog.enabled: false`))
	const back, served, closed = "503 Back at 18:00", "200 app", "403 this route is closed; its Kubernetes events say why\n"
	for target, want := range map[string]string{
		"one/": back, "one/API": back, "one/api": served, "one/text": "200 text", "one/guest": served, "one/guest/a;b": served, "one" + someChallenge: served,
		"one/.well-known/acme-challenge/other": closed, "one/.well-known/acme-challenges": closed,
		"all/": back, "all/api": back, "all/guest": served, "all" + someChallenge: served, "all/.well-known/acme-challenges": closed,
		"hostile/": served, "hostile/a;b": served, "hostile" + someChallenge: served, "hostile/.well-known/x": "404 taken",
		"variable/": "503 this path is not available\n", "typed/": "503 <b>Back</b>", "hidden/": closed,
	} {
		host, path, _ := strings.Cut(target, "/")
		r := exchange(t, dialTCP(t, "", address), "GET /"+path+" HTTP/1.1", "Host: "+host)
		if got := fmt.Sprint(r.status, " ", r.body); got != want || !strings.HasPrefix(r.header.Get("Content-Type"), "text/plain") {
			t.Errorf("%s: got %q as %s, want %q as plain text", target, got, r.header.Get("Content-Type"), want)
		}
	}
}

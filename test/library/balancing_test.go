package library

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

type podState string

const (
	podReady       podState = "ready"
	podTerminating podState = "terminating"
	// podRefusing is listed as ready, and podClosing as terminating. Neither accepts connections.
	podRefusing podState = "refusing"
	podClosing  podState = "closing"
	podAbsent   podState = "absent"
)

// inState changes the pod of a result of versionYAML.
func inState(service string, state podState) string {
	const terminating = ", conditions: {ready: false, serving: true}"
	return strings.ReplaceAll(service, "{addresses: [127.0.0.1]}", map[podState]string{
		podReady:       "{addresses: [127.0.0.1]}",
		podTerminating: "{addresses: [127.0.0.1]" + terminating + "}",
		podRefusing:    "{addresses: [127.0.0.2]}",
		podClosing:     "{addresses: [127.0.0.2]" + terminating + "}",
	}[state])
}

// expectedService returns the first Service with a ready pod, or else with a terminating one. It returns "503" if there
// is none, or if that pod accepts no connections.
func expectedService(order []string, states map[string]podState) string {
	for _, tier := range []struct{ open, closed podState }{{podReady, podRefusing}, {podTerminating, podClosing}} {
		for _, name := range order {
			if states[name] == tier.open {
				return name
			}
			if states[name] == tier.closed {
				return "503"
			}
		}
	}
	return "503"
}

func TestBalancing_SplitsPreferReadyPods(t *testing.T) {
	const cookie = "Cookie: INGRESSCOOKIE=0123456789abcdef"
	requests := []struct{ path, header, order string }{
		{"/w0", "A: b", "web spare"},
		{"/w0", cookie + ".canary", "web spare"},
		{"/w0", "X-Try: always", "next web spare"},
		{"/w0", "X-Try: always\r\n" + cookie, "next web spare"},
		{"/w50", cookie, "web spare"},
		{"/w50", cookie + ".canary", "next web spare"},
		{"/w100", "A: b", "next web spare"},
		{"/w100", cookie, "web next spare"},
		{"/hashed", "A: b", "next web"},
		{"/alone", "A: b", "web spare"},
	}
	hashed := annotatedYAML("/hashed", "upstream-hash-by: $uri")
	ingresses := annotatedYAML("/alone", "default-backend: spare") + hashed + canaryOf(hashed, "canary-weight: '100'")
	for _, weight := range []string{"0", "50", "100"} {
		main := annotatedYAML("/w"+weight, "affinity: cookie", "default-backend: spare")
		ingresses += main + canaryOf(main, "canary-weight: '"+weight+"'", "canary-by-header: X-Try")
	}
	web := versionYAML(t, "web")
	next := versionYAML(t, "next")
	spare := versionYAML(t, "spare")
	all := effort.Choose([]podState{podReady, podTerminating, podRefusing, podClosing, podAbsent}, []podState{podReady, podTerminating})
	sites := map[string]map[string]podState{}
	var objects strings.Builder
	for _, w := range all {
		for _, n := range all {
			for _, s := range all {
				name := fmt.Sprintf("%s-%s-%s", w, n, s)
				sites[name] = map[string]podState{"web": w, "next": n, "spare": s}
				objects.WriteString(strings.ReplaceAll(inState(web, w)+inState(next, n)+inState(spare, s)+ingresses, "shop", name))
			}
		}
	}
	out := renderObjects(t, objects.String())
	// Retrying a Service's only pod would just delay the 503.
	p := startProxy(t, out.Output, strings.ReplaceAll(string(out.Configuration), "retries 10", "retries 0"))
	for name, states := range sites {
		for _, request := range requests {
			connection := dial(t, p.web)
			r := exchange(t, connection, "GET "+request.path+" HTTP/1.1", "Host: "+name+".example", request.header)
			_ = connection.Close()
			got, _, _ := strings.Cut(r.body, " ")
			if r.status != http.StatusOK {
				got = fmt.Sprint(r.status)
			}
			if want := expectedService(strings.Fields(request.order), states); got != want {
				t.Errorf("%v, %s with %q: got %s, want %s", states, request.path, request.header, got, want)
			}
		}
	}
}

func TestBalancing_PodStatesNeedNoReload(t *testing.T) {
	effort.SkipIfShort(t)
	p, deploy := startPodWithoutReloads(t)
	main := annotatedYAML("/app", "affinity: cookie")
	site := versionYAML(t, "web") + main + canaryOf(main, "canary-weight: '100'")
	next := versionYAML(t, "next")
	for _, state := range []podState{podReady, podTerminating, podReady, podClosing, podAbsent, podReady} {
		deploy(site + inState(next, state))
		want := expectedService([]string{"next", "web"}, map[string]podState{"next": state, "web": podReady})
		if got := getFrom(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.httpPort), "/app").body; got != want+" /app" {
			t.Errorf("with a pod that is %s: got %q, want %s", state, got, want)
		}
	}
}

// newVisitor returns a function that requests a host and path from a proxy, and keeps cookies as a browser does.
func newVisitor(t *testing.T) func(address, target string) reply {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return func(address, target string) reply {
		host, path, _ := strings.Cut(target, "/")
		u := &url.URL{Scheme: "http", Host: host, Path: "/" + path}
		cookies := []string{"a=b"}
		for _, cookie := range jar.Cookies(u) {
			cookies = append(cookies, cookie.String())
		}
		connection := dialTCP(t, "127.0.0.1", address)
		defer connection.Close()
		r := exchange(t, connection, "GET "+u.Path+" HTTP/1.1", "Host: "+host, "Cookie: "+strings.Join(cookies, "; "))
		jar.SetCookies(u, (&http.Response{Header: r.header}).Cookies())
		return r
	}
}

// replicatedYAML starts a Service with three pods, whose responses differ.
func replicatedYAML(t *testing.T, name string) string {
	port, pods := startReplicas(t, 3)
	return strings.NewReplacer("login", name, "{addresses: [127.0.0.1]}", strings.Join(pods, ",")).Replace(loginYAML("shop", port))
}

func TestBalancing_PromotionRewritesCookie(t *testing.T) {
	effort.SkipIfShort(t)
	const target = "shop.example/app"
	main := annotatedYAML("/app", "affinity: cookie")
	pods := replicatedYAML(t, "next")
	promoted := strings.ReplaceAll(pods, "next", "web") + main
	rollout := serveOnTCP(t, versionYAML(t, "web")+pods+main+canaryOf(main, "canary-weight: '100'"), unchanged)
	nextRollout := serveOnTCP(t, promoted+versionYAML(t, "next")+canaryOf(main, "canary-weight: '1'"), unchanged)
	for name, canary := range map[string]string{"weight 0": canaryOf(main, "canary-weight: '0'"), "deleted": ""} {
		between := serveOnTCP(t, promoted+pods+canary, unchanged)
		visit := newVisitor(t)
		pod := visit(rollout, target).body
		for at, step := range []struct {
			address string
			cookies int
		}{{rollout, 0}, {between, 1}, {between, 0}, {nextRollout, 0}} {
			r := visit(step.address, target)
			if r.body != pod || len(r.header["Set-Cookie"]) != step.cookies {
				t.Errorf("%s, step %d: got %q with %q, want %q with %d cookies", name, at, r.body, r.header["Set-Cookie"], pod, step.cookies)
			}
			if step.cookies > 0 && r.header.Get("Cache-Control") != "private" {
				t.Errorf("%s, step %d: a shared cache may store the cookie", name, at)
			}
		}
	}
}

func TestBalancing_CollidingCookiesStaySticky(t *testing.T) {
	effort.SkipIfShort(t)
	const sticky = "affinity: cookie;session-cookie-path: /"
	const wide = sticky + ";session-cookie-domain: wide.example"
	objects := replicatedYAML(t, "web") + replicatedYAML(t, "api") + replicatedYAML(t, "third") + replicatedYAML(t, "next")
	routes := []struct{ host, path, service, annotations string }{
		{"shop.example", "/", "web", sticky}, {"shop.example", "/api", "api", sticky}, {"shop.example", "/api2", "api", sticky},
		{"a.wide.example", "/", "web", wide}, {"b.wide.example", "/", "api", wide}, {"c.wide.example", "/", "third", sticky},
		{"split.example", "/", "api", sticky}, {"split.example", "/split", "web", sticky},
	}
	for at, r := range routes {
		ingress := strings.ReplaceAll(accessYAML(fmt.Sprint("i", at), r.host, r.path, r.annotations), "name: web", "name: "+r.service)
		objects += ingress
		if r.path == "/split" {
			objects += canaryOf(ingress, "canary-weight: '100'")
		}
	}
	address := serveOnTCP(t, objects, unchanged)
	visit := newVisitor(t)
	if got := visit(address, "shop.example/").header.Get("Set-Cookie"); !strings.HasPrefix(got, "INGRESSCOOKIE=") {
		t.Errorf("the oldest route sets %q, want the declared name", got)
	}
	pods := map[string]string{}
	for range 3 {
		for _, r := range routes {
			got := visit(address, r.host+r.path)
			pod, returning := pods[r.host+r.service]
			moved := got.body != pod || got.header.Get("Set-Cookie") != ""
			if got.status != http.StatusOK || (returning && moved) {
				t.Errorf("%s%s: got %q with %q, want to stay with %q", r.host, r.path, got.body, got.header["Set-Cookie"], pod)
			}
			pods[r.host+r.service] = got.body
		}
	}
}

func TestBalancing_HashSkipsRefusingPods(t *testing.T) {
	effort.SkipIfShort(t)
	const keys = 2000
	port, pods := startReplicas(t, 2)
	objects := servingYAML(port, strings.Join(pods, ",")+",{addresses: [127.0.9.1]},{addresses: [127.0.9.2]}") + annotatedYAML("/app", "upstream-hash-by: $uri")
	for _, retry := range []bool{false, true} {
		address := serveOnTCP(t, objects, withSetting(fmt.Sprint(`traffic.retryUnanswered: `, retry)))
		failed := 0
		for key := range keys {
			if getFrom(t, "127.0.0.1", address, fmt.Sprint("/app/", key)).status != http.StatusOK {
				failed++
			}
			if failed >= keys/200 {
				t.Fatalf("retryUnanswered %t: %d of %d requests failed", retry, failed, key+1)
			}
		}
		for key := range 20 {
			reached := sets.New[string]()
			for range 3 {
				reached.Insert(getFrom(t, "127.0.0.1", address, fmt.Sprint("/app/", key)).body)
			}
			if reached.Len() != 1 {
				t.Errorf("retryUnanswered %t: one key reached %v", retry, reached)
			}
		}
	}
}

package library

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// versionYAML starts a Service that responds with its name and the path.
func versionYAML(t *testing.T, name string) string {
	port := startLogin(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, name+" "+r.URL.Path) })
	return strings.ReplaceAll(loginYAML("shop", port), "login", name)
}

func withoutEndpoints(objects string) string {
	return strings.ReplaceAll(objects, "{addresses: [127.0.0.1]}", "")
}

// canaryOf copies the spec of an Ingress as Argo Rollouts does, and replaces the Service web by next.
func canaryOf(ingress string, annotations ...string) string {
	_, rest, _ := strings.Cut(strings.ReplaceAll(ingress, "name: web", "name: next"), "namespace: shop, name: ")
	return withAnnotations("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: canary-"+rest, append(annotations, "canary: 'true'")...)
}

func TestIngressLibrary_Splits(t *testing.T) {
	const all, byHeader, sticky = "canary-weight: '100'", "canary-by-header: X-Try", "affinity: cookie"
	const mainCookie, canaryCookie = "Cookie: INGRESSCOOKIE=0123456789abcdef", "Cookie: a=b; INGRESSCOOKIE=0123456789abcdef.canary"
	pair := func(main string, canary ...string) string {
		ingress := accessYAML("app", "shop.example", "/app", main)
		return ingress + canaryOf(ingress, canary...)
	}
	to := func(from, service, objects string) string {
		return strings.ReplaceAll(objects, "name: "+from, "name: "+service)
	}
	rewriting := accessYAML("app", "shop.example", "/app/(.*)", "rewrite-target: /$1")
	admin := accessYAML("admin", "shop.example", "/admin", onlyOthers)
	// Each case has objects, and then pairs of a request and the start of its response. A request is a path or headers.
	tests := map[string][]string{
		"no-weight": {pair(unprotected), "", "200 web"},
		"total":     {pair(unprotected, "canary-weight: '1000'", "canary-weight-total: '1000'"), "", "200 next"},
		"header":    {pair(unprotected, byHeader), "x-try: always", "200 next", "X-Try: yes", "200 web", "Not-X-Try: always", "200 web"},
		"order": {pair(unprotected, all, byHeader, "canary-by-cookie: try"), "X-Try: never\r\nCookie: try=always", "200 web",
			"X-Try: other\r\nCookie: a=b; try=never", "200 web", "Cookie: retry=never", "200 next"},
		"cookie":  {pair(unprotected, "canary-by-cookie: try"), "Cookie: try=always; a=b", "200 next", "", "200 web"},
		"value":   {pair(unprotected, byHeader, "canary-by-header-value: 'a|b, c'", "canary-by-header-pattern: a"), "X-Try: a|b, c", "200 next", "X-Try: always", "200 web", "", "200 web"},
		"pattern": {pair(unprotected, byHeader, "canary-by-header-pattern: '.*Fire[a-z]+/.*'"), "X-Try: a Firefox/1", "200 next", "X-Try: always", "200 web"},
		"anchor":  {pair(unprotected, byHeader, "canary-by-header-pattern: '^(a|b)$'"), "X-Try: b", "200 next", "X-Try: ab", "200 web"},

		"sticky-main":   {pair(sticky, all), mainCookie, "200 web /app false", "", "200 next /app true"},
		"sticky-canary": {pair(sticky, byHeader, "canary-weight: '1'"), canaryCookie + "\r\nX-Try: never", "200 next"},
		"forged":        {pair(sticky, byHeader), canaryCookie, "200 web /app false"},
		"legacy":        {pair(sticky, byHeader, all, "affinity-canary-behavior: legacy"), canaryCookie + "\r\nX-Try: never", "200 web"},
		"rolled-back":   {pair(sticky, "canary-weight: '0'"), canaryCookie, "200 web /app false"},

		"protected":      {pair(onlyOthers, all, "allowlist-source-range: 0.0.0.0/0"), "", "403"},
		"closed":         {pair("auth-type: digest", all), "", "403"},
		"copied":         {pair(unprotected, all, "server-snippet: unknown"), "", "200 next"},
		"own-list":       {pair(unprotected, byHeader, onlyOthers), "X-Try: always", "200 web"},
		"own-password":   {pair(unprotected, all, "auth-type: basic", "auth-secret: absent"), "", "200 web"},
		"own-ca":         {pair(unprotected, all, "auth-tls-secret: absent"), "", "200 web"},
		"rewritten":      {rewriting + canaryOf(rewriting, all) + admin + canaryOf(admin, all), "/app/x", "200 next /x", "/app/admin", "403"},
		"snippet":        {annotatedYAML("/app", "configuration-snippet: 'rewrite ^/app/(.*)$ /v2/$1 break;'") + canaryOf(annotatedYAML("/app", unprotected), all), "/app/x", "200 next /v2/x"},
		"detour":         {rewriting + canaryOf(rewriting, all) + to("web", "next", admin), "/app/admin", "200 web"},
		"guarded":        {pair(unprotected, all) + to("web", "next", admin), "/admin/../app", "400", "", "200 next"},
		"other-rollout":  {pair(unprotected, all) + to("canary-app", "a", to("next", "web", canaryOf(annotatedYAML("/app", unprotected)))), "", "200 next"},
		"invalid":        {pair(unprotected, all, "canary-weight-total: x"), "", "200 web"},
		"no-service":     {to("next", "absent", pair(unprotected, all)), "", "200 web"},
		"no-endpoints":   {to("next", "idle", pair(unprotected, all)), "", "200 web"},
		"without-main":   {canaryOf(admin, all), "/admin", "404"},
		"standby":        {to("web", "idle", annotatedYAML("/app", "default-backend: next")), "", "200 next"},
		"standby-unused": {annotatedYAML("/app", "default-backend: next"), "", "200 web"},
		"standby-broken": {annotatedYAML("/app", "default-backend: a/b"), "", "200 web"},
		"standby-denied": {to("web", "idle", annotatedYAML("/app", "default-backend: next", onlyOthers)), "", "403"},
		"standby-canary": {to("web", "idle", pair("default-backend: web", byHeader)), "", "200 web", "X-Try: always", "200 next"},
	}
	services := versionYAML(t, "web") + versionYAML(t, "next") + withoutEndpoints(versionYAML(t, "idle"))
	var objects strings.Builder
	for name, tc := range tests {
		objects.WriteString(strings.ReplaceAll(services+tc[0], "shop", name))
	}
	out := renderObjects(t, objects.String())
	p := startProxy(t, out.Output, string(out.Configuration))
	for name, tc := range tests {
		for at := 1; at < len(tc); at += 2 {
			request := "GET /app HTTP/1.1\r\n" + tc[at]
			if strings.HasPrefix(tc[at], "/") {
				request = "GET " + tc[at] + " HTTP/1.1"
			}
			connection := dial(t, p.web)
			r := exchange(t, connection, strings.TrimSpace(request), "Host: "+name+".example")
			_ = connection.Close()
			if got := fmt.Sprint(r.status, " ", r.body, " ", strings.Contains(r.header.Get("Set-Cookie"), ".canary;")); !strings.HasPrefix(got, tc[at+1]) {
				t.Errorf("%s, %q: got %q, want %q", name, tc[at], got, tc[at+1])
			}
		}
	}
}

func TestIngressLibrary_CanaryWeightAndMetrics(t *testing.T) {
	effort.SkipIfShort(t)
	pod := newMeteredPod(t)
	pod.startAgent()
	main := ingressYAML(1, "shop", "app", "shop.example", rootToWeb+"}")
	p := pod.startWorker(renderObjects(t, versionYAML(t, "web")+versionYAML(t, "next")+main+canaryOf(main, "canary-weight: '300'", "canary-weight-total: '1000'")))
	connection := dial(t, p.web)
	defer connection.Close()
	counts := map[string]int{}
	for range 1000 {
		counts[exchange(t, connection, "GET / HTTP/1.1", "Host: shop.example").body]++
	}
	// The margin is more than seven standard deviations.
	if got := counts["next /"]; got < 190 || got > 410 {
		t.Errorf("the canary got %d of 1000 requests, want about 300", got)
	}
	pod.awaitCounts(map[string]int{"app,shop,web,2xx": counts["web /"], "canary-app,shop,next,2xx": counts["next /"]})
}

func TestIngressLibrary_RolloutFailsNoRequest(t *testing.T) {
	effort.SkipIfShort(t)
	p, deploy := startPodWithoutReloads(t)
	main := ingressYAML(1, "shop", "app", "shop.example", rootToWeb+"}")
	site := versionYAML(t, "web") + main
	next := versionYAML(t, "next")
	deploy(site)
	transport := &http.Transport{MaxIdleConnsPerHost: 8}
	defer transport.CloseIdleConnections()
	get := func() string {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", p.httpPort), http.NoBody)
		request.Host = "shop.example"
		request.Header.Set("X-Try", "yes")
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return string(body)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				if got := get(); got != "web /" && got != "next /" {
					t.Errorf("a request failed: %s", got)
					return
				}
			}
		})
	}
	weight := func(percent int) string { return next + canaryOf(main, fmt.Sprintf("canary-weight: '%d'", percent)) }
	for step, tc := range [][2]string{
		{withoutEndpoints(weight(0)), "web"}, {withoutEndpoints(weight(5)), "web"}, {weight(5)}, {weight(25)}, {weight(50)}, {weight(75)}, {weight(100), "next"}, {weight(0), "web"},
		{next + canaryOf(main, "canary-by-header: X-Try", "canary-by-header-pattern: ^y"), "next"}, {"", "web"}, {weight(100), "next"}, {"", "web"},
	} {
		deploy(site + tc[0])
		for range 20 {
			if got := get(); !strings.HasPrefix(got, tc[1]) {
				t.Fatalf("step %d: got %q, want %s", step, got, tc[1])
			}
		}
	}
}

func TestIngressLibrary_RoutingTableSeesCanaries(t *testing.T) {
	effort.SkipIfShort(t)
	table := func(objects string) *contents.Table { return contents.Of(renderObjects(t, objects).Output, nil) }
	main := ingressYAML(1, "shop", "app", "shop.example", rootToWeb+"}")
	site := versionYAML(t, "web") + main
	canary := versionYAML(t, "next") + canaryOf(main, "canary-weight: '30'")
	during := table(site + canary)
	if step := contents.Diff(during, table(site+strings.Replace(canary, "'30'", "'60'", 1))); len(step.Routes.Changed) != 1 || len(during.RoutesByObject()) != 2 {
		t.Errorf("a step is %+v for %v, want one changed route and two Ingresses", step, during.RoutesByObject())
	}
	for _, ended := range []*contents.Table{table(site), table(site + withoutEndpoints(canary))} {
		_, empty := ended.ForwardingBackends()
		if loss := contents.Lost(during, ended); !loss.IsEmpty() || len(empty) > 0 || contents.MergedBackends(during, ended) != 1 {
			t.Errorf("ending the canary loses %s and leaves %d empty backends, want only a merged backend", loss, len(empty))
		}
	}
	if contents.Lost(table(withoutEndpoints(site)+canary), table(withoutEndpoints(site))).IsEmpty() {
		t.Error("ending a canary that has the only servers is no loss")
	}
}

func TestView_ShowsSplits(t *testing.T) {
	effort.SkipIfShort(t)
	main := accessYAML("app", "a.example", "/(a|b)", fromOffice+";default-backend: next")
	open := accessYAML("open", "b.example", "/", unprotected)
	site := versionYAML(t, "web") + versionYAML(t, "next") + main + open
	out := renderObjects(t, site+canaryOf(main, "canary-weight: '30'", "canary-by-header: X-Try", "canary-by-header-value: hunter2"))
	const want = "Served Restricted 1 [{app next:80 all while the route's Service has no endpoints} {canary-app next:80 header X-Try, 30 of 100}]\n"
	for _, e := range loadView(t, out).Entries(liveAfter(out, out))[:2] {
		if got := fmt.Sprintln(e.Status.State, e.Status.Access, len(e.Status.Routes), e.Status.Routes[0].Splits); got != want {
			t.Errorf("%s: got %s, want %s", e.Object.Name, got, want)
		}
	}
	if len(out.Unserved) > 0 {
		t.Errorf("%s gets no address", out.Unserved[0].Name)
	}
	for _, tc := range [][2]string{
		{site + canaryOf(main, "canary-weight: '60'"), "Restricted"},
		{site + strings.Replace(canaryOf(open), "canary-open", "canary-app", 1), "Unknown"},
		{strings.Replace(site, fromOffice, unprotected, 1) + canaryOf(main), "Unknown"},
	} {
		if got := loadView(t, out).Entries(liveAfter(out, out, renderObjects(t, tc[0])))[1].Status.Access; string(got) != tc[1] {
			t.Errorf("access of the canary after an edit = %s, want %s", got, tc[1])
		}
	}
}

package library

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// startPodWithoutReloads returns a pod, and a function that makes it serve objects without a reload.
func startPodWithoutReloads(t *testing.T, edits ...string) (*protocolPod, func(objects string)) {
	t.Helper()
	p := startProtocolPod(t, edits...)
	return p, func(objects string) {
		t.Helper()
		p.objects = objects
		if p.deploy() {
			t.Errorf("HAProxy reloaded for the objects that end with %q", objects[max(0, len(objects)-200):])
		}
	}
}

// While an edit is applied, each request must get the response from before or after it.
func TestIngressLibrary_EditsHaveNoIntermediateState(t *testing.T) {
	effort.SkipIfShort(t)
	const (
		admits  = "allowlist-source-range: 127.0.0.1"
		refuses = "allowlist-source-range: 192.0.2.1"
		regex   = "use-regex: 'true'"
	)
	route := func(name, pathType, path string, annotations ...string) string {
		return withAnnotations(ingressYAML(2, "shop", name, "edit.example",
			strings.Replace(pathToWeb(path), "Prefix", pathType, 1)+"}"), annotations...)
	}
	prefix := func(annotations ...string) string { return route("app", "Prefix", "/app", annotations...) }
	exact := func(annotations ...string) string { return route("app", "Exact", "/app", annotations...) }
	expression := func(annotations ...string) string {
		return route("app", "ImplementationSpecific", "/ap+", append(annotations, regex)...)
	}
	root := route("root", "Prefix", "/")
	fallback := strings.Replace(route("root", "Prefix", "/other"), "spec: {", "spec: {defaultBackend: {service: {name: web, port: {number: 80}}}, ", 1)
	otherExpression := route("other", "ImplementationSpecific", "/x+", regex)
	wildcard := func(objects string) string {
		return strings.NewReplacer("edit.example", "*.wildcard.example", "name: app,", "name: any-app,", "name: root,", "name: any-root,").Replace(objects)
	}
	// The states of /app on each host. All hosts move to their next state at once, and then back.
	type edit struct {
		states [2]string
		want   string
	}
	tests := map[string]edit{
		"new-host":         {[2]string{"", fallback + prefix(refuses)}, "403 404"},
		"new-expression":   {[2]string{otherExpression, otherExpression + root + expression(refuses)}, "403 404"},
		"next-expression":  {[2]string{otherExpression, route("other", "ImplementationSpecific", "/y+", regex) + root + expression(refuses)}, "403 404"},
		"protected-exact":  {[2]string{root + prefix(refuses), root + exact(refuses)}, "403"},
		"protected-regex":  {[2]string{root + exact(refuses), root + expression(refuses)}, "403"},
		"deny-list":        {[2]string{prefix("denylist-source-range: 127.0.0.0/8"), prefix("denylist-source-range: 127.0.0.1")}, "403"},
		"other-protection": {[2]string{prefix(refuses), prefix(admits, "denylist-source-range: 127.0.0.1")}, "403"},
		"path-and-list":    {[2]string{prefix(refuses), route("app", "Prefix", "/public", admits)}, "403 404"},
		"light-to-closed":  {[2]string{prefix(bodyLimit), prefix(bodyLimit, "auth-type: digest")}, "200 403"},
		"open-exact":       {[2]string{exact(), prefix()}, "200"},
		"open-regex":       {[2]string{prefix(), expression("rewrite-target: /x")}, "200"},
		"first-setting":    {[2]string{prefix(), prefix(admits)}, "200"},
		"allow-list":       {[2]string{prefix(admits), prefix("allowlist-source-range: 127.0.0.0/8")}, "200"},
		"hashing":          {[2]string{prefix("enable-cors: 'true'"), prefix("upstream-hash-by: $request_uri")}, "200"},
		"other-backend":    {[2]string{prefix("affinity: cookie"), prefix("backend-protocol: GRPC", "proxy-read-timeout: '99'")}, "200"},
		// The host leaves its wildcard, and keeps its route.
		"wildcard-changes":    {[2]string{wildcard(prefix()), wildcard(prefix(refuses)) + prefix()}, "200"},
		"wildcard-gains":      {[2]string{wildcard(root), wildcard(root+exact(refuses)) + root + exact()}, "200"},
		"wildcard-protects":   {[2]string{wildcard(root), wildcard(root+exact(refuses)) + root}, "200 403"},
		"wildcard-loses":      {[2]string{wildcard(root + prefix(refuses)), wildcard(root) + root + prefix(refuses)}, "403"},
		"wildcard-expression": {[2]string{wildcard(expression(refuses)), wildcard(expression()) + expression(refuses)}, "403"},
	}
	// Move a route between each pair of profiles: plain, light, features, affinity and hash.
	profiles := []string{prefix(), prefix(bodyLimit, longTimeout), prefix(bodyLimit, admits), prefix("affinity: cookie"), prefix("upstream-hash-by: $request_uri")}
	for i, from := range profiles {
		for j, to := range profiles[:i] {
			tests[fmt.Sprintf("profiles-%d-%d", i, j)] = edit{[2]string{from, to}, "200"}
		}
	}
	p, deploy := startPodWithoutReloads(t)
	site := servingYAML(echo.Start(t, echo.H2C, "127.0.0.1:0", "app"), "{addresses: [127.0.0.1]}")
	states := [2]string{site, site}
	for name, tc := range tests {
		for i, objects := range tc.states {
			states[i] += strings.NewReplacer("shop", name, "edit.example", "www."+name+".test", "wildcard.example", name+".test").Replace(site + objects)
		}
	}
	deploy(states[0])

	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for name, tc := range tests {
		clients.Go(func() {
			transport := new(http.Transport)
			defer transport.CloseIdleConnections()
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/app", p.httpPort), http.NoBody)
			request.Host = "www." + name + ".test"
			for ctx.Err() == nil {
				response, err := transport.RoundTrip(request)
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				if !strings.Contains(tc.want, fmt.Sprint(response.StatusCode)) {
					t.Errorf("%s: status %d, want one of %s", name, response.StatusCode, tc.want)
					return
				}
			}
		})
	}
	for i := range 6 {
		deploy(states[(i+1)%2])
	}
}

func TestIngressLibrary_RoutineChangesKeepTheWorker(t *testing.T) {
	effort.SkipIfShort(t)
	// Adding a server waits for all threads, which takes long on an overloaded machine.
	p, deploy := startPodWithoutReloads(t, "hard-stop-after", "nbthread 1\n    hard-stop-after")
	p.settings = []string{`tenants.externalNames: {"namespaces":["shop"]}`}
	p.deploy()
	site := servingYAML(8000, "{addresses: [192.0.2.1]}")
	for _, annotations := range annotationEdits {
		deploy(site + annotatedYAML("/app", annotations...))
	}
	var endpoints, sites, paths strings.Builder
	for i := range 1200 {
		fmt.Fprintf(&endpoints, "{addresses: [198.18.%d.%d]}, ", i/200, i%200+1)
	}
	for i := range 100 {
		sites.WriteString(strings.ReplaceAll(site, "shop", fmt.Sprint("shop", i)))
	}
	for i, path := range []string{"/a<<", "/$(x)&@!", "/ü", "/" + strings.Repeat("a", 7990), "/" + strings.Repeat("a", 14000), "/" + strings.Repeat("ü", 2300)} {
		paths.WriteString(ingressYAML(2, "shop", fmt.Sprint("odd", i), "shop.example", pathToWeb(path)+"}"))
	}
	deploy(servingYAML(8000, endpoints.String()))
	deploy(sites.String())
	deploy(site + externalYAML("outside", "192.0.2.1", 80))
	deploy(site + paths.String())
	deploy(servingYAML(8000, ""))
}

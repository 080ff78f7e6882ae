package library

// These tests cover the behavior that kubernetes-sigs/ingress-controller-conformance checks.

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_ConformsToHostAndPathRules(t *testing.T) {
	var objects string
	for i, route := range []string{
		"exact Exact /one a", "prefix Prefix /one a", "prefix Prefix /up/down b", "prefix Prefix /up c", "mixed Prefix /one a", "mixed Exact /one b",
		"slash Prefix /up/down/ a", "slash Exact /one/ b", "*.wild.example Prefix / a", "www.named.example Prefix / b",
	} {
		f := strings.Fields(route)
		objects += ingressYAML(1, "t", fmt.Sprint("i", i), f[0], strings.NewReplacer("Prefix", f[1], "name: web", "name: "+f[3]).Replace(pathToWeb(f[2]))+"}")
	}
	objects += strings.Replace(ingressYAML(1, "t", "other", "other-class", rootToWeb+"}"), "holdfast", "other", 1)
	p := startIngress(t, renderObjects(t, objects).Output)
	for want, urls := range map[string]string{
		"t_a_80":   "exact/one prefix/one prefix/one/ slash/up/down slash/up/down/ x.wild.example/",
		"t_b_80":   "prefix/up/down prefix/up/down/x mixed/one slash/one/ www.named.example/",
		"t_c_80":   "prefix/up/x",
		"no_route": "exact/one/ exact/ONE exact/two prefix/ONE prefix/upper slash/one x.y.wild.example/ wild.example/ x.named.example/ other-class/",
	} {
		for url := range strings.FieldsSeq(urls) {
			if got, _ := p.get(t, "http://"+url); got != want {
				t.Errorf("%s is routed to %s, want %s", url, got, want)
			}
		}
	}
}

// hostlessOnly replaces the rules of servingYAML with a default backend.
func hostlessOnly(objects string) string {
	return strings.Replace(objects, `rules: [{host: "shop.example"`+rootToWeb, "defaultBackend: {service: {name: web, port: {number: 80}}}", 1)
}

var allowHostless = withSetting(`tenants.hostlessNamespaces: ["*"]`)

func TestIngressLibrary_DefaultBackendOfAnyNamespaceGetsAllRequests(t *testing.T) {
	effort.SkipIfShort(t)
	objects := hostlessOnly(startApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/own" {
			w.Header().Set("Server", "app")
		}
		_, _ = fmt.Fprint(w, r.Method, " ", r.RequestURI, " ", r.Proto, " ", r.Host, " ", r.UserAgent())
	}))
	if got := getFrom(t, "127.0.0.1", serveOnTCP(t, objects, unchanged), "/"); got.status != http.StatusNotFound || got.header.Get("Server") == "" {
		t.Errorf("without hostlessNamespaces: response = %v, want 404 with a Server header", got)
	}
	out := renderEdited(t, allowHostless, objects).Output
	connection := dial(t, startProxy(t, out, string(out.Configuration)).web)
	defer func() { _ = connection.Close() }()
	for line, server := range map[string]string{"GET /": "holdfast", "POST /a/b": "holdfast", "PUT /a": "holdfast", "PATCH /a": "holdfast", "DELETE /own": "app"} {
		got := exchange(t, connection, line+" HTTP/1.1", "Host: any", "User-Agent: test")
		if got.body != line+" HTTP/1.1 any test" || strings.Join(got.header.Values("Server"), ",") != server ||
			got.header.Get("Date") == "" || got.header.Get("Content-Type") == "" || got.header.Get("Content-Length") == "" {
			t.Errorf("%s: response = %v, want the request echoed by Server %s", line, got, server)
		}
	}
}

func TestIngressLibrary_BalancesOverAllEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	port, endpoints := startReplicas(t, 10)
	address := serveOnTCP(t, hostlessOnly(servingYAML(port, strings.Join(endpoints, ","))), allowHostless)
	reached := map[string]bool{}
	for range 100 {
		reached[getFrom(t, "127.0.0.1", address, "/").body] = true
	}
	if len(reached) != len(endpoints) {
		t.Errorf("requests reached %v, want %d endpoints", reached, len(endpoints))
	}
}

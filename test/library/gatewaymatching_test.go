package library

import (
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

var referenceSeed = flag.Uint64("reference-seed", 1, "seed of TestGateway_AgreesWithReferenceDuringEdits")

const refServices = 16

// matchingPod serves both schemes. Each of refNamespaces has the Services s0 to s15, which respond with their names.
type matchingPod struct {
	*authPod
	ports       map[string]int
	transport   *http.Transport
	services    string
	certificate *unstructured.Unstructured
}

func startMatchingPod(t *testing.T) *matchingPod {
	certificate, key := rendertest.KeyPair(t, "*.x.org")
	p := &matchingPod{authPod: startAuthPod(t), certificate: rendertest.TLSSecret("shop", "tls", certificate, key)}
	p.ports = map[string]int{"http": p.port, "https": freeport.Reserve(t)}
	p.edit = withGatewayAPI(t, fmt.Sprint("listeners.httpsPort: ", p.ports["https"]), "tls.defaultCertificate: {namespace: shop, name: tls}",
		"tenants.hostlessNamespaces: ['*']", "accessLog.enabled: false", "limits.threads: 1")
	p.transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // only the routes matter
	t.Cleanup(p.transport.CloseIdleConnections)

	for _, namespace := range refNamespaces {
		var rules []refRule
		for n := range refServices {
			name := fmt.Sprint("s", n)
			p.startService(namespace, name)
			rules = append(rules, refRule{service: name, matches: []refMatch{{path: "/" + name}}})
		}
		// These Ingresses keep all backends in use, so that the map operations alone complete an edit.
		for n, annotation := range []string{"enable-cors: 'false'", "enable-cors: 'true'", "permanent-redirect: 'https://x.example'"} {
			name := fmt.Sprint(namespace, n)
			p.services += annotate(ingressYAML(1, namespace, name, name+".example", ", http: {paths: "+yamlList(rules, refRule.ingressYAML)+"}}]}"), annotation)
		}
	}
	return p
}

func (p *matchingPod) startService(namespace, name string) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Served-By", namespace+"/"+name+" "+r.Header.Get("Tag"))
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	p.t.Cleanup(server.Close)
	p.services += strings.NewReplacer("login", name, "{port: 80}", "{port: 80, appProtocol: h2c}").Replace(loginYAML(namespace, portOf(p.t, server)))
}

func (p *matchingPod) outputOf(objects string) *checkpoint.Output {
	return p.render(p.services+objects, p.certificate).Output
}

func (p *matchingPod) newRequest(scheme, host, path string) *http.Request {
	r, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, fmt.Sprintf("%s://127.0.0.1:%d%s", scheme, p.ports[scheme], path), http.NoBody)
	if err != nil {
		p.t.Fatal(err)
	}
	r.Host = host
	return r
}

// send returns the status, followed by the Service and the header Tag that it got, or by the target of a redirect.
func (p *matchingPod) send(r *http.Request) string {
	response, err := p.transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("Served-By"), response.Header.Get("Location")))
}

// stepThrough runs the map operations between two outputs, and calls check after each.
func (p *matchingPod) stepThrough(from, to *checkpoint.Output, check func(runtimeops.Operation)) {
	ops, ok := runtimeops.Diff(from.Plan, to.Plan, "files/certificates.txt")
	if !ok {
		p.t.Fatal("the edit needs a reload")
	}

	client := (&protocolPod{Agent: p.Agent, t: p.t}).mapClient(to)
	for _, op := range ops {
		if !strings.HasPrefix(op.Path, "maps/") {
			continue
		}
		if _, err := client.Run(p.t.Context(), []runtimeops.Operation{op}); err != nil {
			p.t.Fatal(err)
		}
		check(op)
	}
}

func TestGateway_AgreesWithReferenceDuringEdits(t *testing.T) {
	p := startMatchingPod(t)
	random := refGenerator{rand.New(rand.NewPCG(*referenceSeed, 0))}
	statuses := map[string]int{}
	expect := func(when string, requests int, states ...refCluster) {
		for range requests {
			r := random.request(p)
			got := p.send(r)
			statuses[got[:3]]++
			if slices.ContainsFunc(states, func(c refCluster) bool { return slices.Contains([]string{got, anyResponse}, c.respond(r)) }) {
				continue
			}
			for _, c := range states {
				t.Logf("the reference responds with %q for:\n%s", c.respond(r), c.yaml())
			}
			t.Fatalf("%s: got %q for %s %s with the host %s and the headers %q", when, got, r.Method, r.URL, r.Host, r.Header)
		}
	}

	before := refCluster{gateways: [2][]refListener{random.listeners(), random.listeners()}, routes: make([]refRoute, 12)}
	served := p.outputOf(before.yaml())
	p.Deploy(served)
	for edit := range effort.Choose(40, 2) {
		after := random.edit(before)
		next := p.outputOf(after.yaml())
		expectEither := func(op runtimeops.Operation) {
			expect(fmt.Sprintf("edit %d, after %s of %s", edit, op.Kind, op.Path), 20, before, after)
		}
		p.stepThrough(served, next, expectEither)
		p.stepThrough(next, served, expectEither)

		if p.Deploy(next) {
			t.Fatalf("edit %d reloaded HAProxy", edit)
		}
		expect(fmt.Sprint("after edit ", edit), 200, after)
		before = after
		served = next
	}
	t.Logf("responses by status: %v", statuses)
}

func TestGateway_DividesRequestsByWeight(t *testing.T) {
	effort.SkipIfShort(t)
	p := startMatchingPod(t)
	for name, weights := range map[string][refServices]float64{
		"small": {0, 1, 1, 2, 0, 0, 3, 1, 1, 8, 1, 1, 1, 1, 0, 1},
		"large": {1e6, 1e6, 5e5, 1e6, 1e6, 1e6, 1e6, 25e4, 1e6, 1e6, 1e6, 1e6, 1e6, 1e6, 1e6, 0},
		"last":  {15: 1},
	} {
		var backends string
		var total float64
		for n, weight := range weights {
			backends += fmt.Sprintf("{name: s%d, port: 80, weight: %.0f}, ", n, weight)
			total += weight
		}
		p.Deploy(p.outputOf(gatewayYAML(httpListener) + httpRouteYAML(1, "shop/site", "a.x.org", "matches: [{path: {value: /plain}}, {method: GET}], backendRefs: ["+backends+"]")))

		const requests = 3000
		counts := map[string]float64{}
		for n := range requests {
			counts[p.send(p.newRequest("http", "a.x.org", []string{"/", "/plain"}[n%2]))]++
		}

		for n, weight := range weights {
			response := fmt.Sprint("200 shop/s", n)
			want := requests * weight / total
			deviation := math.Sqrt(want * (1 - weight/total))
			if math.Abs(counts[response]-want) > 6*deviation {
				t.Errorf("%s: backend %d got %.0f requests, want about %.0f", name, n, counts[response], want)
			}
			delete(counts, response)
		}
		if len(counts) > 0 {
			t.Errorf("%s: other responses: %v", name, counts)
		}
	}
}

// Both tables have a nearly full row, and the request matches the last condition of the second.
func TestGateway_LargeRequestsGetTheirRouteOr431(t *testing.T) {
	effort.SkipIfShort(t)
	p := startMatchingPod(t)
	var misses string
	for n := range 31 {
		misses += fmt.Sprintf("{headers: [{name: z, value: v%0150d}, {name: v, value: v}]}, ", n)
	}
	full := "matches: [" + misses + "], backendRefs: [{name: s0, port: 80}]"
	p.Deploy(p.outputOf(gatewayYAML(httpListener) + httpRouteYAML(1, "shop/site", "a.x.org", full) + httpRouteYAML(2, "shop/all", "", full,
		"matches: [{headers: [{name: z, value: z}], queryParams: [{name: z, value: z}]}], backendRefs: [{name: s1, port: 80}]", "backendRefs: [{name: s2, port: 80}]")))

	for name, pad := range map[string]func(*http.Request, string){
		"one header": func(r *http.Request, text string) { r.Header.Set("A", text) },
		"many headers": func(r *http.Request, text string) {
			for part := range slices.Chunk([]byte(text), 100) {
				r.Header.Add("A", string(part))
			}
		},
		"query": func(r *http.Request, text string) {
			r.URL.RawQuery = text[:8000] + "&z=z"
			r.Header.Set("A", text[8000:])
		},
		"path": func(r *http.Request, text string) { r.URL.Path = "/a/" + text },
		// The proxy copies this header, so the request grows after it was accepted.
		"host": func(r *http.Request, text string) {
			r.Host += ":" + strings.Repeat("0", 4000)
			r.Header.Set("A", text[8000:])
		},
	} {
		p.transport.CloseIdleConnections() // HAProxy closes a connection after it has refused a request
		var got []string
		for size := 16 << 10; size < 48<<10 && len(got) < 2; size += 64 {
			r := p.newRequest("http", "a.x.org", "/?z=z")
			r.Header.Set("V", "v")
			r.Header.Set("Z", "z")
			pad(r, strings.Repeat("a", size))
			got = slices.Compact(append(got, p.send(r)))
		}

		// HAProxy's own parser can refuse a long URL first.
		if text := strings.Join(got, ", "); text != "200 shop/s1, 431" && text != "200 shop/s1, 414" {
			t.Errorf("%s: growing requests got %q, want their route and then 431", name, got)
		}
	}
}

func TestGateway_LongQueryGets414OnlyWhereRoutesMatchParameters(t *testing.T) {
	p, base := startGatewayPod(t)
	p.deploy(base + httpRouteYAML(1, "shop/site", hostA,
		"matches: [{path: {value: /header}, headers: [{name: z, value: z}]}], "+toWeb, forPath("/plain")+toWeb,
		"matches: [{path: {value: /query}, method: GET, queryParams: [{name: z, value: z}]}], "+toWeb,
	) + httpRouteYAML(1, "shop/all", "", "matches: [{path: {value: /broader}, queryParams: [{name: z, value: z}]}], "+toWeb))

	for path, wantBeyond := range map[string]int{"/plain": 200, "/header": 200, "/query": 414, "/broader": 414} {
		for size, want := range map[int]int{8192: 200, 8193: wantBeyond} {
			query := strings.Repeat("a", size-len("&z=z")) + "&z=z"
			if got := p.request("GET", hostA, path+"?"+query, "Z: z").status; got != want {
				t.Errorf("%s with a query of %d bytes got %d, want %d", path, size, got, want)
			}
		}
	}
}

func TestGateway_StrangerCannotOpenPathOfOwnedHost(t *testing.T) {
	effort.SkipIfShort(t)
	p, base := startGatewayPod(t)
	const redirect = "filters: [{type: RequestRedirect, requestRedirect: {}}]"
	const matches = "matches: [{path: {value: /admin}}, {path: {value: /get}, method: GET}], "
	routes := httpRouteYAML(1, "other/old", "", matches+redirect, forPath("/other")+redirect) +
		httpRouteYAML(2, "shop/a", hostA, forPath("/own")+toWeb) + httpRouteYAML(2, "shop/root", "", toWeb) +
		annotate(httpRouteYAML(2, "shop/admin", "", matches+toWeb), "allowlist-source-range: 127.0.0.2") +
		annotate(httpRouteYAML(2, "third/admin", "", forPath("/other")+toWeb), "allowlist-source-range: 127.0.0.2")

	// With the second listener, all of these routes are in the table of a wildcard that nobody's routes own.
	wildcard := strings.Replace(base, httpListener, withHostname(httpListener, "*.x.org"), 1) + ingressYAML(1, "a", "old", "*.x.org", rootToWeb+"}")
	for _, objects := range []string{base, wildcard} {
		p.deploy(objects + routes)
		p.expectStatuses(map[string]int{"/": 200, "/admin": 403, "/get": 403, "/other": 200})
	}
}

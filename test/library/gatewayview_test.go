package library

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// hiddenValue is part of each value of a match or a header.
const hiddenValue = "hunter2"

func checkHidesValues(t *testing.T, e served.Entry) {
	t.Helper()
	if text, err := json.Marshal(e); err != nil || strings.Contains(string(text), hiddenValue) {
		t.Errorf("a view reveals a value: %s, %v", text, err)
	}
}

func TestView_DescribesRoutes(t *testing.T) {
	const conditions = "matches: [{method: PUT, headers: [{name: Key, value: hunter2}], queryParams: [{name: q, value: hunter2}]}], "
	const weights = "backendRefs: [{name: web, port: 80, weight: 3}, {name: next, port: 80, weight: 0}]"
	route := func(day int, name, host, rule string) string {
		return onSection("https", httpRouteYAML(day, "shop/"+name, host, rule))
	}
	out := gatewayRenderer(t)(hostlessRedirectYAML() +
		annotate(route(1, "site", "a.x.org", conditions+replacePrefix("/v2")+weights), fromOffice) +
		annotate(route(2, "twin", "a.x.org", conditions+weights), fromOffice) +
		route(1, "bad-filter", "b.x.org", setHeader(`"hunter2\n"`)+toWeb) +
		route(1, "bad-match", "c.x.org", "matches: [{headers: [{name: 'a key', value: hunter2}]}], "+toWeb) +
		route(1, "no-service", "f.x.org", "backendRefs: [{name: gone, port: 80}]") +
		route(1, "no-pods", "g.x.org", "backendRefs: [{name: web, port: 80, weight: 0}, {name: next, port: 80, weight: 1}]") +
		annotate(route(1, "no-list", "h.x.org", toWeb), "allowlist-source-range: invalid") +
		onSection("absent", httpRouteYAML(1, "shop/detached", "d.x.org", toWeb)) +
		strings.Replace(route(1, "site", "e.x.org", "matches: [{method: {method: hunter2}}], "+toWeb), "HTTPRoute", "GRPCRoute", 1))
	live := liveAfter(out, out)
	for backend := range out.Plan.Backends {
		if strings.Contains(backend, "next") {
			live.Report.EmptyBackends = append(live.Report.EmptyBackends, backend)
		}
	}

	var got []string
	add := func(fields ...any) { got = append(got, strings.Join(strings.Fields(fmt.Sprintln(fields...)), " ")) }
	for _, e := range loadView(t, out).Entries(live) {
		checkHidesValues(t, e)
		add(e.Object.RowName(), e.Status.State, e.Status.Access, e.Status.Reason)
		for _, r := range e.Status.Routes {
			add("-", r.Scheme, r.Host+r.Path, r.Matches, r.Action, r.Service, ptr.Deref(r.Weight, 0), "of", r.TotalWeight, r.Rewrite, r.Certificate != nil)
		}
	}
	want := []string{
		"httproute:redirect Served Public",
		"- http / [] Redirect 0 of 0 false",
		"grpcroute:site Served Public",
		"- https e.x.org/ [gRPC method] Forward web:80 0 of 0 true",
		"httproute:bad-filter Unavailable None FieldUnsupported",
		"- https b.x.org/ [] Close 0 of 0 true",
		"httproute:bad-match Unavailable None FieldUnsupported",
		"- https c.x.org/ [] Close 0 of 0 true",
		"httproute:detached Unavailable None NotAttached",
		"httproute:no-list Closed None AnnotationInvalid",
		"- https h.x.org/ [] Close 0 of 0 true",
		"httproute:no-pods Unavailable Public NoEndpoints",
		"- https g.x.org/ [] Forward web:80 0 of 1 true",
		"- https g.x.org/ [] Forward next:80 1 of 1 true",
		"httproute:no-service Unavailable None ServiceNotFound",
		"- https f.x.org/ [] Close 0 of 0 true",
		"httproute:site Served Restricted",
		"- https a.x.org/ [method header key query q] Forward web:80 3 of 3 /v2{rest} true",
		"- https a.x.org/ [method header key query q] Forward next:80 0 of 3 /v2{rest} true",
		"httproute:twin Unavailable Restricted PathTaken",
		"- https a.x.org/ [] NotServed 0 of 0 false",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
	if count := contents.CountRoutes(out.Plan, out.Configuration); count != 10 {
		t.Errorf("the checkpoint has %d routes, want 10", count)
	}
}

func TestView_ReportsListenerWithoutCertificate(t *testing.T) {
	secretFor := func(host string) []*unstructured.Unstructured {
		certificate, key := rendertest.KeyPair(t, host)
		return []*unstructured.Unstructured{rendertest.TLSSecret("edge", "tls", certificate, key)}
	}
	named := func(hostname string) string {
		return "{name: https, protocol: HTTPS, port: 443, " + hostname + "tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}"
	}

	for _, tc := range []struct {
		name, hostname string
		secrets        []*unstructured.Unstructured
		settings       []string
		want           string
	}{
		{name: "missing Secret", hostname: "hostname: a.x.org, ", want: "Degraded NoCertificate"},
		{name: "missing Secret of a listener for all hosts", want: "Degraded NoCertificate"},
		{name: "own certificate", hostname: "hostname: a.x.org, ", secrets: secretFor("a.x.org"), want: "Served "},
		{name: "wildcard", hostname: "hostname: '*.x.org', ", secrets: secretFor("*.x.org"), want: "Served "},
		{name: "listener for all hosts", secrets: secretFor("a.x.org"), want: "Served "},
		{name: "wildcard of a listener for all hosts", secrets: secretFor("*.x.org"), want: "Served "},
		{name: "also the default", hostname: "hostname: a.x.org, ", secrets: secretFor("a.x.org"), settings: []string{"tls.defaultCertificate: {namespace: edge, name: tls}"}, want: "Served "},
		{name: "TLS at the load balancer", settings: []string{"listeners.tlsAtLoadBalancer: true"}, want: "Served "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			objects := gatewayYAML(named(tc.hostname)) + namedServiceYAML("web") + httpRouteYAML(1, "shop/a", "a.x.org", toWeb)
			out := renderEdited(t, withGatewayAPI(t, tc.settings...), objects, tc.secrets...)
			s := loadView(t, out).Entries(liveAfter(out, out))[0].Status
			if got := string(s.State) + " " + s.Reason; got != tc.want {
				t.Errorf("got %q, want %q: %+v", got, tc.want, s)
			}
		})
	}
}

// randomViewedRoute returns a route that tells the pod its name and the weight of the chosen backend, in the header Note.
func randomViewedRoute(g refGenerator, name, domain string) string {
	backend := func(weight int) string {
		return fmt.Sprintf("{%sname: web, port: 80, weight: %d}", setHeader(fmt.Sprint(hiddenValue, " httproute:", name, " ", weight)), weight)
	}
	var rules []string
	for range 1 + g.IntN(2) {
		path := g.oneOf("value: /", "value: /a", "value: /b", "value: /a/b", "type: Exact, value: /a/z")
		condition := g.oneOf("", "", "method: PUT", "headers: [{name: Key, value: hunter2}]", "queryParams: [{name: q, value: hunter2}]")
		rewrite := g.oneOf("", "", "", replacePrefix("/"), replacePrefix("/a"), "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /b}}}], ")
		backends := g.oneOf(backend(1), backend(0)+", "+backend(5), backend(2)+", "+backend(3))
		rules = append(rules, fmt.Sprintf("matches: [{path: {%s}, %s}], %sbackendRefs: [%s]", path, condition, rewrite, backends))
	}

	protection := g.oneOf(unprotected, unprotected, unprotected, fromOffice, fromOffice, byPassword, byLogin, byPassword+";"+fromOffice,
		byPassword+";satisfy: any;"+fromOffice, "denylist-source-range: 127.0.0.3", "allowlist-source-range: invalid")
	return annotate(httpRouteYAML(1+g.IntN(9), "shop/"+name, g.oneOf("a", "a", "*")+domain, rules...), strings.Split(protection, ";")...)
}

// arrival is a request that has reached the pod.
type arrival struct {
	// client is the strictest access that admits the request.
	client                views.Access
	host, path, condition string
	// The pod reports the other fields.
	route, newPath string
	weight         int32
}

// isDescribedBy ignores the access.
func (a arrival) isDescribedBy(r views.RoutePath) bool {
	rest, matches := strings.CutPrefix(a.path, strings.TrimSuffix(r.Path, "/"))
	newPath := a.path
	if r.Rewrite != "" {
		newPath = strings.Replace(r.Rewrite, "{rest}", rest, 1)
	}
	matches = matches && r.Scheme == "http" && hostnameMatches(r.Host, a.host) && (r.Matches == nil || slices.Equal(r.Matches, []string{a.condition}))
	return matches && r.Service == "web:80" && newPath == a.newPath && a.weight > 0 && ptr.Deref(r.Weight, 1) == a.weight
}

// accessAmong returns Public if the same request of a stranger has arrived too.
func (a arrival) accessAmong(all []arrival) views.Access {
	for _, other := range all {
		if other.client == views.AccessPublic && other.host == a.host && other.path == a.path && other.condition == a.condition {
			return views.AccessPublic
		}
	}
	return a.client
}

// conditionRequests has a request for a path that meets each condition.
var conditionRequests = map[string]string{
	"": "GET %s HTTP/1.1", "method": "PUT %s HTTP/1.1", "query q": "GET %s?q=hunter2 HTTP/1.1", "header key": "GET %s HTTP/1.1\r\nKey: hunter2",
}

// isBypassed reports whether a stranger reaches the pod with exactly the path and the conditions of a row, and any method.
func (p *authPod) isBypassed(r views.RoutePath) bool {
	request := conditionRequests[strings.Join(r.Matches, "")]
	paths := []string{r.Path}
	if r.PathType != views.PathExact && r.Path != "/" {
		paths = append(paths, strings.TrimSuffix(r.Path, "/"))
	}

	for _, label := range []string{"a", "z"} {
		for _, path := range paths {
			for _, each := range []string{request, strings.Replace(request, "GET", "PUT", 1)} {
				connection := p.connect("127.0.0.1")
				got := exchange(p.t, connection, fmt.Sprintf(each, path), "Host: "+strings.Replace(r.Host, "*", label, 1))
				connection.Close()
				if got.status == http.StatusOK {
					return true
				}
			}
		}
	}
	return false
}

// arrivalsAt sends a request for each client, path and condition to a host.
func (p *authPod) arrivalsAt(host string) (all []arrival) {
	for client, source := range map[views.Access]string{views.AccessPublic: "127.0.0.1", views.AccessRestricted: "127.0.0.2"} {
		for _, path := range []string{"/z", "/a/y", "/a/z", "/b/z", "/a/b/z", "/b/a/z"} {
			for condition, request := range conditionRequests {
				connection := p.connect(source)
				got := exchange(p.t, connection, fmt.Sprintf(request, path), "Host: "+host)
				connection.Close()
				if got.status != http.StatusOK {
					continue
				}

				a := arrival{client: client, host: host, path: path, condition: condition}
				if _, err := fmt.Sscanf(got.body, hiddenValue+" %s %d %s", &a.route, &a.weight, &a.newPath); err != nil {
					p.t.Fatalf("%+v: got %q: %v", a, got.body, err)
				}
				all = append(all, a)
			}
		}
	}
	return all
}

// The situations are those of TestView_AgreesWithRequests.
func TestView_RoutesAgreeWithRequests(t *testing.T) {
	effort.SkipIfShort(t)
	const domains, routesPerDomain, rounds = 6, 4, 8
	g := refGenerator{Rand: rand.New(rand.NewPCG(5, 6))}
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	base := gatewayYAML(httpListener) + loginYAML("shop", startLogin(t, fakeLogin)) + startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header.Get("Note"), " ", r.URL.Path)
	})

	var arrivals []arrival
	confirmed := map[string]int{}
	check := func(situation string, stored *render.RenderedOutput, live served.Live) {
		statuses := map[string]views.RouteFleet{}
		for _, e := range loadView(t, stored, `"Modified":true`, `"Modified":false`).Entries(live) {
			checkHidesValues(t, e)
			statuses[e.Object.RowName()] = e.Status
		}

		for _, a := range arrivals {
			s := statuses[a.route]
			admits := func(access views.Access) bool { return access == a.client || access == views.AccessPublic }
			agrees := admits(s.Access) || s.Access == views.AccessUnknown
			if situation == "settled" {
				isListed := slices.ContainsFunc(s.Routes, func(r views.RoutePath) bool {
					return a.isDescribedBy(r) && (r.Access == a.accessAmong(arrivals) || r.Access == views.AccessPublic && p.isBypassed(r))
				})
				agrees = isListed && admits(s.Access) && s.State != views.RouteClosed && s.State != views.RouteUnavailable
			}
			if !agrees {
				t.Fatalf("%s: the pod got %+v, but the view is %+v", situation, a, s)
			}
			if s.Access == a.client {
				confirmed[fmt.Sprint(situation, " ", s.Access)]++
			}
		}
	}

	routes := make([]string, domains*routesPerDomain)
	var outputs []*render.RenderedOutput
	for round := range rounds {
		held := heldMarker
		for i := range routes {
			next := randomViewedRoute(g, fmt.Sprint("r", i), fmt.Sprintf(".d%d.example", i%domains))
			if choice := g.IntN(10); round == 0 || choice == 0 {
				routes[i] = next
			} else if choice == 1 {
				held += next
			}
		}
		out := p.render(base+strings.Join(routes, "")+held, passwordSecret("users", "auth", "ann:"+apr1Hash))
		outputs = append(outputs, out)
		if round > 0 {
			check("lagging", out, liveAfter(outputs[round-1], outputs...))
		}

		p.Deploy(out.Output)
		arrivals = nil
		for domain := range domains {
			arrivals = slices.Concat(arrivals, p.arrivalsAt(fmt.Sprintf("a.d%d.example", domain)), p.arrivalsAt(fmt.Sprintf("z.d%d.example", domain)))
		}
		check("blocked", outputs[max(0, round-2)], liveAfter(out, outputs...))
		check("settled", out, liveAfter(out, outputs...))
	}
	if len(confirmed) < 3*2 {
		t.Errorf("not every level was confirmed in every situation: %v", confirmed)
	}
}

// callOverTLS sends an HTTP/2 request with gRPC's content type, and reports whether it has reached the pod.
func callOverTLS(t *testing.T, source string, port int, url string) bool {
	t.Helper()
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	connection := dialTCP(t, source, fmt.Sprint("127.0.0.1:", port))
	defer connection.Close()
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return connection, nil }

	response, err := (&http.Client{Transport: transport}).Post(url, "application/grpc", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.Header.Get("Pod") != ""
}

func TestView_HTTPSAndGRPCRoutesAgreeWithRequests(t *testing.T) {
	effort.SkipIfShort(t)
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Pod", "web") }))
	app.Config.Protocols = &http.Protocols{}
	app.Config.Protocols.SetHTTP1(true)
	app.Config.Protocols.SetUnencryptedHTTP2(true)
	app.Start()
	t.Cleanup(app.Close)

	const path = "/shop.Cart/Add"
	matches := map[string]string{"HTTPRoute": forPath(path), "GRPCRoute": "matches: [{method: {service: shop.Cart, method: Add}}], "}
	protections := map[views.Access]string{
		views.AccessPublic: unprotected, views.AccessRestricted: fromOffice, views.AccessAuthenticated: byPassword,
		views.AccessNone: "allowlist-source-range: invalid",
	}
	objects := gatewayYAML(httpListener, httpsListener) + servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}")
	want := map[string]views.Access{}
	for kind, match := range matches {
		for access, protection := range protections {
			name := strings.ToLower(kind + "-" + string(access))
			route := onSection("https", httpRouteYAML(1, "shop/"+name, name+".x.org", match+toWeb))
			objects += annotate(strings.Replace(route, "HTTPRoute", kind, 1), strings.Split(protection, ";")...)
			want[name+".x.org"] = access
		}
	}

	p := startAuthPod(t)
	port := freeport.Reserve(t)
	p.edit = withGatewayAPI(t, fmt.Sprint("listeners.httpsPort: ", port))
	out := p.render(objects, passwordSecret("users", "auth", "ann:"+apr1Hash), edgeSecret(t, "tls", "*.x.org"))
	p.Deploy(out.Output)

	observed := map[string]views.Access{}
	for host := range want {
		p.expect(authCase{name: host + " over HTTP", host: host, path: path, status: http.StatusNotFound})
		switch {
		case callOverTLS(t, "127.0.0.1", port, "https://"+host+path):
			observed[host] = views.AccessPublic
		case callOverTLS(t, "127.0.0.2", port, "https://"+host+path):
			observed[host] = views.AccessRestricted
		case callOverTLS(t, "127.0.0.1", port, "https://ann:secret@"+host+path):
			observed[host] = views.AccessAuthenticated
		default:
			observed[host] = views.AccessNone
		}
	}
	if diff := cmp.Diff(want, observed); diff != "" {
		t.Errorf("access of the requests (-want +got):\n%s", diff)
	}

	viewed := map[string]views.Access{}
	for _, e := range loadView(t, out, `"Modified":true`, `"Modified":false`).Entries(liveAfter(out, out)) {
		for _, r := range e.Status.Routes {
			if r.Scheme == "https" {
				viewed[r.Host] = r.Access
			}
		}
	}
	if diff := cmp.Diff(want, viewed); diff != "" {
		t.Errorf("access in the views (-want +got):\n%s", diff)
	}
}

func TestMonitoring_NamesClosedRoutes(t *testing.T) {
	pod := newMeteredPod(t)
	pod.startAgent()
	pod.readRoutes(gatewayRenderer(t)(httpRouteYAML(1, "shop/site", "a.x.org", toWeb) +
		annotate(httpRouteYAML(1, "shop/typo", "b.x.org", "matches: [{method: PUT}], "+toWeb), "allowlist-source-range: invalid")))

	if got := pod.scrape(); !strings.Contains(got, `ingress_closed{ingress="httproute:typo"`) || strings.Contains(got, "httproute:site") {
		t.Errorf("want only httproute:typo to be closed, got:\n%s", got)
	}
}

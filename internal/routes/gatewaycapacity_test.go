package routes

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	plainListener  = "{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}, "
	secureListener = "{name: https, protocol: HTTPS, port: 443, allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: tls}]}}, "
	webBackend     = "backendRefs: [{name: web, port: 80}]"
)

func gatewayLine(listeners string) string {
	return "{kind: Gateway, metadata: {namespace: edge, name: public}, spec: {gatewayClassName: holdfast, listeners: [" + listeners + "]}}\n"
}

// routeLine returns a route with one rule. id is namespace/name.
func routeLine(id, hostnames, rule string) string {
	namespace, name, _ := strings.Cut(id, "/")
	return "{kind: HTTPRoute, metadata: {namespace: " + namespace + ", name: " + name + "}, " +
		"spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [" + hostnames + "], rules: [{" + rule + "}]}}\n"
}

func gatewayObjectsOf(t testing.TB, lines ...string) (out gateway.Objects) {
	for line := range strings.Lines(strings.Join(lines, "")) {
		addGatewayObject(t, &out, line, metav1.Unix(int64(len(out.Routes)), 0))
	}
	return out
}

func TestCost_RoutesOfGateways(t *testing.T) {
	const host = "checkout-identity-web-1234.catalog.prod.example"
	policy := "filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: a, value: " + strings.Repeat("a", 1000) + "}]}}], "
	for _, tc := range []struct {
		name, listeners, rule string
		want                  int
	}{
		{"one listener", secureListener, webBackend, 1},
		{"two listeners", plainListener + secureListener, webBackend, 2},
		{"listeners that do not admit it", strings.ReplaceAll(plainListener+secureListener, "All", "Same"), webBackend, 2},
		{"a listener for another host", secureListener + "{name: b, protocol: HTTP, port: 80, hostname: b.example}", webBackend, 1},
		{"no listener", "", webBackend, 1},
		{"a timeout", secureListener, "timeouts: {request: 5s}, " + webBackend, 1},
		{"weights", secureListener, "backendRefs: [{name: web, port: 80}, {name: canary, port: 80}]", 2},
		{"a condition beside a plain match", secureListener, "matches: [{method: GET}, {}], " + webBackend, 2},
		{"a condition that repeats shorter paths", secureListener, "matches: [{method: GET}], " + webBackend, 3},
		{"a condition beside a match without a row", secureListener, "matches: [{method: GET}, {path: {type: RegularExpression, value: '/('}}], " + webBackend, 4},
		{"matches that share a filter", secureListener, "matches: [" + numbered(8, "{path: {value: /%d}}", ",") + "], " + policy + webBackend, 8},
	} {
		in := &Input{Objects: Objects{GatewayAPI: gatewayObjectsOf(t, gatewayLine(tc.listeners), routeLine("team-catalog-123/checkout-identity-web-1234", host, tc.rule))}}
		d := Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}")}
		if got := d.Decide(in).Usage.Namespaces["team-catalog-123"]; got.Routes != tc.want {
			t.Errorf("%s: got %+v, want %d routes", tc.name, got, tc.want)
		}
	}
}

func TestAdmit_RoutesAndGateways(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}, limits: {namespaces: {'*': {}, edge: {routes: 1}, small: {routes: 1}}}")}
	base := map[model.Object]string{}
	// try adds the admitted revisions to the base, and returns the number of refused ones.
	try := func(lines string) int {
		candidate := maps.Clone(base)
		changes := Changes{Changed: sets.New[model.Object]()}
		var before []string
		for line := range strings.Lines(lines) {
			meta := decode[metav1.PartialObjectMetadata](t, line)
			name := model.Object{Kind: meta.Kind, Namespace: meta.Namespace, Name: meta.Name}
			candidate[name] = line
			changes.Changed.Insert(name)
			before = append(before, base[name])
		}
		changes.Before.GatewayAPI = gatewayObjectsOf(t, before...)

		refused := d.Admit(&Input{Objects: Objects{GatewayAPI: gatewayObjectsOf(t, slices.Sorted(maps.Values(candidate))...)}}, changes, admit.Capacity{StoredBytes: 192 << 10})
		for _, o := range refused {
			changes.Changed.Delete(o.From.Object)
		}
		for name := range changes.Changed {
			base[name] = candidate[name]
		}
		return len(refused)
	}

	const both = plainListener + secureListener
	domain := "." + strings.Repeat("d", 60) + ".example"
	solver := func(id, host string) string {
		return routeLine(id, host+domain, "matches: [{path: {type: Exact, value: "+urlpath.ACME+"/"+strings.Repeat("t", 43)+"}}], "+webBackend)
	}
	for _, step := range []struct {
		name, lines string
		refused     bool
	}{
		{"a Gateway and a route", gatewayLine(secureListener) + routeLine("small/a", "a"+domain, webBackend), false},
		{"a route beyond the namespace's limit", routeLine("small/b", "b"+domain, webBackend), true},
		{"a listener that takes namespaces beyond their limits", gatewayLine(both), false},
		{"an edit in such a namespace", routeLine("small/a", "c"+domain, webBackend), false},
		{"a challenge for a new host", solver("small/solver", "b"), true},
		{"16 challenges on two listeners", numbered(16, solver("small/s%d", "c"), ""), false},
		{"one more", solver("small/solver", "c"), true},
		{"routes without hostnames", numbered(40, routeLine("all/r%d", "", webBackend), ""), false},
		{"many routes", numbered(500, routeLine("evil/r%[1]d", "h%[1]d"+domain, webBackend), ""), true},
		{"listeners that multiply the routes", gatewayLine(both + numbered(8, "{name: l%[1]d, protocol: HTTP, port: 80, hostname: l%[1]d.example}", ",")), true},
		{"many challenges", numbered(16, solver("evil/s%d", "h0"), ""), true},
		{"a challenge for the Gateway's certificate", solver("edge/solver", "c"), false},
		{"an edit of the Gateway that needs no room", gatewayLine(strings.ReplaceAll(both, "All", "Same")), false},
	} {
		if got := try(step.lines); (got > 0) != step.refused {
			t.Errorf("%s: %d are refused", step.name, got)
		}
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// Each case is within the limits of the CRDs. It must not take much longer than a fleet that is full of plain routes.
func TestDecide_BoundsWorkForRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	measure := func(rendered, held string) time.Duration {
		in := inputOf(t, "1 a/a ingress.example/")
		in.GatewayAPI = gatewayObjectsOf(t, gatewayLine(plainListener+secureListener), rendered)
		in.Held.GatewayAPI = gatewayObjectsOf(t, held)
		d := Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}")}
		runtime.GC()
		start := cpuTime()
		d.Decide(in)
		return cpuTime() - start
	}

	hosts := numbered(16, "h%d.example", ",")
	backends := "backendRefs: [" + numbered(16, "{name: web, port: 1%d}", ",") + "]"
	foreign := "backendRefs: [" + numbered(16, "{namespace: b, name: s%d, port: 80}", ",") + "]"
	headers := "[" + numbered(16, "{name: h%d, value: "+strings.Repeat("v", 4096)+"}", ",") + "]"
	matches := func(count int, format string) string { return "matches: [" + numbered(count, format, ",") + "], " }
	many := func(count int, rule string) string { return numbered(count, routeLine("a/r%[1]d", "", rule), "") }
	const (
		refusal  = "future: {}, "
		rewrite  = "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}], "
		ownPath  = "matches: [{path: {value: '/p%[1]d'}}], "
		ownValue = "matches: [{path: {value: /p}, headers: [{name: a, value: 'v%[1]d'}]}], "
	)
	grant := fmt.Sprintf("{kind: ReferenceGrant, metadata: {namespace: b, name: g%%d}, spec: {from: [%s], to: [%s]}}\n",
		numbered(16, "{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: n%d}", ","), numbered(16, "{kind: Service, name: t%d}", ","))

	full := measure(many(4000, ownPath+webBackend), "")
	for name, tc := range map[string]struct{ rendered, held string }{
		"long conditions":      {"", routeLine("a/held", hosts, matches(4, "{path: {value: /%d}, headers: "+headers+"}")+refusal+backends)},
		"long filters":         {"", routeLine("a/held", hosts, matches(16, "{path: {value: /%d}}")+"filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: "+headers+"}}], "+backends)},
		"long paths":           {"", routeLine("a/held", hosts, matches(16, "{path: {value: /%d"+strings.Repeat("a@", 500)+"}}")+refusal+backends)},
		"many problems":        {"", routeLine("a/held", "a.example, b.example", numbered(2, "name: r%d, "+matches(64, "{path: {value: /%d}}")+foreign, "}, {"))},
		"one path":             {many(3000, ownValue+webBackend), ""},
		"one closed path":      {many(3000, ownValue+refusal+webBackend), ""},
		"expressions":          {many(2000, ownPath+webBackend), routeLine("a/held", hosts, matches(16, "{path: {type: RegularExpression, value: /x%d}}")+backends)},
		"rewrites":             {many(250, ownPath+rewrite+webBackend), routeLine("a/held", hosts, matches(2, "{path: {value: /x%d}}")+refusal+backends)},
		"rewrites on one path": {many(1000, ownValue+rewrite+webBackend), routeLine("a/held", "", matches(4, "{path: {value: /x%d}}")+refusal+webBackend)},
		"grants":               {numbered(1000, grant, ""), many(250, foreign)},
	} {
		got := measure(tc.rendered, tc.held)
		t.Logf("%s: %s, and %s for a full fleet", name, got, full)
		if got > 5*full {
			t.Errorf("%s: the decision takes more than five times as long as that of a full fleet", name)
		}
	}
}

// The Gateway's own admission ignores the limits of the routes' namespaces.
func TestAdmit_ChargesRouteBeforeItsGatewayIsMerged(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, gatewayAPI: {class: holdfast}, limits: {namespaces: {small: {routes: 1}}}")}
	parent := Objects{GatewayAPI: gatewayObjectsOf(t, gatewayLine(plainListener))}
	route := Objects{GatewayAPI: gatewayObjectsOf(t, routeLine("small/large", "a.org, b.org, c.org", webBackend))}
	changes := Changes{Changed: sets.New(route.GatewayAPI.Routes[0].Object())}
	for state, in := range map[string]*Input{"waiting": {Objects: route, Waiting: parent}, "held": {Objects: route, Held: parent}} {
		if refused := d.Admit(in, changes, admit.Capacity{StoredBytes: 1 << 20}); len(refused) != 1 {
			t.Errorf("%s Gateway: refused = %v, want the route", state, refused)
		}
	}
}

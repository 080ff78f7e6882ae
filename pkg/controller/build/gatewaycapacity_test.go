package build

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	withGatewayAPI = "gatewayAPI: {}"
	httpListener   = "{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}, "
	httpsListener  = "{name: https, protocol: HTTPS, port: 443, hostname: '*.example', allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: tls}]}}, "
)

// putSpec adds an object of the Gateway API. spec is the content of a YAML map.
func (f *filler) putSpec(a application, kind, spec string) {
	var content fields
	f.must(utilyaml.Unmarshal([]byte("spec: {"+spec+"}"), &content))
	o := f.put(a, "holdfast."+strings.ToLower(kind)+"s", "gateway.networking.k8s.io/v1", kind, a.name, content)
	o.SetAnnotations(a.nginxAnnotations())
}

// addGateway adds edge/public and its certificate to the base.
func (f *filler) addGateway(listeners string) {
	edge := application{namespace: "edge", name: "public", secret: "tls", hosts: []string{"*.example"}}
	f.addSecret(edge)
	f.putSpec(edge, "Gateway", "gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+listeners+"]")
	f.attempt.Changes = nil
}

// addRoute adds an HTTPRoute of edge/public. If the application has a Secret, it also gets a Gateway or a ListenerSet for its hosts.
func (f *filler) addRoute(a application) {
	parents := "{namespace: edge, name: public}"
	if a.setProtocols != nil {
		f.addSet(a)
		parents = "{kind: ListenerSet, name: " + a.name + "}"
	} else if a.secret != "" {
		var listeners string
		for at, host := range a.hosts {
			listeners += fmt.Sprintf("{name: l%d, protocol: HTTPS, port: 443, hostname: %s, tls: {certificateRefs: [{name: %s}]}}, ", at, host, a.secret)
		}
		f.putSpec(application{namespace: a.namespace, name: a.name}, "Gateway", "gatewayClassName: holdfast, listeners: ["+listeners+"]")
		parents = "{name: " + a.name + "}"
	}
	if a.serviceNamespace != "" {
		f.putSpec(application{namespace: a.serviceNamespace, name: a.name}, "ReferenceGrant",
			"from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: "+a.namespace+"}], to: [{group: '', kind: Service}]")
	}
	f.putSpec(a, "HTTPRoute", fmt.Sprintf("parentRefs: [%s], hostnames: [%s], rules: [{%s}]", parents, strings.Join(a.hosts, ", "), strings.Join(a.rules, "}, {")))
}

func (f *filler) addSet(a application) {
	settings := map[string]string{"HTTP": "port: 80", "HTTPS": "port: 443, tls: {certificateRefs: [{name: " + a.secret + "}]}"}
	var listeners string
	for at, host := range a.hosts {
		for _, protocol := range a.setProtocols {
			listeners += fmt.Sprintf("{name: %s-%d, protocol: %s, hostname: '%s', %s}, ", strings.ToLower(protocol), at, protocol, host, settings[protocol])
		}
	}
	f.putSpec(application{namespace: a.namespace, name: a.name, uid: a.uid}, "ListenerSet", "parentRef: {namespace: edge, name: public}, listeners: ["+listeners+"]")
}

// hostileRoutes is like hostileApplications, for the Gateway API.
func hostileRoutes(seed uint64) func(int) application {
	const lower = "abcdefghijklmnopqrstuvwxyz0123456789"
	const mixed = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_~"
	random := rand.New(rand.NewPCG(seed, 1))
	text := func(alphabet string, length int) string {
		letters := []rune(alphabet)
		out := make([]rune, length)
		for at := range out {
			out[at] = letters[random.IntN(len(letters))]
		}
		return string(out)
	}
	return func(n int) application {
		shape := rand.New(rand.NewPCG(seed, 2))
		oneOf := func(values ...int) int { return values[shape.IntN(len(values))] }
		names := func(count int, suffix string) (out []string) {
			length := oneOf(4, 4, 45, 62)
			for range count {
				out = append(out, "a"+text(lower, length)+suffix)
			}
			return out
		}
		a := application{namespace: names(1, "")[0], name: names(1, "")[0], hosts: names(oneOf(1, 1, 3), ".example"), services: names(oneOf(1, 1, 1, 4), "")}
		if oneOf(0, 1) == 1 {
			a.namespace = "a"
		}
		if n == 0 { // it must be admitted, so it sorts first
			a.namespace = "a"
			a.name = "a"
		}
		if oneOf(0, 0, 0, 1) == 1 {
			a.annotations = map[string]string{"allowlist-source-range": "::1", "proxy-read-timeout": "7200"}
		}

		alphabet := []string{mixed, mixed + `!"#%&'()*+,/:;<=>?@[\]^{|}`, "&&&&&&&a"}[oneOf(0, 1, 2)]
		length := oneOf(2, 60, 900)
		pathAlphabet := []string{mixed, mixed + "!$&'()*+,=:@"}[oneOf(0, 1)]
		pathLength := oneOf(3, 3, 60, 400)
		for range oneOf(1, 4) {
			path := "/" + text(pathAlphabet, pathLength)
			value := text(alphabet, length)
			var conditions, more string
			switch seed % 10 {
			case 1:
				conditions = fmt.Sprintf("headers: [{name: a, value: %q}], queryParams: [{name: a, value: %q}]", value, text(alphabet, length))
			case 2: // all paths repeat the long condition of the first route
				a.hosts = nil
				conditions = "method: GET"
				if n == 0 {
					path = "/"
					conditions = fmt.Sprintf("headers: [{name: a, value: %q}]", text("&", []int{4000, 1500}[seed/10%2]))
				}
			case 3:
				more = fmt.Sprintf("filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: a, value: %q}]}}]", value)
			case 4:
				more = fmt.Sprintf("filters: [{type: RequestRedirect, requestRedirect: {hostname: %s, path: {type: ReplaceFullPath, replaceFullPath: %q}}}]", names(1, "")[0], value)
			case 5: // each rewrite leads to the closed paths of the first route
				a.namespace = "a"
				a.services = []string{"web"}
				more = "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]"
				if n == 0 {
					a.hosts = nil
					more = "future: {}"
				}
			case 6:
				more = fmt.Sprintf("timeouts: {request: %ds}, filters: [{type: CORS, cors: {allowOrigins: ['https://%s'], allowHeaders: [a%s]}}]", random.IntN(9999), names(1, "")[0], text(lower, length))
			case 7:
				a.secret = names(1, "")[0]
			case 8:
				a.serviceNamespace = a.name
			case 9: // most routes find no room in the row
				a.hosts = nil
				path = "/"
				conditions = fmt.Sprintf("headers: [{name: a, value: %q}]", value)
			}

			var backends string
			for _, name := range a.services {
				backends += fmt.Sprintf("{namespace: %s, name: %s, port: 80, weight: %d}, ", a.ofServices().namespace, name, 1+random.IntN(1_000_000))
			}
			a.rules = append(a.rules, fmt.Sprintf("matches: [{path: {value: %q}, %s}], backendRefs: [%s], %s", path, conditions, backends, more))
		}
		return a
	}
}

// An expression gives the other matches of its table a second row, which repeats their paths and conditions.
func TestCapacity_MatchesBesideExpressionFit(t *testing.T) {
	effort.SkipIfShort(t)
	const limit = 128 << 10
	const letters, symbols = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ", `!#%&'()*+,/:;<=>?@[]^{|}`
	for name, shape := range map[string]struct {
		alphabet, field                              string
		pathBytes, conditions, nameBytes, valueBytes int
	}{
		"long paths":      {letters, "headers", 400, 0, 0, 0},
		"escaped paths":   {"&&&a", "headers", 400, 0, 0, 0},
		"long names":      {"!#$%&*+^|", "headers", 0, 1, 240, 1},
		"long values":     {letters + symbols, "headers", 0, 1, 0, 500},
		"escaped values":  {symbols, "headers", 0, 1, 0, 300},
		"many parameters": {letters, "queryParams", 0, 10, 0, 1},
	} {
		for _, variant := range []struct{ strict, hostless bool }{{}, {strict: true}, {strict: true, hostless: true}} {
			t.Run(fmt.Sprintf("%s %+v", name, variant), func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, 1))
				text := func(length int) string {
					out := make([]byte, length)
					for at := range out {
						out[at] = shape.alphabet[random.IntN(len(shape.alphabet))]
					}
					return string(out)
				}
				rule := func(kind, path, conditions string) string {
					return fmt.Sprintf("matches: [{path: {type: %s, value: %q}, %s: [%s]}], backendRefs: [{name: web, port: 80}]", kind, path, shape.field, conditions)
				}

				f := newFiller(t, limit, withGatewayAPI)
				f.addGateway(httpListener)
				f.setStrict(variant.strict)
				output, usage := f.fill(func(n int) application {
					name := fmt.Sprintf("n%04d", n)
					a := application{namespace: name, name: "a", hosts: []string{name + ".example"}, services: []string{"web"}}
					a.rules = []string{rule("Exact", "/"+name, ""), rule("RegularExpression", "/"+name+"/.*", "")}
					if variant.hostless { // the namespace's host gets its own copy of the table
						f.add(application{namespace: name, name: "b", hosts: a.hosts, rules: a.rules[:1]})
						a.hosts = nil
					}

					for range 6 {
						var conditions string
						for at := range shape.conditions {
							conditions += fmt.Sprintf("{name: %q, value: %q}, ", fmt.Sprint("a", at, text(shape.nameBytes)), text(shape.valueBytes))
						}
						a.rules = append(a.rules, rule("Exact", "/"+name+text(shape.pathBytes), conditions))
					}
					return a
				})

				counted := output.Routes.Usage
				planBytes := len(output.Prepared.Output.PlanJSON)
				if usage.Measured > counted.Fullness(admit.Capacity{StoredBytes: limit}) || planBytes > counted.PlanBytes+8<<10 {
					t.Errorf("the output takes %.2f of the fleet and %d bytes of the plan, but %.2f and %d were counted",
						usage.Measured, planBytes, counted.Fullness(admit.Capacity{StoredBytes: limit}), counted.PlanBytes)
				}
			})
		}
	}
}

func TestCapacity_HoldsOrdinaryRoutesOnOneListener(t *testing.T) {
	effort.SkipIfShort(t)
	f := newFiller(t, publish.MaxCheckpointBytes, withGatewayAPI)
	f.addGateway(httpsListener)
	output, usage := f.fill(func(n int) application {
		a := ordinaryApplication(n)
		a.secret = ""
		a.rules = []string{"matches: [{path: {value: /}}, {path: {value: /api/v1}}], backendRefs: [{name: " + a.name + ", port: 80}]"}
		return a
	})

	got := len(f.attempt.Objects["holdfast.httproutes"].Objects)
	t.Logf("%d routes: %+v, counted as %+v", got, usage, output.Routes.Usage.Size)
	if got < 2500 || usage.Measured > output.Routes.Usage.Fullness(admit.Standard) {
		t.Error("want at least 2,500 routes, and no more usage than was counted")
	}
}

// docs/tasks/capacity.md has these figures.
func TestCapacity_HoldsOrdinaryListenerSets(t *testing.T) {
	effort.SkipIfShort(t)
	for protocols, applications := range map[string]int{"HTTPS": 1500, "HTTP HTTPS": 1000} {
		t.Run(protocols, func(t *testing.T) {
			f := newFiller(t, publish.MaxCheckpointBytes, withGatewayAPI)
			f.addGateway(httpListener)
			f.putSpec(application{namespace: "edge", name: "to-https"}, "HTTPRoute",
				"parentRefs: [{name: public}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]")
			for n := range applications {
				a := ordinaryApplication(n)
				a.setProtocols = strings.Fields(protocols)
				a.rules = []string{"matches: [{path: {value: /}}, {path: {value: /api/v1}}], backendRefs: [{name: " + a.name + ", port: 80}]"}
				f.add(a)
			}
			if refused := f.renderer.Admit(f.attempt.Objects, f.attempt.Changes, render.ServedObjects{}, f.builder.capacity(f.renderer)); len(refused) > 0 {
				t.Fatalf("%d objects are refused", len(refused))
			}

			output := f.builder.Render(t.Context(), f.renderer, f.attempt).Output
			counted := output.Routes.Usage.Fullness(admit.Standard)
			if measured := must(f.builder.Usage(output)).Measured; measured > counted || counted < 0.9 {
				t.Errorf("%.2f of the fleet is used, and %.2f was counted; want a count that is higher, and above 0.9", measured, counted)
			}
		})
	}
}

// A tenant's wildcard listener needs an exception for each host of another namespace.
func TestCapacity_HostsBelowTenantsWildcardFit(t *testing.T) {
	effort.SkipIfShort(t)
	const limit = 128 << 10
	for _, kind := range []string{"Ingress", "HTTPRoute", "ListenerSet"} {
		for _, labels := range []int{0, 3} {
			t.Run(fmt.Sprint(kind, "/", labels), func(t *testing.T) {
				f := newFiller(t, limit, withGatewayAPI)
				f.setStrict(true) // all files then share one object
				f.addGateway(httpListener)
				wildcard := application{namespace: "a", name: "a", secret: "tls", hosts: []string{"*.example"}, setProtocols: []string{"HTTPS"}}
				f.addSecret(wildcard)
				f.addSet(wildcard)

				random := rand.New(rand.NewPCG(1, 1))
				output, usage := f.fill(func(n int) application {
					a := application{namespace: fmt.Sprint("n", n/10), name: fmt.Sprint("a", n), paths: []string{"/"}, services: []string{"web"}}
					for range 8 {
						host := fmt.Sprintf("a%x.example", random.Uint64())
						for range labels {
							host = fmt.Sprintf("a%x%x%x.%s", random.Uint64(), random.Uint64(), random.Uint64(), host)
						}
						a.hosts = append(a.hosts, host)
					}
					if kind != "Ingress" {
						a.rules = []string{"backendRefs: [{name: web, port: 80}]"}
					}
					if kind == "ListenerSet" {
						a.setProtocols = []string{"HTTP"}
					}
					return a
				})

				counted := output.Routes.Usage
				planBytes := len(output.Prepared.Output.PlanJSON)
				if usage.Measured > counted.Fullness(admit.Capacity{StoredBytes: limit}) || planBytes > counted.PlanBytes+8<<10 {
					t.Errorf("the output takes %.2f of the fleet and %d bytes of the plan, but %.2f and %d were counted",
						usage.Measured, planBytes, counted.Fullness(admit.Capacity{StoredBytes: limit}), counted.PlanBytes)
				}
			})
		}
	}
}

func TestCapacity_ReserveHoldsTheLibrary(t *testing.T) {
	f := newFiller(t, publish.MaxCheckpointBytes, withGatewayAPI, "listeners.trustedProxies: [192.0.2.1]", "defaults: {annotations: {limit-rps: 1}}")
	output := f.builder.Render(t.Context(), f.renderer, f.attempt).Output
	stored := must(f.builder.StoredSize(output.Prepared.Output, 0))
	t.Logf("the library takes %d bytes", stored)
	// If the limit is the built-in template's size, the reserve must exceed it by the 5% for pending revisions.
	if got := output.Routes.Usage.Fullness(admit.Capacity{StoredBytes: stored}); got < 1.05 {
		t.Errorf("the reserve is %.2f times the library", got)
	}
}

package library

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// pathOfBytes returns a path that has the given length once it is escaped. Each unit is counted with its escapes.
func pathOfBytes(length int, unit string, unitBytes int) string {
	return "/" + strings.Repeat("a", (length-1)%unitBytes) + strings.Repeat(unit, (length-1)/unitBytes)
}

func typedPathYAML(day int, id, host, kind, path string) string {
	namespace, name, _ := strings.Cut(id, "/")
	return ingressYAML(day, namespace, name, host, strings.Replace(rootToWeb, "path: /, pathType: Prefix", "path: '"+path+"', pathType: "+kind, 1)+"}")
}

func hasProblem(out *render.RenderedOutput, name, reason string) bool {
	return slices.ContainsFunc(out.Problems, func(p model.Problem) bool { return p.Object.Name == name && string(p.Reason) == reason })
}

// HAProxy takes a prefix of 8,192 bytes for an empty one, which matches the requests of all hosts.
func TestLimits_LongPathTakesNoRequestsOfOtherHosts(t *testing.T) {
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	const evilHost = "evil.example"
	base := gatewayYAML(httpListener) + namedApp(t, "shop") + namedApp(t, "evil") +
		typedPathYAML(1, "shop/site", hostA, "Prefix", "/app") + httpRouteYAML(1, "shop/route", hostB, forPath("/app")+toWeb)
	p.deploy(base)

	prefix := pathOfBytes(8192-len(evilHost+"/"), "a", 1)
	expression := pathOfBytes(8192-len("0123456789abcdef~"+evilHost+"@http"), "𐍈", 12)
	for name, object := range map[string]string{
		"a prefix":              typedPathYAML(2, "evil/long", evilHost, "Prefix", prefix),
		"a protected prefix":    annotate(typedPathYAML(2, "evil/long", evilHost, "Prefix", prefix), officeOnly),
		"a prefix that grows":   typedPathYAML(2, "evil/long", evilHost, "Prefix", pathOfBytes(len(prefix), "𐍈", 12)),
		"a protected pattern":   annotate(typedPathYAML(2, "evil/long", evilHost, "ImplementationSpecific", prefix+"/x?"), officeOnly, "use-regex: 'true'"),
		"a route's expression":  httpRouteYAML(2, "evil/long", evilHost, "matches: [{path: {type: RegularExpression, value: '"+expression+"'}}], "+toWeb),
		"a gRPC method's names": strings.Replace(httpRouteYAML(2, "evil/long", evilHost, fmt.Sprintf("matches: [{method: {service: %s, method: %[1]s}}], ", strings.Repeat("a", 1024))+toWeb), "HTTPRoute", "GRPCRoute", 1),
	} {
		t.Run(name, func(t *testing.T) {
			out := p.render(base + object)
			if p.Deploy(out.Output) {
				t.Error("HAProxy reloaded")
			}
			if !hasProblem(out, "long", "PathUnsupported") && !hasProblem(out, "long", "FieldUnsupported") {
				t.Errorf("the path is not reported: %.300v", out.Problems)
			}

			for _, host := range []string{hostA, hostB} {
				for path, want := range map[string]string{"/app": "shop", "/login": "404", acmeChallenge: "404"} {
					if got := p.servedBy("GET", host, path); got != want {
						t.Errorf("%s%s: got %s, want %s", host, path, got, want)
					}
				}
			}
		})
	}
}

func TestLimits_LongProtectedPathStaysClosed(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	base := gatewayYAML(httpListener) + namedApp(t, "shop")
	const implementationSpecific = "ImplementationSpecific"

	for name, tc := range map[string]struct {
		// The open path is followed by rest in the protected one.
		open, rest, kind string
		wantOpen         int
	}{
		"both are served":               {pathOfBytes(1494, "a", 1), "/admin", "Prefix", 200},
		"the open path is at the limit": {pathOfBytes(1500, "a", 1), "/admin", "Prefix", 200},
		"it is widened":                 {pathOfBytes(1500, "a", 1), "x", implementationSpecific, 200},
		"it is exact":                   {pathOfBytes(1500, "a", 1), "/admin", "Exact", 200},
		"it has parentheses":            {"/(a)" + pathOfBytes(1496, "𐍈", 12), "/admin", "Prefix", 200},
		"the cut is within an escape":   {pathOfBytes(1500, "a", 1), "/a" + strings.Repeat("ü", 100), "Prefix", 200},
		"both are too long":             {pathOfBytes(1501, "a", 1), "/admin", "Prefix", 200}, // through /
		"both are cut":                  {pathOfBytes(2100, "a", 1), "/admin", "Prefix", 403},
		"both are cut after growing":    {pathOfBytes(2100, "𐍈", 12), "/admin", "Prefix", 403},
	} {
		for _, beside := range []string{"", annotate(typedPathYAML(1, "shop/pattern", hostA, implementationSpecific, "/(.*)"), "use-regex: 'true'")} {
			p.deploy(base + beside + typedPathYAML(1, "shop/root", hostA, "Prefix", "/") + typedPathYAML(1, "shop/open", hostA, tc.kind, tc.open) +
				annotate(typedPathYAML(2, "shop/admin", hostA, tc.kind, tc.open+tc.rest), officeOnly))

			escape := strings.NewReplacer("𐍈", "%F0%90%8D%88", "ü", "%C3%BC").Replace
			p.expect(
				authCase{name: name + ", protected", host: hostA, path: escape(tc.open + tc.rest), status: 403},
				authCase{name: name + ", open", host: hostA, path: escape(tc.open), status: tc.wantOpen},
				authCase{name: name + ", root", host: hostA, path: "/", status: 200})
		}
	}

	// The Gateway API demands 500 for a rule that is refused.
	service := strings.Repeat("s", 1024)
	method := strings.Repeat("m", 1024)
	route := func(day int, id, match string) string {
		return strings.Replace(httpRouteYAML(day, id, hostA, "matches: [{method: {"+match+"}}], "+toWeb), "HTTPRoute", "GRPCRoute", 1)
	}
	p.deploy(base + route(1, "shop/open", "service: "+service) + annotate(route(2, "shop/admin", "service: "+service+", method: "+method), officeOnly))
	p.expect(authCase{name: "gRPC", host: hostA, path: "/" + service + "/" + method, status: 500})

	// The expression is too long to be served, but its source is shorter than the escaped open path.
	open := pathOfBytes(1500, "𐍈", 12)
	p.deploy(base + typedPathYAML(1, "shop/open", hostA, "Prefix", open) +
		annotate(typedPathYAML(2, "shop/admin", hostA, implementationSpecific, open+"/(admin|administrator)"), officeOnly, "use-regex: 'true'"))
	p.expect(authCase{name: "expression", host: hostA, path: strings.ReplaceAll(open, "𐍈", "%F0%90%8D%88") + "/admin", status: 403})
}

// The default certificate gets all these names, and HAProxy refuses a crt-list line with over 2,048 words.
func TestLimits_ManyShortHostsLeaveRoomInCRTList(t *testing.T) {
	const characters = "abcdefghijklmnopqrstuvwxyz0123456789"
	var hosts []string
	for n := range 2100 {
		host := ""
		for ; n >= 0; n = n/len(characters) - 1 {
			host += string(characters[n%len(characters)])
		}
		hosts = append(hosts, "'"+host+"'")
	}

	objects := ingressYAML(2, "shop", "site", "shop.example", rootToWeb+", tls: [{hosts: [shop.example]}]}")
	for n, some := range slices.Collect(slices.Chunk(hosts, len(hosts)/3)) {
		objects += fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: evil%d, name: many}, "+
			"spec: {ingressClassName: holdfast, rules: [{host: %s}], tls: [{hosts: [%s]}]}}\n", n, strings.Join(some, "}, {host: "), strings.Join(some, ", "))
	}

	certificate, key := rendertest.KeyPair(t, "default", "shop.example")
	out := renderEdited(t, withSetting("tls.defaultCertificate: {namespace: edge, name: tls}"), objects, rendertest.TLSSecret("edge", "tls", certificate, key))
	p := startIngress(t, out.Output)
	for _, host := range []string{"shop.example", "a", "zz"} {
		if got := p.certificateFor(t, host); got != "default" {
			t.Errorf("%s: got the certificate %q, want the default one", host, got)
		}
	}
}

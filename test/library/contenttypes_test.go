package library

import (
	"fmt"
	"strings"
	"testing"
)

func TestGateway_GRPCRouteSharesMatchByContentType(t *testing.T) {
	const s0, s1, limited = "200 shop/s0", "200 shop/s1", "limit-rps: '100'"
	cases := map[string]struct {
		grpcService, httpAnnotation, grpcAnnotation string
		// grpc and others are the responses by content type. loser is the kind that reports PathTaken.
		grpc, others, loser string
	}{
		"open":                           {grpcService: "s1", grpc: s1, others: s0},
		"protected GRPCRoute":            {grpcService: "s1", grpcAnnotation: officeOnly, grpc: "403", others: s0},
		"protected HTTPRoute":            {grpcService: "s1", httpAnnotation: officeOnly, grpc: s1, others: "403"},
		"one Service, GRPCRoute":         {grpcService: "s0", grpcAnnotation: officeOnly, grpc: "403", others: "403", loser: "HTTPRoute"},
		"one Service, HTTPRoute":         {grpcService: "s0", httpAnnotation: officeOnly, grpc: "403", others: "403", loser: "GRPCRoute"},
		"HTTPRoute with only rate limit": {grpcService: "s0", httpAnnotation: limited, grpcAnnotation: officeOnly, grpc: "403", others: "403", loser: "HTTPRoute"},
		"GRPCRoute with only rate limit": {grpcService: "s0", httpAnnotation: officeOnly, grpcAnnotation: limited, grpc: "403", others: "403", loser: "GRPCRoute"},
	}

	// Each case gets three hosts with their own listeners: both routes name the host, or only one does.
	type site struct{ host, name string }
	var sites []site
	var listeners []string
	var routes string
	for name, tc := range cases {
		for _, hostless := range []string{"", "HTTPRoute", "GRPCRoute"} {
			id := fmt.Sprint("h", len(sites))
			host := id + ".x.org"
			sites = append(sites, site{host, name})
			listeners = append(listeners, strings.Replace(httpListener, "name: http", "name: "+id+", hostname: "+host, 1))
			route := func(kind string, day int, service, annotation string) string {
				hostname := host
				if kind == hostless {
					hostname = ""
				}
				text := onSection(id, httpRouteYAML(day, "shop/"+id, hostname, "backendRefs: [{name: "+service+", port: 80}]"))
				if annotation != "" {
					text = annotate(text, annotation)
				}
				return strings.Replace(text, "HTTPRoute", kind, 1)
			}
			routes += route("HTTPRoute", 2, "s0", tc.httpAnnotation) + route("GRPCRoute", 1+2*(len(sites)%2), tc.grpcService, tc.grpcAnnotation)
		}
	}

	p := startMatchingPod(t)
	out := p.render(p.services+gatewayYAML(listeners...)+routes, p.certificate)
	p.Deploy(out.Output)
	for at, s := range sites {
		tc := cases[s.name]
		for _, contentType := range append(refContentTypes, "") {
			want := tc.others
			if grpcContentType.MatchString(contentType) {
				want = tc.grpc
			}

			r := p.newRequest("http", s.host, "/a/b")
			if contentType != "" {
				r.Header.Set("Content-Type", contentType)
			}
			if got := p.send(r); got != want {
				t.Errorf("%s, layout %d: got %q for the content type %q, want %q", s.name, at%3, got, contentType, want)
			}
		}

		var losers string
		for _, problem := range out.Problems {
			if problem.Name == fmt.Sprint("h", at) && problem.Reason == "PathTaken" {
				losers += problem.Kind
			}
		}
		if losers != tc.loser {
			t.Errorf("%s, layout %d: PathTaken for %q, want %q", s.name, at%3, losers, tc.loser)
		}
	}
}

func TestGateway_ContentTypeOpensNoShorterPath(t *testing.T) {
	grpc := func(route string) string { return strings.Replace(route, "HTTPRoute", "GRPCRoute", 1) }
	const service = "matches: [{method: {service: shop.Cart}}], "
	p, base := startGatewayPod(t)
	p.deploy(base + httpRouteYAML(2, "shop/a", hostA, "matches: [{method: GET}], "+toWeb) +
		annotate(grpc(httpRouteYAML(2, "shop/cart", hostA, service+toWeb)), officeOnly) +
		annotate(httpRouteYAML(3, "shop/all", "", forPath("/shop.Cart")+toWeb), officeOnly))
	p.expectStatuses(map[string]int{"/": 200, "/shop.Cart/Add": 403})
}

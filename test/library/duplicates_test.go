package library

import (
	"strings"
	"testing"
)

func TestProtections_NewerDuplicateTakesPath(t *testing.T) {
	const listed = "allowlist-source-range: 127.0.0.1"
	tests := []struct {
		name string
		// older and newer are annotations. The newer object leads to another Service if otherService is true.
		older, newer string
		otherService bool
		status       int
	}{
		{name: "outsider", older: unprotected, newer: onlyOthers, status: 403},
		{name: "insider", older: unprotected, newer: listed, status: 200},
		{name: "rate-limit", older: "limit-rps: '100'", newer: listed, status: 200},
		{name: "rate-limit-outsider", older: "limit-rps: '100'", newer: onlyOthers, status: 403},
		{name: "closed", older: unprotected, newer: "auth-type: basic", status: 403},
		{name: "both-protected", older: onlyOthers, newer: listed, status: 403},
		{name: "other-service", older: unprotected, newer: onlyOthers, otherService: true, status: 200},
	}

	p, objects := startGatewayPod(t)
	for _, tc := range tests {
		for _, kind := range []string{"ingress", "route"} {
			object := func(day int, name, annotation string) string {
				name, host := kind+"-"+tc.name+"-"+name, tc.name+"."+kind+".example"
				if kind == "route" {
					return annotate(httpRouteYAML(day, "shop/"+name, host, toWeb), annotation)
				}
				return annotate(ingressYAML(day, "shop", name, host, rootToWeb+"}"), annotation)
			}

			newer := object(3, "newer", tc.newer)
			if tc.otherService {
				newer = strings.Replace(newer, "name: web", "name: other", 1)
			}

			objects += object(2, "older", tc.older) + newer
		}
	}

	// The protected Service is only one of the older route's backends.
	weighted := "backendRefs: [{name: other, port: 80, weight: 0}, {name: web, port: 80}]"
	objects += httpRouteYAML(2, "shop/weighted", hostA, weighted) + annotate(httpRouteYAML(3, "shop/protected", hostA, toWeb), onlyOthers)

	p.deploy(objects)
	p.expectStatuses(map[string]int{"/": 403})
	for _, tc := range tests {
		p.expectStatusesOf(tc.name+".ingress.example", map[string]int{"/": tc.status})
		p.expectStatusesOf(tc.name+".route.example", map[string]int{"/": tc.status})
	}
}

func TestProtections_CanaryMayOmitOrCopyThem(t *testing.T) {
	const byHeader, both = "canary-by-header: X-Try", "allowlist-source-range: '127.0.0.1,127.0.0.2'"
	tests := []struct {
		name, main, canary string
		// want is the Service that a client on the main Ingress's list reaches with the header.
		want string
	}{
		{name: "own", main: unprotected, canary: officeOnly, want: "web"},
		{name: "narrower", main: both, canary: officeOnly, want: "web"},
		{name: "omitted", main: both, canary: unprotected, want: "next"},
		{name: "copied", main: both, canary: both, want: "next"},
		{name: "reordered", main: both, canary: "whitelist-source-range: '127.0.0.2, 127.0.0.1'", want: "next"},
	}

	objects := versionYAML(t, "web") + versionYAML(t, "next")
	for _, tc := range tests {
		main := ingressYAML(2, "shop", tc.name, tc.name+".example", rootToWeb+"}")
		objects += annotate(main, tc.main) + canaryOf(main, byHeader, tc.canary)
	}

	p := startAuthPod(t)
	p.deploy(objects)
	send := []string{"X-Try: always"}
	for _, tc := range tests {
		p.expect(authCase{name: tc.name, host: tc.name + ".example", path: "/", send: send, status: 200, has: []string{tc.want + " /"}})
	}

	p.expect(authCase{name: "outsider", source: "127.0.0.3", host: "omitted.example", path: "/", send: send, status: 403})
}

package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func statusAndLocation(r reply) string {
	return strings.TrimSpace(fmt.Sprint(r.status, " ", r.header.Get("Location")))
}

func TestIngressLibrary_Redirects(t *testing.T) {
	const moved = "permanent-redirect: 'https://new.example"
	// Each case has its own host, for which @ stands, and an Ingress for the path /app.
	tests := []struct{ annotations, url, want string }{
		{moved + "'", "http://@/app/x?y", "301 https://new.example"},
		{moved + "'", "http://@/other", "404"},
		{moved + "' & permanent-redirect-code: '308'", "http://@/app", "308 https://new.example"},
		{moved + "' & permanent-redirect-code: '200'", "http://@/app", "301 https://new.example"},
		{moved + "' & temporal-redirect: 'http://soon.example'", "http://@/app", "302 http://soon.example"},
		{"temporal-redirect: 'http://soon.example' & temporal-redirect-code: '307'", "http://@/app", "307 http://soon.example"},
		{"temporal-redirect: 'http://soon.example' & temporal-redirect-code: '303'", "http://@/app", "303 http://soon.example"},
		{"permanent-redirect-code: '308'", "http://@/app", "200"},
		{moved + "$request_uri'", `https://@/app//%0d%0aX:y?$host|\r\1%25[src]`, `301 https://new.example/app//%0d%0aX:y?$host|\r\1%25[src]`},
		{moved + "$uri$is_args$args'", "http://@/app/./%0d%0a?a=b", "301 https://new.example/app/%0D%0A?a=b"},
		{moved + "${uri}x$is_args$query_string'", "http://@/app", "301 https://new.example/appx"},
		{"permanent-redirect: '$scheme://www.$host/v2$request_uri'", "https://@:8443/app?a", "301 https://www.@/v2/app?a"},
		{moved + `/%[src]|+\r"ü#top'`, "http://@/app", "301 https://new.example/%[src]%7C+%5Cr%22%C3%BC#top"},
		{moved + "' & allowlist-source-range: 192.0.2.1", "http://@/app", "403"},
		{moved + "' & affinity: cookie & backend-protocol: HTTPS", "http://@/app", "301 https://new.example"},
		{moved + "/${POD_IP}'", "http://@/app", "403"},
		{`permanent-redirect: "https://new.example\r\nSet-Cookie:a"`, "http://@/app", "403"},
		{"app-root: /app", "http://@:8080/?a", "302 http://@:8080/app"},
		{"app-root: '/app/#/home'", "https://@/", "302 https://@/app/#/home"},
		{"app-root: /app", "http://@/app", "200"},
		{"app-root: /app", "http://@/other", "404"},
		{"app-root: /app & use-regex: 'true' & rewrite-target: /x", "http://@/", "302 http://@/app"},
		{"app-root: /app & " + moved + "'", "http://@/", "302 http://@/app"},
		{"app-root: //evil.example", "http://@/", "302 http://@//evil.example"},
		{"app-root: .evil.example", "http://@/app", "403"},
		{"app-root: /", "http://@/", "404"},
		{"from-to-www-redirect: 'true'", "http://WWW.@//a/?b", "308 http://@//a/?b"},
		{"from-to-www-redirect: 'true'", "http://@/app", "200"},
		{"from-to-www-redirect: 'false'", "http://www.@/app", "404"},
	}
	objects := startApp(t, respondOK)
	for i, tc := range tests {
		objects += withAnnotations(ingressYAML(2, "shop", fmt.Sprint("i", i), fmt.Sprintf("h%d.example", i), pathToWeb("/app")+"}"), strings.Split(tc.annotations, " & ")...)
	}
	p := serveBothSchemes(t, objects, unchanged)
	for i, tc := range tests {
		host := strings.NewReplacer("@", fmt.Sprintf("h%d.example", i))
		if got, want := statusAndLocation(p.roundTrip(t, http.MethodGet, host.Replace(tc.url), "")), host.Replace(tc.want); got != want {
			t.Errorf("%s, %s: response = %q, want %q", tc.annotations, tc.url, got, want)
		}
	}
}

func TestIngressLibrary_AppRootPrecedesOtherPaths(t *testing.T) {
	effort.SkipIfShort(t)
	paths := map[string][]string{
		"prefix":    {"path: /, pathType: Prefix"},
		"exact":     {"path: /, pathType: Exact"},
		"regex":     {"path: '/(.*)', pathType: ImplementationSpecific", "rewrite-target: /$1"},
		"protected": {"path: '/(.*)', pathType: ImplementationSpecific", "use-regex: 'true'", "denylist-source-range: 192.0.2.1"},
	}
	objects := startApp(t, respondOK)
	for name, path := range paths {
		spec := strings.Replace(rootToWeb, "path: /, pathType: Prefix", path[0], 1)
		objects += withAnnotations(ingressYAML(2, "shop", name, name, spec+"}"), append(path[1:], "app-root: /app")...)
	}
	out := renderObjects(t, objects)
	if text := fmt.Sprint(out.Problems); strings.Contains(text, "shop/") {
		t.Errorf("problems = %s, want none about the Ingresses", text)
	}
	connection := dialTCP(t, "", startOnTCP(t, out.Output, string(out.Configuration), "127.0.0.1"))
	defer func() { _ = connection.Close() }()
	for name := range paths {
		if got, want := statusAndLocation(exchange(t, connection, "GET / HTTP/1.1", "Host: "+name)), "302 http://"+name+"/app"; got != want {
			t.Errorf("%s: response = %q, want %q", name, got, want)
		}
	}
}

func TestIngressLibrary_WWWRedirectRespectsOwnersAndCertificates(t *testing.T) {
	effort.SkipIfShort(t)
	site := func(host, tls string) string {
		return withAnnotations(ingressYAML(2, "shop", host, host, rootToWeb+tls+"}"), "from-to-www-redirect: 'true'")
	}
	// The routes of the namespace "other" have no Service, and respond with 503.
	other := func(day int, name, host string) string { return ingressYAML(day, "other", name, host, rootToWeb+"}") }
	objects := startApp(t, respondOK) + site("www.covered.example", ", tls: [{secretName: tls}]") +
		site("listed.example", ", tls: [{secretName: tls, hosts: [listed.example, www.listed.example]}]") +
		site("uncovered.example", ", tls: [{secretName: tls}]") + site("both.example", "") + site("www.both.example", "") +
		site("newer.example", "") + other(3, "newer", "www.newer.example") + site("wild.example", "") + other(3, "wild", "*.wild.example") +
		site("foreign.example", "") + other(1, "foreign", "foreign.example") + site("pinned.example", "") + site("www.192.0.2.1", "") +
		site("reserved.example", "") + other(1, "reserved", "www.reserved.example")
	certificate, key := rendertest.KeyPair(t, "covered.example", "www.covered.example", "listed.example", "www.listed.example", "uncovered.example")
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `tenants.hostOwners: {"www.pinned.example":"other","www.reserved.example":"shop"}`)
	}, objects, rendertest.TLSSecret("shop", "tls", certificate, key))
	// There is no default certificate, so HTTPS works only for the names that have their own.
	p := startProxy(t, out.Output, string(out.Configuration))
	for url, want := range map[string]string{
		"https://covered.example/a?b":   "308 https://www.covered.example/a?b",
		"https://www.listed.example/":   "308 https://listed.example/",
		"http://www.uncovered.example/": "308 http://uncovered.example/",
		"http://www.reserved.example/":  "308 http://reserved.example/",
		"http://both.example/":          "200",
		"http://www.both.example/":      "200",
		"http://www.newer.example/":     "503",
		"http://www.wild.example/":      "503",
		"http://www.foreign.example/":   "404",
		"http://www.pinned.example/":    "404",
		"http://192.0.2.1/":             "404",
	} {
		if got := statusAndLocation(p.roundTrip(t, http.MethodGet, url, "")); got != want {
			t.Errorf("%s: response = %q, want %q", url, got, want)
		}
	}
}

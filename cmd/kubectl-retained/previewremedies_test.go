package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/commands/preview"
)

// withPathType changes the type of the path of an nginxIngress.
func withPathType(pathType, ingress string) string {
	return strings.Replace(ingress, "pathType: Prefix", "pathType: "+pathType, 1)
}

// specificPath returns an Ingress for an ImplementationSpecific path of the host x.example.
func specificPath(id, path string, annotations ...string) string {
	return withPathType("ImplementationSpecific", nginxIngress(id, "x.example"+path, annotations...))
}

func toOtherService(ingress string) string {
	return strings.Replace(ingress, "name: web", "name: other", 1)
}

func withSnippet(text string) string {
	return nginxIngress("a/a", "x.example/", "configuration-snippet: '"+text+"'")
}

func TestPreview_NotesWildcardPathThatChangesNoDestination(t *testing.T) {
	root := specificPath("a/a", "/")
	const note = "the same Service gets its requests"
	const differs = "1 a=works b=differs PathMatching"
	runPreviewCases(t, []previewCase{
		{
			name: "one Ingress", want: "0 a=works", text: note,
			objects: strings.Replace(root, "paths: [", "paths: [{path: /*, pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}, ", 1),
		},
		{name: "two Ingresses", objects: root + specificPath("a/b", "/*"), want: "0 a=works b=works", text: note},
		{name: "below the root", objects: plainIngress + specificPath("a/b", "/api/*"), want: "0 a=works b=works", text: note},
		{name: "beside its prefix", objects: nginxIngress("a/a", "x.example/api") + specificPath("a/b", "/api/*"), want: "0 a=works b=works", text: note},
		{name: "beside an expression", objects: nginxIngress("a/a", "x.example/api/.*", "use-regex: 'true'") + specificPath("a/b", "/*"), want: "0 a=works b=works"},
		{name: "other Service", objects: toOtherService(root) + specificPath("a/b", "/api/*"), want: differs},
		{name: "other annotations", objects: root + specificPath("a/b", "/api/*", "proxy-read-timeout: '5'"), want: differs},
		{name: "other segment", objects: nginxIngress("a/a", "x.example/ap") + specificPath("a/b", "/api/*"), want: differs},
		{name: "exact root", objects: withPathType("Exact", plainIngress) + specificPath("a/b", "/*"), want: differs},
		{
			name: "longer path to another Service", want: differs + " c=works",
			objects: root + specificPath("a/b", "/api/v1/*") + toOtherService(nginxIngress("a/c", "x.example/api")),
		},
	})
}

// remedy is an input for which the preview prints a fix, and the result of following that fix.
type remedy struct {
	name, objects, settings string
	// fix is a part of the advice.
	fix string
	// fixedObjects and fixedSettings replace objects and settings, unless they are empty.
	fixedObjects, fixedSettings string
	// accept names a difference that remains, because the preview cannot check its remedy.
	accept string
}

func followRemedies(t *testing.T, remedies []remedy) {
	t.Helper()
	run := func(t *testing.T, objects, settings string, args ...string) (result string, advice []string) {
		file := t.TempDir() + "/values.yaml"
		write(t, file, "spec: {ingress: {"+settings+"}}")
		result, report := previewSummary(t, objects, append(args, "-f", "-", "--values", file)...)

		findings := report.Controller
		for _, i := range report.Ingresses {
			findings = append(findings, i.Findings...)
		}

		for _, f := range findings {
			if f.Verdict != preview.Works || f.Fix != "" {
				advice = append(advice, f.Fix)
			}
		}
		return result, advice
	}

	for _, r := range remedies {
		t.Run(r.name, func(t *testing.T) {
			hasFix := func(advice string) bool { return strings.Contains(advice, r.fix) }
			if _, advice := run(t, r.objects, r.settings); !slices.ContainsFunc(advice, hasFix) {
				t.Fatalf("advice = %q, want %q", advice, r.fix)
			}

			if r.fixedObjects != "" {
				r.objects = r.fixedObjects
			}
			if r.fixedSettings != "" {
				r.settings = r.fixedSettings
			}

			result, advice := run(t, r.objects, r.settings, "--accept="+r.accept)
			if result[0] != '0' || strings.Contains(result, "NothingToAccept") || slices.ContainsFunc(advice, hasFix) {
				t.Errorf("after following %q: result = %q, advice = %q", r.fix, result, advice)
			}
		})
	}
}

func TestPreview_RemediesForPathsWork(t *testing.T) {
	const useRegex = "use-regex: 'true'"
	const shared = "tenants: {sharedHosts: [x.example]}"
	protected := nginxIngress("a/a", "x.example/", "allowlist-source-range: 10.0.0.0/8")
	expression := nginxIngress("a/a", "x.example/a/.*", useRegex)
	sibling := func(path string, annotations ...string) string {
		return nginxIngress("a/b", "x.example"+path, annotations...)
	}

	followRemedies(t, []remedy{
		{name: "wildcard", objects: specificPath("a/a", "/*"), fix: "remove the *", fixedObjects: specificPath("a/a", "/")},
		{name: "deeper wildcard", objects: specificPath("a/a", "/a/*"), fix: "remove the *", fixedObjects: specificPath("a/a", "/a/")},
		{name: "parentheses as text", objects: specificPath("a/a", "/a(b)"), fix: "path type Prefix", fixedObjects: nginxIngress("a/a", "x.example/a(b)")},
		{name: "parentheses as a group", objects: specificPath("a/a", "/a(b)"), fix: "use-regex", fixedObjects: specificPath("a/a", "/a(b)", useRegex)},
		{name: "operator as text", objects: specificPath("a/a", "/a*b"), fix: "path type Exact", fixedObjects: withPathType("Exact", nginxIngress("a/a", "x.example/a*b"))},
		{name: "operator", objects: specificPath("a/a", "/a/.*"), fix: "use-regex", fixedObjects: specificPath("a/a", "/a/.*", useRegex)},
		{name: "string prefix as a prefix", objects: protected + specificPath("a/b", "/b"), fix: "path type Prefix", fixedObjects: protected + sibling("/b")},
		{name: "string prefix as an expression", objects: protected + specificPath("a/b", "/b"), fix: "use-regex", fixedObjects: protected + specificPath("a/b", "/b", useRegex)},
		{name: "exact path", objects: expression + withPathType("Exact", sibling("/b")), fix: "change the type", fixedObjects: expression + sibling("/b")},
		{name: "plain path", objects: expression + sibling("/b"), settings: shared, fix: "use-regex on this Ingress too", fixedObjects: expression + sibling("/b", useRegex)},
		{name: "overlap", objects: expression + sibling("/a/b"), fix: "do not overlap", fixedObjects: expression + sibling("/b")},
		{name: "no paths", objects: strings.Replace(plainIngress, "rules: [", "rules: [{host: x.example, http: {}}, ", 1), fix: "add a path", fixedObjects: plainIngress},
		{
			name: "same age", objects: createdAt("01", plainIngress) + createdAt("01", toOtherService(sibling("/"))), fix: "remove the path from Ingress a/a",
			fixedObjects: toOtherService(sibling("/")),
		},
	})
}

func TestPreview_RemediesForSnippetsWork(t *testing.T) {
	const methodRule = `requestRules: "http-request deny if { var(txn.host) -m str x.example } !{ method GET HEAD }"`
	const forwardsChain = "proxy_set_header X-Forwarded-For $http_x_forwarded_for;"
	sibling := nginxIngress("a/b", "x.example/b")
	onServer := func(id, path, text string) string {
		return nginxIngress(id, "x.example"+path, "server-snippet: '"+text+"'")
	}

	followRemedies(t, []remedy{
		{name: "break", objects: withSnippet("rewrite ^/a/(.*) /$1;"), fix: "with break", fixedObjects: withSnippet("rewrite ^/a/(.*) /$1 break;")},
		{name: "redirect", objects: withSnippet("rewrite ^/a/(.*) /$1 last;"), fix: "with redirect", fixedObjects: withSnippet("rewrite ^/a/(.*) /$1 redirect;")},
		{name: "variable", objects: withSnippet("rewrite ^ $request_uri;"), fix: "remove the directive", fixedObjects: plainIngress},
		{name: "variable with break", objects: withSnippet("rewrite ^ /a$uri break;"), fix: "$1 to $9", fixedObjects: withSnippet("rewrite ^(.*) /a$1 break;")},
		{name: "limit_except", objects: withSnippet("limit_except GET { allow 10.0.0.0/8; deny all; }"), fix: "requestRules", fixedObjects: plainIngress, fixedSettings: methodRule},
		{name: "method", objects: withSnippet("if ($request_method = PUT) { set $a b; return 403; }"), fix: "use only return", fixedObjects: withSnippet("if ($request_method = PUT) { return 403; }")},
		{
			name: "preflight", objects: withSnippet(`if ($request_method = "OPTIONS") { return 204; }`), fix: "enable-cors",
			fixedObjects: nginxIngress("a/a", "x.example/", "enable-cors: 'true'"),
		},
		{name: "semicolon", objects: withSnippet("deny all"), fix: "add one", fixedObjects: withSnippet("deny all;")},
		{
			name: "refused expression", objects: onServer("a/a", "/", "location ~ metrics$ { deny all; }"), fix: "location /metrics",
			fixedObjects: onServer("a/a", "/", "location /metrics { deny all; }"),
		},
		{
			name: "whole host", objects: onServer("a/a", "/", "add_header A b;") + sibling, fix: "the same annotation",
			fixedObjects: onServer("a/a", "/", "add_header A b;") + onServer("a/b", "/b", "add_header A b;"),
		},
		{
			name: "disabled", objects: withSnippet("add_header A b;") + nginxConfigMap("allow-snippet-annotations: 'false'"), fix: "or remove it",
			fixedObjects: plainIngress + nginxConfigMap("allow-snippet-annotations: 'false'"),
		},
		{name: "header names", objects: withSnippet("proxy_set_header A b;") + nginxConfigMap("enable-underscores-in-headers: 'true'"), fix: "api-key", accept: "HeaderNames"},
		{name: "chain", objects: withSnippet(forwardsChain), settings: "listeners: {trustedProxies: [10.0.0.0/8]}", fix: "X-Original-Forwarded-For", accept: "ForwardedFor"},
	})
}

func TestPreview_RemediesForHostsAndServicesWork(t *testing.T) {
	const certificate = "tls: {defaultCertificate: {namespace: a, name: b}}"
	const external = "tenants: {externalNames: {namespaces: [a]}}"
	const private = "tenants: {externalNames: {namespaces: [a], allowedNetworks: [10.0.0.0/8]}}"
	withTLS := func(host, ingress string) string {
		return strings.Replace(ingress, "rules:", "tls: [{hosts: ["+host+"], secretName: tls}], rules:", 1)
	}
	externalName := func(name string) string { return plainIngress + webService("type: ExternalName, externalName: "+name) }
	forced := nginxIngress("a/a", "x.example/", "force-ssl-redirect: 'true'")
	unlisted := withTLS("y.example", plainIngress)
	nearby := webService("selector: {app: web}, ports: [{port: 80}], trafficDistribution: PreferSameZone")
	watcher := nginxController("--watch-ingress-without-class")
	classless := strings.Replace(plainIngress, "ingressClassName: nginx,", "", 1) + watcher
	passthrough := nginxIngress("a/b", "y.example/", "ssl-passthrough: 'true'")
	noCatchAll := plainIngress + nginxController("--disable-catch-all")

	followRemedies(t, []remedy{
		{name: "listed host", objects: unlisted, fix: "list the host in spec.tls", fixedObjects: withTLS("x.example", plainIngress)},
		{name: "forced redirect", objects: unlisted, settings: certificate, fix: "or set force-ssl-redirect", fixedObjects: withTLS("y.example", forced)},
		{name: "default certificate", objects: forced, fix: "tls.defaultCertificate", fixedSettings: certificate},
		{name: "network load balancer", objects: forced, fix: "listeners.tlsAtLoadBalancer", fixedSettings: "listeners: {tlsAtLoadBalancer: true}"},
		{name: "HTTP load balancer", objects: forced, fix: "listeners.trustedProxies", fixedSettings: "listeners: {trustedProxies: [10.0.0.0/8]}"},
		{name: "search domain", objects: externalName("web.b.svc"), settings: private, fix: "append the cluster's domain", fixedObjects: externalName("web.b.svc.cluster.local")},
		{name: "private address", objects: externalName("10.0.0.1"), settings: external, fix: "allowedNetworks", fixedSettings: private},
		{
			name: "topology", objects: plainIngress + nearby, fix: "set service-upstream",
			fixedObjects: nginxIngress("a/a", "x.example/", "service-upstream: 'true'") + nearby, fixedSettings: "tenants: {serviceUpstreamNamespaces: [a]}",
		},
		{name: "class", objects: classless, fix: "set spec.ingressClassName", fixedObjects: plainIngress + watcher},
		{
			name: "default class", objects: classless, fix: "the default",
			fixedObjects: classless + "---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: nginx, annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}}}\n",
		},
		{name: "passthrough", objects: passthrough + nginxController("--enable-ssl-passthrough"), fix: "passthroughNamespaces", fixedSettings: "tenants: {passthroughNamespaces: [a]}"},
		{name: "unknown flags", objects: passthrough, fix: "repeat the preview", fixedObjects: passthrough + nginxController("--v=2")},
		{name: "catch-all", objects: noCatchAll + withDefaultBackend("web", nginxIngress("a/b", "y.example/")), fix: "delete the Ingress", fixedObjects: noCatchAll},
		{
			name: "large tokens", objects: nginxIngress("a/a", "x.example/", "auth-url: 'http://login/'", "proxy-buffer-size: 16k"),
			fix: "authResponseBytes to 16384", fixedSettings: "limits: {authResponseBytes: 16384}",
		},
		{name: "large headers", objects: nginxIngress("a/a", "x.example/", "proxy-buffer-size: 32k"), fix: "maxHeaderBytes to at least 32768", fixedSettings: "limits: {maxHeaderBytes: 32768}"},
		{name: "error pages", objects: nginxIngress("a/a", "x.example/", "custom-http-errors: '404'"), fix: "errorPages.404", fixedSettings: "traffic: {errorPages: {404: x}}"},
		{name: "buffering", objects: plainIngress, fix: "proxy-request-buffering", fixedSettings: "defaults: {annotations: {proxy-request-buffering: 'on'}}"},
	})
}

func TestPreview_RemediesForControllerWork(t *testing.T) {
	const trusted = "listeners: {trustedProxies: [10.0.0.0/8]}"
	const login = "auth-url: 'http://login.sso.svc/'"
	config := func(data string) string { return plainIngress + nginxConfigMap(data) }
	flag := func(text string) string { return plainIngress + nginxController(text) }
	other := func(data string) string {
		return strings.Replace(nginxConfigMap(data), "ingress-nginx-controller", "other", 1)
	}
	endsTLS := flag("--publish-service=old/lb") + nginxBalancer("lb", "", "ports: [{port: 443, targetPort: http}]")
	tcp := flag("--tcp-services-configmap=old/other")

	remedies := []remedy{
		{name: "certificate", objects: flag("--default-ssl-certificate=a/b"), fix: "defaultCertificate", fixedSettings: "tls: {defaultCertificate: {namespace: a, name: b}}"},
		{name: "backend", objects: flag("--default-backend-service=a/b"), fix: "defaultBackend", fixedSettings: "traffic: {defaultBackend: {namespace: a, service: b, port: 80}}"},
		{name: "namespace", objects: flag("--watch-namespace=b"), fix: "no other namespace", accept: "watch-namespace"},
		{name: "prefix", objects: flag("--annotations-prefix=x"), fix: "copy each annotation", accept: "annotations-prefix"},
		{name: "network load balancer", objects: endsTLS, fix: "for a network load balancer", fixedSettings: "listeners: {tlsAtLoadBalancer: true}"},
		{name: "HTTP load balancer", objects: endsTLS, fix: "for an HTTP one", fixedSettings: trusted},
		{name: "unknown ports", objects: tcp, fix: "include that ConfigMap", fixedObjects: tcp + other("")},
		{name: "TCP port", objects: tcp + other("'22': 'a/git:22'"), fix: "a load balancer of their own", accept: "tcp/22"},
		{name: "forwarded headers", objects: config("use-forwarded-headers: 'true'"), fix: "trustedProxies", fixedSettings: trusted},
		{name: "HSTS", objects: config("hsts-max-age: '600'"), settings: trusted, fix: "tls.hsts", fixedSettings: trusted + ", tls: {hsts: max-age=600}"},
		{name: "short URL", objects: config("global-auth-url: 'http://login.sso/'"), fix: "a full host name", fixedSettings: "defaults: {annotations: {" + login + "}}"},
		{
			name: "same annotation", objects: config("app-root: /app"), fix: "annotation of the same name",
			fixedObjects: nginxIngress("a/a", "x.example/", "app-root: /app") + nginxConfigMap("app-root: /app"),
		},
		{
			name: "invalid value", objects: config("proxy-read-timeout: soon"), fix: "a corrected or shorter one",
			fixedSettings: "defaults: {annotations: {proxy-read-timeout: '5'}}", accept: "proxy-read-timeout",
		},
		{name: "keep-alive", objects: config("keep-alive: '0'"), fix: "keepAliveSeconds", fixedSettings: "limits: {keepAliveSeconds: 1}", accept: "keep-alive"},
		{name: "curve", objects: config("ssl-ecdh-curve: secp384r1"), fix: "versions and ciphers", fixedSettings: "tls: {versions: [TLSv1.3], ciphers: HIGH}", accept: "ssl-ecdh-curve"},
		{
			name: "status", objects: config("limit-req-status-code: '200'"), fix: "rateLimitStatus",
			fixedSettings: "traffic: {rateLimitStatus: 429}", accept: "limit-req-status-code",
		},
		{
			name: "headers", objects: config("add-headers: old/other"), fix: "set the supported headers",
			fixedSettings: "defaults: {responseHeaders: {a: b}}", accept: "add-headers",
		},
	}

	// These remedies lie outside the settings, or in rules that the preview does not read.
	for key, fix := range map[string]string{
		"block-user-agents": "requestRules", "block-referers": "requestRules", "block-cidrs": "requestRules", "server-snippet": "requestRules",
		"enable-modsecurity": "firewall", "forwarded-for-header": "X-Forwarded-For too", "no-auth-locations": "an Ingress of their own", "limit-rate": "no such setting",
	} {
		remedies = append(remedies, remedy{name: key, objects: config(key + ": x"), fix: fix, accept: key})
	}

	followRemedies(t, remedies)
}

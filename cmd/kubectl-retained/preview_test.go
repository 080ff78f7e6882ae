package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/preview"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
)

// nginxIngress returns an Ingress for "namespace/name" that routes "host/path" to the Service web.
func nginxIngress(id, route string, annotations ...string) string {
	namespace, name, _ := strings.Cut(id, "/")
	host, rest, _ := strings.Cut(route, "/")
	entries := strings.Join(append([]string{"team: x"}, annotations...), ", nginx.ingress.kubernetes.io/")
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %s, name: %s, annotations: {%s}}, spec: {ingressClassName: nginx, "+
		"rules: [{host: %q, http: {paths: [{path: %q, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}\n", namespace, name, entries, host, "/"+rest)
}

func nginxController(flags string) string {
	return "---\n{apiVersion: apps/v1, kind: Deployment, metadata: {namespace: old, name: x}, spec: {template: {spec: {containers: [{args: [/nginx-ingress-controller, " + flags + "]}]}}}}\n"
}

func nginxConfigMap(data string) string {
	return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: old, name: ingress-nginx-controller}, data: {" + data + "}}\n"
}

func webService(spec string) string {
	return "---\n{apiVersion: v1, kind: Service, metadata: {namespace: a, name: web}, spec: {" + spec + "}}\n"
}

var (
	plainIngress = nginxIngress("a/a", "x.example/")
	tlsIngress   = strings.Replace(plainIngress, "rules:", "tls: [{secretName: tls}], rules:", 1)
)

// baseline names what nearly every preview of ingress-nginx reports at first. previewlosses_test.go tests these findings.
var baseline = []string{"workload", "DefaultBodySize", "RequestBuffering", "Coexistence"}

// runPastBaseline runs a preview that accepts the baseline, so that its exit code depends only on the subject of the test.
func runPastBaseline(t *testing.T, stdin string, args ...string) (exit int, out, errOut string) {
	t.Helper()
	return runPlugin(t, stdin, append(args, "--accept", strings.Join(baseline, ","))...)
}

func isAboutBaseline(f preview.Finding) bool {
	return slices.ContainsFunc(baseline, func(name string) bool { return f.Reason == name || strings.HasPrefix(f.Message, "--accept "+name+" ") })
}

// previewSummary returns the exit code, each verdict with its reasons, and the reasons that concern the controller.
func previewSummary(t *testing.T, stdin string, args ...string) (string, *preview.MigrationReport) {
	t.Helper()
	exit, out, errOut := runPastBaseline(t, stdin, append([]string{"kubectl-retained", "preview", "-o", "json"}, args...)...)
	if strings.Contains(out+errOut, "hunter2") {
		t.Errorf("the output quotes a secret:\n%s%s", out, errOut)
	}
	t.Log(out, errOut)
	report := &preview.MigrationReport{}
	if err := json.Unmarshal([]byte(out), report); err != nil && exit != exitError {
		t.Fatal(err)
	}
	words := []string{fmt.Sprint(exit)}
	for _, i := range report.Ingresses {
		words = append(words, i.Name+"="+string(i.Verdict))
		for _, f := range i.Findings {
			if f.Verdict != preview.Works {
				words = append(words, f.Reason)
			}
		}
	}
	for _, f := range report.Controller {
		if !isAboutBaseline(f) && f.Reason != "DefaultHSTS" { // nearly every report has that note
			words = append(words, "controller="+f.Reason)
		}
	}
	return strings.Join(slices.Compact(words), " "), report
}

func TestPreview_Verdicts(t *testing.T) {
	classless := strings.Replace(plainIngress, "ingressClassName: nginx,", "", 1)
	sibling := func(path string, annotations ...string) string {
		return nginxIngress("a/b", "x.example"+path, annotations...)
	}
	withOtherTLSHost := func(object string) string {
		return strings.Replace(object, "rules:", "tls: [{hosts: [y.example], secretName: other}], rules:", 1)
	}
	forwards := func(value string) string {
		return sibling("/", "configuration-snippet: 'proxy_set_header X-Forwarded-For "+value+";'")
	}
	const trusted = "listeners: {trustedProxies: [10.0.0.0/8]}"
	const defaultCertificate = "tls: {defaultCertificate: {namespace: a, name: b}}"
	for _, tc := range []struct{ name, objects, flags, settings, want string }{
		{name: "absent Service and Secret", objects: tlsIngress, want: "0 a=works"},
		{name: "absent passwords", objects: sibling("/", "auth-type: basic", "auth-secret: users"), want: "0 b=works"},
		{name: "absent password map", objects: sibling("/", "auth-type: basic", "auth-secret: users", "auth-secret-type: auth-map"), want: "0 b=works"},
		{name: "absent authentication Service", objects: sibling("/", "auth-url: 'http://login.a.svc:4180/'"), want: "0 b=works"},
		{name: "large tokens", objects: sibling("/", "auth-url: 'http://login/'", "proxy-buffer-size: 16k"), want: "1 b=differs AuthResponseSize"},
		{
			name: "large tokens everywhere", want: "1 a=works b=differs AuthResponseSize controller=HeaderSize",
			objects: plainIngress + sibling("/b", "auth-url: 'http://login/'") + nginxConfigMap("proxy-buffer-size: 1M"),
		},
		{
			name: "room for large tokens", settings: "limits: {authResponseBytes: 16384}", want: "0 b=works",
			objects: sibling("/", "auth-url: 'http://login/'", "proxy-buffer-size: 16k"),
		},
		{name: "last slash", objects: strings.Replace(sibling("/b/"), "Prefix", "ImplementationSpecific", 1), want: "0 b=works"},
		{name: "last slash beside an expression", objects: nginxIngress("a/a", "x.example/a/.*", "use-regex: 'true'") + sibling("/b/"), want: "0 a=works b=works"},
		{name: "buffering", objects: sibling("/", "proxy-request-buffering: 'on'"), want: "0 b=works"},
		{name: "no access log", objects: sibling("/", "enable-access-log: 'false'"), want: "0 b=works"},
		{name: "rewritten cookies", objects: sibling("/", "proxy-cookie-path: / /b/"), want: "0 b=works"},
		{
			name: "default for cookies", settings: "defaults: {annotations: {proxy-cookie-path: / /b/}}", want: "0 a=works",
			objects: plainIngress + nginxConfigMap("proxy-cookie-path: / /b/"),
		},
		{name: "global snippet", objects: plainIngress + nginxConfigMap("server-snippet: hunter2"), want: "1 a=works controller=GlobalProtection"},
		{name: "small header buffers", objects: plainIngress + nginxConfigMap("large-client-header-buffers: 4 16k"), want: "0 a=works"},
		{
			name: "short ExternalName", objects: plainIngress + webService("type: ExternalName, externalName: web.b.svc"),
			settings: "tenants: {externalNames: {namespaces: [a], allowedNetworks: [10.96.0.0/12]}}", want: "1 a=refused ExternalName",
		},
		{name: "undefined key", objects: sibling("/", "set-real-ip-from: x"), want: "0 b=works"},
		{name: "alias", objects: sibling("/", "server-alias: y.example"), want: "0 b=works"},
		{name: "noticeable key", objects: sibling("/", "server-alias: '*.y.example'"), want: "1 b=differs AnnotationNotApplied"},
		{name: "snippet", objects: sibling("/", "configuration-snippet: 'hunter2 hunter2;'"), want: "1 b=refused AnnotationInvalid"},
		{name: "no paths", objects: strings.Replace(plainIngress, "rules: [", "rules: [{host: y.example, http: {}}, ", 1), want: "1 a=refused PathUnsupported"},
		{name: "wrong port", objects: plainIngress + webService("ports: [{port: 81}]"), want: "1 a=refused ServiceNotFound"},
		{
			name: "invalid certificate", want: "1 a=differs CertificateInvalid",
			objects: tlsIngress + "---\n{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: tls}, stringData: {tls.key: hunter2}}",
		},
		{
			name: "private ExternalName", objects: plainIngress + webService("type: ExternalName, externalName: web.b.svc.cluster.local"),
			settings: "tenants: {externalNames: {namespaces: [a]}}", want: "1 a=refused ExternalName",
		},
		{name: "no default certificate", objects: strings.Replace(tlsIngress, "secretName: tls", "", 1), want: "1 a=differs SecretNotFound"},
		{name: "redirect without certificate", objects: sibling("/", "force-ssl-redirect: 'true'"), want: "1 b=differs NoCertificate"},
		{name: "default certificate", objects: sibling("/", "force-ssl-redirect: 'true'"), settings: defaultCertificate, want: "0 b=works"},
		{name: "unlisted TLS host", objects: withOtherTLSHost(plainIngress) + sibling("/b"), settings: defaultCertificate, want: "1 a=differs NoRedirect b=differs NoRedirect"},
		{name: "unlisted TLS host that allows HTTP", objects: withOtherTLSHost(sibling("/", "ssl-redirect: 'false'")), settings: defaultCertificate, want: "0 b=works"},
		{name: "unlisted TLS host that forces HTTPS", objects: withOtherTLSHost(sibling("/", "force-ssl-redirect: 'true'")), settings: defaultCertificate, want: "0 b=works"},
		{name: "TLS host that a sibling lists", objects: tlsIngress + withOtherTLSHost(sibling("/b")), want: "0 a=works b=works"},
		{name: "TLS and no host", objects: withOtherTLSHost(nginxIngress("a/a", "/")), settings: "tenants: {hostlessNamespaces: [a]}", want: "0 a=works"},
		{name: "invalid hosts", objects: nginxIngress("a/a", "$A/.*", "use-regex: 'true'") + nginxIngress("a/b", "$B/b"), want: "1 a=refused HostInvalid b=refused HostInvalid"},
		{name: "host of a hidden namespace", objects: plainIngress + nginxIngress("b/b", "x.example/b"), flags: "-n b", settings: "class: nginx", want: "1 b=refused HostTaken controller=HostOwner controller=SharedHost"},
		{name: "string prefix", objects: strings.Replace(sibling("/b"), "Prefix", "ImplementationSpecific", 1), want: "0 b=works"},
		{
			name: "string prefix below a protection", want: "1 a=works b=differs PathMatching",
			objects: nginxIngress("a/a", "x.example/", "allowlist-source-range: 10.0.0.0/8") + strings.Replace(sibling("/b"), "Prefix", "ImplementationSpecific", 1),
		},
		{
			name: "beside an expression on a shared host", settings: "tenants: {sharedHosts: [x.example]}", want: "1 a=works b=differs PathMatching",
			objects: nginxIngress("a/a", "x.example/a/.*", "use-regex: 'true'") + sibling("/b"),
		},
		{name: "beside an expression", objects: nginxIngress("a/a", "x.example/a/.*", "use-regex: 'true'") + sibling("/b"), want: "0 a=works b=works"},
		{name: "affinity with TLS", objects: tlsIngress + sibling("/b", "affinity: cookie"), want: "0 a=works b=works"},
		{name: "canary", objects: plainIngress + sibling("/", "canary: 'true'"), want: "0 a=works b=works"},
		{name: "canary without a main path", objects: plainIngress + sibling("/x", "canary: 'true'"), want: "1 a=works b=refused CanaryIgnored"},
		{name: "cached authentication", objects: sibling("/", "auth-cache-key: $host"), want: "1 b=differs AnnotationNotApplied"},
		{name: "error pages", objects: sibling("/", "custom-http-errors: '404'"), want: "1 b=differs AnnotationNotApplied controller=ErrorPages"},
		{name: "copied error pages", objects: sibling("/", "custom-http-errors: '404'"), settings: "traffic: {errorPages: {404: hunter2}}", want: "0 b=works controller=ErrorPages"},
		{name: "disabled error pages", objects: sibling("/", "custom-http-errors: '404'", "disable-proxy-intercept-errors: 'true'"), want: "0 b=works"},
		{name: "error page for a challenge", objects: sibling("/", "custom-http-errors: '401'"), want: "1 b=differs AnnotationNotApplied controller=ErrorPages"},
		{name: "global error pages", objects: plainIngress + nginxConfigMap("custom-http-errors: '404'"), want: "1 a=works controller=ErrorPages controller=GlobalSetting"},
		{
			name: "default error pages that are missing", objects: plainIngress + nginxConfigMap("custom-http-errors: '404,503'"),
			settings: "traffic: {errorPages: {404: x}}, defaults: {annotations: {custom-http-errors: '404,503'}}", want: "1 a=works controller=ErrorPages",
		},
		{name: "standby", objects: sibling("/", "default-backend: sorry"), want: "0 b=works"},
		{name: "same zone", objects: plainIngress + webService("ports: [{port: 80}], trafficDistribution: PreferSameZone"), want: "1 a=differs Topology"},
		{name: "location", objects: plainIngress + sibling("/b", "server-snippet: 'location /hunter2 { deny all; }'"), want: "0 a=works b=works"},
		{name: "anchored literal", objects: plainIngress + sibling("/b", "server-snippet: 'location ~ ^/metrics { deny all; }'"), want: "0 a=works b=works"},
		{
			name: "location with an expression", objects: plainIngress + sibling("/b", "server-snippet: 'location ~ hunter2$ { deny all; }'"),
			want: "1 a=differs PathMatching b=differs PathMatching",
		},
		{name: "directives", objects: plainIngress + sibling("/b", "configuration-snippet: 'expires 1h; gzip on; proxy_http_version 1.1;'"), want: "0 a=works b=works"},
		{name: "expires for the host", objects: plainIngress + sibling("/b", "server-snippet: 'expires 1h;'"), want: "1 a=differs HostWideAnnotation b=works"},
		{name: "server snippet", objects: plainIngress + sibling("/b", "server-snippet: 'add_header A b;'"), want: "1 a=differs HostWideAnnotation b=works"},
		{name: "limit", objects: plainIngress + sibling("/b"), settings: "limits: {namespaces: {a: {routes: 1}}}", want: "1 a=works b=refused CapacityExceeded"},
		{
			name: "global source list", want: "1 a=differs GlobalProtection b=works controller=GlobalProtection",
			objects: plainIngress + sibling("/b", "allowlist-source-range: 10.0.0.0/8") + nginxConfigMap("whitelist-source-range: hunter2"),
		},
		{name: "global setting", objects: plainIngress + nginxConfigMap("use-proxy-protocol: 'true'"), want: "1 a=works controller=GlobalSetting"},
		{name: "replaced setting", objects: plainIngress + nginxConfigMap("use-proxy-protocol: 'true'"), settings: "listeners: {proxyProtocol: true}", want: "0 a=works"},
		{name: "flag", objects: plainIngress + nginxController("--default-ssl-certificate, a/b"), want: "1 a=works controller=GlobalSetting"},
		{name: "watched without class", objects: classless + nginxController("--watch-ingress-without-class"), want: "1 a=refused ClassMissing"},
		{name: "default class", objects: classless, flags: "--default-class", want: "0 a=works"},
		{name: "no match", objects: classless, want: "3"},
		{name: "fewer TLS versions", objects: plainIngress + nginxConfigMap("ssl-protocols: TLSv1.3"), settings: "class: nginx", want: "1 a=works controller=GlobalSetting"},
		{name: "HSTS with TLS at the balancer", objects: plainIngress + nginxConfigMap("hsts: 'true'"), settings: "listeners: {tlsAtLoadBalancer: true}", want: "0 a=works controller=GlobalSetting"},
		{name: "redirect with TLS at the balancer", objects: sibling("/", "force-ssl-redirect: 'true'"), settings: "listeners: {tlsAtLoadBalancer: true}", want: "0 b=works"},
		{name: "HSTS undecided", objects: tlsIngress + nginxConfigMap("hsts-max-age: '600'"), settings: trusted, want: "1 a=works controller=GlobalSetting"},
		{name: "HSTS chosen", objects: tlsIngress + nginxConfigMap("hsts-max-age: '600'"), settings: trusted + ", tls: {hsts: max-age=0}", want: "0 a=works"},
		{name: "relayed chain", objects: forwards("$http_x_forwarded_for"), settings: trusted, want: "1 b=differs ForwardedFor"},
		{name: "extended chain", objects: forwards(`"$proxy_add_x_forwarded_for"`), settings: trusted, want: "1 b=differs ForwardedFor"},
		{name: "chain without proxies", objects: forwards("$proxy_add_x_forwarded_for"), want: "0 b=works"},
		{name: "no chain", objects: forwards("$remote_addr"), settings: trusted, want: "0 b=works"},
		{name: "misspelled setting", objects: plainIngress, settings: "tenants: {sharedHost: []}", want: "3"},
		{name: "List with aliases", objects: "kind: List\nitems:\n- &a " + plainIngress[4:] + "- *a\n", want: "0 a=works"},
		{name: "alias bomb", objects: plainIngress + "---\na: &a " + strings.Repeat("x", 10000) + "\nb: [" + strings.Repeat("*a,", 100) + "]", want: "3"},
		{name: "invalid YAML", objects: plainIngress + "---\na: *hunter2", want: "3"},
		{name: "two revisions", objects: plainIngress + tlsIngress, want: "2 a=works"},
		{name: "old API", objects: plainIngress + strings.Replace(sibling("/b"), "/v1", "/v1beta1", 1), want: "2 a=works"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			args := strings.Fields("-f - " + tc.flags)
			if tc.settings != "" {
				args = append(args, "--values", t.TempDir()+"/values.yaml")
				write(t, args[len(args)-1], "spec: {ingress: {"+tc.settings+"}}")
			}
			if got, _ := previewSummary(t, tc.objects, args...); got != tc.want {
				t.Errorf("result = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestPreview_SaysOnceHowToCopyErrorPages(t *testing.T) {
	objects := nginxConfigMap("custom-http-errors: '401,502'") + nginxIngress("a/a", "x.example/", "custom-http-errors: '404'", "default-backend: pages") +
		nginxIngress("a/b", "y.example/", "custom-http-errors: '503,404'", "default-backend: pages")
	for flags, wanted := range map[string][]string{
		"":          {"X-Code", "lacks 404, 502, 503"},
		"-o values": {"X-Code", "lacks 404, 502, 503", "custom-http-errors: 401,502"},
	} {
		_, out, _ := runPastBaseline(t, objects, strings.Fields("kubectl-retained preview -f - "+flags)...)
		for _, want := range wanted {
			if got := strings.Count(strings.Join(strings.Fields(out), " "), want); got != 1 {
				t.Errorf("with the flags %q, the output has %q %d times, want once:\n%s", flags, want, got, out)
			}
		}
	}
}

func TestPreview_ExplainsAnnotations(t *testing.T) {
	for annotation, want := range map[string]string{
		"ssl-redirect: false":     "none of the readable Ingresses",
		"proxy-read-timeout: 60":  "an annotation is a number, and must be a quoted string",
		"ssl-passthrough: 'true'": "tenants.passthroughNamespaces",
	} {
		t.Run(annotation, func(t *testing.T) {
			_, out, errOut := runPastBaseline(t, nginxIngress("a/a", "x.example/", annotation), "kubectl-retained", "preview", "-f", "-")
			if !strings.Contains(out+errOut, want) {
				t.Errorf("the output lacks %q:\n%s%s", want, out, errOut)
			}
		})
	}
}

func TestPreview_NotesPrefixWithLastSlash(t *testing.T) {
	for route, want := range map[string]int{"x.example/": 0, "x.example/a": 0, "x.example/a/": 1} {
		if got, report := previewSummary(t, nginxIngress("a/a", route), "-f", "-"); got != "0 a=works" || len(report.Ingresses[0].Findings) != want {
			t.Errorf("%s: result = %q, want it to work with %d notes", route, got, want)
		}
	}
}

func TestPreview_PrintedValuesAdmitRefusedIngresses(t *testing.T) {
	objects := tlsIngress + webService("type: ExternalName, externalName: x.test") + nginxIngress("b/shared", "x.example/b") + nginxIngress("b/hostless", "/") +
		nginxIngress("b/public", "y.example/", "auth-url: 'https://login.test/auth?key=hunter2'") +
		nginxIngress("b/internal", "z.example/", "auth-url: 'http://login.c.svc.cluster.local/auth$request_uri'") +
		strings.Replace(nginxIngress("b/ca", "ca.example/", "auth-tls-secret: c/ca"), "rules:", "tls: [{secretName: tls}], rules:", 1)
	objects += nginxIngress("b/staff", "staff.example/", "auth-type: basic", "auth-secret: c/staff") + nginxController("--default-ssl-certificate=c/tls") +
		nginxIngress("b/mesh", "mesh.example/", "service-upstream: 'true'") +
		strings.Replace(nginxIngress("b/unlisted", "unlisted.example/"), "rules:", "tls: [{hosts: [ca.example], secretName: tls}], rules:", 1)
	defaults := t.TempDir() + "/defaults.yaml"
	write(t, defaults, "spec: {ingress: {}}")
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "--values", defaults)
	if !strings.HasSuffix(out, "9 (works: 0, differs: 2, refused: 7)\n") || strings.Contains(out, "hunter2") || !strings.Contains(out, "not checked: Service b/web") {
		t.Fatalf("unexpected output:\n%s", out)
	}
	paragraphs := strings.Split(out, "\n\n")
	values := t.TempDir() + "/values.yaml"
	write(t, values, paragraphs[len(paragraphs)-2])
	if got, report := previewSummary(t, objects, "-f", "-", "--values", values, "--accept", "shared/x.example"); got[0] != '0' || !reflect.ValueOf(*report.SuggestedSettings).IsZero() {
		t.Errorf("result = %q, want all to work without further suggestions", got)
	}
}

func TestPreview_PrintedValuesKeepWildcardAboveForeignHost(t *testing.T) {
	objects := nginxIngress("a/a", "*.x.example/") + nginxIngress("b/b", "shop.x.example/")
	got, report := previewSummary(t, objects, "-f", "-")
	if !strings.HasPrefix(got, "1 a=differs HostTaken") {
		t.Errorf("result = %q, want only the wildcard to differ", got)
	}

	_, printed, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
	values := t.TempDir() + "/values.yaml"
	write(t, values, printed)
	if got, _ := previewSummary(t, objects, "-f", "-", "--values", values); got != "0 a=works b=works" {
		t.Errorf("result with the suggested %+v = %q, want both to work", report.SuggestedSettings, got)
	}
}

func TestPreview_CarriesConfigMapOver(t *testing.T) {
	objects := plainIngress + "---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: old, name: headers}, data: {X-Token: hunter2}}\n" +
		nginxConfigMap(`whitelist-source-range: 10.0.0.0/8, block-cidrs: 10.0.0.1, proxy-body-size: 1k, limit-req-status-code: '429', worker-processes: '2',
			global-auth-url: 'http://login.sso.svc/', global-auth-signin: /login, proxy-set-headers: old/headers, hide-headers: Server, hsts-preload: 'true',
			use-gzip: 'true', gzip-types: text/css, ssl-protocols: TLSv1.3, proxy-real-ip-cidr: 0.0.0.0/0`)
	want, err := yaml.YAMLToJSON([]byte(`spec: {ingress: {class: nginx, publish: {service: {name: ''}},
		traffic: {rateLimitStatus: 429, compressedTypes: [text/html, text/css]}, tls: {versions: [TLSv1.3],
		hsts: max-age=31536000; includeSubDomains; preload}, defaults: {locked: [denylist-source-range], requestHeaders: {x-token: hunter2}, responseHeaders: {server: ''},
		annotations: {whitelist-source-range: 10.0.0.0/8, denylist-source-range: 10.0.0.1, proxy-body-size: 1k, proxy-request-buffering: 'on',
		auth-url: 'http://login.sso.svc/', auth-signin: /login}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
	if got, _ := yaml.YAMLToJSON([]byte(out)); !slices.Equal(got, want) || !strings.Contains(out, "only tuning: proxy-real-ip-cidr, worker-processes") {
		t.Errorf("got:\n%s\nwant %s", out, want)
	}
	if got, _ := previewSummary(t, objects, "-f", "-"); !strings.HasPrefix(got, "1 a=differs GlobalProtection") {
		t.Errorf("without the values: result = %q", got)
	}
	values := t.TempDir() + "/values.yaml"
	write(t, values, out)
	if got, report := previewSummary(t, objects, "-f", "-", "--values", values); got != "0 a=works controller=BodySize" || fmt.Sprint(report.NotCarriedOver) != "[proxy-real-ip-cidr worker-processes]" {
		t.Errorf("with the values: result = %q, not carried over: %q", got, report.NotCarriedOver)
	}
}

func TestPreview_ValuesSayWhatTheyLack(t *testing.T) {
	objects := plainIngress + webService("type: ExternalName, externalName: web.b.svc") + nginxConfigMap("block-user-agents: a, use-forwarded-headers: 'true', worker-processes: '1'")
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
	for _, want := range []string{"# PROTECTION LOST: block-user-agents", "# Differs: use-forwarded-headers; fix: set spec.ingress.listeners.trustedProxies", "allowedNetworks", "tuning: worker-processes\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("the values lack %q:\n%s", want, out)
		}
	}
}

func TestPreview_AdvisesOnConnections(t *testing.T) {
	const buffering = `proxy-request-buffering: "on"`
	for _, tc := range []struct {
		name, objects, output, text string
		count                       int
	}{
		{"suggested buffering", nginxIngress("a/b", "y.example/"), "", buffering, 1},
		{"translated buffering", nginxConfigMap(buffering), "-o values", buffering, 1},
		{"unwanted buffering", nginxConfigMap("proxy-request-buffering: 'off'"), "", buffering, 0},
		{"keep-alive", nginxConfigMap("keep-alive: '620'"), "-o values", "keepAliveSeconds: 620", 1},
		{"no keep-alive", nginxConfigMap("keep-alive: '0'"), "-o values", "# Differs: keep-alive", 1},
		{"old TLS", nginxConfigMap("ssl-protocols: TLSv1 TLSv1.2, ssl-ciphers: HIGH"), "-o values", "TLSv1.0", 1},
		{"old TLS with the default ciphers", nginxConfigMap("ssl-protocols: TLSv1 TLSv1.2"), "-o values", "TLSv1.", 1},
		{"old TLS without a cipher", nginxConfigMap("ssl-protocols: TLSv1 TLSv1.2, ssl-ciphers: ECDHE+AESGCM"), "-o values", "TLSv1.", 1},
		{"guarded routes", nginxIngress("a/b", "x.example/b", "limit-rps: '1'"), "", "//api/x", 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, out, _ := runPastBaseline(t, plainIngress+tc.objects, strings.Fields("kubectl-retained preview -f - "+tc.output)...)
			if strings.Count(out, tc.text) != tc.count {
				t.Errorf("want %q %d times:\n%s", tc.text, tc.count, out)
			}
		})
	}
}

func TestPreview_ValuesRaiseHeaderLimit(t *testing.T) {
	large := nginxIngress("a/a", "x.example/", "proxy-buffer-size: 32k")
	for _, tc := range []struct{ name, objects, before, bytes string }{
		{"requests", plainIngress + nginxConfigMap("large-client-header-buffers: 4 64k"), "1 a=works controller=HeaderSize", "65536"},
		{"snippet", nginxIngress("a/a", "x.example/", "server-snippet: 'large_client_header_buffers 4 64k;'"), "1 a=differs HeaderSize", "65536"},
		{"responses", large, "1 a=differs HeaderSize", "32768"},
		{"largest size", large + nginxConfigMap("proxy-buffer-size: 1m, http2-max-header-size: 64k"), "1 a=differs HeaderSize controller=HeaderSize", "262144"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got, _ := previewSummary(t, tc.objects, "-f", "-"); got != tc.before {
				t.Errorf("without the values: result = %q, want %q", got, tc.before)
			}
			_, out, _ := runPastBaseline(t, tc.objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
			if !strings.Contains(out, "\n    limits:\n      maxHeaderBytes: "+tc.bytes) || strings.Contains(out, "Not carried over") {
				t.Errorf("want all keys carried over as maxHeaderBytes %s:\n%s", tc.bytes, out)
			}
			values := t.TempDir() + "/values.yaml"
			write(t, values, out)
			if got, report := previewSummary(t, tc.objects, "-f", "-", "--values", values); got[0] != '0' || strings.Contains(fmt.Sprint(report.Ingresses[0].Findings), "HeaderSize") {
				t.Errorf("with the values: result = %q, want it to work without a note", got)
			}
		})
	}
}

func TestPreview_NamesRiskOfPrivateNetworks(t *testing.T) {
	for _, name := range []string{"web.b.svc.cluster.local", "db.a", "10.0.0.1"} {
		for _, format := range []string{"table", "values"} {
			_, out, _ := runPastBaseline(t, plainIngress+webService("type: ExternalName, externalName: "+name), "kubectl-retained", "preview", "-f", "-", "-o", format)
			explains := strings.Contains(out, "tenants.externalNames.allowedNetworks") && strings.Contains(out, "without its protections")
			if !explains || strings.Contains(out, "allowedNetworks:") {
				t.Errorf("%s: want the setting and its risk, but no value for it:\n%s", name, out)
			}
		}
	}
}

func TestPreview_ReportsFleetWideFindingsOnce(t *testing.T) {
	objects := nginxIngress("a/a", "x.example/", "proxy-body-size: 1m") + nginxIngress("a/b", "y.example/", "proxy-body-size: 2m") +
		nginxConfigMap("server-snippet: a, proxy-read-timeout: '5'")
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-")
	for _, want := range []string{"proxy-body-size", "sets server-snippet", "sets proxy-read-timeout", "Differences for the whole fleet: 2"} {
		if strings.Count(out, want) != 1 {
			t.Errorf("want %q once:\n%s", want, out)
		}
	}
}

func TestPreview_ValuesTrustLoginOfAnotherNamespace(t *testing.T) {
	objects := withCertificate(nginxIngress("a/a", "x.example/", "auth-url: 'https://$host/oauth2/auth'")) + nginxIngress("sso/b", "x.example/oauth2")
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
	values := t.TempDir() + "/values.yaml"
	write(t, values, out)
	if got, _ := previewSummary(t, objects, "-f", "-", "--values", values, "--accept", "shared/x.example"); got != "0 a=works b=works controller=SharedHost" {
		t.Errorf("result = %q with the values:\n%s", got, out)
	}
}

func TestPreview_NamesSkippedFilesOfDirectory(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/a.yaml", plainIngress)
	write(t, dir+"/unrelated.yaml", "- a: {{ b }")
	write(t, dir+"/template.yaml", "kind: Ingress\n{{- end }}")
	if got, report := previewSummary(t, "", "-f", dir); got != "2 a=works" || !strings.Contains(report.NotChecked[0], "template.yaml") || strings.Contains(report.NotChecked[1], "unrelated") {
		t.Errorf("result = %q, not checked: %q", got, report.NotChecked)
	}
}

func TestPreview_NamesMisspelledIngresses(t *testing.T) {
	const unrelated = "---\n{apiVersion: v1, kind: Config}\n---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a}}\n" +
		"---\n{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: a}}\n"
	other := nginxIngress("a/b", "y.example/")
	for content, want := range map[string]string{
		strings.Replace(other, "Ingress,", "INGRESS,", 1):                           `kind "INGRESS" is unknown`,
		strings.Replace(other, "Ingress,", "Ingres,", 1):                            `kind "Ingres" is unknown`,
		strings.Replace(other, "kind:", "Kind:", 1):                                 "which has no kind",
		strings.Replace(other, " name: b", " title: b", 1):                          "it has no metadata.name",
		"{apiVersion: V1, kind: Service, metadata: {name: web}}":                    "unknown in apiVersion V1",
		"{apiVersion: extensions/v1beta1, kind: ingress, metadata: {name: b}}":      "its apiVersion is not",
		"apiVersion: networking.k8s.io/v1\nkind Ingress\nmetadata: {name: hunter2}": "could not find expected ':'",
	} {
		dir := t.TempDir()
		write(t, dir+"/a.yaml", plainIngress+unrelated)
		write(t, dir+"/b.yaml", content)
		if got, report := previewSummary(t, "", "-f", dir); got != "2 a=works" || !strings.Contains(report.NotChecked[0], want) {
			t.Errorf("result = %q, not checked: %q, want %q", got, report.NotChecked, want)
		}
	}
}

func TestPreview_AssumesThatUnreadDefaultCertificateCoversItsHosts(t *testing.T) {
	values := t.TempDir() + "/values.yaml"
	write(t, values, "spec: {ingress: {tls: {defaultCertificate: {namespace: a, name: b}}}}")
	_, report := previewSummary(t, strings.Replace(tlsIngress, "secretName: tls", "", 1), "-f", "-", "--values", values)
	if findings := report.Ingresses[0].Findings; len(findings) > 0 {
		t.Errorf("findings = %v, want none", findings)
	}
}

func TestPreview_ReadsCluster(t *testing.T) {
	list := func(object string) string { return "items:\n- " + object[4:] }
	responses := map[string]string{
		"ingresses": list(tlsIngress), "services": list(webService("ports: [{port: 80}]")), "ingressclasses": "{}", "daemonsets": "{}",
		"deployments":              list(nginxController("--configmap=$(POD_NAMESPACE)/ingress-nginx-controller")),
		"ingress-nginx-controller": nginxConfigMap("global-auth-url: hunter2"),
	}
	for _, tc := range []struct{ forbidden, flags, want string }{
		{want: "1 a=differs GlobalProtection controller=GlobalSetting controller=GlobalProtection"},
		{forbidden: "/a/secrets /old/configmaps /services", want: "2 a=works"},
		{forbidden: "/secrets /configmaps v1/ingresses /apps", flags: "-n a", want: "2 a=works"},
		{forbidden: "v1/ingresses", want: "3"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			text, found := responses[path.Base(r.URL.Path)]
			body, err := yaml.YAMLToJSON([]byte(text))
			switch {
			case err != nil || r.Method != http.MethodGet || path.Base(r.URL.Path) == "secrets":
				t.Errorf("unexpected request %s %s: %v", r.Method, r.URL, err)
			case slices.ContainsFunc(strings.Fields(tc.forbidden), func(part string) bool { return strings.Contains(r.URL.Path, part) }):
				w.WriteHeader(http.StatusForbidden)
			case !found:
				w.WriteHeader(http.StatusNotFound)
			default:
				_, _ = w.Write(body)
			}
		}))
		if got, _ := previewSummary(t, "", strings.Fields(tc.flags+" --server "+server.URL)...); got != tc.want {
			t.Errorf("with %q forbidden: result = %q, want %q", tc.forbidden, got, tc.want)
		}
		server.Close()
	}
}

func TestPreview_FailsOnlyForNoticeableDifferences(t *testing.T) {
	nginx := nginxController("--v=2")
	config := func(data string) string { return plainIngress + nginxConfigMap(data) }
	other := func(data string) string {
		return strings.Replace(nginxConfigMap(data), "ingress-nginx-controller", "other", 1)
	}
	secret := func(host string) string {
		s, err := standin.Secret([]routes.Dependency{{Hosts: []string{host}}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("---\n{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: tls}, stringData: {tls.crt: %q, tls.key: %q}}\n", s.Data["tls.crt"], s.Data["tls.key"])
	}
	noSecret := strings.Replace(tlsIngress, "secretName: tls", "", 1)
	unlisted := strings.Replace(nginxIngress("a/a", "x.example/", "ssl-redirect: 'false'"), "rules:", "tls: [{hosts: [y.example], secretName: tls}], rules:", 1)
	tcp := plainIngress + nginxController("--tcp-services-configmap=old/other")
	for _, tc := range []struct {
		name, objects string
		exit          int
		text          string
	}{
		{"Brotli", config("enable-brotli: 'true'"), 1, "sets enable-brotli"},
		{"gzip", config("use-gzip: 'true', gzip-types: '*'"), 1, "sets use-gzip"},
		{"tuning", config("gzip-level: '5', ssl-ecdh-curve: auto"), 0, "not carried over: gzip-level"},
		{"unused GeoIP", config("use-geoip2: 'true'"), 0, "sets use-geoip2"},
		{"GeoIP in logs", config("use-geoip2: 'true', log-format-upstream: $geoip2_city"), 1, "[log-format-upstream]"},
		{"GeoIP in a header", config("use-geoip2: 'true', proxy-set-headers: old/other") + other("X-City: $geoip2_city"), 1, "set the supported headers"},
		{"GeoIP in a rule", config("use-geoip2: 'true', server-snippet: 'if ($geoip2_city) { return 403; }'"), 1, "would be lost"},
		{"GeoIP in an annotation", nginxIngress("a/a", "x.example/", "configuration-snippet: 'proxy_set_header A $geoip2_city;'"), 1, "refused: 1"},
		{"full chain", config("compute-full-forwarded-for: 'true', use-forwarded-headers: 'true'"), 1, "X-Original-Forwarded-For"},
		{"full chain without effect", config("compute-full-forwarded-for: 'true'"), 0, "sets compute-full-forwarded-for"},
		{"authentication option without effect", config("global-auth-method: GET"), 0, "sets global-auth-method"},
		{"original URI", config("proxy-add-original-uri-header: 'true'"), 1, "sets proxy-add-original-uri-header"},
		{"redirect without a certificate", nginxIngress("a/a", "x.example/", "force-ssl-redirect: 'true'"), 1, "tlsAtLoadBalancer"},
		{"default HSTS", tlsIngress + secret("x.example") + nginx + nginxConfigMap(""), 0, "no HSTS by default"},
		{"no certificate", noSecret + nginx, 0, "no secretName"},
		{"default certificate", noSecret + nginxController("--default-ssl-certificate=a/b"), 1, "differs: 1"},
		{"certificate of another host", tlsIngress + secret("y.example") + nginx, 0, "not valid for host"},
		{"unlisted host without a certificate", unlisted + secret("y.example") + nginx, 0, "no trusted certificate"},
		{"unlisted host with a certificate", unlisted + secret("x.example") + nginx, 1, "no trusted certificate"},
		{"unlisted host with an unknown certificate", unlisted + nginx, 1, "no trusted certificate"},
		{"no TCP services", tcp + other(""), 0, ""},
		{"TCP services", tcp + other("'22': 'a/git:22'"), 1, "--tcp-services"},
		{"unknown TCP services", tcp, 1, "--tcp-services"},
		{"watched namespace", plainIngress + nginxController("--watch-namespace=a"), 0, "--watch-namespace"},
		{"unwatched namespace", plainIngress + nginxController("--watch-namespace=b"), 1, "--watch-namespace"},
		{"unused topology", plainIngress + nginx + webService("ports: [{port: 80}], trafficDistribution: PreferSameZone"), 0, ""},
		{"annotation of another controller", strings.Replace(plainIngress, "team: x", "nginx.org/client-max-body-size: 1m", 1), 0, "client-max-body-size"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			exit, out, errOut := runPastBaseline(t, tc.objects, "kubectl-retained", "preview", "-f", "-")
			if exit != tc.exit || !strings.Contains(out, tc.text) {
				t.Errorf("exit code = %d, want %d and %q in:\n%s%s", exit, tc.exit, tc.text, out, errOut)
			}
		})
	}
}

// --values checks a file against the CRD, so the second run would exit with 3 for values that it does not admit.
func TestPreview_PrintsSafeAndValidValues(t *testing.T) {
	const balancer = "hsts: 'true', hsts-max-age: '600', proxy-real-ip-cidr: 10.0.0.0/8, "
	unlisted := strings.Replace(nginxIngress("a/b", "y.example/"), "rules:", "tls: [{hosts: [x.example], secretName: tls}], rules:", 1)
	withTLS := func(entry string) string {
		return nginxController("--v=2") + strings.Replace(nginxIngress("a/b", "y.example/"), "rules:", "tls: [{"+entry+"}], rules:", 1)
	}
	for _, tc := range []struct {
		name, objects, want, unwanted string
		exit                          int
	}{
		{"default backend", nginxController("--default-backend-service=a/web") + webService("ports: [{port: 81}, {port: 80}]"), "port: 81", "port: 80", 0},
		{"unknown default backend", nginxController("--default-backend-service=$(POD_NAMESPACE)/pages"), "service: pages", "POD", 0},
		{"HSTS behind a balancer", nginxConfigMap(balancer + "use-forwarded-headers: 'true'"), "X-Forwarded-Host", "max-age=", 1},
		{"HSTS with real addresses", nginxConfigMap(balancer + "enable-real-ip: 'true'"), "Differs: HSTS", "max-age=", 1},
		{"HSTS declined", nginxConfigMap("hsts: 'false', hsts-max-age: '600', proxy-real-ip-cidr: 10.0.0.0/8, enable-real-ip: 'true'"), "trustedProxies", "HSTS", 0},
		{"HSTS without a Secret", withTLS("hosts: [y.example]") + nginxConfigMap("hsts-max-age: '600'"), "tlsAtLoadBalancer", "max-age=", 0},
		{"HSTS with a Secret", withTLS("secretName: tls") + nginxConfigMap("hsts-max-age: '600'"), "max-age=600", "HSTS", 0},
		{"default HSTS", withTLS("secretName: tls") + nginxConfigMap(""), "HSTS", "max-age=", 0},
		{"unlisted host", unlisted, "includeUnlistedHosts: true", "Differs", 0},
		{"unlisted host with known flags", unlisted + nginxController("--v=2"), "includeUnlistedHosts: true", "Differs", 0},
		{"no certificates", nginxController("--v=2") + nginxConfigMap("hsts: 'false'"), "tlsAtLoadBalancer", "tlsAtLoadBalancer:", 0},
		{"PROXY protocol", nginxConfigMap("enable-real-ip: 'true', use-proxy-protocol: 'true'"), "proxyProtocol: true", "trustedProxies", 0},
		{"HSTS without certificates", nginxController("--v=2") + nginxConfigMap(balancer+"use-proxy-protocol: 'true'"), "HSTS", "max-age=", 0},
		{"variable", nginxController("--default-ssl-certificate=$(NS)/a, --default-backend-service=a/$(NAME)"), "defaultCertificate", "$(", 1},
		{"repeated versions", nginxConfigMap("ssl-protocols: " + strings.Repeat("TLSv1.3 ", 5)), "TLSv1.3", "Differs", 0},
		{"long ciphers", nginxConfigMap("ssl-ciphers: " + strings.Repeat("A", 5000)), "Differs: ssl-ciphers", "AAA", 1},
		{"address with a zone", nginxConfigMap("enable-real-ip: 'true', proxy-real-ip-cidr: 'fe80::1%eth0'"), "Differs: enable-real-ip", "eth0", 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, out, _ := runPastBaseline(t, plainIngress+tc.objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
			if !strings.Contains(out, tc.want) || strings.Contains(out, tc.unwanted) {
				t.Errorf("want %q and not %q in:\n%s", tc.want, tc.unwanted, out)
			}
			values := t.TempDir() + "/values.yaml"
			write(t, values, out)
			if exit, out, errOut := runPastBaseline(t, plainIngress+tc.objects, "kubectl-retained", "preview", "-f", "-", "--values", values); exit != tc.exit {
				t.Errorf("with the values: exit code = %d, want %d:\n%s%s", exit, tc.exit, out, errOut)
			}
		})
	}
}

// previewValues returns the exit code of a preview with some fields of spec.ingress, and the values that it prints.
func previewValues(t *testing.T, objects, settings string) (exit int, values string) {
	t.Helper()
	file := t.TempDir() + "/values.yaml"
	write(t, file, "spec: {ingress: {"+settings+"}}")
	exit, _, _ = runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "--values", file)
	_, values, _ = runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "--values", file, "-o", "values")
	return exit, values
}

func TestPreview_AsksWhichBalancerEndsTLS(t *testing.T) {
	const (
		plain    = "{port: 443, targetPort: http}"
		headers  = "use-forwarded-headers: 'true', proxy-real-ip-cidr: 10.0.0.0/8, hsts-max-age: '600'"
		question = "Differs: a load balancer terminates TLS"
	)
	for name, tc := range map[string]struct {
		ports, flag, data, settings, want string
		exit                              int
	}{
		"forwarded headers": {ports: plain, data: headers, want: question, exit: 1},
		"real addresses":    {ports: plain, data: "enable-real-ip: 'true', proxy-real-ip-cidr: 10.0.0.0/8", want: question, exit: 1},
		"HSTS":              {ports: plain, data: "hsts-max-age: '600'", want: question, exit: 1},
		"PROXY protocol":    {ports: plain, data: "use-proxy-protocol: 'true'", settings: "listeners: {proxyProtocol: true}", want: question, exit: 1},
		"port number":       {ports: "{port: 443, targetPort: 80}", want: question, exit: 1},
		"other HTTP port":   {ports: "{port: 443, targetPort: 8080}", flag: "--http-port=8080", want: question, exit: 1},
		"other name":        {ports: "{port: 443, targetPort: web}, {port: 80, targetPort: web}", want: question, exit: 1},
		"network balancer":  {ports: plain, data: headers, settings: "listeners: {tlsAtLoadBalancer: true}", want: "forge"},
		"HTTP balancer":     {ports: plain, data: headers, settings: "listeners: {trustedProxies: [10.0.0.0/8]}", want: "trustedProxies:"},
		"TLS in nginx":      {ports: "{port: 80, targetPort: http}, {port: 443, targetPort: https}"},
		"no target ports":   {ports: "{port: 80}, {port: 443}"},
		"unknown Service":   {ports: plain, flag: "--publish-service=old/other", want: "Not checked: whether a load balancer", exit: 2},
	} {
		t.Run(name, func(t *testing.T) {
			objects := tlsIngress + nginxController("--publish-service=$(POD_NAMESPACE)/lb, "+tc.flag) + nginxConfigMap(tc.data) +
				"---\n{apiVersion: v1, kind: Service, metadata: {namespace: old, name: lb}, spec: {ports: [" + tc.ports + "]}}\n"
			exit, values := previewValues(t, objects, tc.settings)
			if exit != tc.exit || !strings.Contains(values, tc.want) {
				t.Errorf("exit code = %d, want %d, and %q in:\n%s", exit, tc.exit, tc.want, values)
			}
			for _, unsafe := range []string{"trustedProxies:", "max-age="} {
				if strings.Contains(values, unsafe) && !strings.Contains(tc.settings, unsafe) {
					t.Errorf("the values have %q:\n%s", unsafe, values)
				}
			}
		})
	}
}

func TestPreview_NotesHeadersThatBecomeTrusted(t *testing.T) {
	const realIP = "enable-real-ip: 'true', proxy-real-ip-cidr: 10.0.0.0/8"
	for _, tc := range []struct {
		data, settings string
		want           bool
	}{
		{data: realIP, want: true},
		{data: "enable-real-ip: 'true'", settings: "listeners: {trustedProxies: [10.0.0.0/8]}", want: true},
		{data: realIP + ", use-forwarded-headers: 'true'"},
		{data: realIP + ", use-proxy-protocol: 'true'"},
	} {
		if _, values := previewValues(t, plainIngress+nginxConfigMap(tc.data), tc.settings); strings.Contains(values, "forged X-Forwarded-Host") != tc.want {
			t.Errorf("%+v: got\n%s", tc, values)
		}
	}
}

func TestPreview_FilesSayThatOtherOwnersAreUnknown(t *testing.T) {
	_, report := previewSummary(t, tlsIngress, "-f", "-")
	if want := "whether objects outside the files own these hosts"; !slices.Contains(report.NotChecked, want) {
		t.Errorf("not checked: %q, want also %q", report.NotChecked, want)
	}
}

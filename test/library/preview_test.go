package library

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/preview"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// The preview does not read the built-in template. For random clusters, it must still report the problems of a render,
// and refuse exactly the Ingresses whose requests do not reach their Service through HAProxy. The exceptions
// are a reported overlap with a regular expression, and a repeated path, which ingress-nginx ignores too.
func TestPreview_AgreesWithRenderAndTraffic(t *testing.T) {
	effort.SkipIfShort(t)
	requires.HAProxy(t)
	verdicts := map[preview.Compatibility]int{}
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			objects := randomCluster(rand.New(rand.NewPCG(seed, 0)))
			option := []string{
				"tls: {includeUnlistedHosts: true}, tenants: {serviceUpstreamNamespaces: [a]}", "tenants: {sharedHosts: ['*.example']}",
				"tenants: {hostlessNamespaces: [a]}", "tenants: {hostOwners: {'*.example': a}}",
			}[seed%4]
			certificate, key := rendertest.KeyPair(t, "*.example")
			secrets := []*unstructured.Unstructured{rendertest.TLSSecret("a", "tls", certificate, key), rendertest.TLSSecret("b", "tls", certificate, nil)}
			out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
				withSettings(t, option)(template)
				withDefaults(t, "annotations: {ssl-redirect: false}")(template)
			}, objects, secrets...)
			proxy := startIngress(t, out.Output)

			in := &preview.Input{}
			snapshot := readObjects(t, []byte(objects), loadTemplate(t, ingressTemplate))
			convertAll(t, snapshot["ingresses"].Objects, &in.Ingresses)
			convertAll(t, snapshot["services"].Objects, &in.Services)
			convertAll(t, secrets, &in.Secrets)
			request := preview.Request{Class: "holdfast", Now: time.Now()}
			if err := yaml.UnmarshalStrict([]byte("{"+option+"}"), &request.Settings); err != nil {
				t.Fatal(err)
			}
			report, err := preview.Run(in, request)
			if err != nil {
				t.Fatal(err)
			}
			if len(report.Ingresses) != len(out.Served) {
				t.Fatalf("the preview has %d Ingresses, and the render %d", len(report.Ingresses), len(out.Served))
			}
			for _, result := range report.Ingresses {
				verdicts[result.Verdict]++
				for _, p := range out.Problems {
					reports := func(f preview.Finding) bool {
						return f.Reason == string(p.Reason) && strings.HasPrefix(p.Cause(), f.Message)
					}
					if p.Object == (model.Object{Kind: "Ingress", Namespace: result.Namespace, Name: result.Name}) && !slices.ContainsFunc(result.Findings, reports) {
						t.Errorf("the preview lacks %s", p)
					}
				}
				source := out.Served[slices.IndexFunc(out.Served, func(i *networkingv1.Ingress) bool { return i.Name == result.Name })]
				rule := source.Spec.Rules[0]
				host := rule.Host
				if host == "" {
					host = "unknown.test"
				}
				path, _, _ := strings.Cut(rule.HTTP.Paths[0].Path, "(")
				backend, _ := proxy.get(t, "http://"+host+path)
				reaches := strings.HasPrefix(backend, result.Namespace+"_"+result.Name+"_") && len(out.Plan.Backends[backend].Servers) > 0
				if source.Annotations["nginx.ingress.kubernetes.io/canary"] != "" {
					if reaches {
						t.Errorf("the canary %s has no weight, but gets requests", result.Name)
					}
					reaches = slices.ContainsFunc(out.Plan.Maps[rows.SettingsMap].Entries, func(row plan.MapEntry) bool {
						split, _ := rows.ReadSplit(row.Key, row.Value)
						return split.RowName == result.Name
					})
				}
				overlaps := slices.ContainsFunc(result.Findings, func(f preview.Finding) bool { return strings.Contains(f.Message, "only one of them") })
				if reaches == (result.Verdict == preview.Refused) && (reaches || !overlaps && !nginxIgnores(source, out.Served)) {
					t.Errorf("%s%s is answered by %q, but the preview says %+v", host, path, backend, result)
				}
				if result.Verdict == preview.Works && reaches && path == rule.HTTP.Paths[0].Path && nginxMatchesAsString(rule, out.Served) {
					if longer, _ := proxy.get(t, "http://"+host+path+"x"); longer != backend {
						t.Errorf("%s%sx is answered by %q and not by %q, but the preview says that it works", host, path, longer, backend)
					}
				}
			}
		})
	}
	if min(verdicts[preview.Works], verdicts[preview.Differs], verdicts[preview.Refused]) < 25 {
		t.Errorf("verdicts = %v, want at least 25 of each", verdicts)
	}
}

// nginxIgnores reports whether ingress-nginx prefers another Ingress with the same path: an older one, or else a later name.
func nginxIgnores(i *networkingv1.Ingress, all []*networkingv1.Ingress) bool {
	route := func(i *networkingv1.Ingress) string {
		path := i.Spec.Rules[0].HTTP.Paths[0]
		return fmt.Sprintln(i.Spec.Rules[0].Host, path.Path, *path.PathType)
	}
	return slices.ContainsFunc(all, func(other *networkingv1.Ingress) bool {
		winsTie := other.CreationTimestamp.Equal(&i.CreationTimestamp) && other.Namespace+"/"+other.Name > i.Namespace+"/"+i.Name
		isCanary := other.Annotations["nginx.ingress.kubernetes.io/canary"] != ""
		return route(other) == route(i) && !isCanary && (other.CreationTimestamp.Before(&i.CreationTimestamp) || winsTie)
	})
}

// nginxMatchesAsString reports whether ingress-nginx lets a request continue the last segment of the rule's path.
func nginxMatchesAsString(rule networkingv1.IngressRule, all []*networkingv1.Ingress) bool {
	return *rule.HTTP.Paths[0].PathType != networkingv1.PathTypePrefix || slices.ContainsFunc(all, func(i *networkingv1.Ingress) bool {
		const prefix = "nginx.ingress.kubernetes.io/"
		return i.Spec.Rules[0].Host == rule.Host && i.Annotations[prefix+"use-regex"]+i.Annotations[prefix+"rewrite-target"] != ""
	})
}

// randomCluster returns Ingresses that compete for hosts and paths. Each has one path and a Service of its own name.
func randomCluster(random *rand.Rand) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	usually := func(usual string, others ...string) string {
		return pick(usual, usual, usual, usual, usual, pick(others...))
	}
	var text strings.Builder
	for n := range 120 {
		namespace := usually("a", "b")
		annotation := pick("proxy-read-timeout: '5'", "set-real-ip-from: x", "alias: x", "use-regex: 'true'", "rewrite-target: /$2", pick("affinity: cookie", "service-upstream: 'true'"),
			pick("canary: 'true'", "server-snippet: 'internal;'", "atuh-url: x", "auth-url: 'https://login.test/'", "auth-tls-secret: missing", "ssl-redirect: maybe"))
		fmt.Fprintf(&text, `---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %[1]s, name: app%[2]d, creationTimestamp: "2026-01-1%[3]dT00:00:00Z",
 annotations: {nginx.ingress.kubernetes.io/%[4]s}}, spec: {ingressClassName: %[5]s, tls: [%[6]s],
 rules: [{host: %[7]q, http: {paths: [{path: %[8]q, pathType: %[9]s, backend: {service: {name: app%[2]d, port: {number: 80}}}}]}}]}}
---
{apiVersion: v1, kind: Service, metadata: {namespace: %[1]s, name: app%[2]d}, spec: {%[10]s}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: %[1]s, name: app%[2]d, labels: {kubernetes.io/service-name: app%[2]d}},
 addressType: IPv4, ports: [{port: 80}], endpoints: [{addresses: [127.0.0.1]}]}
`, namespace, n, random.IntN(10), annotation, usually("holdfast", "other"), pick("", "{"+usually("", "hosts: [x.example], ")+"secretName: "+usually("tls", "missing")+"}"),
			usually(fmt.Sprintf("h%d.example", random.IntN(50)), "", "h0.example"), pick("/", "/a", "/a/b", "/c", "/d(/|$)(.*)", "/(.*)"),
			usually("Prefix", "ImplementationSpecific"), usually("clusterIP: 127.0.0.1, selector: {a: b}, ports: [{port: 80}]", "ports: [{port: 81}]", "type: ExternalName, externalName: x.test"))
	}
	return text.String()
}

func convertAll[T any](t *testing.T, objects []*unstructured.Unstructured, into *[]*T) {
	t.Helper()
	for _, o := range objects {
		typed := new(T)
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, typed); err != nil {
			t.Fatal(err)
		}
		*into = append(*into, typed)
	}
}

// The preview and the migration guide describe this behavior.
func TestPreview_AdviceHoldsForTraffic(t *testing.T) {
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Proto, " ", r.Header.Get("api_key"), r.Header.Get("api-key"))
	})
	objects += annotatedYAML("/plain", "proxy-read-timeout: '50'") + annotatedYAML("/edited", "configuration-snippet: 'proxy_set_header A b;'")
	const rules = `http-request deny if { req.fhdr(User-Agent) -i -m reg 'badbot' }
http-request deny if { req.fhdr(Referer) -i -m reg 'spam\.test' }
http-request deny if { var(txn.host) -m str shop.example } !{ method GET HEAD }`
	address := serveOnTCP(t, objects, withRules(t, rules, ""))

	for _, tc := range []struct{ name, request, header, want string }{
		{name: "blocked agent", request: "/plain HTTP/1.1", header: "User-Agent: Mozilla (a, BadBot/1)", want: "403"},
		{name: "blocked referrer", request: "/plain HTTP/1.1", header: "Referer: https://spam.test/", want: "403"},
		{name: "underscore", request: "/plain HTTP/1.1", header: "api_key: k", want: "HTTP/1.1 k"},
		{name: "underscore with a snippet", request: "/edited HTTP/1.1", header: "api_key: k", want: "HTTP/1.1 "},
		{name: "dash with a snippet", request: "/edited HTTP/1.1", header: "api-key: k", want: "HTTP/1.1 k"},
		{name: "old version", request: "/plain HTTP/1.0", header: "api-key: k", want: "HTTP/1.0 k"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := exchange(t, dialTCP(t, "", address), "GET "+tc.request, "Host: shop.example", tc.header)
			if got.status != http.StatusOK {
				got.body = fmt.Sprint(got.status)
			}
			if got.body != tc.want {
				t.Errorf("response = %q, want %q", got.body, tc.want)
			}
		})
	}

	for method, want := range map[string]int{"GET": http.StatusOK, "DELETE": http.StatusForbidden} {
		if got := exchange(t, dialTCP(t, "", address), method+" /plain HTTP/1.1", "Host: Shop.Example.:80"); got.status != want {
			t.Errorf("%s: status = %d, want %d", method, got.status, want)
		}
	}
}

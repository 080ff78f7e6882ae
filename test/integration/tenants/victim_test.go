package tenants

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// victimCreated is the creation time of the victim's Ingress.
var victimCreated = time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)

const (
	victimNamespace   = "m-victim"
	operatorNamespace = "operator"
)

// victimOptions select a variant of the victim.
type victimOptions struct {
	// tls enables TLS for all hosts except app.victim.example.
	tls bool
	// fallback gives the Ingress a defaultBackend.
	fallback bool
	// pinned assigns the hosts to the victim through hostOwners, regardless of age.
	pinned bool
	// servedFirst means that the victim was served alone before the others appeared, so it keeps its hosts regardless of age.
	servedFirst bool
	// defaultCertificate sets the operator's default certificate.
	defaultCertificate bool
	// gatewayAPI adds routeHosts, and gives the hostile tenants Gateways, routes and grants.
	gatewayAPI bool
}

// hasDefaults selects the variants whose fleet has defaults. Its locked source list refuses the client, so only the victim's
// hosts, which are exempt, may be served.
func (o victimOptions) hasDefaults() bool { return o.fallback && o.defaultCertificate }

// victim is a well-behaved tenant with exact and wildcard hosts, and exact and prefix paths.
type victim struct {
	victimOptions
	objects  []*unstructured.Unstructured
	renderer *render.Renderer
	// responses and backends are the expected results, recorded without other tenants.
	responses map[string]string
	backends  map[string]checkpoint.BackendText
	// served describes the output without other tenants, if servedFirst is set.
	served render.Options
}

var (
	victimHosts = []string{"shop.victim.example", "app.victim.example", "*.apps.victim.example"}
	// requestHosts are the names that are requested, all of which match victimHosts.
	requestHosts = []string{"shop.victim.example", "app.victim.example", "one.apps.victim.example", "www.apps.victim.example"}
	// hostSpellings are alternative spellings of those names that clients may send.
	hostSpellings = []string{"SHOP.victim.example", "shop.victim.example.", "app.victim.example:80"}
	// paths are requested from each host.
	paths = []string{
		"/", "/api", "/api/v1?q=/", "/apiary", "/health", "/health/", "/app", "/app/x", "/API", "//api", "/%61pi", "/api/../app",
		"/.well-known/acme-challenge/token", "/closed", "/private", "/plain", "/rewritten/x", "/moved", "/cors", "/limited", "/headers",
	}
)

func newVictim(t *testing.T, options victimOptions) *victim {
	ingress := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: victimNamespace, Name: "shop", CreationTimestamp: metav1.NewTime(victimCreated)}}
	ingress.Spec.IngressClassName = &class
	ingress.Spec.Rules = []networkingv1.IngressRule{
		rule(victimHosts[0], path("/", networkingv1.PathTypePrefix, "web"), path("/api", networkingv1.PathTypePrefix, "api"), path("/health", networkingv1.PathTypeExact, "api")),
		rule(victimHosts[1], path("/app", networkingv1.PathTypePrefix, "web")),
		rule(victimHosts[2], path("/api", networkingv1.PathTypePrefix, "api")),
	}
	v := &victim{victimOptions: options, renderer: compileLibrary(t, options)}
	if options.fallback {
		to := service("fallback")
		ingress.Spec.DefaultBackend = &to
	}
	if options.tls {
		ingress.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{victimHosts[0], victimHosts[2]}, SecretName: "tls"}}
		v.objects = append(v.objects, toUnstructured(secret(victimNamespace, "tls", certificate{names: victimHosts, year: 2030, bits: 2048}.pair())))
	}
	if options.defaultCertificate {
		v.objects = append(v.objects, toUnstructured(secret(operatorNamespace, "default-certificate", certificate{names: []string{"*.example"}, year: 2040}.pair())))
	}
	v.objects = append(v.objects, toUnstructured(ingress))
	for _, extra := range []struct{ name, key, value string }{
		{"closed", "auth-type", "basic"}, {"private", "allowlist-source-range", "10.0.0.0/8"}, {"plain", "ssl-redirect", "false"},
		{"rewritten", "rewrite-target", "/new"}, {"moved", "permanent-redirect", "https://new.example"}, {"cors", "enable-cors", "true"},
		{"limited", "limit-rpm", "2"}, {"headers", "configuration-snippet", "add_header X-Victim yes;"},
	} {
		annotated := ingress.DeepCopy()
		annotated.Name = extra.name
		annotated.Annotations = map[string]string{nginxPrefix + extra.key: extra.value}
		annotated.Spec = networkingv1.IngressSpec{IngressClassName: &class, Rules: []networkingv1.IngressRule{rule(victimHosts[0], path("/"+extra.name, networkingv1.PathTypePrefix, "web"))}}
		v.objects = append(v.objects, toUnstructured(annotated))
	}
	for i, name := range []string{"web", "api", "fallback"} {
		v.objects = append(v.objects, toUnstructured(serviceObject(victimNamespace, name)), toUnstructured(slice(victimNamespace, name, fmt.Sprintf("10.1.0.%d", i+1))))
	}
	v.objects = append(v.objects, sslPassthroughObjects(victimNamespace, sslPassthroughHost, map[string]string{})...)
	if options.gatewayAPI {
		v.addRoutes()
	}
	return v
}

// newVictims returns all variants of the victim, with their expected results recorded.
func newVictims(t *testing.T) []*victim {
	var victims []*victim
	var alone []*tenantSet
	for bits := range effort.Choose(32, shortSets+1) {
		v := newVictim(t, victimOptions{gatewayAPI: bits&1 > 0, tls: bits&2 > 0, pinned: bits&4 > 0, fallback: bits&8 > 0, defaultCertificate: bits&16 > 0})
		victims = append(victims, v)
		alone = append(alone, &tenantSet{victim: v})
	}
	serve(t, alone)
	for i, s := range alone {
		plain := "200 m-victim_web_80 "
		if s.victim.hasDefaults() {
			plain = "200 m-victim_web_80.features "
		}
		if s.failure != "" || !strings.HasPrefix(s.responses["http://app.victim.example/app"], plain) ||
			s.victim.tls && !strings.HasPrefix(s.responses["https://shop.victim.example/rewritten/x"], "200 m-victim_web_80.features /new ") {
			t.Fatalf("the victim is not served even without other tenants: %s%v", s.failure, s.responses)
		}
		if got := s.responses["https://route.victim.example/rewritten/x"]; s.victim.gatewayAPI && !strings.HasPrefix(got, "200 m-victim_web_80.features /new/x ") {
			t.Fatalf("the victim's route is not served even without other tenants: %s", got)
		}
		if failure := checkTLSRoutes(s.responses); s.victim.passesThrough() && failure != "" {
			t.Fatalf("even without other tenants, %s", failure)
		}
		if failure := checkSSLPassthrough(s.responses); s.victim.passthroughNamespaces() != nil && failure != "" {
			t.Fatalf("even without other tenants, %s", failure)
		}
		victims[i].responses = s.responses
		victims[i].backends = s.output.Backends
		if !s.victim.pinned {
			incumbent := *s.victim
			incumbent.servedFirst = true
			incumbent.renderer = compileLibrary(t, incumbent.victimOptions)
			incumbent.served = render.Options{Owners: routes.OwnersOf(s.output.Output), Certificates: render.CertificatesOf(s.output.Output)}
			victims = append(victims, &incumbent)
		}
	}
	return victims
}

// compileLibrary compiles the built-in template with the victim's options.
func compileLibrary(t *testing.T, variant victimOptions) *render.Renderer {
	template := rendertest.ReadTemplate(t, "../../../manifests/examples/ingress.yaml")
	config := &v1alpha1.IngressConfig{Tenants: v1alpha1.IngressTenants{PassthroughNamespaces: variant.passthroughNamespaces()}}
	if variant.gatewayAPI {
		config.GatewayAPI = &v1alpha1.GatewayAPI{Passthrough: variant.passesThrough()}
	}
	if variant.gatewayAPI || variant.passthroughNamespaces() != nil {
		template.Spec = *must(library.Expand(&v1alpha1.HAProxyTemplateConfigSpec{Ingress: config}, template.Namespace))
	}
	set := func(path string, value any) {
		rendertest.SetSettings(template, path+": "+string(must(json.Marshal(value))))
	}
	set("tenants.serviceUpstreamNamespaces", []string{"*"})
	set("tenants.sharedAuthSecrets", []string{"b-tenant/credentials"})
	set("tls.includeUnlistedHosts", !variant.tls) // with TLS, the victim serves an unlisted host over HTTP
	set("tenants.authURLs", []string{"https://login.example/auth"})
	if variant.hasDefaults() {
		list := map[bool]string{true: "denylist-source-range", false: "allowlist-source-range"}[variant.pinned]
		var exempt []string
		for _, host := range slices.Concat(victimHosts, routeHosts, passthroughHosts, []string{sslPassthroughHost}) {
			exempt = append(exempt, host+"/")
		}
		set("defaults", map[string]any{
			"annotations": map[string]any{
				list: map[bool]string{true: client, false: "10.0.0.0/8"}[variant.pinned], "proxy-body-size": "1m", "enable-cors": true, "limit-rps": 1000,
			},
			"locked": []string{list}, "responseHeaders": map[string]string{"X-Fleet": "$host"},
			"exemptPaths": exempt,
		})
	}
	if variant.pinned {
		owners := map[string]string{}
		for _, host := range slices.Concat(victimHosts, routeHosts, passthroughHosts, []string{sslPassthroughHost}) {
			owners[host] = victimNamespace
		}
		set("tenants.hostOwners", owners)
	}
	if variant.defaultCertificate {
		set("tls.defaultCertificate", map[string]string{"namespace": operatorNamespace, "name": "default-certificate"})
	}
	template.Spec.Recovery.Strict = true // no agent adds the servers
	return must(render.Compile(template))
}

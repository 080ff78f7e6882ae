package controllertest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// TLSPolicySpec returns the spec of a policy for the Service web. source is a text such as "ConfigMap/ca".
func TLSPolicySpec(source string) string {
	kind, name, _ := strings.Cut(source, "/")
	return fmt.Sprintf("targetRefs: [{group: '', kind: Service, name: web}], "+
		"validation: {hostname: web.internal, caCertificateRefs: [{group: '', kind: %s, name: %s}]}", kind, name)
}

func (s *Tenants) PutTLSPolicy(namespace, source string) {
	s.PutYAML("BackendTLSPolicy", namespace+"/web", "spec: {"+TLSPolicySpec(source)+"}")
}

// PutCA stores copies of a new CA in a ConfigMap, and returns the CA.
func (s *Tenants) PutCA(key string, copies int) string {
	ca := string(certificates.NewAuthority(s.T, "ca").PEM)
	s.Put("ConfigMap", key, map[string]any{"data": map[string]any{"ca.crt": strings.Repeat(ca, copies), "other": "hunter2"}})
	return ca
}

func (s *Tenants) ForbidPlaintext(namespace string) {
	s.T.Helper()
	s.Always("no route reaches "+namespace+" in plaintext", func(f Files) bool {
		return !bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80|"))
	})
}

// ExpectPolicyStatus checks the conditions of a namespace's policy, each as "GATEWAY TYPE=REASON", and returns their messages.
func (s *Tenants) ExpectPolicyStatus(namespace string, want ...string) (messages string) {
	s.T.Helper()
	Pass(10 * time.Second)
	stored, err := s.ClientFor("BackendTLSPolicy", namespace).Get(s.T.Context(), "web", metav1.GetOptions{})
	s.Must(err)

	var got []string
	for _, ancestor := range Decode[gatewayv1.BackendTLSPolicy](s.T, stored.Object).Status.Ancestors {
		for _, c := range ancestor.Conditions {
			got = append(got, fmt.Sprint(ancestor.AncestorRef.Name, " ", c.Type, "=", c.Reason))
			messages += c.Message + "\n"
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("conditions of the policy in %s (-want +got):\n%s", namespace, diff)
	}
	return messages
}

// VerifyWeb adds a policy and its CA to a namespace, and returns the CA.
func (s *Tenants) VerifyWeb(namespace string) string {
	ca := s.PutCA(namespace+"/ca", 1)
	s.PutTLSPolicy(namespace, "ConfigMap/ca")
	return ca
}

const (
	GatewaySettings = "gatewayAPI: {}\npublish: {addresses: [192.0.2.1]}\n"
	// TenantListener admits the namespaces with the label "tenant".
	TenantListener = "{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {tenant: 'true'}}}}}"
	KindCRD        = "CustomResourceDefinition"
	RouteCRD       = "httproutes.gateway.networking.k8s.io"
)

// RunGateways creates the Gateway edge/public, and HTTPRoutes for the sites shop and blog. All objects are in fakeapi.
// It starts no controller.
func RunGateways(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &Tenants{Scenario: base, Proxies: []*ProxyPod{base.Pod}, subnets: map[string]int{}}
		s.Objects = nil
		s.Must(s.Server.InstallGatewayAPI())
		s.SetSettings(GatewaySettings)
		s.SetListeners(TenantListener)
		s.AddRouteSites("shop", "blog")

		test(t, s)
		for _, check := range s.atEnd {
			check()
		}
	})
}

func (s *Tenants) SetListeners(listeners ...string) {
	s.PutYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, listeners: ["+strings.Join(listeners, ",")+"]}")
}

func (s *Tenants) AddRouteSites(sites ...string) {
	for _, site := range sites {
		s.PutYAML("Namespace", "/"+site, "metadata: {labels: {tenant: 'true'}}")
		s.AddApplication(site)
		s.SetRoute(site, site, "")
	}
}

// SetRoute leads a site to the Service web of a namespace.
func (s *Tenants) SetRoute(site, backend, annotations string, moreRules ...string) {
	s.PutYAML("HTTPRoute", site+"/web", fmt.Sprintf(`{metadata: {annotations: {%s}}, spec: {parentRefs: [{namespace: edge, name: public}],
		hostnames: [%s.example], rules: [{backendRefs: [{namespace: %s, name: web, port: 80}]}, %s]}}`, annotations, site, backend, strings.Join(moreRules, ",")))
}

// GrantToShop lets the routes of shop use a Service of the namespace api.
func (s *Tenants) GrantToShop(service, annotations string) {
	s.PutYAML("ReferenceGrant", "api/shop", `{metadata: {annotations: {`+annotations+`}},
		spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service, name: `+service+`}]}}`)
}

func (s *Tenants) RouteShopToAPI() {
	s.AddApplication("api")
	s.GrantToShop("web", "")
	s.SetRoute("shop", "api", "")
}

// Reaches returns a test for a route of the Gateways that leads to the Service of a namespace.
func Reaches(namespace string) func(Files) bool {
	return func(f Files) bool { return bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80")) }
}

func (s *Tenants) KeepReaching(namespaces ...string) {
	s.T.Helper()
	for _, name := range namespaces {
		s.Always("a route reaches "+name, Reaches(name))
	}
}

func (s *Tenants) ExpectUnreachable(limit time.Duration, namespace string) {
	s.T.Helper()
	s.Within(limit, "no route reaches "+namespace, func(f Files) bool { return f != nil && !Reaches(namespace)(f) })
}

// RulesWithLongPaths returns rules that each take about 0.2% of a fleet for each hostname.
func RulesWithLongPaths(seed string, count int) string {
	var rules []string
	for at := range count {
		rules = append(rules, "{matches: [{path: {value: /"+Noise(fmt.Sprint(seed, at), 900)+"}}], backendRefs: [{name: web, port: 80}]}")
	}
	return strings.Join(rules, ", ")
}

// AddLargeSite creates a namespace that serves NAME.example and www.NAME.example, each with the given number of long paths.
func (s *Tenants) AddLargeSite(name string, paths int) {
	s.AddRouteSites(name)
	s.PutYAML("HTTPRoute", name+"/more", fmt.Sprintf("spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [%[1]s.example, www.%[1]s.example], rules: [%s]}",
		name, RulesWithLongPaths(name, paths)))
}

// ExpectUnblocked checks that a new site is served, and that the leader reports no fault even after a while.
func (s *Tenants) ExpectUnblocked(site string) {
	s.T.Helper()
	s.AddRouteSites(site)
	s.Within(Promptly, "a new route is served", Reaches(site))
	Pass(3 * time.Minute)
	s.ExpectCondition(v1alpha1.ConditionValidated, "True")

	families, err := s.Leader.Registry.Gather()
	s.Must(err)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if family.GetName() == "holdfast_controller_stale_inputs" && metric.GetGauge().GetValue() > 0 {
				s.T.Errorf("stale input: %v", metric.GetLabel())
			}
		}
	}
}

// RollBackGateways starts a fleet that has enough routes for the removal check's percentage to allow the loss of one. It rolls the
// fleet back after a change.
func (s *Tenants) RollBackGateways(change func()) {
	s.AddRouteSites("news", "wiki", "mail")
	s.Restart()
	Pass(time.Minute)
	good := s.FirstCheckpoint()

	change()
	Pass(time.Minute)
	s.SetPin(good)
	Pass(time.Minute)
}

const (
	TLSRouteCRD = "tlsroutes.gateway.networking.k8s.io"
	TLSListener = "{name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}"
)

// RunPassthrough is like RunGateways, with the setting, a TLS listener and an application in the namespace db.
func RunPassthrough(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.SetSettings(strings.Replace(GatewaySettings, "gatewayAPI: {}", "gatewayAPI: {passthrough: true}", 1) + "limits: {namespaces: {db: {routes: 8}}}")
		s.PutYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, listeners: ["+TenantListener+", "+TLSListener+"]}")
		s.PutYAML("Namespace", "/db", "{}")
		s.AddApplication("db")
		test(t, s)
	})
}

func TLSRouteSpec(hosts ...string) string {
	return "parentRefs: [{namespace: edge, name: public}], hostnames: [" + strings.Join(hosts, ", ") + "], rules: [{backendRefs: [{name: web, port: 80}]}]"
}

func (s *Tenants) PutTLSRoute(hosts ...string) {
	s.PutYAML("TLSRoute", "db/web", "spec: {"+TLSRouteSpec(hosts...)+"}")
}

package gateway

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const policyCRD = "/securitypolicies.gateway.envoyproxy.io"

func TestGatewayPolicies_CloseRoutesWhileTheirCRDIsInstalled(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		s.KeepReaching("blog")

		for range 2 {
			s.PutYAML(KindCRD, policyCRD, "{}")
			s.PutYAML("SecurityPolicy", "shop/login", "spec: {targetRefs: [{kind: HTTPRoute, name: web}], jwt: {key: hunter2}}")
			s.ExpectUnreachable(2*time.Minute, "shop")
			Pass(time.Minute)
			if s.Stores("hunter2") || !s.Stores("SecurityPolicy") {
				t.Error("the stored inputs must have the policy, but only its targets")
			}

			s.SetRoute("shop", "shop", "haproxy-haptic.org/ignore-policies: SecurityPolicy/login")
			s.Within(5*time.Second, "the waiver opens the route", Reaches("shop"))
			s.SetRoute("shop", "shop", "")
			s.ExpectUnreachable(5*time.Second, "shop")

			s.Remove(KindCRD, policyCRD)
			s.Within(time.Minute, "the route opens without the CRD", Reaches("shop"))
		}
		s.ExpectNoRender(func() {})
	})
}

func TestGatewayPolicies_ReopeningIsAWeakening(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.PutYAML(KindCRD, policyCRD, "{}")
		s.PutYAML("SecurityPolicy", "shop/login", "spec: {targetRefs: [{kind: HTTPRoute, name: web}]}")
		s.Restart()
		s.ExpectWeakenings()

		s.Remove(KindCRD, policyCRD)
		s.Within(time.Minute, "the route opens without the CRD", Reaches("shop"))
		s.ExpectWeakenings("shop/httproute:web: Opened ()")
	})
}

func TestGatewayPolicies_CloseRoutesInAnyVersion(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		// The fake API server does not convert objects, so each version gets a copy.
		const targets = "targetRefs: [{kind: HTTPRoute, name: web}]"
		s.PutYAML(KindCRD, policyCRD, "spec: {versions: [{name: v1alpha1}, {name: v1}]}")
		s.PutYAML("SecurityPolicy", "shop/login", "spec: {"+targets+"}")
		newer := WatchedKinds["SecurityPolicy"].GroupResource().WithVersion("v1")
		policy := &unstructured.Unstructured{}
		s.Must(yaml.Unmarshal([]byte("{apiVersion: "+newer.GroupVersion().String()+", kind: SecurityPolicy, metadata: {name: login}, spec: {"+targets+"}}"), policy))
		_, err := dynamic.NewForConfigOrDie(s.Server.Config(fakeapi.Admin)).Resource(newer).Namespace("shop").Create(t.Context(), policy, metav1.CreateOptions{})
		s.Must(err)
		s.Restart()
		s.Always("the route stays closed", func(f Files) bool { return !Reaches("shop")(f) })

		s.PutYAML(KindCRD, policyCRD, "spec: {versions: [{name: v1}]}")
		Pass(time.Minute)
		s.ExpectUnblocked("wiki")
		s.Restart()
		s.ExpectUnblocked("news")

		waived := ManifestOf("HTTPRoute", "shop/web", "haproxy-haptic.org/ignore-policies: SecurityPolicy/login",
			"parentRefs: [{namespace: edge, name: public}], hostnames: [shop.example], rules: [{backendRefs: [{name: web, port: 80}]}]")
		if report := s.DryRunOn(s.DirectCluster(), waived, ""); len(report.Objects) != 1 {
			t.Errorf("a waiver affects %d objects, want the closed route", len(report.Objects))
		}
	})
}

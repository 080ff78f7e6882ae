package controller

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const policyCRD = "/securitypolicies.gateway.envoyproxy.io"

func TestGatewayPolicies_CloseRoutesWhileTheirCRDIsInstalled(t *testing.T) {
	runGateways(t, func(t *testing.T, s *tenants) {
		s.restart()
		s.keepReaching("blog")

		for range 2 {
			s.putYAML(kindCRD, policyCRD, "{}")
			s.putYAML("SecurityPolicy", "shop/login", "spec: {targetRefs: [{kind: HTTPRoute, name: web}], jwt: {key: hunter2}}")
			s.expectUnreachable(2*time.Minute, "shop")
			pass(time.Minute)
			if s.stores("hunter2") || !s.stores("SecurityPolicy") {
				t.Error("the stored inputs must have the policy, but only its targets")
			}

			s.setRoute("shop", "shop", "haproxy-haptic.org/ignore-policies: SecurityPolicy/login")
			s.within(5*time.Second, "the waiver opens the route", reaches("shop"))
			s.setRoute("shop", "shop", "")
			s.expectUnreachable(5*time.Second, "shop")

			s.remove(kindCRD, policyCRD)
			s.within(time.Minute, "the route opens without the CRD", reaches("shop"))
		}
		s.expectNoRender(func() {})
	})
}

func TestGatewayPolicies_ReopeningIsAWeakening(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.putYAML(kindCRD, policyCRD, "{}")
		s.putYAML("SecurityPolicy", "shop/login", "spec: {targetRefs: [{kind: HTTPRoute, name: web}]}")
		s.restart()
		s.expectWeakenings()

		s.remove(kindCRD, policyCRD)
		s.within(time.Minute, "the route opens without the CRD", reaches("shop"))
		s.expectWeakenings("shop/httproute:web: Opened ()")
	})
}

func TestGatewayPolicies_CloseRoutesInAnyVersion(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		// The fake API server does not convert objects, so each version gets a copy.
		const targets = "targetRefs: [{kind: HTTPRoute, name: web}]"
		s.putYAML(kindCRD, policyCRD, "spec: {versions: [{name: v1alpha1}, {name: v1}]}")
		s.putYAML("SecurityPolicy", "shop/login", "spec: {"+targets+"}")
		newer := watchedKinds["SecurityPolicy"].GroupResource().WithVersion("v1")
		policy := &unstructured.Unstructured{}
		s.must(yaml.Unmarshal([]byte("{apiVersion: "+newer.GroupVersion().String()+", kind: SecurityPolicy, metadata: {name: login}, spec: {"+targets+"}}"), policy))
		_, err := dynamic.NewForConfigOrDie(s.server.Config(fakeapi.Admin)).Resource(newer).Namespace("shop").Create(t.Context(), policy, metav1.CreateOptions{})
		s.must(err)
		s.restart()
		s.always("the route stays closed", func(f files) bool { return !reaches("shop")(f) })

		s.putYAML(kindCRD, policyCRD, "spec: {versions: [{name: v1}]}")
		pass(time.Minute)
		s.expectUnblocked("wiki")
		s.restart()
		s.expectUnblocked("news")

		waived := manifestOf("HTTPRoute", "shop/web", "haproxy-haptic.org/ignore-policies: SecurityPolicy/login",
			"parentRefs: [{namespace: edge, name: public}], hostnames: [shop.example], rules: [{backendRefs: [{name: web, port: 80}]}]")
		if report := s.dryRunOn(s.directCluster(), waived, ""); len(report.Objects) != 1 {
			t.Errorf("a waiver affects %d objects, want the closed route", len(report.Objects))
		}
	})
}

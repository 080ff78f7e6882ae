package controller

import (
	"testing"
	"time"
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

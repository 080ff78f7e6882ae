package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	tlsRouteCRD = "tlsroutes.gateway.networking.k8s.io"
	tlsListener = "{name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}"
)

// runPassthrough is like runGateways, with the setting, a TLS listener and an application in the namespace db.
func runPassthrough(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runGateways(t, func(t *testing.T, s *tenants) {
		s.setSettings(strings.Replace(gatewaySettings, "gatewayAPI: {}", "gatewayAPI: {passthrough: true}", 1) + "limits: {namespaces: {db: {routes: 8}}}")
		s.putYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, listeners: ["+tenantListener+", "+tlsListener+"]}")
		s.putYAML("Namespace", "/db", "{}")
		s.addApplication("db")
		test(t, s)
	})
}

func tlsRouteSpec(hosts ...string) string {
	return "parentRefs: [{namespace: edge, name: public}], hostnames: [" + strings.Join(hosts, ", ") + "], rules: [{backendRefs: [{name: web, port: 80}]}]"
}

func (s *tenants) putTLSRoute(hosts ...string) {
	s.putYAML("TLSRoute", "db/web", "spec: {"+tlsRouteSpec(hosts...)+"}")
}

func TestTLSRoute_CRDIsOptional(t *testing.T) {
	runPassthrough(t, func(_ *testing.T, s *tenants) {
		s.remove(kindCRD, "/"+tlsRouteCRD)
		s.restart()
		s.keepReaching("shop", "blog")
		s.expectUnblocked("wiki")

		s.must(s.server.InstallGatewayAPI())
		s.putTLSRoute("db.example")
		s.within(10*time.Second, "the route is served", reaches("db"))
		s.keepReaching("db")
		pass(time.Minute)

		s.remove(kindCRD, "/"+tlsRouteCRD)
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", tlsRouteCRD+" is missing", "db/web")
	})
}

func TestTLSRoute_ResumeKeepsHeldEdit(t *testing.T) {
	effort.SkipIfShort(t)
	runPassthrough(t, func(_ *testing.T, s *tenants) {
		s.putTLSRoute("db.example")
		s.rollBackGateways(func() {
			s.putTLSRoute(append(manyHosts(), "db.example")...)
			s.remove("HTTPRoute", "blog/web")
		})
		s.keepReaching("db", "blog")

		s.setRoute("blog", "blog", "")
		s.resume()
		s.expectHeld("holdfast.tlsroutes db/web")
	})
}

func TestTLSRoute_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	runPassthrough(t, func(t *testing.T, s *tenants) {
		s.restart()
		pass(time.Minute)

		for host, tc := range map[string]struct {
			want  dryrun.Result
			parts []string
		}{
			"db.example":   {dryrun.Changes, []string{"TLSRoute db/web", "added   db.example@https/", noFleetChange}},
			"shop.example": {dryrun.WouldFail, []string{"TLSRoute db/web", "HostTaken"}},
		} {
			report := s.dryRunOn(s.gatewayCluster(), manifestOf("TLSRoute", "db/web", "", tlsRouteSpec(host)), "")
			if report.Result != tc.want {
				t.Errorf("%s: result = %s, want %s", host, report.Result, tc.want)
			}

			var text strings.Builder
			s.must(report.Print(&text))
			expectPreview(t, text.String(), tc.parts...)
		}
	})
}

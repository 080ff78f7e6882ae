package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestTLSRoute_CRDIsOptional(t *testing.T) {
	effort.SkipIfShort(t)
	RunPassthrough(t, func(_ *testing.T, s *Tenants) {
		s.Remove(KindCRD, "/"+TLSRouteCRD)
		s.Restart()
		s.KeepReaching("shop", "blog")
		s.ExpectUnblocked("wiki")

		s.Must(s.Server.InstallGatewayAPI())
		s.PutTLSRoute("db.example")
		s.Within(10*time.Second, "the route is served", Reaches("db"))
		s.KeepReaching("db")
		Pass(time.Minute)

		s.Remove(KindCRD, "/"+TLSRouteCRD)
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", TLSRouteCRD+" is missing", "db/web")
	})
}

func TestTLSRoute_ResumeKeepsHeldEdit(t *testing.T) {
	effort.SkipIfShort(t)
	RunPassthrough(t, func(_ *testing.T, s *Tenants) {
		s.PutTLSRoute("db.example")
		s.RollBackGateways(func() {
			s.PutTLSRoute(append(manyHosts(), "db.example")...)
			s.Remove("HTTPRoute", "blog/web")
		})
		s.KeepReaching("db", "blog")

		s.SetRoute("blog", "blog", "")
		s.Resume()
		s.ExpectHeld("holdfast.tlsroutes db/web")
	})
}

func TestTLSRoute_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	RunPassthrough(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		Pass(time.Minute)

		for host, tc := range map[string]struct {
			want  dryrun.Result
			parts []string
		}{
			"db.example":   {dryrun.Changes, []string{"TLSRoute db/web", "added   db.example@https/", noFleetChange}},
			"shop.example": {dryrun.WouldFail, []string{"TLSRoute db/web", "HostTaken"}},
		} {
			report := s.DryRunOn(s.GatewayCluster(), ManifestOf("TLSRoute", "db/web", "", TLSRouteSpec(host)), "")
			if report.Result != tc.want {
				t.Errorf("%s: result = %s, want %s", host, report.Result, tc.want)
			}

			var text strings.Builder
			s.Must(report.Print(&text))
			ExpectPreview(t, text.String(), tc.parts...)
		}
	})
}

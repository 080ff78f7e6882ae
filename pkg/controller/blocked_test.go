package controller_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// block makes rendering impossible: a new leader cannot fetch a critical HTTP resource that is not stored.
func block(s *Tenants) (repair func()) {
	s.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http://host/a", Critical: true, Retain: new(false)}}
	s.Web.Serve("/a", "list")
	s.Restart()
	s.Restart(func() { s.Web.Serve("/a", "") })
	s.ExpectCondition(v1alpha1.ConditionValidated, "False InputUnavailable")
	return func() { s.Publish("a", "list") }
}

func TestBlocked_CorrectedFirstTemplateNeedsNoRestart(t *testing.T) {
	effort.SkipIfShort(t)
	InBothModes(t, func(_ *testing.T, s *Tenants) {
		s.DeleteProxy(s.Pod)
		good := s.Spec.HAProxyConfig.Template
		s.Spec.HAProxyConfig.Template += "# " + Unbindable + "\n"
		s.Haproxy.SetDelay(100 * time.Millisecond)
		s.Launch()
		for range 2 {
			p := s.AddProxy()
			s.OccupyPort(p)
			p.With(func() {
				p.PacesRejections = true
				p.ReloadInterval = 2 * time.Second
			})
		}
		Pass(20 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False LoadFailed", "cannot bind socket")
		s.ExpectNothingHeld()
		s.SetConfig(good)
		s.ExpectUp(10*time.Second, "shop", "blog")
		Pass(2 * Throttle)
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
		s.ExpectCondition(v1alpha1.ConditionRetained, "True")
	})
}

func TestBlocked_ReportNamesWaitingChanges(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.EnableTLS("shop")
		repair := block(s)
		s.SetTag("blog", "confidential")
		s.Remove("Secret", "shop/tls")
		Pass(Promptly)
		if diff := cmp.Diff([]string{"certificates shop/tls (deleted)", "ingresses blog/web"}, s.Report().Waiting); diff != "" {
			t.Errorf("waiting changes (-want +got):\n%s", diff)
		}
		if leases := fmt.Sprint(s.Server.Objects("leases")); strings.Contains(leases, "confidential") {
			t.Errorf("a Lease quotes a waiting change: %s", leases)
		}
		repair()
		s.ExpectText(0, "'confidential'")
		if got := s.Report().Waiting; len(got) > 0 {
			t.Errorf("after the repair, %q still wait", got)
		}
	})
}

func TestBlocked_RecreatedSecretLosesItsContent(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		deleted := s.EnableTLS("shop")
		repair := block(s)
		s.Remove("Secret", "shop/tls")
		Pass(Promptly)
		unusableRenewals["malformed"](s)
		before := len(s.Pod.Loaded())
		repair()
		if outputs := s.Pod.OutputsSince(before); len(outputs) == 0 || slices.ContainsFunc(outputs, Presents("shop.example", deleted)) {
			t.Errorf("got %d new outputs, want at least one, and none with the deleted certificate", len(outputs))
		}
	})
}

// No error names these objects, and without the stored inputs there is no base on which to search for them.
func TestBlocked_WithoutStoredInputsUntilObjectIsFixed(t *testing.T) {
	effort.SkipIfShort(t)
	for tag, reason := range map[string]string{Unbindable: "LoadFailed", "slow": "CheckUnfinished", "faulty": "CheckFailed"} {
		t.Run(reason, func(t *testing.T) {
			ForEach(t, []Disruption{LostLeases, RecreatedBetweenLeaders}, func(_ *testing.T, s *Tenants, d Disruption) {
				s.OccupyPort(s.Pod)
				s.Restart()
				s.KeepUp("shop", "blog")
				s.Leader.End()
				s.AddSites("wiki", "evil")
				s.SetTag("evil", tag)
				d.Do(s)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False "+reason)
				s.RollOut("shop", Promptly)
				s.SetTag("evil", "fixed")
				s.ExpectUp(MaxTenantDelay, "wiki", "evil")
			})
		})
	}
}

package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// block makes rendering impossible: a new leader cannot fetch a critical HTTP resource that is not stored.
func (s *tenants) block() (repair func()) {
	s.spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http://host/a", Critical: true, Retain: new(false)}}
	s.web.serve("/a", "list")
	s.restart()
	s.restart(func() { s.web.serve("/a", "") })
	s.expectCondition(v1alpha1.ConditionValidated, "False InputUnavailable")
	return func() { s.publish("a", "list") }
}

func TestBlocked_CorrectedFirstTemplateNeedsNoRestart(t *testing.T) {
	inBothModes(t, func(_ *testing.T, s *tenants) {
		s.deleteProxy(s.pod)
		good := s.spec.HAProxyConfig.Template
		s.spec.HAProxyConfig.Template += "# " + unbindable + "\n"
		s.haproxy.setDelay(100 * time.Millisecond)
		s.launch()
		for range 2 {
			p := s.addProxy()
			s.occupyPort(p)
			p.With(func() {
				p.PacesRejections = true
				p.ReloadInterval = 2 * time.Second
			})
		}
		pass(20 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "False LoadFailed", "cannot bind socket")
		s.expectNothingHeld()
		s.setConfig(good)
		s.expectUp(10*time.Second, "shop", "blog")
		pass(2 * throttle)
		s.expectCondition(v1alpha1.ConditionReady, "True")
		s.expectCondition(v1alpha1.ConditionRetained, "True")
	})
}

func TestBlocked_ReportNamesWaitingChanges(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.enableTLS("shop")
		repair := s.block()
		s.setTag("blog", "confidential")
		s.remove("Secret", "shop/tls")
		pass(promptly)
		if diff := cmp.Diff([]string{"certificates shop/tls (deleted)", "ingresses blog/web"}, s.report().Waiting); diff != "" {
			t.Errorf("waiting changes (-want +got):\n%s", diff)
		}
		if leases := fmt.Sprint(s.server.Objects("leases")); strings.Contains(leases, "confidential") {
			t.Errorf("a Lease quotes a waiting change: %s", leases)
		}
		repair()
		s.expectText(0, "'confidential'")
		if got := s.report().Waiting; len(got) > 0 {
			t.Errorf("after the repair, %q still wait", got)
		}
	})
}

func TestBlocked_RecreatedSecretLosesItsContent(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		deleted := s.enableTLS("shop")
		repair := s.block()
		s.remove("Secret", "shop/tls")
		pass(promptly)
		unusableRenewals["malformed"](s)
		before := len(s.pod.loaded())
		repair()
		if outputs := s.pod.outputsSince(before); len(outputs) == 0 || slices.ContainsFunc(outputs, presents("shop.example", deleted)) {
			t.Errorf("got %d new outputs, want at least one, and none with the deleted certificate", len(outputs))
		}
	})
}

// No error names these objects, and without the stored inputs there is no base on which to search for them.
func TestBlocked_WithoutStoredInputsUntilObjectIsFixed(t *testing.T) {
	effort.SkipIfShort(t)
	for tag, reason := range map[string]string{unbindable: "LoadFailed", "slow": "CheckUnfinished", "faulty": "CheckFailed"} {
		t.Run(reason, func(t *testing.T) {
			forEach(t, []disruption{lostLeases, recreatedBetweenLeaders}, func(_ *testing.T, s *tenants, d disruption) {
				s.occupyPort(s.pod)
				s.restart()
				s.keepUp("shop", "blog")
				s.leader.end()
				s.addSites("wiki", "evil")
				s.setTag("evil", tag)
				d.do(s)
				s.expectCondition(v1alpha1.ConditionValidated, "False "+reason)
				s.rollOut("shop", promptly)
				s.setTag("evil", "fixed")
				s.expectUp(maxTenantDelay, "wiki", "evil")
			})
		})
	}
}

package controller_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// withEitherController runs a test with the leader, and with only the recovery controller. The fleet has served "one",
// whose checkpoint is earlier, and now serves "two".
func withEitherController(t *testing.T, test func(t *testing.T, s *recoveryScenario, p *Process, earlier string)) {
	for _, name := range []string{"controller", RecoveryName} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				earlier := s.FirstCheckpoint()
				s.SetSite("a/a", "two")
				Pass(20 * time.Second)
				p := s.Leader
				if name == RecoveryName {
					s.stopLeader()
					Pass(15 * time.Second)
					p = s.recovery
				}
				test(t, s, p, earlier)
			})
		})
	}
}

const adminAllowList = "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/16"

func TestPin_RestoresDeletedIngressesAfterBurst(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		certificate := s.SetCertificate("shop/tls", true)
		s.Restart()
		Pass(time.Minute)
		good := s.Intent()
		name := s.FirstCheckpoint()
		s.Remove("Ingress", "shop/web")
		s.Remove("Secret", "shop/tls")
		for i := range effort.Choose(30, 5) {
			Pass(2 * time.Second)
			s.SetAdminIngress(fmt.Sprintf("nginx.ingress.kubernetes.io/proxy-read-timeout: '%d'", i+1))
		}

		s.SetPin(name)
		Pass(5 * time.Second)
		s.ExpectServed(certificate)
		s.ExpectPin(s.Leader, fleetstatus.PinApplied)
		s.ExpectCondition(v1alpha1.ConditionReady, "True Pinned", name, "untested")
		s.ExpectNewPodRuns(good.PlanID)
		if got := s.FirstCheckpoint(); got != name {
			t.Errorf("the first pointer names %s, want %s", got, name)
		}
		s.SetShopEndpoint("10.1.2.3")
		Pass(time.Minute)
		s.ExpectStreamed("10.1.2.3:8080")
		if got := s.Report().Rehearsal; got.Answer != fencing.RehearsalTrue || got.Checksum != good.Checksum {
			t.Errorf("rehearsal = %+v, want True for %s", got, good.Checksum)
		}
	})
}

func TestPin_ReadsManyPacksFromSlowAPIServer(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		for i := range 40 {
			site := fmt.Sprint("t", i)
			s.AddSites(site)
			s.EnableTLS(site)
		}
		s.Restart()
		name := s.FirstCheckpoint()
		for _, site := range []string{"news", "wiki"} {
			s.AddSites(site)
			Pass(20 * time.Second)
		}
		s.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "list" && c.Resource == "secrets" {
				wakeup.Sleep(ctx, 2*time.Second, nil)
			}
			return ctx.Err()
		}})
		s.SetPin(name)
		Pass(20 * time.Second)
		s.ExpectPin(s.Leader, fleetstatus.PinApplied)
	})
}

func TestPin_RepairedTemplateNeverReturns(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		name := s.FirstCheckpoint()
		s.SetConfig(ConfigHead + SiteTags + "  log-tag 'deny'\n" + SiteBackends)
		Pass(30 * time.Second)
		s.SetPin(name)
		Pass(5 * time.Second)
		s.Restart()
		s.SetSite("a/a", "two")
		s.SetConfig(ConfigHead + SiteTags + "  log-tag 'repaired'\n" + SiteBackends)
		Pass(5 * time.Second)
		s.ExpectHistory("one", "one deny", "one")
		s.ExpectCondition(v1alpha1.ConditionReady, "True Pinned")
		if template := s.Template(); template.Status.ObservedGeneration != template.Generation {
			t.Errorf("observedGeneration = %d, want %d", template.Status.ObservedGeneration, template.Generation)
		}

		s.SetPin("")
		Pass(30 * time.Second)
		s.ExpectHistory("one", "one deny", "one", "two repaired")
		s.ExpectCanaries(2, s.Pod)
		s.ExpectCondition(v1alpha1.ConditionReady, "True Ready")
		s.ExpectPin(s.Leader, "")
	})
}

func TestPin_RecoveryControllerRollsBackIntentWithoutCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		good := s.Intent()
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" })
		s.SetSite("a/a", "two")
		Pass(5 * time.Second)
		s.CrashLeader()
		s.RemoveDeltaReference()
		waiting := s.AddPod()
		Pass(3 * time.Minute)
		s.expectRehearsal(fleetstatus.ReasonNoCheckpoint)

		s.SetPin(v1alpha1.PinCurrent)
		Pass(5 * time.Second)
		s.ExpectPin(s.recovery, fleetstatus.PinUnusable)
		s.ExpectHistory("one", "two")

		s.SetPin(s.FirstCheckpoint())
		Pass(3 * time.Second)
		s.ExpectHistory("one", "two", "one")
		s.ExpectPin(s.recovery, fleetstatus.PinApplied)
		if len(waiting.Loaded()) != 1 || s.holder() != "" {
			t.Errorf("the waiting pod loaded %q and the holder is %q, want the checkpoint and no holder", waiting.Loaded(), s.holder())
		}
		Pass(10 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
		s.ExpectNewPodRuns(good.PlanID)
		epoch := s.Intent().Epoch
		Pass(3 * time.Minute)
		if got := s.Intent().Epoch; got != epoch {
			t.Errorf("an applied pin caused %d more terms", got-epoch)
		}
		s.expectWrites("events", "leases")

		s.Restart()
		s.ExpectPin(s.Leader, fleetstatus.PinApplied)
		s.ExpectPin(s.recovery, "")
		s.ExpectHistory("one", "two", "one")
	})
}

func TestPin_PauseThatRacesWithChangeIsNoRollback(t *testing.T) {
	effort.SkipIfShort(t)
	for _, delay := range []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.Haproxy.SetDelay(time.Second)
				s.Pod.SetDelay(time.Second)
				s.SetSite("a/a", "closed")
				Pass(delay)
				s.SetPin(v1alpha1.PinCurrent)
				Pass(20 * time.Second)
				s.ExpectPin(s.Leader, fleetstatus.PinApplied)
				if intent, err := s.Intent().Authenticate(fencing.Keys{Current: s.SigningKey()}); err != nil || intent.Inputs.Index == "" {
					t.Errorf("the pause lost the stored inputs: %+v, %v", intent.Inputs, err)
				}
				s.SetPin("")
				Pass(20 * time.Second)
				s.ExpectHistory("one", "closed")
			})
		})
	}
}

func TestPin_PauseIgnoresIntentOfEarlierCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		earlier := s.Intent()
		s.SetSite("a/a", "closed")
		Pass(20 * time.Second)
		s.Restart(func() {
			s.Update(convert.WithIntent(s.Lease(RetainedName), earlier))
			s.SetPin(v1alpha1.PinCurrent)
		})
		s.ExpectPin(s.Leader, fleetstatus.PinUnusable)
		s.ExpectHistory("one", "closed")
	})
}

func TestPin_MisspelledStopsNoNewPod(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *Process, earlier string) {
		before := s.Intent()
		s.SetPin(earlier + "x")
		Pass(2 * time.Minute)
		s.SetSite("a/a", "three")
		s.ExpectPin(p, fleetstatus.PinUnusable)
		s.ExpectNewPodRuns(before.PlanID)
		s.ExpectWarning(string(fleetstatus.ReasonPinUnusable), earlier+"x")
		s.ExpectHistory("one", "two")
		if p == s.Leader {
			s.ExpectCondition(v1alpha1.ConditionReady, "False PinUnusable", earlier+"x")
		}
	})
}

func TestPin_RefusesUnverifiedCheckpoint(t *testing.T) {
	for name, damage := range map[string]func(*v1alpha1.HAProxyCfg){
		"modified content": func(cfg *v1alpha1.HAProxyCfg) { cfg.Spec.Content += "# modified\n" },
		"no receipt":       func(cfg *v1alpha1.HAProxyCfg) { cfg.Status.DeployedToPods = nil },
	} {
		t.Run(name, func(t *testing.T) {
			withEitherController(t, func(t *testing.T, s *recoveryScenario, p *Process, earlier string) {
				found, err := s.Verify().Find(earlier)
				s.Must(err)
				client := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace)
				cfg, err := client.Get(t.Context(), found.View.Status.StoredName, metav1.GetOptions{})
				s.Must(err)
				// Each request writes only the spec or only the status.
				damage(cfg)
				cfg, err = client.Update(t.Context(), cfg, metav1.UpdateOptions{})
				s.Must(err)
				damage(cfg)
				_, err = client.UpdateStatus(t.Context(), cfg, metav1.UpdateOptions{})
				s.Must(err)

				s.SetPin(earlier)
				Pass(30 * time.Second)
				s.ExpectPin(p, fleetstatus.PinUnusable)
				s.ExpectHistory("one", "two")
			})
		})
	}
}

func TestPin_RecordsNothingUntilHAProxyAccepts(t *testing.T) {
	withEitherController(t, func(t *testing.T, s *recoveryScenario, p *Process, earlier string) {
		before := s.Intent()
		s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		s.SetPin(earlier)
		Pass(4 * time.Minute)
		s.ExpectPin(p, fleetstatus.PinUnusable)
		if got := s.Intent(); got.PlanID != before.PlanID || got.Epoch > before.Epoch+7 {
			t.Errorf("the intent names %s after %d terms, want %s after at most 7", got.PlanID, got.Epoch-before.Epoch, before.PlanID)
		}
		s.Haproxy.Verdict.Store(nil)
		Pass(90 * time.Second)
		s.ExpectPin(p, fleetstatus.PinApplied)
		s.ExpectHistory("one", "two", "one")
	})
}

func TestPin_ReportsRejectionByPod(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *Process, earlier string) {
		s.Pod.With(func() { s.Pod.Rejects = fakeagent.RejectAll("cannot bind socket") })
		s.SetPin(earlier)
		Pass(5 * time.Second)
		s.ExpectPin(p, fleetstatus.PinUnusable)
		s.ExpectHistory("one", "two")
	})
}

// startWithFreezableWatch starts a process that sees no change of the template once freeze has been called.
func startWithFreezableWatch(s *Scenario, name string, edits ...func(*controller.Options)) (freeze func()) {
	var frozen atomic.Bool
	s.Server.Hooks(fakeapi.Hooks{Event: func(ctx context.Context, c fakeapi.Call, _, _ string) error {
		if frozen.Load() && c.Resource == "haproxytemplateconfigs" {
			<-ctx.Done()
		}
		return ctx.Err()
	}})
	s.Start(name, edits...)
	Pass(15 * time.Second)
	return func() { frozen.Store(true) }
}

func TestPin_RemovedPinInOutdatedCacheIsNotApplied(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *Process, earlier string) {
		p.End()
		freeze := startWithFreezableWatch(s.Scenario, "outdated", func(o *controller.Options) { o.RecoveryOnly = p == s.recovery })
		s.Haproxy.SetDelay(5 * time.Second)
		s.SetPin(earlier)
		Pass(3 * time.Second)
		freeze()
		s.SetPin("")
		Pass(time.Minute)
		s.ExpectHistory("one", "two")
	})
}

func TestPin_FollowerWithOutdatedCacheDoesNotRender(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		freeze := startWithFreezableWatch(s.Scenario, "follower")
		freeze()
		s.SetPin(v1alpha1.PinCurrent)
		s.stopLeader()
		s.SetSite("a/a", "two")
		Pass(time.Minute)
		s.ExpectHistory("one")
	})
}

func TestPin_RollbackIsLoggedWithItsWeakenings(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.SetAdminIngress("")
		s.Restart()
		name := s.FirstCheckpoint()
		s.SetAdminIngress(adminAllowList)
		Pass(20 * time.Second)
		closed := s.Intent().Checksum
		s.SetPin(name)
		Pass(5 * time.Second)
		s.Restart()

		intent := s.Intent()
		if diff := cmp.Diff(fencing.ChangeCause{Kind: fencing.KindPinned, Namespace: Namespace, Name: name}, intent.History[0].Change.Causes[0]); diff != "" {
			t.Errorf("cause (-want +got):\n%s", diff)
		}
		if w := intent.Weakenings; len(w) != 1 || len(w[0].Objects) != 1 || w[0].Objects[0].After != "Public" {
			t.Errorf("weakenings = %+v, want one Ingress that became public", w)
		}
		if _, known := intent.AccessChangedSince(closed); known {
			t.Error("the access trail still vouches for the replaced checkpoint")
		}
	})
}

func TestPin_UsedOverrideDoesNotUndoRollback(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		good := s.Intent()
		name := s.FirstCheckpoint()
		s.SetConfig(ConfigHead)
		Pass(20 * time.Second)
		s.OverrideRefusal()
		Pass(20 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.SetPin(name)
		Pass(20 * time.Second)
		s.SetPin("")
		Pass(20 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionReady, "False WouldRemoveRoutes")
		s.ExpectNewPodRuns(good.PlanID)
	})
}

func TestPin_KeepsRejectedCanary(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *Process, earlier string) {
		s.Spec.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: "home", Protocol: v1alpha1.ProbeProtocolTCP, Port: 8080}}
		s.Spec.HAProxyConfig.Template = ConfigHead + HarmfulLine + SiteTags + SiteBackends
		s.Restart()
		s.ExpectCanaries(1, s.Pod)
		if p == s.recovery {
			s.stopLeader()
		}
		s.SetPin(earlier)
		Pass(20 * time.Second)
		s.SetPin("")
		s.Restart()
		s.ExpectTags("two")
		s.ExpectCanaries(1, s.Pod)
		s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
	})
}

func TestPin_ResumesWithRenamedBackendAndInvalidObject(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.Spec.HAProxyConfig.Template = ConfigHead + SiteTags + `{{ range resources "sites" }}` +
			`{{ backend (dict "name" (printf "%s_%s_%s" .metadata.namespace .metadata.name .data.v) "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80))) }}` + "\n{{ end }}"
		s.Spec.Maps = map[string]v1alpha1.Template{"hosts.map": {Template: `{{ range resources "sites" }}{{ .metadata.name }} {{ .metadata.namespace }}_{{ .metadata.name }}_{{ .data.v }}` + "\n{{ end }}"}}
		s.SetSite("a/a", "one")
		s.Restart()
		name := s.FirstCheckpoint()
		s.SetSite("a/a", "two")
		s.SetSite("b/b", "faulty-and-long-enough-to-be-traced")
		Pass(20 * time.Second)
		s.SetPin(name)
		Pass(20 * time.Second)
		s.SetPin("")
		Pass(30 * time.Second)
		s.ExpectHistory("one", "two", "one", "two")
	})
}

func TestPin_StrictModeIgnoresIt(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.Spec.Recovery.Strict = true
		s.Restart()
		epoch := s.Intent().Epoch
		s.SetPin(s.FirstCheckpoint())
		Pass(5 * time.Second)
		s.ExpectWarning(string(fleetstatus.ReasonPinIgnored), "spec.recovery.strict")
		s.SetSite("a/a", "two")
		Pass(20 * time.Second)
		s.ExpectTags("two")
		s.ExpectPin(s.Leader, "")
		if s.Intent().Epoch != epoch {
			t.Error("the pin ended the term")
		}
	})
}

func TestPin_BeginsNoNewLeadership(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		since := s.Intent().Epoch
		for _, pin := range []string{v1alpha1.PinCurrent, s.FirstCheckpoint(), ""} {
			s.SetPin(pin)
			Pass(20 * time.Second)
			if got := s.Intent(); got.LeaderSince != since || got.Epoch == since {
				t.Errorf("with the pin %q, epoch %d has a leader since %d, want %d", pin, got.Epoch, got.LeaderSince, since)
			}
		}

		expectNewLeadership := func(after string) {
			t.Helper()
			if got := s.Intent(); got.LeaderSince != 0 {
				t.Errorf("after %s, epoch %d continues the leadership of epoch %d", after, got.Epoch, got.LeaderSince)
			}
		}
		s.FailRequests(errors.New("unreachable"), func(c fakeapi.Call) bool { return c.Resource == "leases" })
		Pass(time.Minute)
		s.Server.Hooks(fakeapi.Hooks{})
		Pass(time.Minute)
		expectNewLeadership("a lost Lease")

		s.Restart(func() { s.SetPin(v1alpha1.PinCurrent) })
		expectNewLeadership("a restart")
	})
}

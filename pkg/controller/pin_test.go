package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// setPin sets the pin, or removes it if value is empty.
func (s *scenario) setPin(value string) {
	s.t.Helper()
	s.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		template := s.template()
		delete(template.Annotations, v1alpha1.AnnotationPin)
		if value != "" {
			metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationPin, value)
		}
		_, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Update(s.t.Context(), template, metav1.UpdateOptions{})
		return err
	}))
}

// firstCheckpoint returns the name of the RetainedCheckpoint whose pointer is first.
func (s *scenario) firstCheckpoint() string {
	s.t.Helper()
	ordinary, err := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Get(s.t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
	s.must(err)
	return checkpoint.ViewName(ordinary.Status.RetainedConfigs[0].Name)
}

// expectPin checks the report and the gauge of the process that applies the pin.
func (s *scenario) expectPin(p *process, want fleetstatus.PinState) {
	s.t.Helper()
	report := s.report()
	if p.name == recoveryName {
		report = fleetstatus.ReportOf(s.lease(checkpoint.RecoveryLeaseName(tplName)))
	}
	if report.Pin.State != want {
		s.t.Errorf("%s reports the pin %+v, want the state %q", p.name, report.Pin, want)
	}
	if pinned := testutil.ToFloat64(p.metrics.Pinned) == 1; pinned != (want != "") {
		s.t.Errorf("%s exports pinned = %t in the state %q", p.name, pinned, want)
	}
}

func (s *scenario) expectNewPodRuns(planID string) {
	s.t.Helper()
	pod := s.addPod()
	pass(20 * time.Second)
	if got := pod.loaded(); len(got) != 1 || !strings.HasSuffix(got[0], planID) {
		s.t.Errorf("a new pod loaded %q, want plan %s", got, planID)
	}
}

// withEitherController runs a test with the leader, and with only the recovery controller. The fleet has served "one",
// whose checkpoint is earlier, and now serves "two".
func withEitherController(t *testing.T, test func(t *testing.T, s *recoveryScenario, p *process, earlier string)) {
	for _, name := range []string{"controller", recoveryName} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				earlier := s.firstCheckpoint()
				s.setSite("a/a", "two")
				pass(20 * time.Second)
				p := s.leader
				if name == recoveryName {
					s.stopLeader()
					pass(15 * time.Second)
					p = s.recovery
				}
				test(t, s, p, earlier)
			})
		})
	}
}

func (s *scenario) setAdminIngress(annotations string) {
	s.putYAML("Ingress", "shop/admin", `{metadata: {annotations: {`+annotations+`}}, spec: {ingressClassName: holdfast, rules: [{host: shop.example,
		http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
}

const adminAllowList = "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/16"

func TestPin_RestoresDeletedIngressesAfterBurst(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		certificate := s.setCertificate("shop/tls", true)
		s.restart()
		pass(time.Minute)
		good := s.intent()
		name := s.firstCheckpoint()
		s.remove("Ingress", "shop/web")
		s.remove("Secret", "shop/tls")
		for i := range effort.Choose(30, 5) {
			pass(2 * time.Second)
			s.setAdminIngress(fmt.Sprintf("nginx.ingress.kubernetes.io/proxy-read-timeout: '%d'", i+1))
		}

		s.setPin(name)
		pass(5 * time.Second)
		s.expectServed(certificate)
		s.expectPin(s.leader, fleetstatus.PinApplied)
		s.expectCondition(v1alpha1.ConditionReady, "True Pinned", name, "untested")
		s.expectNewPodRuns(good.PlanID)
		if got := s.firstCheckpoint(); got != name {
			t.Errorf("the first pointer names %s, want %s", got, name)
		}
		s.setShopEndpoint("10.1.2.3")
		pass(time.Minute)
		s.expectStreamed("10.1.2.3:8080")
		if got := s.report().Rehearsal; got.Answer != fencing.RehearsalTrue || got.Checksum != good.Checksum {
			t.Errorf("rehearsal = %+v, want True for %s", got, good.Checksum)
		}
	})
}

func TestPin_ReadsManyPacksFromSlowAPIServer(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		for i := range 40 {
			site := fmt.Sprint("t", i)
			s.addSites(site)
			s.enableTLS(site)
		}
		s.restart()
		name := s.firstCheckpoint()
		for _, site := range []string{"news", "wiki"} {
			s.addSites(site)
			pass(20 * time.Second)
		}
		s.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "list" && c.Resource == "secrets" {
				wakeup.Sleep(ctx, 2*time.Second, nil)
			}
			return ctx.Err()
		}})
		s.setPin(name)
		pass(20 * time.Second)
		s.expectPin(s.leader, fleetstatus.PinApplied)
	})
}

func TestPin_RepairedTemplateNeverReturns(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		name := s.firstCheckpoint()
		s.setConfig(configHead + siteTags + "  log-tag 'deny'\n" + siteBackends)
		pass(30 * time.Second)
		s.setPin(name)
		pass(5 * time.Second)
		s.restart()
		s.setSite("a/a", "two")
		s.setConfig(configHead + siteTags + "  log-tag 'repaired'\n" + siteBackends)
		pass(5 * time.Second)
		s.expectHistory("one", "one deny", "one")
		s.expectCondition(v1alpha1.ConditionReady, "True Pinned")
		if template := s.template(); template.Status.ObservedGeneration != template.Generation {
			t.Errorf("observedGeneration = %d, want %d", template.Status.ObservedGeneration, template.Generation)
		}

		s.setPin("")
		pass(30 * time.Second)
		s.expectHistory("one", "one deny", "one", "two repaired")
		s.expectCanaries(2, s.pod)
		s.expectCondition(v1alpha1.ConditionReady, "True Ready")
		s.expectPin(s.leader, "")
	})
}

func TestPin_RecoveryControllerRollsBackIntentWithoutCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		good := s.intent()
		s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" })
		s.setSite("a/a", "two")
		pass(5 * time.Second)
		s.crashLeader()
		s.removeDeltaReference()
		waiting := s.addPod()
		pass(3 * time.Minute)
		s.expectRehearsal(fleetstatus.ReasonNoCheckpoint)

		s.setPin(v1alpha1.PinCurrent)
		pass(5 * time.Second)
		s.expectPin(s.recovery, fleetstatus.PinUnusable)
		s.expectHistory("one", "two")

		s.setPin(s.firstCheckpoint())
		pass(3 * time.Second)
		s.expectHistory("one", "two", "one")
		s.expectPin(s.recovery, fleetstatus.PinApplied)
		if len(waiting.loaded()) != 1 || s.holder() != "" {
			t.Errorf("the waiting pod loaded %q and the holder is %q, want the checkpoint and no holder", waiting.loaded(), s.holder())
		}
		pass(10 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
		s.expectNewPodRuns(good.PlanID)
		epoch := s.intent().Epoch
		pass(3 * time.Minute)
		if got := s.intent().Epoch; got != epoch {
			t.Errorf("an applied pin caused %d more terms", got-epoch)
		}
		s.expectWrites("events", "leases")

		s.restart()
		s.expectPin(s.leader, fleetstatus.PinApplied)
		s.expectPin(s.recovery, "")
		s.expectHistory("one", "two", "one")
	})
}

func TestPin_PauseThatRacesWithChangeIsNoRollback(t *testing.T) {
	effort.SkipIfShort(t)
	for _, delay := range []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.haproxy.setDelay(time.Second)
				s.pod.setDelay(time.Second)
				s.setSite("a/a", "closed")
				pass(delay)
				s.setPin(v1alpha1.PinCurrent)
				pass(20 * time.Second)
				s.expectPin(s.leader, fleetstatus.PinApplied)
				if intent, err := s.intent().Authenticate(fencing.Keys{Current: s.signingKey()}); err != nil || intent.Inputs.Index == "" {
					t.Errorf("the pause lost the stored inputs: %+v, %v", intent.Inputs, err)
				}
				s.setPin("")
				pass(20 * time.Second)
				s.expectHistory("one", "closed")
			})
		})
	}
}

func TestPin_PauseIgnoresIntentOfEarlierCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		earlier := s.intent()
		s.setSite("a/a", "closed")
		pass(20 * time.Second)
		s.restart(func() {
			s.update(convert.WithIntent(s.lease(retainedName), earlier))
			s.setPin(v1alpha1.PinCurrent)
		})
		s.expectPin(s.leader, fleetstatus.PinUnusable)
		s.expectHistory("one", "closed")
	})
}

func TestPin_MisspelledStopsNoNewPod(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *process, earlier string) {
		before := s.intent()
		s.setPin(earlier + "x")
		pass(2 * time.Minute)
		s.setSite("a/a", "three")
		s.expectPin(p, fleetstatus.PinUnusable)
		s.expectNewPodRuns(before.PlanID)
		s.expectWarning(string(fleetstatus.ReasonPinUnusable), earlier+"x")
		s.expectHistory("one", "two")
		if p == s.leader {
			s.expectCondition(v1alpha1.ConditionReady, "False PinUnusable", earlier+"x")
		}
	})
}

func TestPin_RefusesUnverifiedCheckpoint(t *testing.T) {
	for name, damage := range map[string]func(*v1alpha1.HAProxyCfg){
		"modified content": func(cfg *v1alpha1.HAProxyCfg) { cfg.Spec.Content += "# modified\n" },
		"no receipt":       func(cfg *v1alpha1.HAProxyCfg) { cfg.Status.DeployedToPods = nil },
	} {
		t.Run(name, func(t *testing.T) {
			withEitherController(t, func(t *testing.T, s *recoveryScenario, p *process, earlier string) {
				found, err := s.verify().Find(earlier)
				s.must(err)
				client := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace)
				cfg, err := client.Get(t.Context(), found.View.Status.StoredName, metav1.GetOptions{})
				s.must(err)
				// Each request writes only the spec or only the status.
				damage(cfg)
				cfg, err = client.Update(t.Context(), cfg, metav1.UpdateOptions{})
				s.must(err)
				damage(cfg)
				_, err = client.UpdateStatus(t.Context(), cfg, metav1.UpdateOptions{})
				s.must(err)

				s.setPin(earlier)
				pass(30 * time.Second)
				s.expectPin(p, fleetstatus.PinUnusable)
				s.expectHistory("one", "two")
			})
		})
	}
}

func TestPin_RecordsNothingUntilHAProxyAccepts(t *testing.T) {
	withEitherController(t, func(t *testing.T, s *recoveryScenario, p *process, earlier string) {
		before := s.intent()
		s.haproxy.verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		s.setPin(earlier)
		pass(4 * time.Minute)
		s.expectPin(p, fleetstatus.PinUnusable)
		if got := s.intent(); got.PlanID != before.PlanID || got.Epoch > before.Epoch+7 {
			t.Errorf("the intent names %s after %d terms, want %s after at most 7", got.PlanID, got.Epoch-before.Epoch, before.PlanID)
		}
		s.haproxy.verdict.Store(nil)
		pass(90 * time.Second)
		s.expectPin(p, fleetstatus.PinApplied)
		s.expectHistory("one", "two", "one")
	})
}

func TestPin_ReportsRejectionByPod(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *process, earlier string) {
		s.pod.With(func() { s.pod.Rejects = fakeagent.RejectAll("cannot bind socket") })
		s.setPin(earlier)
		pass(5 * time.Second)
		s.expectPin(p, fleetstatus.PinUnusable)
		s.expectHistory("one", "two")
	})
}

// startWithFreezableWatch starts a process that sees no change of the template once freeze has been called.
func (s *scenario) startWithFreezableWatch(name string, edits ...func(*Options)) (freeze func()) {
	var frozen atomic.Bool
	s.server.Hooks(fakeapi.Hooks{Event: func(ctx context.Context, c fakeapi.Call, _, _ string) error {
		if frozen.Load() && c.Resource == "haproxytemplateconfigs" {
			<-ctx.Done()
		}
		return ctx.Err()
	}})
	s.start(name, edits...)
	pass(15 * time.Second)
	return func() { frozen.Store(true) }
}

func TestPin_RemovedPinInOutdatedCacheIsNotApplied(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *process, earlier string) {
		p.end()
		freeze := s.startWithFreezableWatch("outdated", func(o *Options) { o.RecoveryOnly = p == s.recovery })
		s.haproxy.setDelay(5 * time.Second)
		s.setPin(earlier)
		pass(3 * time.Second)
		freeze()
		s.setPin("")
		pass(time.Minute)
		s.expectHistory("one", "two")
	})
}

func TestPin_FollowerWithOutdatedCacheDoesNotRender(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		freeze := s.startWithFreezableWatch("follower")
		freeze()
		s.setPin(v1alpha1.PinCurrent)
		s.stopLeader()
		s.setSite("a/a", "two")
		pass(time.Minute)
		s.expectHistory("one")
	})
}

func TestPin_RollbackIsLoggedWithItsWeakenings(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.setAdminIngress("")
		s.restart()
		name := s.firstCheckpoint()
		s.setAdminIngress(adminAllowList)
		pass(20 * time.Second)
		closed := s.intent().Checksum
		s.setPin(name)
		pass(5 * time.Second)
		s.restart()

		intent := s.intent()
		if diff := cmp.Diff(fencing.ChangeCause{Kind: fencing.KindPinned, Namespace: namespace, Name: name}, intent.History[0].Change.Causes[0]); diff != "" {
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
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.setEndpoint("10.0.0.1")
		s.restart()
		good := s.intent()
		name := s.firstCheckpoint()
		s.setConfig(configHead)
		pass(20 * time.Second)
		s.overrideRefusal()
		pass(20 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.setPin(name)
		pass(20 * time.Second)
		s.setPin("")
		pass(20 * time.Second)
		s.expectCondition(v1alpha1.ConditionReady, "False WouldRemoveRoutes")
		s.expectNewPodRuns(good.PlanID)
	})
}

func TestPin_KeepsRejectedCanary(t *testing.T) {
	effort.SkipIfShort(t)
	withEitherController(t, func(_ *testing.T, s *recoveryScenario, p *process, earlier string) {
		s.spec.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: "home", Protocol: v1alpha1.ProbeProtocolTCP, Port: 8080}}
		s.spec.HAProxyConfig.Template = configHead + harmfulLine + siteTags + siteBackends
		s.restart()
		s.expectCanaries(1, s.pod)
		if p == s.recovery {
			s.stopLeader()
		}
		s.setPin(earlier)
		pass(20 * time.Second)
		s.setPin("")
		s.restart()
		s.expectTags("one")
		s.expectCanaries(1, s.pod)
		s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
	})
}

func TestPin_ResumesWithRenamedBackendAndInvalidObject(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.spec.HAProxyConfig.Template = configHead + siteTags + `{{ range resources "sites" }}` +
			`{{ backend (dict "name" (printf "%s_%s_%s" .metadata.namespace .metadata.name .data.v) "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80))) }}` + "\n{{ end }}"
		s.spec.Maps = map[string]v1alpha1.Template{"hosts.map": {Template: `{{ range resources "sites" }}{{ .metadata.name }} {{ .metadata.namespace }}_{{ .metadata.name }}_{{ .data.v }}` + "\n{{ end }}"}}
		s.setSite("a/a", "one")
		s.restart()
		name := s.firstCheckpoint()
		s.setSite("a/a", "two")
		s.setSite("b/b", "faulty-and-long-enough-to-be-traced")
		pass(20 * time.Second)
		s.setPin(name)
		pass(20 * time.Second)
		s.setPin("")
		pass(30 * time.Second)
		s.expectHistory("one", "two", "one", "two")
	})
}

func TestPin_StrictModeIgnoresIt(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.spec.Recovery.Strict = true
		s.restart()
		epoch := s.intent().Epoch
		s.setPin(s.firstCheckpoint())
		pass(5 * time.Second)
		s.expectWarning(string(fleetstatus.ReasonPinIgnored), "spec.recovery.strict")
		s.setSite("a/a", "two")
		pass(20 * time.Second)
		s.expectTags("two")
		s.expectPin(s.leader, "")
		if s.intent().Epoch != epoch {
			t.Error("the pin ended the term")
		}
	})
}

func TestPin_BeginsNoNewLeadership(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setEndpoint("10.0.0.1")
		s.restart()
		since := s.intent().Epoch
		for _, pin := range []string{v1alpha1.PinCurrent, s.firstCheckpoint(), ""} {
			s.setPin(pin)
			pass(20 * time.Second)
			if got := s.intent(); got.LeaderSince != since || got.Epoch == since {
				t.Errorf("with the pin %q, epoch %d has a leader since %d, want %d", pin, got.Epoch, got.LeaderSince, since)
			}
		}

		expectNewLeadership := func(after string) {
			t.Helper()
			if got := s.intent(); got.LeaderSince != 0 {
				t.Errorf("after %s, epoch %d continues the leadership of epoch %d", after, got.Epoch, got.LeaderSince)
			}
		}
		s.failRequests(errors.New("unreachable"), func(c fakeapi.Call) bool { return c.Resource == "leases" })
		pass(time.Minute)
		s.server.Hooks(fakeapi.Hooks{})
		pass(time.Minute)
		expectNewLeadership("a lost Lease")

		s.restart(func() { s.setPin(v1alpha1.PinCurrent) })
		expectNewLeadership("a restart")
	})
}

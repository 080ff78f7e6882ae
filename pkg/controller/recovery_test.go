package controller

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const recoveryName = "recovery"

// recoveryScenario is a fleet with a checkpoint, a leader and a recovery controller.
type recoveryScenario struct {
	*scenario
	recovery *process

	mu sync.Mutex
	// written has the resource of each write by the recovery controller.
	written []string
}

func runRecoveryScenario(t *testing.T, test func(t *testing.T, s *recoveryScenario)) {
	t.Helper()
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &recoveryScenario{scenario: base}
		s.server.Observe(func(c fakeapi.Change) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if c.Client == recoveryName {
				s.written = append(s.written, c.GVR.Resource)
			}
		})
		s.setSite("a/a", "one")
		s.recovery = s.start(recoveryName, recoveryOnly)
		s.restart()
		test(t, s)
	})
}

func recoveryOnly(o *Options) { o.RecoveryOnly = true }

func (s *recoveryScenario) stopLeader() { s.leader.end() }

func (s *recoveryScenario) holder() string {
	return ptr.Deref(s.lease(tplName+"-leader").Spec.HolderIdentity, "")
}

func (s *recoveryScenario) expectWrites(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, slices.Compact(slices.Sorted(slices.Values(s.written)))); diff != "" {
		s.t.Errorf("resources that the recovery controller wrote (-want +got):\n%s", diff)
	}
}

// expectRehearsal checks the reason in the recovery controller's report. An empty reason means a withdrawn report.
func (s *recoveryScenario) expectRehearsal(want checkpoint.Reason) {
	s.t.Helper()
	got := ptr.Deref(fleetstatus.ReportOf(s.lease(checkpoint.RecoveryLeaseName(tplName))).Rehearsal, fencing.Rehearsal{})
	if got.Reason != string(want) {
		s.t.Errorf("the recovery controller reports %+v, want the reason %q", got, want)
	}
}

func TestRecoveryController_StartsPodsWhileNoControllerLeads(t *testing.T) {
	for name, endLeader := range map[string]func(*recoveryScenario){
		"scaled to zero": (*recoveryScenario).stopLeader,
		"crashed":        (*recoveryScenario).crashLeader,
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				endLeader(s)
				before := s.intent()
				served := s.pod.loaded()
				report := s.report()
				s.setSite("a/a", "two")
				for range 2 {
					pod := s.addPod()
					pod.setDelay(4 * time.Second)
					pass(45 * time.Second)
					pod.setDelay(0)
					if diff := cmp.Diff([]string{"recovered " + before.PlanID}, pod.loaded()); diff != "" {
						t.Errorf("outputs of the new pod (-want +got):\n%s", diff)
					}
					if holder := s.holder(); holder != "" {
						t.Errorf("%s still holds the Lease", holder)
					}
				}
				want := []any{served, before.PlanID, before.Recorded, report}
				if diff := cmp.Diff(want, []any{s.pod.loaded(), s.intent().PlanID, s.intent().Recorded, s.report()}); diff != "" {
					t.Errorf("the serving pod, the intent and the leader's report (-want +got):\n%s", diff)
				}
				s.expectWrites("events", "leases")
				s.expectWarning(selection.EventActive, "NoLeader")
				s.expectRehearsal(fleetstatus.ReasonRecoverable)

				s.restart()
				s.expectTags("two")
				s.expectRehearsal("")
			})
		})
	}
}

func TestRecoveryController_WaitsForDeadLeaseOnce(t *testing.T) {
	effort.SkipIfShort(t)
	for downtime, limit := range map[time.Duration]time.Duration{0: 21 * time.Second, time.Minute: 2 * time.Second} {
		runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
			s.crashLeader()
			dead := s.lease(tplName + "-leader").Spec
			pass(downtime)
			pod := s.addPod()
			pass(limit)
			if len(pod.loaded()) != 1 {
				t.Fatalf("a pod that was added %s after the crash has not started within %s", downtime, limit)
			}
			waited := s.intent().Active.Since.Sub(dead.RenewTime.Truncate(time.Second))
			if waited < time.Duration(*dead.LeaseDurationSeconds)*time.Second {
				t.Errorf("the recovery began %s after the last renewal, want a whole lease duration", waited)
			}
		})
	}
}

func TestRecoveryController_WritesNothing(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *recoveryScenario){
		"a controller leads": func(*recoveryScenario) {},
		"a leader renews rarely": func(s *recoveryScenario) {
			settings := &s.spec.Controller.LeaderElection
			settings.LeaseDuration = &metav1.Duration{Duration: 137 * time.Second}
			settings.RenewDeadline = &metav1.Duration{Duration: 107 * time.Second}
			settings.RetryPeriod = &metav1.Duration{Duration: 26 * time.Second}
			s.restart()
		},
		"a controller restarts quickly": func(s *recoveryScenario) {
			s.restart(func() {
				s.addPod()
				pass(7 * time.Second)
			})
		},
		"strict mode": func(s *recoveryScenario) {
			s.spec.Recovery.Strict = true
			s.restart()
			s.stopLeader()
		},
		"no leader election": func(s *recoveryScenario) {
			s.spec.Controller.LeaderElection.Enabled = new(false)
			s.restart()
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
				prepare(s)
				s.addPod().setDelay(time.Hour)
				pass(2 * time.Minute)
				s.expectWrites()
			})
		})
	}
}

func TestRecoveryController_OnlyRehearsesWhileNoPodWaits(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.stopLeader()
		before := s.intent()
		pass(12 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
		pass(2 * time.Minute)
		if diff := cmp.Diff(before, s.intent()); diff != "" {
			t.Errorf("intent (-want +got):\n%s", diff)
		}
		if age := time.Since(s.lease(checkpoint.RecoveryLeaseName(tplName)).Spec.RenewTime.Time); age > fleetstatus.Interval {
			t.Errorf("the report is %s old", age)
		}
		s.recovery.end()
		s.expectRehearsal("")
	})
}

func TestRecoveryController_IsNoController(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &recoveryScenario{scenario: base}
		s.apply()
		p := s.start(recoveryName, recoveryOnly)
		pass(time.Minute)
		s.expectHistory()
		s.expectRehearsal(fleetstatus.ReasonNoIntent)
		if leases := s.server.Objects("leases"); len(leases) != 1 {
			t.Errorf("Leases without an intent: %v, want only the report", leases)
		}
		for _, action := range s.objects.client.Actions() {
			if action.GetResource().Resource == "configmaps" {
				t.Errorf("unexpected request for a resource of the template: %v", action)
			}
		}
		families, err := p.registry.Gather()
		s.must(err)
		for _, family := range families {
			if strings.HasSuffix(family.GetName(), "_leading") {
				t.Errorf("it exports %s, by which alerts count controllers", family.GetName())
			}
		}
		if !p.health.IsReady() {
			t.Error("it is not ready")
		}
	})
}

func TestRecoveryController_BacksOffAfterRefusal(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.stopLeader()
		s.haproxy.verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		epoch := s.intent().Epoch
		pod := s.addPod()
		pass(5 * time.Minute)
		if terms := s.intent().Epoch - epoch; terms < 2 || terms > 7 || len(pod.loaded()) > 0 {
			t.Errorf("the pod loaded %q in %d terms, want nothing in 2 to 7", pod.loaded(), terms)
		}
		s.expectWarning(selection.EventUnavailable, string(fleetstatus.ReasonCheckFailed))
		s.expectRehearsal(fleetstatus.ReasonCheckFailed)

		s.haproxy.verdict.Store(nil)
		pass(90 * time.Second)
		if len(pod.loaded()) != 1 {
			t.Errorf("the pod loaded %q after the repair, want the checkpoint", pod.loaded())
		}
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
	})
}

func TestRecoveryController_RefusesOlderCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.pod.setDelay(time.Hour) // no receipt, so no checkpoint
		s.setSite("a/a", "two")
		pass(5 * time.Second)
		s.crashLeader()
		s.removeDeltaReference()
		pod := s.addPod()
		pass(2 * time.Minute)
		if len(pod.loaded()) > 0 {
			t.Errorf("the pod loaded %q, want nothing", pod.loaded())
		}
		s.expectRehearsal(fleetstatus.ReasonNoCheckpoint)
	})
}

func TestRecoveryController_CannotKeepControllerFromLeading(t *testing.T) {
	effort.SkipIfShort(t)
	for name, hang := range map[string]func(*recoveryScenario, *proxyPod){
		"the pod hangs":   func(_ *recoveryScenario, pod *proxyPod) { pod.setDelay(time.Hour) },
		"the check hangs": func(s *recoveryScenario, _ *proxyPod) { s.haproxy.setDelay(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.stopLeader()
				hang(s, s.addPod())
				pass(15 * time.Second)
				if !fencing.IsRecoveryHolder(s.holder()) {
					t.Fatalf("the holder is %q, want the recovery controller", s.holder())
				}
				s.launch()
				pass(95 * time.Second)
				if !s.leading(s.leader.name) {
					t.Errorf("the holder is %q, want the controller", s.holder())
				}
			})
		})
	}
}

func TestRecoveryController_SwitchToStrictModeEndsTerm(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.stopLeader()
		s.haproxy.setDelay(20 * time.Second)
		pod := s.addPod()
		pass(15 * time.Second)
		s.spec.Recovery.Strict = true
		s.apply()
		pass(time.Minute)
		if len(pod.loaded()) > 0 || s.holder() != "" {
			t.Errorf("the pod loaded %q and the holder is %q, want neither", pod.loaded(), s.holder())
		}
	})
}

func TestRecoveryController_ExitsAfterEtcdRestore(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		snapshot := s.server.Snapshot()
		pass(time.Minute)
		s.stopLeader()
		s.server.Restore(snapshot)
		pass(5 * time.Second)
		s.recovery.end()
		if !errors.Is(s.recovery.err, fencing.ErrFenced) {
			t.Errorf("it ended with %v, want an error about the restore", s.recovery.err)
		}
	})
}

func TestRecoveryController_ReportsThatItCannotReadEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		s.setConfig(s.spec.HAProxyConfig.Template + `{{ backend (dict "name" "shop" "service" (dict "namespace" "shop" "name" "web" "port" 80)) }}` + "\n")
		pass(time.Minute)
		s.recovery.end()
		s.stopLeader()
		s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "endpointslices" })
		s.start(recoveryName, recoveryOnly)
		pass(time.Minute)
		s.expectRehearsal(fleetstatus.ReasonEndpointsUnavailable)
		s.server.Hooks(fakeapi.Hooks{})
		pass(2 * time.Minute)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
	})
}

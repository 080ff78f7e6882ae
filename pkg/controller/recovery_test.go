package controller_test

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
	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// recoveryScenario is a fleet with a checkpoint, a leader and a recovery controller.
type recoveryScenario struct {
	*Scenario
	recovery *Process

	mu sync.Mutex
	// written has the resource of each write by the recovery controller.
	written []string
}

func runRecoveryScenario(t *testing.T, test func(t *testing.T, s *recoveryScenario)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &recoveryScenario{Scenario: base}
		s.Server.Observe(func(c fakeapi.Change) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if c.Client == RecoveryName {
				s.written = append(s.written, c.GVR.Resource)
			}
		})
		s.SetSite("a/a", "one")
		s.recovery = s.Start(RecoveryName, recoveryOnly)
		s.Restart()
		test(t, s)
	})
}

func recoveryOnly(o *controller.Options) { o.RecoveryOnly = true }

func (s *recoveryScenario) stopLeader() { s.Leader.End() }

func (s *recoveryScenario) holder() string {
	return ptr.Deref(s.Lease(TemplateName+"-leader").Spec.HolderIdentity, "")
}

func (s *recoveryScenario) expectWrites(want ...string) {
	s.T.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, slices.Compact(slices.Sorted(slices.Values(s.written)))); diff != "" {
		s.T.Errorf("resources that the recovery controller wrote (-want +got):\n%s", diff)
	}
}

// expectRehearsal checks the reason in the recovery controller's report. An empty reason means a withdrawn report.
func (s *recoveryScenario) expectRehearsal(want checkpoint.Reason) {
	s.T.Helper()
	got := ptr.Deref(fleetstatus.ReportOf(s.Lease(checkpoint.RecoveryLeaseName(TemplateName))).Rehearsal, fencing.Rehearsal{})
	if got.Reason != string(want) {
		s.T.Errorf("the recovery controller reports %+v, want the reason %q", got, want)
	}
}

func TestRecoveryController_StartsPodsWhileNoControllerLeads(t *testing.T) {
	for name, endLeader := range map[string]func(*recoveryScenario){
		"scaled to zero": (*recoveryScenario).stopLeader,
		"crashed":        (*recoveryScenario).CrashLeader,
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				endLeader(s)
				before := s.Intent()
				served := s.Pod.Loaded()
				report := s.Report()
				s.SetSite("a/a", "two")
				for range 2 {
					pod := s.AddPod()
					pod.SetDelay(4 * time.Second)
					Pass(45 * time.Second)
					pod.SetDelay(0)
					if diff := cmp.Diff([]string{"recovered " + before.PlanID}, pod.Loaded()); diff != "" {
						t.Errorf("outputs of the new pod (-want +got):\n%s", diff)
					}
					if holder := s.holder(); holder != "" {
						t.Errorf("%s still holds the Lease", holder)
					}
				}
				want := []any{served, before.PlanID, before.Recorded, report}
				if diff := cmp.Diff(want, []any{s.Pod.Loaded(), s.Intent().PlanID, s.Intent().Recorded, s.Report()}); diff != "" {
					t.Errorf("the serving pod, the intent and the leader's report (-want +got):\n%s", diff)
				}
				s.expectWrites("events", "leases")
				s.ExpectWarning(selection.EventActive, "NoLeader")
				s.expectRehearsal(fleetstatus.ReasonRecoverable)

				s.Restart()
				s.ExpectTags("two")
				s.expectRehearsal("")
			})
		})
	}
}

func TestRecoveryController_WaitsForDeadLeaseOnce(t *testing.T) {
	effort.SkipIfShort(t)
	for downtime, limit := range map[time.Duration]time.Duration{0: 21 * time.Second, time.Minute: 2 * time.Second} {
		runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
			s.CrashLeader()
			dead := s.Lease(TemplateName + "-leader").Spec
			Pass(downtime)
			pod := s.AddPod()
			Pass(limit)
			if len(pod.Loaded()) != 1 {
				t.Fatalf("a pod that was added %s after the crash has not started within %s", downtime, limit)
			}
			waited := s.Intent().Active.Since.Sub(dead.RenewTime.Truncate(time.Second))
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
			settings := &s.Spec.Controller.LeaderElection
			settings.LeaseDuration = &metav1.Duration{Duration: 137 * time.Second}
			settings.RenewDeadline = &metav1.Duration{Duration: 107 * time.Second}
			settings.RetryPeriod = &metav1.Duration{Duration: 26 * time.Second}
			s.Restart()
		},
		"a controller restarts quickly": func(s *recoveryScenario) {
			s.Restart(func() {
				s.AddPod()
				Pass(7 * time.Second)
			})
		},
		"strict mode": func(s *recoveryScenario) {
			s.Spec.Recovery.Strict = true
			s.Restart()
			s.stopLeader()
		},
		"no leader election": func(s *recoveryScenario) {
			s.Spec.Controller.LeaderElection.Enabled = new(false)
			s.Restart()
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
				prepare(s)
				s.AddPod().SetDelay(time.Hour)
				Pass(2 * time.Minute)
				s.expectWrites()
			})
		})
	}
}

func TestRecoveryController_OnlyRehearsesWhileNoPodWaits(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.stopLeader()
		before := s.Intent()
		Pass(12 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
		Pass(2 * time.Minute)
		if diff := cmp.Diff(before, s.Intent()); diff != "" {
			t.Errorf("intent (-want +got):\n%s", diff)
		}
		if age := time.Since(s.Lease(checkpoint.RecoveryLeaseName(TemplateName)).Spec.RenewTime.Time); age > fleetstatus.Interval {
			t.Errorf("the report is %s old", age)
		}
		s.recovery.End()
		s.expectRehearsal("")
	})
}

func TestRecoveryController_IsNoController(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &recoveryScenario{Scenario: base}
		s.Apply()
		p := s.Start(RecoveryName, recoveryOnly)
		Pass(time.Minute)
		s.ExpectHistory()
		s.expectRehearsal(fleetstatus.ReasonNoIntent)
		if leases := s.Server.Objects("leases"); len(leases) != 1 {
			t.Errorf("Leases without an intent: %v, want only the report", leases)
		}
		for _, action := range s.Objects.Client.Actions() {
			if action.GetResource().Resource == "configmaps" {
				t.Errorf("unexpected request for a resource of the template: %v", action)
			}
		}
		families, err := p.Registry.Gather()
		s.Must(err)
		for _, family := range families {
			if strings.HasSuffix(family.GetName(), "_leading") {
				t.Errorf("it exports %s, by which alerts count controllers", family.GetName())
			}
		}
		if !p.Health.IsReady() {
			t.Error("it is not ready")
		}
	})
}

func TestRecoveryController_BacksOffAfterRefusal(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.stopLeader()
		s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		epoch := s.Intent().Epoch
		pod := s.AddPod()
		Pass(5 * time.Minute)
		if terms := s.Intent().Epoch - epoch; terms < 2 || terms > 7 || len(pod.Loaded()) > 0 {
			t.Errorf("the pod loaded %q in %d terms, want nothing in 2 to 7", pod.Loaded(), terms)
		}
		s.ExpectWarning(selection.EventUnavailable, string(fleetstatus.ReasonCheckFailed))
		s.expectRehearsal(fleetstatus.ReasonCheckFailed)

		s.Haproxy.Verdict.Store(nil)
		Pass(90 * time.Second)
		if len(pod.Loaded()) != 1 {
			t.Errorf("the pod loaded %q after the repair, want the checkpoint", pod.Loaded())
		}
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
	})
}

func TestRecoveryController_RefusesOlderCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.Pod.SetDelay(time.Hour) // no receipt, so no checkpoint
		s.SetSite("a/a", "two")
		Pass(5 * time.Second)
		s.CrashLeader()
		s.RemoveDeltaReference()
		pod := s.AddPod()
		Pass(2 * time.Minute)
		if len(pod.Loaded()) > 0 {
			t.Errorf("the pod loaded %q, want nothing", pod.Loaded())
		}
		s.expectRehearsal(fleetstatus.ReasonNoCheckpoint)
	})
}

func TestRecoveryController_CannotKeepControllerFromLeading(t *testing.T) {
	effort.SkipIfShort(t)
	for name, hang := range map[string]func(*recoveryScenario, *ProxyPod){
		"the pod hangs":   func(_ *recoveryScenario, pod *ProxyPod) { pod.SetDelay(time.Hour) },
		"the check hangs": func(s *recoveryScenario, _ *ProxyPod) { s.Haproxy.SetDelay(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.stopLeader()
				hang(s, s.AddPod())
				Pass(15 * time.Second)
				if !fencing.IsRecoveryHolder(s.holder()) {
					t.Fatalf("the holder is %q, want the recovery controller", s.holder())
				}
				s.Launch()
				Pass(95 * time.Second)
				if !s.Leading(s.Leader.Name) {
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
		s.Haproxy.SetDelay(20 * time.Second)
		pod := s.AddPod()
		Pass(15 * time.Second)
		s.Spec.Recovery.Strict = true
		s.Apply()
		Pass(time.Minute)
		if len(pod.Loaded()) > 0 || s.holder() != "" {
			t.Errorf("the pod loaded %q and the holder is %q, want neither", pod.Loaded(), s.holder())
		}
	})
}

func TestRecoveryController_ExitsAfterEtcdRestore(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		snapshot := s.Server.Snapshot()
		Pass(time.Minute)
		s.stopLeader()
		s.Server.Restore(snapshot)
		Pass(5 * time.Second)
		s.recovery.End()
		if !errors.Is(s.recovery.Err, fencing.ErrFenced) {
			t.Errorf("it ended with %v, want an error about the restore", s.recovery.Err)
		}
	})
}

func TestRecoveryController_ReportsThatItCannotReadEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		s.SetConfig(s.Spec.HAProxyConfig.Template + `{{ backend (dict "name" "shop" "service" (dict "namespace" "shop" "name" "web" "port" 80)) }}` + "\n")
		Pass(time.Minute)
		s.recovery.End()
		s.stopLeader()
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "endpointslices" })
		s.Start(RecoveryName, recoveryOnly)
		Pass(time.Minute)
		s.expectRehearsal(fleetstatus.ReasonEndpointsUnavailable)
		s.Server.Hooks(fakeapi.Hooks{})
		Pass(2 * time.Minute)
		s.expectRehearsal(fleetstatus.ReasonRecoverable)
	})
}

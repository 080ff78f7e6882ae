package controller_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// runBusyScenario runs a scenario in which s.pod is busy, and a newer pod is idle.
func runBusyScenario(t *testing.T, test func(t *testing.T, s *Scenario, newer *ProxyPod)) {
	t.Helper()
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		Pass(time.Second)
		newer := s.AddPod()
		newer.SetBusy(false)
		s.Pod.SetBusy(true)
		s.StartSites()
		test(t, s, newer)
	})
}

func expectLockoutRejected(s *Scenario) {
	s.T.Helper()
	s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "2% of the requests instead of 90%", "not in force",
		v1alpha1.OverrideCommand(s.Template(), s.Template().Status.Override))
}

func TestObservation_RejectsAfterTwoTrials(t *testing.T) {
	for name, force := range map[string]func(*Scenario){
		"override": (*Scenario).OverrideRefusal,
		"ignoreTraffic": func(s *Scenario) {
			template := s.Template()
			template.Spec.Rollout.IgnoreTraffic = true
			_, err := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Update(s.T.Context(), template, metav1.UpdateOptions{})
			s.Must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(t *testing.T, s *Scenario, newer *ProxyPod) {
				newer.SetBusy(true)
				s.SetConfig(LockoutConfig)
				Pass(time.Second)
				s.SetSite("a/a", "waited")
				Pass(TrialTime)
				s.ExpectServed("waited")
				s.ExpectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "observes its traffic", "first run")
				Pass(TrialTime)
				expectLockoutRejected(s)
				s.Restart()
				Pass(time.Minute)
				expectLockoutRejected(s)
				s.ExpectCanaries(1, newer)
				s.ExpectCanaries(1, s.Pod)

				force(s)
				Pass(time.Second)
				s.ExpectServed(LockoutLine)
			})
		})
	}
}

func TestObservation_SuccessorRepeatsOnSamePodThatIsNoLongerBusy(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *Scenario, newer *ProxyPod) {
		s.SetConfig(LockoutConfig)
		Pass(TrialTime)
		s.Pod.SetBusy(false)
		s.Restart()
		Pass(TrialTime)
		expectLockoutRejected(s)
		s.ExpectCanaries(0, newer)
	})
}

func TestObservation_SuccessorWaitsForBusyPodThatRespondsLast(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *Scenario, newer *ProxyPod) {
		s.Pod.With(func() { s.Pod.AnnounceDelay = 500 * time.Millisecond })
		s.Restart(func() { s.SetConfig(LockoutConfig) })
		expectLockoutRejected(s)
		s.ExpectCanaries(0, newer)
	})
}

func TestObservation_OneFailureDoesNotReject(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *Scenario, _ *ProxyPod) {
		s.SetConfig(LockoutConfig)
		Pass(TrialTime)
		s.Pod.With(func() { s.Pod.RefusesTraffic = func(fakeagent.Output) bool { return false } })
		Pass(TrialTime)
		s.ExpectServed(LockoutLine)
	})
}

func TestObservation_IsSkipped(t *testing.T) {
	effort.SkipIfShort(t)
	for name, change := range map[string]func(s *Scenario){
		"idle fleet": func(s *Scenario) {
			s.Pod.SetBusy(false)
			s.SetConfig(LockoutConfig)
		},
		"the busy pod has older images": func(s *Scenario) {
			s.AddPodWithImage("newer")
			Pass(time.Second)
			s.SetConfig(LockoutConfig)
		},
		"PROXY protocol": func(s *Scenario) {
			s.SetConfig(LockoutConfig + "frontend proxied\n  bind :81 accept-proxy\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(t *testing.T, s *Scenario, _ *ProxyPod) {
				change(s)
				Pass(time.Second)
				s.ExpectServed(LockoutLine)
			})
		})
	}
}

func TestObservation_DoesNotDelayRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *Scenario, _ *ProxyPod) {
		good := s.FirstCheckpoint()
		s.SetSite("a/a", "mistake")
		Pass(time.Minute)
		s.SetConfig(harmlessConfig)
		Pass(time.Second)
		s.ExpectCanaries(1, s.Pod)
		s.SetPin(good)
		Pass(api.ObservationTime / 2)
		if s.Pod.Serves("mistake") {
			t.Error("the rollback waits for the observation")
		}
	})
}

func TestObservation_CountsTowardNoDeadline(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *Scenario, _ *ProxyPod) {
		s.Pod.SetDelay(29 * time.Second)
		s.SetConfig(harmlessConfig)
		Pass(time.Second)
		s.Pod.SetDelay(0)
		s.SetSite("a/a", "waited")
		Pass(37 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionReady, "Unknown Progressing")
		Pass(3 * time.Second)
		s.ExpectServed("maxconn 10", "waited")
		s.ExpectCanaries(1, s.Pod)
	})
}

// After a rollback, a trial includes the waiting changes of objects. Here, one of them redirects most of the traffic.
func TestObservation_AfterRollback(t *testing.T) {
	effort.SkipIfShort(t)
	const firstConfig = ConfigHead + "  maxconn 8\n" + SiteTags + SiteBackends
	for name, tc := range map[string]struct {
		resumeWith string
		rejected   bool
	}{
		"same template":     {resumeWith: harmlessConfig},
		"reverted template": {resumeWith: firstConfig},
		"new template":      {resumeWith: ConfigHead + "  maxconn 6\n" + SiteTags + SiteBackends},
		"lockout":           {resumeWith: LockoutConfig, rejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(_ *testing.T, s *Scenario, _ *ProxyPod) {
				oldest := s.FirstCheckpoint()
				s.SetConfig(firstConfig)
				Pass(time.Minute)
				first := s.FirstCheckpoint()
				s.SetConfig(harmlessConfig)
				Pass(time.Minute)
				for _, name := range []string{oldest, first} {
					s.SetPin(name)
					Pass(20 * time.Second)
					s.ExpectCondition(v1alpha1.ConditionReady, "True Pinned")
				}
				s.Pod.With(func() {
					s.Pod.RefusesTraffic = func(o fakeagent.Output) bool { return o.Contains("redirected") || o.Contains(LockoutLine) }
				})
				s.SetSite("a/a", "redirected")
				s.SetConfig(tc.resumeWith)
				s.SetPin("")
				Pass(time.Minute)
				if tc.rejected {
					s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
				} else {
					s.ExpectServed("redirected")
				}
			})
		})
	}
}

func TestObservation_OverriddenLockoutDoesNotUndoRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(_ *testing.T, s *Scenario, _ *ProxyPod) {
		good := s.FirstCheckpoint()
		s.SetConfig(LockoutConfig)
		Pass(2 * TrialTime)
		s.OverrideRefusal()
		Pass(20 * time.Second)
		s.ExpectServed(LockoutLine)
		s.SetPin(good)
		Pass(20 * time.Second)
		s.SetPin("")
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
	})
}

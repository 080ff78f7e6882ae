package controller

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

const (
	// lockoutLine passes all probes, but makes a busy pod refuse its traffic.
	lockoutLine   = "  maxconn 7\n"
	lockoutConfig = configHead + lockoutLine + siteTags + siteBackends
	// trialTime includes the pause before the next trial.
	trialTime = api.ObservationTime + time.Second
)

func (p *proxyPod) setBusy(busy bool) {
	p.With(func() {
		p.State.Busy = busy
		p.RefusesTraffic = func(o fakeagent.Output) bool { return o.Contains(lockoutLine) }
	})
}

// runBusyScenario runs a scenario in which s.pod is busy, and a newer pod is idle.
func runBusyScenario(t *testing.T, test func(t *testing.T, s *scenario, newer *proxyPod)) {
	t.Helper()
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		pass(time.Second)
		newer := s.addPod()
		newer.setBusy(false)
		s.pod.setBusy(true)
		s.startSites()
		test(t, s, newer)
	})
}

func (s *scenario) expectLockoutRejected() {
	s.t.Helper()
	s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "2% of the requests instead of 90%", "not in force",
		v1alpha1.OverrideCommand(s.template(), s.template().Status.Override))
}

func TestObservation_RejectsAfterTwoTrials(t *testing.T) {
	for name, force := range map[string]func(*scenario){
		"override": (*scenario).overrideRefusal,
		"ignoreTraffic": func(s *scenario) {
			template := s.template()
			template.Spec.Rollout.IgnoreTraffic = true
			_, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Update(s.t.Context(), template, metav1.UpdateOptions{})
			s.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(t *testing.T, s *scenario, newer *proxyPod) {
				newer.setBusy(true)
				s.setConfig(lockoutConfig)
				pass(time.Second)
				s.setSite("a/a", "waited")
				pass(trialTime)
				s.expectServed("waited")
				s.expectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "observes its traffic", "first run")
				pass(trialTime)
				s.expectLockoutRejected()
				s.restart()
				pass(time.Minute)
				s.expectLockoutRejected()
				s.expectCanaries(1, newer)
				s.expectCanaries(1, s.pod)

				force(s)
				pass(time.Second)
				s.expectServed(lockoutLine)
			})
		})
	}
}

func TestObservation_SuccessorRepeatsOnSamePodThatIsNoLongerBusy(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *scenario, newer *proxyPod) {
		s.setConfig(lockoutConfig)
		pass(trialTime)
		s.pod.setBusy(false)
		s.restart()
		pass(trialTime)
		s.expectLockoutRejected()
		s.expectCanaries(0, newer)
	})
}

func TestObservation_SuccessorWaitsForBusyPodThatRespondsLast(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *scenario, newer *proxyPod) {
		s.pod.With(func() { s.pod.AnnounceDelay = 500 * time.Millisecond })
		s.restart(func() { s.setConfig(lockoutConfig) })
		s.expectLockoutRejected()
		s.expectCanaries(0, newer)
	})
}

func TestObservation_OneFailureDoesNotReject(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *scenario, _ *proxyPod) {
		s.setConfig(lockoutConfig)
		pass(trialTime)
		s.pod.With(func() { s.pod.RefusesTraffic = func(fakeagent.Output) bool { return false } })
		pass(trialTime)
		s.expectServed(lockoutLine)
	})
}

func TestObservation_IsSkipped(t *testing.T) {
	effort.SkipIfShort(t)
	for name, change := range map[string]func(s *scenario){
		"idle fleet": func(s *scenario) {
			s.pod.setBusy(false)
			s.setConfig(lockoutConfig)
		},
		"the busy pod has older images": func(s *scenario) {
			s.addPodWithImage("newer")
			pass(time.Second)
			s.setConfig(lockoutConfig)
		},
		"PROXY protocol": func(s *scenario) {
			s.setConfig(lockoutConfig + "frontend proxied\n  bind :81 accept-proxy\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(t *testing.T, s *scenario, _ *proxyPod) {
				change(s)
				pass(time.Second)
				s.expectServed(lockoutLine)
			})
		})
	}
}

func TestObservation_DoesNotDelayRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *scenario, _ *proxyPod) {
		good := s.firstCheckpoint()
		s.setSite("a/a", "mistake")
		pass(time.Minute)
		s.setConfig(harmlessConfig)
		pass(time.Second)
		s.expectCanaries(1, s.pod)
		s.setPin(good)
		pass(api.ObservationTime / 2)
		if s.pod.serves("mistake") {
			t.Error("the rollback waits for the observation")
		}
	})
}

func TestObservation_CountsTowardNoDeadline(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(t *testing.T, s *scenario, _ *proxyPod) {
		s.pod.setDelay(29 * time.Second)
		s.setConfig(harmlessConfig)
		pass(time.Second)
		s.pod.setDelay(0)
		s.setSite("a/a", "waited")
		pass(37 * time.Second)
		s.expectCondition(v1alpha1.ConditionReady, "Unknown Progressing")
		pass(3 * time.Second)
		s.expectServed("maxconn 10", "waited")
		s.expectCanaries(1, s.pod)
	})
}

// After a rollback, a trial includes the waiting changes of objects. Here, one of them redirects most of the traffic.
func TestObservation_AfterRollback(t *testing.T) {
	effort.SkipIfShort(t)
	const firstConfig = configHead + "  maxconn 8\n" + siteTags + siteBackends
	for name, tc := range map[string]struct {
		resumeWith string
		rejected   bool
	}{
		"same template":     {resumeWith: harmlessConfig},
		"reverted template": {resumeWith: firstConfig},
		"new template":      {resumeWith: lockoutConfig, rejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			runBusyScenario(t, func(_ *testing.T, s *scenario, _ *proxyPod) {
				oldest := s.firstCheckpoint()
				s.setConfig(firstConfig)
				pass(time.Minute)
				first := s.firstCheckpoint()
				s.setConfig(harmlessConfig)
				pass(time.Minute)
				for _, name := range []string{oldest, first} {
					s.setPin(name)
					pass(20 * time.Second)
					s.expectCondition(v1alpha1.ConditionReady, "True Pinned")
				}
				s.pod.With(func() { s.pod.RefusesTraffic = func(o fakeagent.Output) bool { return o.Contains("redirected") } })
				s.setSite("a/a", "redirected")
				s.setConfig(tc.resumeWith)
				s.setPin("")
				pass(time.Minute)
				if tc.rejected {
					s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
				} else {
					s.expectServed("redirected")
				}
			})
		})
	}
}

func TestObservation_OverriddenLockoutDoesNotUndoRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runBusyScenario(t, func(_ *testing.T, s *scenario, _ *proxyPod) {
		good := s.firstCheckpoint()
		s.setConfig(lockoutConfig)
		pass(2 * trialTime)
		s.overrideRefusal()
		pass(20 * time.Second)
		s.expectServed(lockoutLine)
		s.setPin(good)
		pass(20 * time.Second)
		s.setPin("")
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
	})
}

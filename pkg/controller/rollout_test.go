package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	harmfulConfig  = configHead + harmfulLine + siteTags + siteBackends
	harmlessConfig = configHead + "  maxconn 10\n" + siteTags + siteBackends
)

// runCanaryScenario runs a scenario whose template has a probe.
func runCanaryScenario(t *testing.T, test func(t *testing.T, s *scenario)) {
	t.Helper()
	runScenario(t, func(t *testing.T, s *scenario) {
		s.spec.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: "ready", Protocol: v1alpha1.ProbeProtocolHTTP, Port: 8404, Path: "/ready"}}
		test(t, s)
	})
}

// overrideRefusal sets the override annotation to the value that the template's status offers.
func (s *scenario) overrideRefusal() {
	s.t.Helper()
	client := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace)
	template, err := client.Get(s.t.Context(), tplName, metav1.GetOptions{})
	s.must(err)
	s.expectCondition(v1alpha1.ConditionValidated, "False", v1alpha1.OverrideCommand(template, template.Status.Override))
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationOverride, template.Status.Override)
	_, err = client.Update(s.t.Context(), template, metav1.UpdateOptions{})
	s.must(err)
}

func (s *scenario) expectCanaries(want int, pods ...*proxyPod) {
	s.t.Helper()
	got := 0
	for _, p := range pods {
		p.mu.Lock()
		got += p.canaries
		p.mu.Unlock()
	}
	if got != want {
		s.t.Errorf("the pods received %d canaries, want %d", got, want)
	}
}

func (s *scenario) expectNoHarm(pods ...*proxyPod) {
	s.t.Helper()
	for _, p := range pods {
		if p.serves(harmfulLine) {
			s.t.Errorf("pod %s runs the harmful template", p.name)
		}
	}
}

func TestCanary_RejectsHarmfulTemplate(t *testing.T) {
	for name, others := range map[string]int{"one proxy": 0, "three proxies": 2} {
		t.Run(name, func(t *testing.T) {
			runCanaryScenario(t, func(t *testing.T, s *scenario) {
				pods := []*proxyPod{s.pod}
				for range others {
					pods = append(pods, s.addPod())
				}
				s.startSites()
				before := s.intent()
				s.setConfig(harmfulConfig)
				pass(time.Second)
				s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "pod p1", `probe "ready"`)
				s.expectCondition(v1alpha1.ConditionValidated, "False CanaryFailed", "responded with 503", v1alpha1.AnnotationOverride)
				s.expectEarlierRevisions("template (CanaryFailed)")
				s.restart()
				if after := s.intent(); after.PlanID != before.PlanID || len(after.RejectedCanaries) != 1 {
					t.Errorf("the intent is %+v, want plan %s and one rejection", after, before.PlanID)
				}
				for _, tree := range s.server.Objects("haproxycfgs") {
					if cfg := decode[v1alpha1.HAProxyCfg](t, tree); cfg.Spec.Checksum != before.Checksum {
						t.Errorf("%s stores another output than the proven one", cfg.Name)
					}
				}
				s.setEndpoint("10.0.0.2")
				pass(time.Minute)
				s.expectServed("10.0.0.2")
				s.expectCondition(v1alpha1.ConditionValidated, "False CanaryFailed", `probe "ready"`)
				s.expectCanaries(1, pods...)
				s.expectNoHarm(pods...)

				s.setConfig(harmlessConfig)
				pass(time.Second)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
				if intent := s.intent(); intent.Canary != nil || len(intent.RejectedCanaries) != 1 || !pods[others].serves("maxconn 10") {
					t.Errorf("after the repair, the intent is %+v, want the new template, no canary and the old rejection", intent)
				}
			})
		})
	}
}

func TestCanary_ReportShowsWhetherPodHasReturned(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.pod.setDelay(3 * time.Second)
		s.setConfig(harmfulConfig)
		pass(2 * time.Second)
		if pod := s.report().Pods[0]; pod.Behind.IsZero() {
			t.Errorf("during the canary, the pod is %+v, want it to be behind", pod)
		}
		pass(time.Minute)
		ended := s.intent().CanaryEnded
		report := s.report()
		if got := report.Evidence.With(&report.Pods[0]).Since; ended.IsZero() || !got.After(ended) {
			t.Errorf("the evidence is from %s, want it to follow the canary's end at %s", got, ended)
		}
		s.restart()
		if got := s.intent().CanaryEnded; !got.Equal(ended) {
			t.Errorf("in the next term, the canary ended at %s, want %s", got, ended)
		}
	})
}

func TestCanary_OneWriteAcceptsRevision(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		other := s.addPod()
		s.startSites()
		before := s.intent()
		var writes [][3]bool
		s.server.Observe(func(c fakeapi.Change) {
			if c.GVR.Resource == "leases" && c.Name == retainedName {
				intent := convert.RetainedLease(decode[coordinationv1.Lease](t, c.New)).Intent.Value
				writes = append(writes, [3]bool{intent.Canary != nil, intent.PlanID != before.PlanID, intent.Inputs.Template != before.Inputs.Template})
			}
		})
		s.pod.setDelay(3 * time.Second)
		s.setConfig(harmlessConfig)
		pass(2 * time.Second)
		s.expectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "pod p1")
		if other.serves("maxconn 10") {
			t.Error("a second pod runs the template before the canary has passed")
		}
		pass(15 * time.Second)
		if diff := cmp.Diff([][3]bool{{true, false, false}, {false, true, true}}, slices.Compact(writes)); diff != "" {
			t.Errorf("has a canary, a new plan and a new template, for each write (-want +got):\n%s", diff)
		}
		if got := len(s.pod.loaded()); got != 2 || !other.serves("maxconn 10") {
			t.Errorf("the canary pod loaded %d outputs, want 2; the other pod runs the template: %t", got, other.serves("maxconn 10"))
		}
	})
}

func TestCanary_IsSkipped(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *scenario){
		"first installation": func(s *scenario) {
			s.spec.HAProxyConfig.Template = harmfulConfig
			s.startSites()
		},
		"strict mode": func(s *scenario) {
			s.spec.Recovery.Strict = true
			s.startSites()
			s.setConfig(harmfulConfig)
		},
	}
	for name, setUp := range tests {
		t.Run(name, func(t *testing.T) {
			runCanaryScenario(t, func(_ *testing.T, s *scenario) {
				setUp(s)
				pass(time.Second)
				s.expectServed(harmfulLine)
				s.expectCanaries(0, s.pod)
			})
		})
	}
}

func TestCanary_IsNotNeededForSameOutputOrObjects(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(_ *testing.T, s *scenario) {
		s.startSites()
		s.setConfig("{{/* a comment */}}" + s.spec.HAProxyConfig.Template)
		pass(time.Second)
		s.setSite("c/site", "c1")
		pass(time.Second)
		s.expectTags("a1 b1 c1")
		s.expectCanaries(0, s.pod)
	})
}

func TestCanary_WaitsForPodAndBootstrapsItFirst(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.must(s.core.CoreV1().Pods(namespace).Delete(t.Context(), s.pod.name, metav1.DeleteOptions{}))
		s.restart(func() { s.setConfig(harmfulConfig) })
		if got := s.report().InUse.Message; !strings.Contains(got, "waits for a proxy pod") {
			t.Errorf("the report says %q, want a canary that waits for a pod", got)
		}
		s.pod = s.addPod()
		pass(time.Minute)
		s.expectHistory("a1 b1")
		s.expectNoHarm(s.pod)
		s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "pod p2")
	})
}

// A GitOps prune recreates the template, which loses the proven inputs.
func TestCanary_ProtectsPodsWithoutProvenTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.must(s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Delete(t.Context(), tplName, metav1.DeleteOptions{}))
		pass(time.Second)
		s.server.CollectGarbage()
		s.setConfig(harmfulConfig)
		pass(time.Minute)
		s.expectNoHarm(s.pod)
		s.expectCondition(v1alpha1.ConditionValidated, "False CanaryFailed")
		s.setConfig(harmlessConfig)
		pass(time.Second)
		s.expectServed("maxconn 10")
	})
}

func TestCanary_TriesAnotherPodIfApplyNeverBegan(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(_ *testing.T, s *scenario) {
		s.pod = s.addPod()
		s.startSites()
		s.fleet.mu.Lock()
		delete(s.fleet.all, "10.244.0.1:9444")
		s.fleet.mu.Unlock()
		s.setConfig(harmlessConfig)
		pass(5 * time.Second)
		s.expectServed("maxconn 10")
		s.expectCanaries(1, s.pod)
	})
}

func TestCanary_TimeoutTriesAnotherPodAndFencesLateApply(t *testing.T) {
	effort.SkipIfShort(t)
	// No deployment follows a harmful template, so only the reset of the pod can fence its canary.
	for _, config := range []string{harmlessConfig, harmfulConfig} {
		runCanaryScenario(t, func(t *testing.T, s *scenario) {
			other := s.addPod()
			s.startSites()
			s.pod.setDelay(time.Minute)
			s.setConfig(config)
			pass(time.Second)
			s.pod.setDelay(0)
			pass(time.Minute)
			if config == harmlessConfig {
				s.expectServed("maxconn 10")
			}
			s.expectCanaries(1, other)
			if applied, late := s.pod.State.AppliedToken, s.pod.lastCanary; !late.Before(applied) {
				t.Errorf("the pod has token %v, so it would still accept the canary with token %v", applied, late)
			}
		})
	}
}

// The probes must not blame the template for a change of objects that arrives with it.
func TestCanary_ObjectsAreDeployedFirst(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.haproxy.setDelay(time.Second)
		s.setConfig(configHead + typo + siteTags + siteBackends) // keeps the leader busy
		pass(500 * time.Millisecond)
		s.setConfig(harmfulConfig)
		s.setSite("c/site", "c1")
		pass(time.Minute)
		s.expectCanaries(1, s.pod)
		s.expectHistory("a1 b1", "a1 b1 c1")
		if s.pod.loadsBeforeCanary != len(s.pod.loaded()) {
			t.Error("the canary ran before the pod had the new site")
		}
	})
}

func TestCanary_PrefersNewestReadyPod(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		pods := s.core.CoreV1().Pods(namespace)
		pass(time.Second)
		want := s.addPod()
		pass(time.Second)
		notReady, err := pods.Get(t.Context(), s.addPod().name, metav1.GetOptions{})
		s.must(err)
		notReady.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
		_, err = pods.UpdateStatus(t.Context(), notReady, metav1.UpdateOptions{})
		s.must(err)
		s.startSites()
		s.setConfig(harmfulConfig)
		pass(time.Second)
		s.expectCanaries(1, want)
	})
}

// Between two trials, the pod is sent the unloadable intent again, and schedules its reload.
func TestCanary_RepairsFirstOutputThatNoPodCanLoad(t *testing.T) {
	effort.SkipIfShort(t)
	repairs := map[string]func(s *scenario){
		harmfulLine: func(s *scenario) { s.setConfig(harmlessConfig) },
		"b1":        func(s *scenario) { s.setSite("b/site", "b2") },
	}
	for unloadable, repair := range repairs {
		runScenario(t, func(t *testing.T, s *scenario) {
			pods := []*proxyPod{s.pod, s.addPod()}
			for _, p := range pods {
				p.RejectContent(unloadable, "cannot bind socket")
				p.With(func() {
					p.PacesRejections = true
					p.ReloadInterval = 2 * time.Second
				})
			}
			s.haproxy.setDelay(100 * time.Millisecond)
			s.spec.HAProxyConfig.Template = harmfulConfig
			s.startSites()
			pass(20 * time.Second)
			repair(s)
			pass(30 * time.Second)
			s.expectCondition(v1alpha1.ConditionReady, "True")
			s.expectHeld()
			for _, p := range pods {
				if !p.serves("a1") {
					t.Errorf("after the repair of %q, pod %s does not serve the sites", unloadable, p.name)
				}
			}
		})
	}
}

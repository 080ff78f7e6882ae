package controller_test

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
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	harmfulConfig  = ConfigHead + HarmfulLine + SiteTags + SiteBackends
	harmlessConfig = ConfigHead + "  maxconn 10\n" + SiteTags + SiteBackends
)

// runCanaryScenario runs a scenario whose template has a probe.
func runCanaryScenario(t *testing.T, test func(t *testing.T, s *Scenario)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: "ready", Protocol: v1alpha1.ProbeProtocolHTTP, Port: 8404, Path: "/ready"}}
		test(t, s)
	})
}

func TestCanary_RejectsHarmfulTemplate(t *testing.T) {
	for name, others := range map[string]int{"one proxy": 0, "three proxies": 2} {
		t.Run(name, func(t *testing.T) {
			runCanaryScenario(t, func(t *testing.T, s *Scenario) {
				pods := []*ProxyPod{s.Pod}
				for range others {
					pods = append(pods, s.AddPod())
				}
				s.StartSites()
				before := s.Intent()
				s.SetConfig(harmfulConfig)
				Pass(time.Second)
				s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "pod p1", `probe "ready"`)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False CanaryFailed", "responded with 503", v1alpha1.AnnotationOverride)
				s.ExpectEarlierRevisions("template (CanaryFailed)")
				s.Restart()
				if after := s.Intent(); after.PlanID != before.PlanID || len(after.RejectedCanaries) != 1 {
					t.Errorf("the intent is %+v, want plan %s and one rejection", after, before.PlanID)
				}
				for _, tree := range s.Server.Objects("haproxycfgs") {
					if cfg := Decode[v1alpha1.HAProxyCfg](t, tree); cfg.Spec.Checksum != before.Checksum {
						t.Errorf("%s stores another output than the proven one", cfg.Name)
					}
				}
				s.SetEndpoint("10.0.0.2")
				Pass(time.Minute)
				s.ExpectServed("10.0.0.2")
				s.ExpectCondition(v1alpha1.ConditionValidated, "False CanaryFailed", `probe "ready"`)
				s.ExpectCanaries(1, pods...)
				s.ExpectNoHarm(pods...)

				s.SetConfig(harmlessConfig)
				Pass(time.Second)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				if intent := s.Intent(); intent.Canary != nil || len(intent.RejectedCanaries) != 1 || !pods[others].Serves("maxconn 10") {
					t.Errorf("after the repair, the intent is %+v, want the new template, no canary and the old rejection", intent)
				}
			})
		})
	}
}

func TestCanary_ReportShowsWhetherPodHasReturned(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Pod.SetDelay(3 * time.Second)
		s.SetConfig(harmfulConfig)
		Pass(2 * time.Second)
		if pod := s.Report().Pods[0]; pod.Behind.IsZero() {
			t.Errorf("during the canary, the pod is %+v, want it to be behind", pod)
		}
		Pass(time.Minute)
		ended := s.Intent().CanaryEnded
		report := s.Report()
		if got := report.Evidence.With(&report.Pods[0]).Since; ended.IsZero() || !got.After(ended) {
			t.Errorf("the evidence is from %s, want it to follow the canary's end at %s", got, ended)
		}
		s.Restart()
		if got := s.Intent().CanaryEnded; !got.Equal(ended) {
			t.Errorf("in the next term, the canary ended at %s, want %s", got, ended)
		}
	})
}

func TestCanary_OneWriteAcceptsRevision(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		other := s.AddPod()
		s.StartSites()
		before := s.Intent()
		var writes [][3]bool
		s.Server.Observe(func(c fakeapi.Change) {
			if c.GVR.Resource == "leases" && c.Name == RetainedName {
				intent := convert.RetainedLease(Decode[coordinationv1.Lease](t, c.New)).Intent.Value
				writes = append(writes, [3]bool{intent.Canary != nil, intent.PlanID != before.PlanID, intent.Inputs.Template != before.Inputs.Template})
			}
		})
		s.Pod.SetDelay(3 * time.Second)
		s.SetConfig(harmlessConfig)
		Pass(2 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "pod p1")
		if other.Serves("maxconn 10") {
			t.Error("a second pod runs the template before the canary has passed")
		}
		Pass(15 * time.Second)
		if diff := cmp.Diff([][3]bool{{true, false, false}, {false, true, true}}, slices.Compact(writes)); diff != "" {
			t.Errorf("has a canary, a new plan and a new template, for each write (-want +got):\n%s", diff)
		}
		if got := len(s.Pod.Loaded()); got != 2 || !other.Serves("maxconn 10") {
			t.Errorf("the canary pod loaded %d outputs, want 2; the other pod runs the template: %t", got, other.Serves("maxconn 10"))
		}
	})
}

func TestCanary_IsSkipped(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *Scenario){
		"first installation": func(s *Scenario) {
			s.Spec.HAProxyConfig.Template = harmfulConfig
			s.StartSites()
		},
		"strict mode": func(s *Scenario) {
			s.Spec.Recovery.Strict = true
			s.StartSites()
			s.SetConfig(harmfulConfig)
		},
	}
	for name, setUp := range tests {
		t.Run(name, func(t *testing.T) {
			runCanaryScenario(t, func(_ *testing.T, s *Scenario) {
				setUp(s)
				Pass(time.Second)
				s.ExpectServed(HarmfulLine)
				s.ExpectCanaries(0, s.Pod)
			})
		})
	}
}

func TestCanary_IsNotNeededForSameOutputOrObjects(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(_ *testing.T, s *Scenario) {
		s.StartSites()
		s.SetConfig("{{/* a comment */}}" + s.Spec.HAProxyConfig.Template)
		Pass(time.Second)
		s.SetSite("c/site", "c1")
		Pass(time.Second)
		s.ExpectTags("a1 b1 c1")
		s.ExpectCanaries(0, s.Pod)
	})
}

func TestCanary_WaitsForPodAndBootstrapsItFirst(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Must(s.Core.CoreV1().Pods(Namespace).Delete(t.Context(), s.Pod.Name, metav1.DeleteOptions{}))
		s.Restart(func() { s.SetConfig(harmfulConfig) })
		if got := s.Report().InUse.Message; !strings.Contains(got, "waits for a proxy pod") {
			t.Errorf("the report says %q, want a canary that waits for a pod", got)
		}
		s.Pod = s.AddPod()
		Pass(time.Minute)
		s.ExpectHistory("a1 b1")
		s.ExpectNoHarm(s.Pod)
		s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed", "pod p2")
	})
}

// A GitOps prune recreates the template, which loses the last known good inputs.
func TestCanary_ProtectsPodsWithoutProvenTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Must(s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Delete(t.Context(), TemplateName, metav1.DeleteOptions{}))
		Pass(time.Second)
		s.Server.CollectGarbage()
		s.SetConfig(harmfulConfig)
		Pass(time.Minute)
		s.ExpectNoHarm(s.Pod)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False CanaryFailed")
		s.SetConfig(harmlessConfig)
		Pass(time.Second)
		s.ExpectServed("maxconn 10")
	})
}

func TestCanary_TriesAnotherPodIfApplyNeverBegan(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(_ *testing.T, s *Scenario) {
		s.Pod = s.AddPod()
		s.StartSites()
		s.Fleet.Mu.Lock()
		delete(s.Fleet.All, "10.244.0.1:9444")
		s.Fleet.Mu.Unlock()
		s.SetConfig(harmlessConfig)
		Pass(5 * time.Second)
		s.ExpectServed("maxconn 10")
		s.ExpectCanaries(1, s.Pod)
	})
}

func TestCanary_TimeoutTriesAnotherPodAndFencesLateApply(t *testing.T) {
	effort.SkipIfShort(t)
	// No deployment follows a harmful template, so only the reset of the pod can fence its canary.
	for _, config := range []string{harmlessConfig, harmfulConfig} {
		runCanaryScenario(t, func(t *testing.T, s *Scenario) {
			other := s.AddPod()
			s.StartSites()
			s.Pod.SetDelay(time.Minute)
			s.SetConfig(config)
			Pass(time.Second)
			s.Pod.SetDelay(0)
			Pass(time.Minute)
			if config == harmlessConfig {
				s.ExpectServed("maxconn 10")
			}
			s.ExpectCanaries(1, other)
			if applied, late := s.Pod.State.AppliedToken, s.Pod.LastCanary; !late.Before(applied) {
				t.Errorf("the pod has token %v, so it would still accept the canary with token %v", applied, late)
			}
		})
	}
}

// The probes must not blame the template for a change of objects that arrives with it.
func TestCanary_ObjectsAreDeployedFirst(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Haproxy.SetDelay(time.Second)
		s.SetConfig(ConfigHead + Typo + SiteTags + SiteBackends) // keeps the leader busy
		Pass(500 * time.Millisecond)
		s.SetConfig(harmfulConfig)
		s.SetSite("c/site", "c1")
		Pass(time.Minute)
		s.ExpectCanaries(1, s.Pod)
		s.ExpectHistory("a1 b1", "a1 b1 c1")
		if s.Pod.LoadsBeforeCanary != len(s.Pod.Loaded()) {
			t.Error("the canary ran before the pod had the new site")
		}
	})
}

func TestCanary_PrefersNewestReadyPod(t *testing.T) {
	effort.SkipIfShort(t)
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		pods := s.Core.CoreV1().Pods(Namespace)
		Pass(time.Second)
		want := s.AddPod()
		Pass(time.Second)
		notReady, err := pods.Get(t.Context(), s.AddPod().Name, metav1.GetOptions{})
		s.Must(err)
		notReady.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
		_, err = pods.UpdateStatus(t.Context(), notReady, metav1.UpdateOptions{})
		s.Must(err)
		s.StartSites()
		s.SetConfig(harmfulConfig)
		Pass(time.Second)
		s.ExpectCanaries(1, want)
	})
}

// Between two trials, the pod is sent the unloadable intent again, and schedules its reload.
func TestCanary_RepairsFirstOutputThatNoPodCanLoad(t *testing.T) {
	effort.SkipIfShort(t)
	repairs := map[string]func(s *Scenario){
		HarmfulLine: func(s *Scenario) { s.SetConfig(harmlessConfig) },
		"b1":        func(s *Scenario) { s.SetSite("b/site", "b2") },
	}
	for unloadable, repair := range repairs {
		RunScenario(t, func(t *testing.T, s *Scenario) {
			pods := []*ProxyPod{s.Pod, s.AddPod()}
			for _, p := range pods {
				p.RejectContent(unloadable, "cannot bind socket")
				p.With(func() {
					p.PacesRejections = true
					p.ReloadInterval = 2 * time.Second
				})
			}
			s.Haproxy.SetDelay(100 * time.Millisecond)
			s.Spec.HAProxyConfig.Template = harmfulConfig
			s.StartSites()
			Pass(20 * time.Second)
			repair(s)
			Pass(30 * time.Second)
			s.ExpectCondition(v1alpha1.ConditionReady, "True")
			s.ExpectHeld()
			for _, p := range pods {
				if !p.Serves("a1") {
					t.Errorf("after the repair of %q, pod %s does not serve the sites", unloadable, p.Name)
				}
			}
		})
	}
}

package controller

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// harmlessLine tells the next release's library from the built-in one.
const harmlessLine = "  maxconn 11\n"

// useRelease gives the next controllers the built-in library with one more line. Release v3 refuses tls.hsts.
func (s *scenario) useRelease(release, line string) {
	expand := func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
		expanded, err := library.Expand(spec, namespace)
		switch {
		case err != nil, spec.Ingress == nil:
			return expanded, err
		case release == "v3" && spec.Ingress.TLS.HSTS != "":
			return nil, errors.New("spec.ingress.tls.hsts: no longer supported")
		}
		expanded.HAProxyConfig.Template += "\nfrontend release\n" + line
		return expanded, nil
	}
	s.library = &leader.Library{Release: release, Expand: expand}
}

// upgrade replaces the leader by one of another release, and returns while a canary would still observe its traffic.
func (s *scenario) upgrade(release, line string) {
	s.leader.end()
	s.useRelease(release, line)
	s.launch()
	pass(5 * time.Second)
}

// runUpgrade runs a scenario in which release v1 serves a busy pod.
func runUpgrade(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runTenants(t, func(t *testing.T, s *tenants) {
		s.spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.spec.PodSelector, Ingress: &v1alpha1.IngressConfig{}}
		s.useRelease("v1", "")
		s.pod.setBusy(true)
		s.restart()
		test(t, s)
	})
}

// replaceProxy replaces s.pod by an idle pod that has just become Ready.
func (s *tenants) replaceProxy() {
	s.deleteProxy(s.pod)
	s.pod = s.addProxy()
	s.setReadySince(time.Now())
}

func (s *tenants) setReadySince(since time.Time) {
	pods := s.core.CoreV1().Pods(namespace)
	pod, err := pods.Get(s.t.Context(), s.pod.name, metav1.GetOptions{})
	s.must(err)
	pod.Status.Conditions[0].LastTransitionTime = metav1.NewTime(since)
	_, err = pods.UpdateStatus(s.t.Context(), pod, metav1.UpdateOptions{})
	s.must(err)
}

// expectCheckpointOnly checks that a pod has loaded the intent's checkpoint, and nothing else.
func (s *scenario) expectCheckpointOnly(p *proxyPod) {
	s.t.Helper()
	if diff := cmp.Diff([]string{"recovered " + s.intent().PlanID}, p.loaded()); diff != "" {
		s.t.Errorf("outputs of pod %s (-want +got):\n%s", p.name, diff)
	}
}

func TestUpgrade_SameExpansionNeedsNoCanary(t *testing.T) {
	runUpgrade(t, func(t *testing.T, s *tenants) {
		s.upgrade("v2", "")
		s.expectCondition(v1alpha1.ConditionReady, "True")
		s.expectCanaries(0, s.pod)
		expanded, err := s.library.Expand(&s.spec, namespace)
		s.must(err)
		if diff := cmp.Diff(v1alpha1.LibraryStatus{Release: "v2", Digest: library.Digest(expanded)}, s.template().Status.Library); diff != "" {
			t.Errorf("status.library (-want +got):\n%s", diff)
		}
	})
}

func TestUpgrade_IsObservedOnBusyPodWithOlderImages(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(t *testing.T, s *tenants) {
		newer := s.addPodWithImage("newer")
		pass(time.Second)
		s.upgrade("v2", harmlessLine)
		s.expectCondition(v1alpha1.ConditionReconciling, "True Progressing", "release v2", s.pod.name)
		if newer.serves(harmlessLine) {
			t.Error("the library has reached a second pod during its canary")
		}
		pass(trialTime)
		s.expectCondition(v1alpha1.ConditionReady, "True")
		s.expectCanaries(0, newer)
		if !newer.serves(harmlessLine) {
			t.Error("the library has not reached the second pod")
		}
		if diff := cmp.Diff([]fencing.ChangeCause{{Kind: fencing.KindRelease, Name: "v2"}}, s.intent().History[0].Change.Causes); diff != "" {
			t.Errorf("causes (-want +got):\n%s", diff)
		}
	})
}

func TestUpgrade_PreviousReleaseRepairsRejectedLibrary(t *testing.T) {
	effort.SkipIfShort(t)
	for name, line := range map[string]string{"traffic": lockoutLine, "probe": harmfulLine, "check": "  faulty\n"} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				s.upgrade("v2", line)
				s.addSites("wiki")
				s.restart()
				fresh := s.addProxy()
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionStalled, "True", "release v2", "previous release")
				s.expectCheckpointOnly(fresh)
				s.rollOut("shop", promptly)

				s.upgrade("v1", "")
				s.expectUp(0, "wiki")
				s.expectCondition(v1alpha1.ConditionReady, "True")
			})
		})
	}
}

func TestUpgrade_EditStaysHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for reason, edit := range map[string]func(*v1alpha1.HAProxyTemplateConfigSpec){
		"TemplateInvalid": func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			spec.Maps = map[string]v1alpha1.Template{"hosts.map": {Template: "taken"}}
		},
		"WouldRemoveRoutes": func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Ingress.Class = "typo" },
		"CanaryFailed":      func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Ingress.RequestRules = lockoutLine + "# end" },
	} {
		t.Run(reason, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *tenants) {
				s.keepUp("shop", "blog")
				edit(&s.spec)
				s.apply()
				pass(time.Minute)
				rejections := len(s.intent().RejectedCanaries)
				s.pod.setBusy(false) // another canary of the edit would pass
				s.upgrade("v2", harmlessLine)
				s.expectServed(harmlessLine)
				s.expectCondition(v1alpha1.ConditionValidated, "False "+reason)
				s.addSites("wiki")
				s.expectUp(promptly, "wiki")
				if got := len(s.intent().RejectedCanaries); got != rejections {
					t.Errorf("the intent lists %d rejections, want %d", got, rejections)
				}
			})
		})
	}
}

func TestUpgrade_EditRepairsSpecThatNewLibraryRefuses(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *tenants) {
		s.spec.Ingress.TLS.HSTS = "max-age=1"
		s.restart()
		s.upgrade("v3", harmlessLine)
		fresh := s.addProxy()
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", "hsts", "release v3")
		s.expectCheckpointOnly(fresh)
		s.spec.Ingress.TLS.HSTS = ""
		s.apply()
		pass(2 * trialTime)
		s.expectServed(harmlessLine)
		s.expectCondition(v1alpha1.ConditionReady, "True")
	})
}

func TestUpgrade_WaitsForReplacedPodToBecomeBusy(t *testing.T) {
	effort.SkipIfShort(t)
	for name, becomesBusy := range map[string]bool{"busy": true, "idle": false} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				s.upgrade("v2", lockoutLine)
				s.replaceProxy()
				pass(45 * time.Second)
				s.expectCheckpointOnly(s.pod)
				s.expectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "release v2")
				s.pod.setBusy(becomesBusy)
				pass(time.Minute)
				if becomesBusy {
					s.expectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "2% of the requests", v1alpha1.AnnotationOverride)
					s.overrideRefusal()
					pass(promptly)
				}
				s.expectServed(lockoutLine)
			})
		})
	}
}

func TestUpgrade_FleetWithoutProxiesSkipsCanary(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *tenants) {
		s.deleteProxy(s.pod)
		s.upgrade("v2", harmlessLine)
		pass(leader.CheckpointGrace + 10*time.Second)
		s.pod = s.addProxy()
		pass(promptly)
		s.expectServed(harmlessLine)
		s.expectCanaries(0, s.pod)
	})
}

func TestUpgrade_PinnedFleetTestsLibraryWhenResumed(t *testing.T) {
	effort.SkipIfShort(t)
	for name, rollsBack := range map[string]bool{"pause": false, "rollback": true} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				pin := v1alpha1.PinCurrent
				if rollsBack {
					pin = s.firstCheckpoint()
					s.addSites("wiki")
					pass(time.Minute)
				}
				s.setPin(pin)
				pass(time.Minute)
				s.upgrade("v2", lockoutLine)
				s.expectCondition(v1alpha1.ConditionReady, "True Pinned", "release v2 is untested")
				s.setPin("")
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "2% of the requests", v1alpha1.AnnotationOverride)
				s.upgrade("v1", "")
				pass(trialTime)
				s.expectCondition(v1alpha1.ConditionReady, "True")
			})
		})
	}
}

func TestUpgrade_FromCopyOfLibrary(t *testing.T) {
	effort.SkipIfShort(t)
	for name, line := range map[string]string{"harmless": harmlessLine, "harmful": harmfulLine} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *tenants) {
				typed := s.spec
				s.customizeLibrary()
				s.restart()
				newer := s.addPodWithImage("newer")
				pass(time.Second)
				s.spec = typed
				s.upgrade("v2", line)
				s.addSites("wiki")
				s.expectUp(2*trialTime, "wiki")
				s.expectCanaries(0, newer)
				s.expectNoHarm(s.pod, newer)
				if isHarmless := line == harmlessLine; newer.serves(line) != isHarmless {
					t.Errorf("the library is deployed: %t, want %t", !isHarmless, isHarmless)
				}
			})
		})
	}
}

func TestUpgrade_OldLeaderIsNotReadyWhileControllersRollOut(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *tenants) {
		s.addControllerPod("c1", "old")
		s.addControllerPod("c2", "new")
		pass(promptly)
		s.expectCondition(v1alpha1.ConditionReconciling, "True Progressing", "controllers are being replaced")
	})
}

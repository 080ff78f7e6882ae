package controller_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// harmlessLine tells the next release's built-in template from the current one.
const harmlessLine = "  maxconn 11\n"

// runUpgrade runs a scenario in which release v1 serves a busy pod.
func runUpgrade(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.Spec.PodSelector, Ingress: &v1alpha1.IngressConfig{}}
		s.UseRelease("v1", "")
		s.Pod.SetBusy(true)
		s.Restart()
		test(t, s)
	})
}

func TestUpgrade_SameExpansionNeedsNoCanary(t *testing.T) {
	runUpgrade(t, func(t *testing.T, s *Tenants) {
		s.Upgrade("v2", "")
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
		s.ExpectCanaries(0, s.Pod)
		expanded, err := s.Library.Expand(&s.Spec, Namespace)
		s.Must(err)
		if diff := cmp.Diff(v1alpha1.LibraryStatus{Release: "v2", Digest: library.Digest(expanded)}, s.Template().Status.Library); diff != "" {
			t.Errorf("status.library (-want +got):\n%s", diff)
		}
	})
}

func TestUpgrade_IsObservedOnBusyPodWithOlderImages(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(t *testing.T, s *Tenants) {
		newer := s.AddPodWithImage("newer")
		Pass(time.Second)
		s.Upgrade("v2", harmlessLine)
		s.ExpectCondition(v1alpha1.ConditionReconciling, "True Progressing", "release v2", s.Pod.Name)
		if newer.Serves(harmlessLine) {
			t.Error("the library has reached a second pod during its canary")
		}
		Pass(TrialTime)
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
		s.ExpectCanaries(0, newer)
		if !newer.Serves(harmlessLine) {
			t.Error("the library has not reached the second pod")
		}
		if diff := cmp.Diff([]fencing.ChangeCause{{Kind: fencing.KindRelease, Name: "v2"}}, s.Intent().History[0].Change.Causes); diff != "" {
			t.Errorf("causes (-want +got):\n%s", diff)
		}
	})
}

func TestUpgrade_PreviousReleaseRepairsRejectedLibrary(t *testing.T) {
	effort.SkipIfShort(t)
	for name, line := range map[string]string{"traffic": LockoutLine, "probe": HarmfulLine, "check": "  faulty\n"} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				s.Upgrade("v2", line)
				s.AddSites("wiki")
				s.Restart()
				fresh := s.AddProxy()
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionStalled, "True", "release v2", "previous release")
				s.ExpectCheckpointOnly(fresh)
				s.RollOut("shop", Promptly)

				s.Upgrade("v1", "")
				s.ExpectUp(0, "wiki")
				s.ExpectCondition(v1alpha1.ConditionReady, "True")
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
		"CanaryFailed": func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			spec.Ingress.RequestRules = LockoutLine + "# end"
		},
	} {
		t.Run(reason, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *Tenants) {
				s.KeepUp("shop", "blog")
				edit(&s.Spec)
				s.Apply()
				Pass(time.Minute)
				rejections := len(s.Intent().RejectedCanaries)
				s.Pod.SetBusy(false) // another canary of the edit would pass
				s.Upgrade("v2", harmlessLine)
				s.ExpectServed(harmlessLine)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False "+reason)
				s.AddSites("wiki")
				s.ExpectUp(Promptly, "wiki")
				if got := len(s.Intent().RejectedCanaries); got != rejections {
					t.Errorf("the intent lists %d rejections, want %d", got, rejections)
				}
			})
		})
	}
}

func TestUpgrade_EditRepairsSpecThatNewLibraryRefuses(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *Tenants) {
		s.Spec.Ingress.TLS.HSTS = "max-age=1"
		s.Restart()
		s.Upgrade("v3", harmlessLine)
		fresh := s.AddProxy()
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", "hsts", "release v3")
		s.ExpectCheckpointOnly(fresh)
		s.Spec.Ingress.TLS.HSTS = ""
		s.Apply()
		Pass(2 * TrialTime)
		s.ExpectServed(harmlessLine)
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
	})
}

func TestUpgrade_WaitsForReplacedPodToBecomeBusy(t *testing.T) {
	effort.SkipIfShort(t)
	for name, becomesBusy := range map[string]bool{"busy": true, "idle": false} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				s.Upgrade("v2", LockoutLine)
				s.ReplaceProxy()
				Pass(45 * time.Second)
				s.ExpectCheckpointOnly(s.Pod)
				s.ExpectCondition(v1alpha1.ConditionReady, "Unknown Progressing", "release v2")
				s.Pod.SetBusy(becomesBusy)
				Pass(time.Minute)
				if becomesBusy {
					s.ExpectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "2% of the requests", v1alpha1.AnnotationOverride)
					s.OverrideRefusal()
					Pass(Promptly)
				}
				s.ExpectServed(LockoutLine)
			})
		})
	}
}

func TestUpgrade_FleetWithoutProxiesSkipsCanary(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *Tenants) {
		s.DeleteProxy(s.Pod)
		s.Upgrade("v2", harmlessLine)
		Pass(leader.CheckpointGrace + 10*time.Second)
		s.Pod = s.AddProxy()
		Pass(Promptly)
		s.ExpectServed(harmlessLine)
		s.ExpectCanaries(0, s.Pod)
	})
}

func TestUpgrade_PinnedFleetTestsLibraryWhenResumed(t *testing.T) {
	effort.SkipIfShort(t)
	for name, rollsBack := range map[string]bool{"pause": false, "rollback": true} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				pin := v1alpha1.PinCurrent
				if rollsBack {
					pin = s.FirstCheckpoint()
					s.AddSites("wiki")
					Pass(time.Minute)
				}
				s.SetPin(pin)
				Pass(time.Minute)
				s.Upgrade("v2", LockoutLine)
				s.ExpectCondition(v1alpha1.ConditionReady, "True Pinned", "release v2 is untested")
				s.SetPin("")
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "2% of the requests", v1alpha1.AnnotationOverride)
				s.Upgrade("v1", "")
				Pass(TrialTime)
				s.ExpectCondition(v1alpha1.ConditionReady, "True")
			})
		})
	}
}

func TestUpgrade_FromCopyOfLibrary(t *testing.T) {
	effort.SkipIfShort(t)
	for name, line := range map[string]string{"harmless": harmlessLine, "harmful": HarmfulLine} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *Tenants) {
				typed := s.Spec
				s.CustomizeLibrary()
				s.Restart()
				newer := s.AddPodWithImage("newer")
				Pass(time.Second)
				s.Spec = typed
				s.Upgrade("v2", line)
				s.AddSites("wiki")
				s.ExpectUp(2*TrialTime, "wiki")
				s.ExpectCanaries(0, newer)
				s.ExpectNoHarm(s.Pod, newer)
				if isHarmless := line == harmlessLine; newer.Serves(line) != isHarmless {
					t.Errorf("the library is deployed: %t, want %t", !isHarmless, isHarmless)
				}
			})
		})
	}
}

func TestUpgrade_OldLeaderIsNotReadyWhileControllersRollOut(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *Tenants) {
		s.AddControllerPod("c1", "old")
		s.AddControllerPod("c2", "new")
		Pass(Promptly)
		s.ExpectCondition(v1alpha1.ConditionReconciling, "True Progressing", "controllers are being replaced")
	})
}

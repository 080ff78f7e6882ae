package controller_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// upgradeCode is like upgrade, for a release that has the same digest of the built-in template as v1. It stands in for other Go code by
// setting a field that the digest does not cover.
func upgradeCode(s *Scenario, release string) {
	s.Leader.End()
	s.UseRelease(release, "")
	expand := s.Library.Expand
	s.Library.Expand = func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
		expanded, err := expand(spec, namespace)
		if err == nil {
			expanded.Ingress.RequestRules = "# only marks the outcomes as extended"
		}
		return expanded, err
	}
	s.Launch()
}

// rollBack deploys a change, and pins the checkpoint before it.
func rollBack(s *Tenants) {
	Pass(time.Minute)
	before := s.FirstCheckpoint()
	s.AddSites("undone")
	Pass(time.Minute)
	s.SetPin(before)
	Pass(time.Minute)
}

// expectRejectedOnceBusy checks that the harmful release v2 waits for traffic on the new s.pod, and is then rejected.
func expectRejectedOnceBusy(s *Tenants) {
	s.T.Helper()
	Pass(30 * time.Second)
	s.ExpectCheckpointOnly(s.Pod)

	s.Pod.SetBusy(true)
	Pass(time.Minute)
	s.ExpectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "release v2 was rejected", "previous release")
}

func TestRelease_SameLibraryWithOtherOutputHasCanary(t *testing.T) {
	runUpgrade(t, func(t *testing.T, s *Tenants) {
		digest := s.Template().Status.Library.Digest
		upgradeCode(s.Scenario, "v2")
		Pass(2 * TrialTime)

		s.ExpectCanaries(1, s.Pod)
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
		if got := s.Template().Status.Library.Digest; got != digest {
			t.Errorf("the library's digest is %s, want %s", got, digest)
		}
	})
}

func TestRelease_SameOutputHasNoCanaryWhileEditIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for name, edit := range map[string]func(*Tenants){
		"by the check":  func(s *Tenants) { s.Spec.Ingress.RequestRules = "  faulty\n# end" },
		"by the gate":   func(s *Tenants) { s.Spec.Ingress.Class = "typo" },
		"by the canary": func(s *Tenants) { s.Spec.Ingress.RequestRules = LockoutLine + "# end" },
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				s.EnableTLS("shop")
				s.KeepUp("shop", "blog")
				edit(s)
				s.Apply()
				Pass(time.Minute)
				s.ReplaceProxy()

				for i, release := range []string{"v2", "v1", "v2"} {
					s.Upgrade(release, "")
					site := fmt.Sprint("site", i)
					s.AddSites(site)
					s.ExpectUp(Promptly, site)
					s.ExpectCondition(v1alpha1.ConditionValidated, "False")
				}
				s.ExpectCanaries(0, s.Pod)
			})
		})
	}
}

func TestRelease_SameOutputHasNoCanaryWhileObjectIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for held, edit := range map[string]func(*Tenants){
		"shop/web": func(s *Tenants) { s.ExceedFewRoutes("holdfast") },
		"shop/tls": func(s *Tenants) { s.SetCertificate("shop/tls", false) },
	} {
		t.Run(held, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				s.SetSettings(fewRoutes)
				s.EnableTLS("shop")
				s.Restart()
				edit(s)
				Pass(time.Minute)
				s.ReplaceProxy()

				s.Upgrade("v2", "")
				s.ExpectCondition(v1alpha1.ConditionReady, "True")
				Pass(2 * time.Minute)
				s.ExpectOnlyHeld(held)
				s.ExpectCanaries(0, s.Pod)
			})
		})
	}
}

func TestRelease_ReturnDoesNotWaitAndReinstallationIsTested(t *testing.T) {
	effort.SkipIfShort(t)
	for name, meanwhile := range map[string]func(*Tenants){
		"directly":              func(*Tenants) {},
		"after another release": func(s *Tenants) { s.Upgrade("v4", LockoutLine+harmlessLine) },
		"after a rollback":      rollBack,
		"after an edit": func(s *Tenants) {
			s.Spec.Ingress.TLS.HSTS = "max-age=1"
			s.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *Tenants) {
				s.Pod.SetBusy(false)
				s.Upgrade("v2", LockoutLine)
				Pass(time.Minute)
				meanwhile(s)
				s.ExpectServed(LockoutLine)

				s.ReplaceProxy()
				Pass(time.Second)
				s.Upgrade("v1", "")
				s.SetPin("")
				Pass(5 * time.Second)
				if s.Pod.Serves(LockoutLine) {
					t.Fatal("the return waits")
				}

				s.Leader.End()
				s.ReplaceProxy()
				s.UseRelease("v2", LockoutLine)
				s.Launch()
				expectRejectedOnceBusy(s)
			})
		})
	}
}

// Release v2 loses a protection, without which most requests are forwarded.
func TestRelease_ReturnRestoresProtectionWithoutOverride(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *Tenants) {
		s.Pod.SetBusy(false)
		s.Upgrade("protected", LockoutLine)
		Pass(time.Minute)
		s.Upgrade("v2", "")

		s.Pod.SetBusy(true)
		s.Upgrade("protected", LockoutLine)
		s.ExpectServed(LockoutLine)
		s.ExpectCondition(v1alpha1.ConditionReady, "True")
	})
}

func TestRelease_IsTestedWhenRollbackEnds(t *testing.T) {
	effort.SkipIfShort(t)
	for name, rollBack := range map[string]func(*Tenants){
		"new release": rollBack,
		"release that the fleet has returned from": func(s *Tenants) {
			s.Pod.SetBusy(false)
			s.Upgrade("v2", LockoutLine)
			Pass(time.Minute)
			s.Upgrade("v1", "")
			rollBack(s)
		},
		"rollback that records no release": func(s *Tenants) {
			rollBack(s)
			intent := s.Intent()
			intent.FormerReleases = nil
			s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				rollBack(s)
				s.Upgrade("v2", LockoutLine)
				s.Leader.End()
				s.ReplaceProxy()
				s.SetPin("")
				s.Launch()
				expectRejectedOnceBusy(s)

				s.Restart()
				s.ExpectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "release v2")
				s.Upgrade("v1", "")
				s.ExpectUp(TrialTime, "undone")
			})
		})
	}
}

func TestRelease_EditAfterRollbackDoesNotWait(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *Tenants) {
		rollBack(s)
		s.Restart()
		s.ReplaceProxy()
		s.Spec.Ingress.TLS.HSTS = "max-age=1"
		s.Apply()
		s.SetPin("")
		s.ExpectUp(5*time.Second, "undone")
	})
}

func TestRelease_WaitIgnoresClocksOfNodes(t *testing.T) {
	effort.SkipIfShort(t)
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(skew.String(), func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *Tenants) {
				s.ReplaceProxy()
				s.SetReadySince(time.Now().Add(skew))
				s.Upgrade("v2", harmlessLine)
				Pass(45 * time.Second)
				s.ExpectCanaries(0, s.Pod)

				Pass(30 * time.Second)
				s.ExpectServed(harmlessLine)
			})
		})
	}
}

// addFieldOfLaterRelease adds an unknown field to the template, and to the stored revision that is in use.
func addFieldOfLaterRelease(s *Scenario) {
	s.T.Helper()
	s.ForceSpec(merged(s.StoredSpec(), JSONObject{"exclude": "internal"}))

	intent := s.Intent()
	secret, err := s.Core.CoreV1().Secrets(Namespace).Get(s.T.Context(), InputSecretName(intent, intent.Inputs.Template), metav1.GetOptions{})
	s.Must(err)
	content, err := convert.InputContent(secret, intent.Inputs.Template, 1<<20)
	s.Must(err)
	intent.Inputs.Template = s.StoreInput(bytes.Replace(content, []byte("{"), []byte(`{"exclude":"internal",`), 1))

	signer := fencing.Signer{Key: s.SigningKey()}
	signer.Trust(intent)
	signer.SignAgain(&intent)
	s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
}

func TestRelease_RevisionWithUnknownFieldIsNotRendered(t *testing.T) {
	effort.SkipIfShort(t)
	for name, runFleet := range map[string]func(*testing.T, func(*testing.T, *Tenants)){"custom template": RunTenants, "library": runUpgrade} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, func(t *testing.T, s *Tenants) {
				s.Restart()
				withoutField := s.StoredSpec()
				s.Leader.End()
				addFieldOfLaterRelease(s.Scenario)
				s.StartLeader()
				s.AddSites("internal")
				fresh := s.AddProxy()
				Pass(time.Minute)

				s.ExpectDown(0, "internal")
				s.ExpectCheckpointOnly(fresh)
				s.ExpectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", "spec.exclude", "remove it")
				if text := fmt.Sprint(s.Template().Status, s.Report()); strings.Contains(text, "previous release") || strings.Contains(text, "earlier revision") {
					t.Errorf("misleading status: %s", text)
				}

				s.ForceSpec(withoutField)
				s.ExpectUp(2*TrialTime, "internal")
			})
		})
	}
}

func TestRelease_IsNamedAsCauseAfterRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(t *testing.T, s *Tenants) {
		rollBack(s)
		s.Upgrade("v2", harmlessLine)
		s.SetPin("")
		Pass(2 * TrialTime)

		// The release is tested first, and the undone change follows.
		outputs := slices.DeleteFunc(s.Intent().History, func(e fencing.HistoryEntry) bool { return e.Change == nil })
		if causes := outputs[1].Change.Causes; !slices.Contains(causes, fencing.ChangeCause{Kind: fencing.KindRelease, Name: "v2"}) {
			t.Errorf("the causes %v lack the release", causes)
		}
	})
}

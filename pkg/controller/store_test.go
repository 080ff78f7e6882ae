package controller_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestStore_HangingSecretsDelayOnlyOneChange(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Resource == "secrets" {
				<-ctx.Done()
			}
			return ctx.Err()
		}})
		defer s.Server.Hooks(fakeapi.Hooks{})
		s.SetEndpoint("10.0.2.1")
		Pass(2100 * time.Millisecond)
		s.ExpectServed("10.0.2.1")
		for i := range 30 {
			address := fmt.Sprint("10.0.1.", i)
			s.SetEndpoint(address)
			Pass(100 * time.Millisecond)
			s.ExpectServed(address)
			Pass(7 * time.Second)
		}
		if s.Intent().Inputs.Template == "" {
			t.Error("the reference to the template was dropped")
		}
	})
}

// forgeInputs stores a template that prints "forged", and records that the real template failed its
// canary. It signs with key, or keeps the old signature if key is nil.
func forgeInputs(s *Scenario, key []byte) {
	s.T.Helper()
	intent := s.Intent()
	spec := s.Spec.DeepCopy()
	spec.HAProxyConfig.Template = ConfigHead + "# forged\n" + SiteTags + SiteBackends
	spec, _ = inputstore.RenderSpec(spec)
	raw, err := json.Marshal(spec)
	s.Must(err)
	_, newest := inputstore.RenderSpec(&s.Spec)
	intent.Canary = &fencing.CanaryRecord{Template: newest, PlanID: intent.PlanID, Reason: fencing.CanaryLoadFailed}
	intent.Inputs.Template = s.StoreInput(raw)
	if key != nil {
		signer := fencing.Signer{Key: key}
		signer.Trust(intent)
		signer.SignAgain(&intent)
	}
	s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
}

func TestSignature_ForgedInputsAreIgnored(t *testing.T) {
	effort.SkipIfShort(t)
	planted := bytes.Repeat([]byte("k"), 32)
	plant := func(immutable bool) func(*Scenario) {
		return func(s *Scenario) {
			secret := s.KeySecret()
			deleteKey(s)
			secret.ResourceVersion = ""
			secret.Immutable = &immutable
			secret.Data["hmac.key"] = planted
			secret.Data["previous.key"] = planted
			s.CreateSecret(secret)
			forgeInputs(s, planted)
		}
	}
	for name, forge := range map[string]func(*Scenario){
		"old signature": func(s *Scenario) { forgeInputs(s, nil) },
		"no signature": func(s *Scenario) {
			forgeInputs(s, nil)
			intent := s.Intent()
			intent.HMAC = ""
			s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
		},
		"planted key":           plant(false),
		"planted immutable key": plant(true),
	} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", strict=", strict), func(t *testing.T) {
				RunScenario(t, func(t *testing.T, s *Scenario) {
					s.Spec.Recovery.Strict = strict
					s.StartSites()
					s.Restart(func() { forge(s) })
					s.Restart()
					s.ExpectHistory("a1 b1")
					s.ExpectCondition(v1alpha1.ConditionValidated, "True")
					s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
					if events := s.Warnings(status.ReasonInputsNotStored); len(events) != 1 || !strings.Contains(events[0], "ignoring the stored versions") {
						t.Errorf("events = %q, want one about the forgery", events)
					}
					if s.Pod.Serves("forged") || strings.Contains(fmt.Sprint(s.KeySecret().Data), fmt.Sprint(planted)) {
						t.Error("the forged template or the planted key is in use")
					}
				})
			})
		}
	}
}

// This shows that only the signature stops the forgery of the other tests.
func TestSignature_KeyHolderCanForgeInputs(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Restart(func() { forgeInputs(s, s.SigningKey()) })
		s.ExpectServed("forged")
	})
}

func TestSignature_BlockedLeadersSignNoForgery(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.BreakTemplate()
		s.Restart(func() { forgeInputs(s, nil) })
		s.RotateKey()
		Pass(3 * time.Minute)
		s.Restart()
		s.ExpectHistory("a1 b1")
		s.ExpectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "ignoring the stored versions")
	})
}

func TestSignature_OnlyAuthenticCanaryExemptsPodFromAgreement(t *testing.T) {
	effort.SkipIfShort(t)
	for _, authentic := range []bool{true, false} {
		runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
			earlier := s.Intent()
			s.SetSite("shop/shop", "new")
			Pass(2 * Throttle)
			s.Leader.End()

			// The pod runs a newer plan than the intent names.
			intent := s.Intent()
			signer := fencing.Signer{Key: bytes.Repeat([]byte("k"), 32)}
			if authentic {
				signer.Key = s.SigningKey()
			}
			signer.Record(&intent, fencing.IntentUpdate{
				PlanID: earlier.PlanID, Checksum: earlier.Checksum, Canary: &fencing.CanaryRecord{PlanID: intent.PlanID, PodUID: podUID(s.Scenario, "p1")},
			})
			s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
			if loaded := s.recoverPod().Loaded(); (len(loaded) > 0) != authentic {
				t.Errorf("authentic = %t, but the new pod loaded %q; rehearsal: %+v", authentic, loaded, s.Report().Rehearsal)
			}
		})
	}
}

func podUID(s *Scenario, name string) string {
	s.T.Helper()
	pod, err := s.Core.CoreV1().Pods(Namespace).Get(s.T.Context(), name, metav1.GetOptions{})
	s.Must(err)
	return string(pod.UID)
}

func expectKeyReplaced(s *Scenario, old []byte) {
	s.T.Helper()
	secret := s.KeySecret()
	if bytes.Equal(old, s.SigningKey()) || secret.Data["previous.key"] != nil || len(secret.Annotations) > 0 {
		s.T.Errorf("the old key is still stored, or the annotation remains: %v", secret.Annotations)
	}
	if _, err := s.Intent().Authenticate(fencing.Keys{Current: s.SigningKey()}); err != nil {
		s.T.Errorf("the new key does not authenticate the intent: %v", err)
	}
}

func TestSigningKey_ReplacementKeepsProvenTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	for name, replace := range map[string]func(*Scenario){"rotated": (*Scenario).RotateKey, "deleted": deleteKey} {
		t.Run(name, func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.StartSites()
				s.BreakTemplate()
				old := s.SigningKey()
				replace(s)
				Pass(2 * time.Minute)
				expectKeyReplaced(s, old)
				s.Restart(func() { s.SetEndpoint("10.0.0.2") })
				s.ExpectServed("10.0.0.2")
			})
		})
	}
}

func TestSigningKey_ReplacementWhileBlockedKeepsFleetRecoverable(t *testing.T) {
	effort.SkipIfShort(t)
	for name, replace := range map[string]func(*Scenario){"rotated": (*Scenario).RotateKey, "deleted": deleteKey} {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				s.CrashLeader()
				s.expectRecovered(s.recoverPod())
				old := s.SigningKey()
				replace(s.Scenario)
				Pass(2 * time.Minute)
				expectKeyReplaced(s.Scenario, old)
				s.Leader.End()
				s.expectRecovered(s.recoverPod())
			})
		})
	}
}

func TestSigningKey_RotationSurvivesLeaderChangeAtEveryStep(t *testing.T) {
	effort.SkipIfShort(t)
	for name, isLost := range map[string]func(fakeapi.Call) bool{
		"both keys are stored": func(c fakeapi.Call) bool { return c.Name == RetainedName && c.Verb == "update" },
		"the intent is signed": func(fakeapi.Call) bool { return false },
	} {
		t.Run(name, func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.StartSites()
				s.BreakTemplate()
				old := s.SigningKey()
				leader := s.Leader.Name
				s.FailRequests(context.DeadlineExceeded, func(c fakeapi.Call) bool { return c.Client == leader && isLost(c) })
				s.RotateKey()
				Pass(time.Minute)
				if !bytes.Equal(old, s.KeySecret().Data["previous.key"]) {
					t.Fatal("the rotation is not in progress")
				}
				s.Restart(func() { s.SetEndpoint("10.0.0.2") })
				s.ExpectServed("10.0.0.2")
				Pass(time.Minute)
				expectKeyReplaced(s, old)
			})
		})
	}
}

func TestSigningKey_RotationEndsForgeryWithStolenKey(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		forgeInputs(s, s.SigningKey())
		s.RotateKey()
		Pass(2 * time.Minute)
		s.Restart()
		s.ExpectHistory("a1 b1")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestSigningKey_InstalledSecretIsFilledAndOutlivesTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.CreateSecret(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: inputstore.KeySecretName}})
		installed := s.KeySecret().UID
		s.StartSites()
		key := s.SigningKey()
		s.Restart(func() {
			s.Must(s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Delete(t.Context(), TemplateName, metav1.DeleteOptions{}))
		})
		if secret := s.KeySecret(); secret.UID != installed || len(secret.OwnerReferences) > 0 || len(key) != 32 || !bytes.Equal(key, s.SigningKey()) {
			t.Errorf("the Secret or its key was replaced: %+v", secret.ObjectMeta)
		}
	})
}

func TestHTTPResource_ColdLeaderKeepsContentOfPreviousURL(t *testing.T) {
	effort.SkipIfShort(t)
	for _, critical := range []bool{false, true} {
		RunScenario(t, func(t *testing.T, s *Scenario) {
			s.UseDocuments(critical, "a1", "b1")
			s.Restart()
			s.Web.Serve("/a", "")
			for token := range 2 {
				a := s.Spec.HTTPResources["a"]
				a.URL = fmt.Sprint("http://host/a?token=", token)
				s.Spec.HTTPResources["a"] = a
				s.Restart()
				s.ExpectHistory("a1 b1")
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				s.ExpectEarlierRevisions("httpResource a (InputUnavailable)")
			}
			s.Publish("a", "a2")
			s.ExpectHistory("a1 b1", "a2 b1")
		})
	}
}

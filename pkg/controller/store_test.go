package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestStore_HangingSecretsDelayOnlyOneChange(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Resource == "secrets" {
				<-ctx.Done()
			}
			return ctx.Err()
		}})
		defer s.server.Hooks(fakeapi.Hooks{})
		s.setEndpoint("10.0.2.1")
		pass(2100 * time.Millisecond)
		s.expectServed("10.0.2.1")
		for i := range 30 {
			address := fmt.Sprint("10.0.1.", i)
			s.setEndpoint(address)
			pass(100 * time.Millisecond)
			s.expectServed(address)
			pass(7 * time.Second)
		}
		if s.intent().Inputs.Template == "" {
			t.Error("the reference to the template was dropped")
		}
	})
}

// forgeInputs stores a template that prints "forged", and records that the real template failed its
// canary. It signs with key, or keeps the old signature if key is nil.
func (s *scenario) forgeInputs(key []byte) {
	s.t.Helper()
	intent := s.intent()
	spec := s.spec.DeepCopy()
	spec.HAProxyConfig.Template = configHead + "# forged\n" + siteTags + siteBackends
	spec, _ = inputstore.RenderSpec(spec)
	raw, err := json.Marshal(spec)
	s.must(err)
	_, newest := inputstore.RenderSpec(&s.spec)
	intent.Canary = &fencing.CanaryRecord{Template: newest, PlanID: intent.PlanID, Reason: fencing.CanaryLoadFailed}
	intent.Inputs.Template = s.storeInput(raw)
	if key != nil {
		signer := fencing.Signer{Key: key}
		signer.Trust(intent)
		signer.SignAgain(&intent)
	}
	s.update(convert.WithIntent(s.lease(retainedName), intent))
}

func (s *scenario) createSecret(secret *corev1.Secret) {
	s.t.Helper()
	_, err := s.core.CoreV1().Secrets(namespace).Create(s.t.Context(), secret, metav1.CreateOptions{})
	s.must(err)
}

func (s *scenario) signingKey() []byte { return s.keySecret().Data["hmac.key"] }

func TestSignature_ForgedInputsAreIgnored(t *testing.T) {
	effort.SkipIfShort(t)
	planted := bytes.Repeat([]byte("k"), 32)
	plant := func(immutable bool) func(*scenario) {
		return func(s *scenario) {
			secret := s.keySecret()
			s.deleteKey()
			secret.ResourceVersion = ""
			secret.Immutable = &immutable
			secret.Data["hmac.key"] = planted
			secret.Data["previous.key"] = planted
			s.createSecret(secret)
			s.forgeInputs(planted)
		}
	}
	for name, forge := range map[string]func(*scenario){
		"old signature": func(s *scenario) { s.forgeInputs(nil) },
		"no signature": func(s *scenario) {
			s.forgeInputs(nil)
			intent := s.intent()
			intent.HMAC = ""
			s.update(convert.WithIntent(s.lease(retainedName), intent))
		},
		"planted key":           plant(false),
		"planted immutable key": plant(true),
	} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", strict=", strict), func(t *testing.T) {
				runScenario(t, func(t *testing.T, s *scenario) {
					s.spec.Recovery.Strict = strict
					s.startSites()
					s.restart(func() { forge(s) })
					s.restart()
					s.expectHistory("a1 b1")
					s.expectCondition(v1alpha1.ConditionValidated, "True")
					s.expectCondition(v1alpha1.ConditionInputsStored, "True")
					if events := s.warnings(status.ReasonInputsNotStored); len(events) != 1 || !strings.Contains(events[0], "ignoring the stored versions") {
						t.Errorf("events = %q, want one about the forgery", events)
					}
					if s.pod.serves("forged") || strings.Contains(fmt.Sprint(s.keySecret().Data), fmt.Sprint(planted)) {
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
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.restart(func() { s.forgeInputs(s.signingKey()) })
		s.expectServed("forged")
	})
}

func TestSignature_BlockedLeadersSignNoForgery(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.breakTemplate()
		s.restart(func() { s.forgeInputs(nil) })
		s.rotateKey()
		pass(3 * time.Minute)
		s.restart()
		s.expectHistory("a1 b1")
		s.expectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "ignoring the stored versions")
	})
}

func TestSignature_OnlyAuthenticCanaryExemptsPodFromAgreement(t *testing.T) {
	effort.SkipIfShort(t)
	for _, authentic := range []bool{true, false} {
		runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
			earlier := s.intent()
			s.setSite("shop/shop", "new")
			pass(2 * throttle)
			s.leader.end()

			// The pod runs a newer plan than the intent names.
			intent := s.intent()
			signer := fencing.Signer{Key: bytes.Repeat([]byte("k"), 32)}
			if authentic {
				signer.Key = s.signingKey()
			}
			signer.Record(&intent, fencing.IntentUpdate{
				PlanID: earlier.PlanID, Checksum: earlier.Checksum, Canary: &fencing.CanaryRecord{PlanID: intent.PlanID, PodUID: s.podUID("p1")},
			})
			s.update(convert.WithIntent(s.lease(retainedName), intent))
			if loaded := s.recoverPod().loaded(); (len(loaded) > 0) != authentic {
				t.Errorf("authentic = %t, but the new pod loaded %q; rehearsal: %+v", authentic, loaded, s.report().Rehearsal)
			}
		})
	}
}

func (s *scenario) podUID(name string) string {
	s.t.Helper()
	pod, err := s.core.CoreV1().Pods(namespace).Get(s.t.Context(), name, metav1.GetOptions{})
	s.must(err)
	return string(pod.UID)
}

var rotateCommand = regexp.MustCompile(`kubectl annotate secret (\S+) -n edge (\S+)=(\S+)`)

// rotateKey sends the request of the documented command.
func (s *scenario) rotateKey() {
	s.t.Helper()
	page, err := os.ReadFile("../../docs/tasks/keys.md")
	s.must(err)
	args := rotateCommand.FindSubmatch(page)
	if args == nil {
		s.t.Fatal("the page has no command that rotates the key")
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, args[2], args[3])
	_, err = s.core.CoreV1().Secrets(namespace).Patch(s.t.Context(), string(args[1]), types.MergePatchType, patch, metav1.PatchOptions{})
	s.must(err)
}

func (s *scenario) expectKeyReplaced(old []byte) {
	s.t.Helper()
	secret := s.keySecret()
	if bytes.Equal(old, s.signingKey()) || secret.Data["previous.key"] != nil || len(secret.Annotations) > 0 {
		s.t.Errorf("the old key is still stored, or the annotation remains: %v", secret.Annotations)
	}
	if _, err := s.intent().Authenticate(fencing.Keys{Current: s.signingKey()}); err != nil {
		s.t.Errorf("the new key does not authenticate the intent: %v", err)
	}
}

func TestSigningKey_ReplacementKeepsProvenTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	for name, replace := range map[string]func(*scenario){"rotated": (*scenario).rotateKey, "deleted": (*scenario).deleteKey} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.startSites()
				s.breakTemplate()
				old := s.signingKey()
				replace(s)
				pass(2 * time.Minute)
				s.expectKeyReplaced(old)
				s.restart(func() { s.setEndpoint("10.0.0.2") })
				s.expectServed("10.0.0.2")
			})
		})
	}
}

func TestSigningKey_ReplacementWhileBlockedKeepsFleetRecoverable(t *testing.T) {
	effort.SkipIfShort(t)
	for name, replace := range map[string]func(*scenario){"rotated": (*scenario).rotateKey, "deleted": (*scenario).deleteKey} {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				s.crashLeader()
				s.expectRecovered(s.recoverPod())
				old := s.signingKey()
				replace(s.scenario)
				pass(2 * time.Minute)
				s.expectKeyReplaced(old)
				s.leader.end()
				s.expectRecovered(s.recoverPod())
			})
		})
	}
}

func TestSigningKey_RotationSurvivesLeaderChangeAtEveryStep(t *testing.T) {
	effort.SkipIfShort(t)
	for name, isLost := range map[string]func(fakeapi.Call) bool{
		"both keys are stored": func(c fakeapi.Call) bool { return c.Name == retainedName && c.Verb == "update" },
		"the intent is signed": func(fakeapi.Call) bool { return false },
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.startSites()
				s.breakTemplate()
				old := s.signingKey()
				leader := s.leader.name
				s.failRequests(context.DeadlineExceeded, func(c fakeapi.Call) bool { return c.Client == leader && isLost(c) })
				s.rotateKey()
				pass(time.Minute)
				if !bytes.Equal(old, s.keySecret().Data["previous.key"]) {
					t.Fatal("the rotation is not in progress")
				}
				s.restart(func() { s.setEndpoint("10.0.0.2") })
				s.expectServed("10.0.0.2")
				pass(time.Minute)
				s.expectKeyReplaced(old)
			})
		})
	}
}

func TestSigningKey_RotationEndsForgeryWithStolenKey(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.forgeInputs(s.signingKey())
		s.rotateKey()
		pass(2 * time.Minute)
		s.restart()
		s.expectHistory("a1 b1")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestSigningKey_InstalledSecretIsFilledAndOutlivesTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.createSecret(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: inputstore.KeySecretName}})
		installed := s.keySecret().UID
		s.startSites()
		key := s.signingKey()
		s.restart(func() {
			s.must(s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Delete(t.Context(), tplName, metav1.DeleteOptions{}))
		})
		if secret := s.keySecret(); secret.UID != installed || len(secret.OwnerReferences) > 0 || len(key) != 32 || !bytes.Equal(key, s.signingKey()) {
			t.Errorf("the Secret or its key was replaced: %+v", secret.ObjectMeta)
		}
	})
}

func TestHTTPResource_ColdLeaderKeepsContentOfPreviousURL(t *testing.T) {
	effort.SkipIfShort(t)
	for _, critical := range []bool{false, true} {
		runScenario(t, func(t *testing.T, s *scenario) {
			s.useDocuments(critical, "a1", "b1")
			s.restart()
			s.web.serve("/a", "")
			for token := range 2 {
				a := s.spec.HTTPResources["a"]
				a.URL = fmt.Sprint("http://host/a?token=", token)
				s.spec.HTTPResources["a"] = a
				s.restart()
				s.expectHistory("a1 b1")
				s.expectCondition(v1alpha1.ConditionValidated, "True")
				s.expectEarlierRevisions("httpResource a (InputUnavailable)")
			}
			s.publish("a", "a2")
			s.expectHistory("a1 b1", "a2 b1")
		})
	}
}

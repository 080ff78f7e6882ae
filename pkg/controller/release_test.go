package controller

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// upgradeCode is like upgrade, for a release that has the library digest of v1. It stands in for other Go code by
// setting a field that the digest does not cover.
func (s *scenario) upgradeCode(release string) {
	s.leader.end()
	s.useRelease(release, "")
	expand := s.library.Expand
	s.library.Expand = func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
		expanded, err := expand(spec, namespace)
		if err == nil {
			expanded.Ingress.RequestRules = "# only marks the outcomes as extended"
		}
		return expanded, err
	}
	s.launch()
}

// rollBack deploys a change, and pins the checkpoint before it.
func (s *tenants) rollBack() {
	pass(time.Minute)
	before := s.firstCheckpoint()
	s.addSites("undone")
	pass(time.Minute)
	s.setPin(before)
	pass(time.Minute)
}

// expectRejectedOnceBusy checks that the harmful release v2 waits for traffic on the new s.pod, and is then rejected.
func (s *tenants) expectRejectedOnceBusy() {
	s.t.Helper()
	pass(30 * time.Second)
	s.expectCheckpointOnly(s.pod)

	s.pod.setBusy(true)
	pass(time.Minute)
	s.expectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "release v2 was rejected", "previous release")
}

func TestRelease_SameLibraryWithOtherOutputHasCanary(t *testing.T) {
	runUpgrade(t, func(t *testing.T, s *tenants) {
		digest := s.template().Status.Library.Digest
		s.upgradeCode("v2")
		pass(2 * trialTime)

		s.expectCanaries(1, s.pod)
		s.expectCondition(v1alpha1.ConditionReady, "True")
		if got := s.template().Status.Library.Digest; got != digest {
			t.Errorf("the library's digest is %s, want %s", got, digest)
		}
	})
}

func TestRelease_SameOutputHasNoCanaryWhileEditIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for name, edit := range map[string]func(*tenants){
		"by the check":  func(s *tenants) { s.spec.Ingress.RequestRules = "  faulty\n# end" },
		"by the gate":   func(s *tenants) { s.spec.Ingress.Class = "typo" },
		"by the canary": func(s *tenants) { s.spec.Ingress.RequestRules = lockoutLine + "# end" },
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				s.enableTLS("shop")
				s.keepUp("shop", "blog")
				edit(s)
				s.apply()
				pass(time.Minute)
				s.replaceProxy()

				for i, release := range []string{"v2", "v1", "v2"} {
					s.upgrade(release, "")
					site := fmt.Sprint("site", i)
					s.addSites(site)
					s.expectUp(promptly, site)
					s.expectCondition(v1alpha1.ConditionValidated, "False")
				}
				s.expectCanaries(0, s.pod)
			})
		})
	}
}

func TestRelease_SameOutputHasNoCanaryWhileObjectIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for held, edit := range map[string]func(*tenants){
		"shop/web": func(s *tenants) { s.exceedFewRoutes("holdfast") },
		"shop/tls": func(s *tenants) { s.setCertificate("shop/tls", false) },
	} {
		t.Run(held, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				s.setSettings(fewRoutes)
				s.enableTLS("shop")
				s.restart()
				edit(s)
				pass(time.Minute)
				s.replaceProxy()

				s.upgrade("v2", "")
				s.expectCondition(v1alpha1.ConditionReady, "True")
				pass(2 * time.Minute)
				s.expectOnlyHeld(held)
				s.expectCanaries(0, s.pod)
			})
		})
	}
}

func TestRelease_ReturnDoesNotWaitAndReinstallationIsTested(t *testing.T) {
	effort.SkipIfShort(t)
	for name, meanwhile := range map[string]func(*tenants){
		"directly":              func(*tenants) {},
		"after another release": func(s *tenants) { s.upgrade("v4", lockoutLine+harmlessLine) },
		"after a rollback":      (*tenants).rollBack,
		"after an edit": func(s *tenants) {
			s.spec.Ingress.TLS.HSTS = "max-age=1"
			s.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(t *testing.T, s *tenants) {
				s.pod.setBusy(false)
				s.upgrade("v2", lockoutLine)
				pass(time.Minute)
				meanwhile(s)
				s.expectServed(lockoutLine)

				s.replaceProxy()
				pass(time.Second)
				s.upgrade("v1", "")
				s.setPin("")
				pass(5 * time.Second)
				if s.pod.serves(lockoutLine) {
					t.Fatal("the return waits")
				}

				s.leader.end()
				s.replaceProxy()
				s.useRelease("v2", lockoutLine)
				s.launch()
				s.expectRejectedOnceBusy()
			})
		})
	}
}

// Release v2 loses a protection, without which most requests are forwarded.
func TestRelease_ReturnRestoresProtectionWithoutOverride(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *tenants) {
		s.pod.setBusy(false)
		s.upgrade("protected", lockoutLine)
		pass(time.Minute)
		s.upgrade("v2", "")

		s.pod.setBusy(true)
		s.upgrade("protected", lockoutLine)
		s.expectServed(lockoutLine)
		s.expectCondition(v1alpha1.ConditionReady, "True")
	})
}

func TestRelease_IsTestedWhenRollbackEnds(t *testing.T) {
	effort.SkipIfShort(t)
	for name, rollBack := range map[string]func(*tenants){
		"new release": (*tenants).rollBack,
		"release that the fleet has returned from": func(s *tenants) {
			s.pod.setBusy(false)
			s.upgrade("v2", lockoutLine)
			pass(time.Minute)
			s.upgrade("v1", "")
			s.rollBack()
		},
		"rollback that records no release": func(s *tenants) {
			s.rollBack()
			intent := s.intent()
			intent.FormerReleases = nil
			s.update(convert.WithIntent(s.lease(retainedName), intent))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				rollBack(s)
				s.upgrade("v2", lockoutLine)
				s.leader.end()
				s.replaceProxy()
				s.setPin("")
				s.launch()
				s.expectRejectedOnceBusy()

				s.restart()
				s.expectCondition(v1alpha1.ConditionStalled, "True CanaryFailed", "release v2")
				s.upgrade("v1", "")
				s.expectUp(trialTime, "undone")
			})
		})
	}
}

func TestRelease_EditAfterRollbackDoesNotWait(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(_ *testing.T, s *tenants) {
		s.rollBack()
		s.restart()
		s.replaceProxy()
		s.spec.Ingress.TLS.HSTS = "max-age=1"
		s.apply()
		s.setPin("")
		s.expectUp(5*time.Second, "undone")
	})
}

func TestRelease_WaitIgnoresClocksOfNodes(t *testing.T) {
	effort.SkipIfShort(t)
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(skew.String(), func(t *testing.T) {
			runUpgrade(t, func(_ *testing.T, s *tenants) {
				s.replaceProxy()
				s.setReadySince(time.Now().Add(skew))
				s.upgrade("v2", harmlessLine)
				pass(45 * time.Second)
				s.expectCanaries(0, s.pod)

				pass(30 * time.Second)
				s.expectServed(harmlessLine)
			})
		})
	}
}

// addFieldOfLaterRelease adds an unknown field to the template, and to the stored revision that is in use.
func (s *scenario) addFieldOfLaterRelease() {
	s.t.Helper()
	s.forceSpec(merged(s.storedSpec(), jsonObject{"exclude": "internal"}))

	intent := s.intent()
	secret, err := s.core.CoreV1().Secrets(namespace).Get(s.t.Context(), inputSecretName(intent, intent.Inputs.Template), metav1.GetOptions{})
	s.must(err)
	content, err := convert.InputContent(secret, intent.Inputs.Template, 1<<20)
	s.must(err)
	intent.Inputs.Template = s.storeInput(bytes.Replace(content, []byte("{"), []byte(`{"exclude":"internal",`), 1))

	signer := fencing.Signer{Key: s.signingKey()}
	signer.Trust(intent)
	signer.SignAgain(&intent)
	s.update(convert.WithIntent(s.lease(retainedName), intent))
}

func inputSecretName(intent fencing.Intent, reference string) string {
	return fmt.Sprintf("holdfast-inputs-%.20x", sha256.Sum256([]byte(intent.UID+"/"+reference)))
}

// storeInput creates the Secret for a part of the stored inputs.
func (s *scenario) storeInput(raw []byte) (reference string) {
	s.t.Helper()
	var content bytes.Buffer
	w := gzip.NewWriter(&content)
	_, err := w.Write(raw)
	s.must(err)
	s.must(w.Close())

	reference = fmt.Sprintf("%x", sha256.Sum256(raw))
	s.createSecret(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: inputSecretName(s.intent(), reference)},
		Data:       map[string][]byte{"content.gz": content.Bytes()},
	})
	return reference
}

func TestRelease_RevisionWithUnknownFieldIsNotRendered(t *testing.T) {
	for name, runFleet := range map[string]func(*testing.T, func(*testing.T, *tenants)){"custom template": runTenants, "library": runUpgrade} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, func(t *testing.T, s *tenants) {
				s.restart()
				withoutField := s.storedSpec()
				s.leader.end()
				s.addFieldOfLaterRelease()
				s.startLeader()
				s.addSites("internal")
				fresh := s.addProxy()
				pass(time.Minute)

				s.expectDown(0, "internal")
				s.expectCheckpointOnly(fresh)
				s.expectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", "spec.exclude", "remove it")
				if text := fmt.Sprint(s.template().Status, s.report()); strings.Contains(text, "previous release") || strings.Contains(text, "earlier revision") {
					t.Errorf("misleading status: %s", text)
				}

				s.forceSpec(withoutField)
				s.expectUp(2*trialTime, "internal")
			})
		})
	}
}

func TestRelease_IsNamedAsCauseAfterRollback(t *testing.T) {
	effort.SkipIfShort(t)
	runUpgrade(t, func(t *testing.T, s *tenants) {
		s.rollBack()
		s.upgrade("v2", harmlessLine)
		s.setPin("")
		pass(2 * trialTime)

		if causes := s.intent().History[0].Change.Causes; !slices.Contains(causes, fencing.ChangeCause{Kind: fencing.KindRelease, Name: "v2"}) {
			t.Errorf("the causes %v lack the release", causes)
		}
	})
}

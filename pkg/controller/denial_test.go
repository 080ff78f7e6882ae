package controller

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const inputSecretPrefix = "holdfast-inputs-"

// failOverWithoutSecrets replaces the leader, and forbids requests for the Secrets whose names start with prefix. An
// empty prefix also forbids lists. See kubernetes #121635.
func (s *scenario) failOverWithoutSecrets(prefix string) (allow func()) {
	s.leader.end()
	s.failRequests(apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("no permission")), func(c fakeapi.Call) bool {
		return c.Resource == "secrets" && strings.HasPrefix(c.Name, prefix)
	})
	s.launch()
	return func() { s.server.Hooks(fakeapi.Hooks{}) }
}

func TestForbiddenSecrets_ProvenTemplateIsRestoredLater(t *testing.T) {
	for _, prefix := range effort.Sample([]string{"", inputstore.KeySecretName, inputSecretPrefix}) {
		for _, denied := range effort.Sample([]time.Duration{5 * time.Second, 90 * time.Second}) {
			t.Run(fmt.Sprintf("%s* for %s", prefix, denied), func(t *testing.T) {
				runScenario(t, func(_ *testing.T, s *scenario) {
					s.startSites()
					s.setSite("a/site", "faulty")
					s.breakTemplate()
					allow := s.failOverWithoutSecrets(prefix)
					s.setSite("c/site", "c1")
					pass(denied)
					allow()
					pass(3 * time.Second)
					s.expectHistory("a1 b1", "a1 b1 c1")
					s.restart(func() { s.setSite("c/site", "c2") })
					s.expectTags("a1 b1 c2")
					s.expectCondition(v1alpha1.ConditionInputsStored, "True")
				})
			})
		}
	}
}

func TestForbiddenSecrets_RejectedTemplateGetsOneCanary(t *testing.T) {
	effort.SkipIfShort(t)
	for _, rejectedBefore := range []bool{true, false} {
		t.Run(fmt.Sprint("rejectedBefore=", rejectedBefore), func(t *testing.T) {
			runCanaryScenario(t, func(_ *testing.T, s *scenario) {
				s.startSites()
				s.spec.HAProxyConfig.Template = harmfulConfig
				if rejectedBefore {
					s.restart()
				}
				allow := s.failOverWithoutSecrets(inputstore.KeySecretName)
				pass(time.Minute)
				s.expectCanaries(1, s.pod)
				allow()
				s.setSite("c/site", "c1")
				pass(5 * time.Second)
				s.expectTags("a1 b1 c1")
				s.expectCanaries(1, s.pod)
				s.expectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
			})
		})
	}
}

func TestForbiddenSecrets_ValidTemplateProceedsAfterGrace(t *testing.T) {
	effort.SkipIfShort(t)
	for _, prefix := range []string{inputstore.KeySecretName, inputSecretPrefix} {
		t.Run(prefix, func(t *testing.T) {
			runScenario(t, func(_ *testing.T, s *scenario) {
				s.startSites()
				allow := s.failOverWithoutSecrets(prefix)
				s.setSite("a/site", "a2")
				pass(25 * time.Second)
				s.expectHistory("a1 b1")
				s.expectCondition(v1alpha1.ConditionValidated, "False InputUnavailable", "forbidden")
				pass(10 * time.Second)
				s.expectTags("a2 b1")

				// The stored revision a1 is outdated now, and must not return.
				s.setSite("a/site", "faulty")
				allow()
				pass(time.Minute)
				s.expectTags("a2 b1")
				s.expectCondition(v1alpha1.ConditionInputsStored, "True")
			})
		})
	}
}

func TestForbiddenSecrets_RollbackDoesNotWait(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.startSites()
		earlier := s.firstCheckpoint()
		s.setSite("a/site", "a2")
		pass(2 * throttle)
		s.failOverWithoutSecrets(inputstore.KeySecretName)
		pass(time.Second)
		s.setPin(earlier)
		pass(5 * time.Second)
		s.expectTags("a1 b1")
	})
}

package controller_test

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
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const inputSecretPrefix = "holdfast-inputs-"

// failOverWithoutSecrets replaces the leader, and forbids requests for the Secrets whose names start with prefix. An
// empty prefix also forbids lists. See kubernetes #121635.
func failOverWithoutSecrets(s *Scenario, prefix string) (allow func()) {
	s.Leader.End()
	s.FailRequests(apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("no permission")), func(c fakeapi.Call) bool {
		return c.Resource == "secrets" && strings.HasPrefix(c.Name, prefix)
	})
	s.Launch()
	return func() { s.Server.Hooks(fakeapi.Hooks{}) }
}

func TestForbiddenSecrets_ProvenTemplateIsRestoredLater(t *testing.T) {
	for _, prefix := range effort.Sample([]string{"", inputstore.KeySecretName, inputSecretPrefix}) {
		for _, denied := range effort.Sample([]time.Duration{5 * time.Second, 90 * time.Second}) {
			t.Run(fmt.Sprintf("%s* for %s", prefix, denied), func(t *testing.T) {
				RunScenario(t, func(_ *testing.T, s *Scenario) {
					s.StartSites()
					s.SetSite("a/site", "faulty")
					s.BreakTemplate()
					allow := failOverWithoutSecrets(s, prefix)
					s.SetSite("c/site", "c1")
					Pass(denied)
					allow()
					Pass(3 * time.Second)
					s.ExpectHistory("a1 b1", "a1 b1 c1")
					s.Restart(func() { s.SetSite("c/site", "c2") })
					s.ExpectTags("a1 b1 c2")
					s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
				})
			})
		}
	}
}

func TestForbiddenSecrets_RejectedTemplateGetsOneCanary(t *testing.T) {
	effort.SkipIfShort(t)
	for _, rejectedBefore := range []bool{true, false} {
		t.Run(fmt.Sprint("rejectedBefore=", rejectedBefore), func(t *testing.T) {
			runCanaryScenario(t, func(_ *testing.T, s *Scenario) {
				s.StartSites()
				s.Spec.HAProxyConfig.Template = harmfulConfig
				if rejectedBefore {
					s.Restart()
				}
				allow := failOverWithoutSecrets(s, inputstore.KeySecretName)
				Pass(time.Minute)
				s.ExpectCanaries(1, s.Pod)
				allow()
				s.SetSite("c/site", "c1")
				Pass(5 * time.Second)
				s.ExpectTags("a1 b1 c1")
				s.ExpectCanaries(1, s.Pod)
				s.ExpectCondition(v1alpha1.ConditionReady, "False CanaryFailed")
			})
		})
	}
}

func TestForbiddenSecrets_ValidTemplateProceedsAfterGrace(t *testing.T) {
	effort.SkipIfShort(t)
	for _, prefix := range []string{inputstore.KeySecretName, inputSecretPrefix} {
		t.Run(prefix, func(t *testing.T) {
			RunScenario(t, func(_ *testing.T, s *Scenario) {
				s.StartSites()
				allow := failOverWithoutSecrets(s, prefix)
				s.SetSite("a/site", "a2")
				Pass(25 * time.Second)
				s.ExpectHistory("a1 b1")
				s.ExpectCondition(v1alpha1.ConditionValidated, "False InputUnavailable", "forbidden")
				Pass(10 * time.Second)
				s.ExpectTags("a2 b1")

				// The stored revision a1 is outdated now, and must not return.
				s.SetSite("a/site", "faulty")
				allow()
				Pass(time.Minute)
				s.ExpectTags("a2 b1")
				s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
			})
		})
	}
}

func TestForbiddenSecrets_RollbackDoesNotWait(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.StartSites()
		earlier := s.FirstCheckpoint()
		s.SetSite("a/site", "a2")
		Pass(2 * Throttle)
		failOverWithoutSecrets(s, inputstore.KeySecretName)
		Pass(time.Second)
		s.SetPin(earlier)
		Pass(5 * time.Second)
		s.ExpectTags("a1 b1")
	})
}

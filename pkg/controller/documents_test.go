package controller_test

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestHTTPResource_ContentIsValidatedBeforeDeployment(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(true, "a1", "b1")
		s.Restart()
		s.Publish("a", "faulty")
		s.ExpectHistory("a1 b1")
		s.ExpectHeld("httpResource a")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.Publish("b", "b2")
		s.Restart()
		s.ExpectHistory("a1 b1", "a1 b2")
		s.ExpectHeld("httpResource a")
		s.Publish("a", "a3 again")
		s.ExpectHistory("a1 b1", "a1 b2", "a3 again b2")
		s.ExpectHeld()
		s.ExpectCondition(v1alpha1.ConditionHTTPResources, "True")
	})
}

func TestHTTPResource_ValidOneOfSeveralChangesIsUsed(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		// A broken template in strict mode makes both changes reach the same render.
		s.Spec.Recovery.Strict = true
		s.UseDocuments(true, "a1", "b1")
		s.Restart()
		good := s.Spec.HAProxyConfig.Template
		s.SetConfig(`{{ fail "broken" }}`)
		s.Publish("a", "faulty")
		s.Publish("b", "b2")
		s.ExpectHistory("a1 b1")
		s.ExpectHeld()
		s.SetConfig(good)
		Pass(time.Second)
		s.ExpectHistory("a1 b1", "a1 b2")
		s.ExpectHeld("httpResource a")
	})
}

func TestHTTPResource_CriticalIsNeverOmitted(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(true, "", "b1")
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, `False InputUnavailable critical httpResource "a" (http://host): never fetched: connection refused`)
		s.Publish("a", "faulty")
		s.ExpectCondition(v1alpha1.ConditionValidated, "False CheckFailed")
		s.ExpectHistory()
		s.Publish("a", "a1 again")
		s.Publish("a", "")
		s.ExpectHistory("a1 again b1")
		s.ExpectCondition(v1alpha1.ConditionHTTPResources,
			`False HTTPResourcesNotCurrent httpResource "a" (http://host): fetch failed: connection refused; using the previously fetched content`)
	})
}

func TestHTTPResource_NonCriticalBlocksNothing(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(false, "", "b1")
		s.Restart()
		s.ExpectHistory(" b1")
		s.ExpectCondition(v1alpha1.ConditionHTTPResources, `False HTTPResourcesNotCurrent httpResource "a" (http://host): fetch failed: connection refused; using empty content`)
		s.Publish("a", "faulty")
		s.ExpectHistory(" b1")
		s.ExpectHeld("httpResource a")
		s.Publish("a", "a1 again")
		s.ExpectHistory(" b1", "a1 again b1")
		s.ExpectHeld()
	})
}

func TestHTTPResource_OversizedIsReportedAsTooLarge(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(true, "0123456789", "b1")
		a := s.Spec.HTTPResources["a"]
		a.MaxBytes = new(int64(4))
		s.Spec.HTTPResources["a"] = a
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated,
			`False TooLarge critical httpResource "a" (http://host): never fetched: the document is too large: at least 5 bytes, the limit is 4`)
	})
}

func TestHTTPResource_ColdLeaderUsesRetainedBody(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(true, "a1", "b1")
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		s.Restart(func() { s.Web.Serve("/a", "") })
		s.SetEndpoint("10.0.0.2")
		s.SetSite("new/site", "route")
		Pass(time.Second)
		s.ExpectTags("a1 b1 route")
		s.ExpectServed("10.0.0.2")
		s.ExpectEarlierRevisions("httpResource a (InputUnavailable)")
		s.Publish("a", "a1")
		s.ExpectEarlierRevisions()
	})
}

func TestHTTPResource_BodyIsNotStoredIfForbidden(t *testing.T) {
	effort.SkipIfShort(t)
	for name, forbid := range map[string]func(*v1alpha1.HAProxyTemplateConfigSpec){
		"strict": func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Recovery.Strict = true },
		"retain false": func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			a := spec.HTTPResources["a"]
			a.Retain = new(false)
			spec.HTTPResources["a"] = a
		},
	} {
		t.Run(name, func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.UseDocuments(true, "private-1", "b1")
				s.Restart()
				if !s.Stores("private-1") {
					t.Error("the body is not stored by default")
				}
				forbid(&s.Spec)
				s.Apply()
				Pass(time.Second)
				s.Publish("a", "private-2")
				s.Publish("a", "faulty private-3")
				if s.Stores("private") {
					t.Error("a body is stored")
				}
				s.Restart(func() { s.Web.Serve("/a", "") })
				s.ExpectCondition(v1alpha1.ConditionValidated, "False InputUnavailable")
			})
		})
	}
}

func TestHTTPResource_CRDRejectsCredentialsInURL(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		for url, rejected := range map[string]bool{"https://u:p@host/": true, "http://token@host": true, "https://host/list@v1": false} {
			template := &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: TemplateName}, Spec: Version(1)}
			template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: url}}
			_, err := in.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Create(t.Context(), template, metav1.CreateOptions{})
			if apierrors.IsInvalid(err) != rejected {
				t.Errorf("creating a template with %s: got %v, want rejected=%t", url, err, rejected)
			}
		}
	})
}

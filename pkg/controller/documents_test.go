package controller

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// useDocuments makes the template print the HTTP resources a and b, and sets their bodies.
func (s *scenario) useDocuments(critical bool, a, b string) {
	s.spec.HAProxyConfig.Template = configHead + `  log-tag '{{ http "a" }} {{ http "b" }}'` + "\n" + siteTags + siteBackends
	s.spec.HTTPResources = map[string]v1alpha1.HTTPResource{}
	for name, body := range map[string]string{"a": a, "b": b} {
		s.web.serve("/"+name, body)
		s.spec.HTTPResources[name] = v1alpha1.HTTPResource{
			URL: "http://host/" + name + "?token=secret", Critical: critical, Interval: &metav1.Duration{Duration: 10 * time.Second},
		}
	}
}

// publish changes the body of an HTTP resource and waits until it has been fetched.
func (s *scenario) publish(name, body string) {
	s.web.serve("/"+name, body)
	pass(refetchTime)
}

func TestHTTPResource_ContentIsValidatedBeforeDeployment(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(true, "a1", "b1")
		s.restart()
		s.publish("a", "faulty")
		s.expectHistory("a1 b1")
		s.expectHeld("httpResource a")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.publish("b", "b2")
		s.restart()
		s.expectHistory("a1 b1", "a1 b2")
		s.expectHeld("httpResource a")
		s.publish("a", "a3 again")
		s.expectHistory("a1 b1", "a1 b2", "a3 again b2")
		s.expectHeld()
		s.expectCondition(v1alpha1.ConditionHTTPResources, "True")
	})
}

func TestHTTPResource_ValidOneOfSeveralChangesIsUsed(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		// A broken template in strict mode makes both changes reach the same render.
		s.spec.Recovery.Strict = true
		s.useDocuments(true, "a1", "b1")
		s.restart()
		good := s.spec.HAProxyConfig.Template
		s.setConfig(`{{ fail "broken" }}`)
		s.publish("a", "faulty")
		s.publish("b", "b2")
		s.expectHistory("a1 b1")
		s.expectHeld()
		s.setConfig(good)
		pass(time.Second)
		s.expectHistory("a1 b1", "a1 b2")
		s.expectHeld("httpResource a")
	})
}

func TestHTTPResource_CriticalIsNeverOmitted(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(true, "", "b1")
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, `False InputUnavailable critical httpResource "a" (http://host): never fetched: connection refused`)
		s.publish("a", "faulty")
		s.expectCondition(v1alpha1.ConditionValidated, "False CheckFailed")
		s.expectHistory()
		s.publish("a", "a1 again")
		s.publish("a", "")
		s.expectHistory("a1 again b1")
		s.expectCondition(v1alpha1.ConditionHTTPResources,
			`False HTTPResourcesNotCurrent httpResource "a" (http://host): fetch failed: connection refused; using the previously fetched content`)
	})
}

func TestHTTPResource_NonCriticalBlocksNothing(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(false, "", "b1")
		s.restart()
		s.expectHistory(" b1")
		s.expectCondition(v1alpha1.ConditionHTTPResources, `False HTTPResourcesNotCurrent httpResource "a" (http://host): fetch failed: connection refused; using empty content`)
		s.publish("a", "faulty")
		s.expectHistory(" b1")
		s.expectHeld("httpResource a")
		s.publish("a", "a1 again")
		s.expectHistory(" b1", "a1 again b1")
		s.expectHeld()
	})
}

func TestHTTPResource_OversizedIsReportedAsTooLarge(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(true, "0123456789", "b1")
		a := s.spec.HTTPResources["a"]
		a.MaxBytes = new(int64(4))
		s.spec.HTTPResources["a"] = a
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated,
			`False TooLarge critical httpResource "a" (http://host): never fetched: the document is too large: at least 5 bytes, the limit is 4`)
	})
}

func TestHTTPResource_ColdLeaderUsesRetainedBody(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(true, "a1", "b1")
		s.setEndpoint("10.0.0.1")
		s.restart()
		s.restart(func() { s.web.serve("/a", "") })
		s.setEndpoint("10.0.0.2")
		s.setSite("new/site", "route")
		pass(time.Second)
		s.expectTags("a1 b1 route")
		s.expectServed("10.0.0.2")
		s.expectEarlierRevisions("httpResource a (InputUnavailable)")
		s.publish("a", "a1")
		s.expectEarlierRevisions()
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
			runScenario(t, func(t *testing.T, s *scenario) {
				s.useDocuments(true, "private-1", "b1")
				s.restart()
				if !s.stores("private-1") {
					t.Error("the body is not stored by default")
				}
				forbid(&s.spec)
				s.apply()
				pass(time.Second)
				s.publish("a", "private-2")
				s.publish("a", "faulty private-3")
				if s.stores("private") {
					t.Error("a body is stored")
				}
				s.restart(func() { s.web.serve("/a", "") })
				s.expectCondition(v1alpha1.ConditionValidated, "False InputUnavailable")
			})
		})
	}
}

func TestHTTPResource_CRDRejectsCredentialsInURL(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		for url, rejected := range map[string]bool{"https://u:p@host/": true, "http://token@host": true, "https://host/list@v1": false} {
			template := &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: tplName}, Spec: version(1)}
			template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: url}}
			_, err := in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Create(t.Context(), template, metav1.CreateOptions{})
			if apierrors.IsInvalid(err) != rejected {
				t.Errorf("creating a template with %s: got %v, want rejected=%t", url, err, rejected)
			}
		}
	})
}

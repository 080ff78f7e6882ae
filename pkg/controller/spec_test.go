package controller_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/client-go/dynamic"

	"github.com/holdfast-project/holdfast/internal/cli/manifests/templateschema"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func untypedTemplates(in *Installation) dynamic.ResourceInterface {
	client := dynamic.NewForConfigOrDie(in.Server.Config(fakeapi.Admin))
	return client.Resource(v1alpha1.SchemeGroupVersion.WithResource(TemplateResource)).Namespace(Namespace)
}

// updateSpec returns the CRD's refusal, if any.
func updateSpec(in *Installation, spec JSONObject) error {
	template := (&unstructured.Unstructured{Object: in.Server.Objects(TemplateResource)[0]}).DeepCopy()
	template.Object["spec"] = spec
	_, err := untypedTemplates(in).Update(in.T.Context(), template, metav1.UpdateOptions{})
	return err
}

// crashAll kills the leader and restarts the recovery controller.
func (s *recoveryScenario) crashAll() {
	s.CrashLeader()
	s.recovery.End()
	s.recovery = s.Start(RecoveryName, recoveryOnly)
}

// expectRecoveryAfterRestarts starts a pod with a new recovery controller alone, and then one with a new controller alone.
func (s *recoveryScenario) expectRecoveryAfterRestarts() {
	s.T.Helper()
	Pass(15 * time.Second)
	s.crashAll()
	spec := s.Template().Spec
	electionIsOff := cmp.Equal(spec.Controller.LeaderElection.Enabled, new(false))
	if !spec.Recovery.Strict && !electionIsOff {
		s.ExpectNewPodStarts()
	}
	s.recovery.End()
	s.StartLeader()
	s.ExpectNewPodStarts()
}

// useTemplateFor stores a template that may have the value's field.
func useTemplateFor(s *Scenario, v specValue) {
	if v.isIngressSetting() {
		s.UseIngressLibrary("{}", "[]")
	}
	s.Apply()
}

// admittedValues returns the values that the CRD admits as an edit, without those that have the same effect.
func admittedValues(t *testing.T, values []specValue) (admitted []specValue) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		useTemplateFor(s, values[0])
		base := s.StoredSpec()
		seen := map[string]bool{fmt.Sprint(base): true}
		isCovered := map[string]bool{}
		for _, v := range values {
			spec := merged(base, v.patch())
			err := updateSpec(s.Installation, spec)
			isCovered[v.path] = isCovered[v.path] || err == nil
			problems := Decode[v1alpha1.HAProxyTemplateConfig](t, JSONObject{"spec": spec}).Spec.Problems
			hasWrongType := err != nil && strings.Contains(err.Error(), "must be of type") && !cmp.Equal(v.value, []any{nil})
			isUnusableDuration := err != nil && durationBounds(v.field) != nil
			isUnknown := strings.Contains(fmt.Sprint(v.value), unknownField)
			if mustHold := hasWrongType || isUnusableDuration || isUnknown; mustHold && len(problems) == 0 && !v.field.XPreserveUnknownFields {
				t.Errorf("%s is not held if it bypasses the CRD, which says: %v", v, err)
			}
			if local := templateschema.Validate(t.Context(), spec, base); (local != nil) != (err != nil || isUnknown) {
				t.Errorf("%s: the plugin says %v, but the API server says %v", v, local, err)
			}
			if err != nil {
				continue
			}
			if problems := s.Template().Spec.Problems; len(problems) > 0 {
				t.Errorf("the CRD admits %s, but it cannot be decoded: %q", v, problems)
			}
			if effect := fmt.Sprint(s.StoredSpec()); !seen[effect] {
				seen[effect] = true
				admitted = append(admitted, v)
			}
			s.ForceSpec(base)
		}
		for path, covered := range isCovered {
			if !covered && !strings.HasPrefix(path, "spec.podSelector") {
				t.Errorf("the CRD refuses every value of %s; add a valid one to samples", path)
			}
		}
	})
	return admitted
}

func TestSpec_EveryValueIsRefusedHeldOrUsable(t *testing.T) {
	effort.SkipIfShort(t)
	all := valuesBelow("spec", specSchema())
	settings := slices.DeleteFunc(slices.Clone(all), func(v specValue) bool { return !v.isIngressSetting() })
	others := slices.DeleteFunc(all, specValue.isIngressSetting)

	// The controllers' own settings take effect without being rendered, so each value gets its own restart.
	isUnrendered := regexp.MustCompile(`^spec\.(controller|dataplane|podSelector|recovery)`).MatchString
	var groups [][]specValue
	for _, v := range slices.Concat(admittedValues(t, others), admittedValues(t, settings)) {
		last := len(groups) - 1
		if last >= 0 && groups[last][0].path == v.path && !isUnrendered(v.path) {
			groups[last] = append(groups[last], v)
		} else {
			groups = append(groups, []specValue{v})
		}
	}
	for _, group := range groups {
		t.Run(group[0].path, func(t *testing.T) { expectHeldOrUsable(t, group) })
	}
}

func expectHeldOrUsable(t *testing.T, values []specValue) {
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &recoveryScenario{Scenario: base, recovery: base.Start(RecoveryName, recoveryOnly)}
		useTemplateFor(s.Scenario, values[0])
		s.Restart()
		valid := s.StoredSpec()
		for _, v := range values {
			s.Must(updateSpec(s.Installation, merged(valid, v.patch())))
			Pass(15 * time.Second)
			t.Logf("%s: %.250q", v, s.Condition(v1alpha1.ConditionValidated))
			if report := s.Report(); !report.Rendering.IsTrue() {
				t.Errorf("%s blocks rendering: %+v", v, report.Rendering)
			}
		}
		s.expectRecoveryAfterRestarts()
	})
}

func TestSpec_NewPodStartsAtAllBounds(t *testing.T) {
	effort.SkipIfShort(t)
	fields := specSchema().Properties
	for _, sides := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}} {
		t.Run(fmt.Sprint(sides), func(t *testing.T) {
			runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
				bounds := JSONObject{"controller": atBound(fields["controller"], sides[0]), "dataplane": atBound(fields["dataplane"], sides[1])}
				s.Must(updateSpec(s.Installation, merged(s.StoredSpec(), bounds)))
				s.expectRecoveryAfterRestarts()
			})
		})
	}
}

func TestSpec_PodSelectorOnlyReturnsToItsDefault(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		spec := merged(s.StoredSpec(), JSONObject{"podSelector": JSONObject{"matchLabels": JSONObject{"app": "porxy"}}})
		if err := updateSpec(s.Installation, spec); err == nil || !strings.Contains(err.Error(), "remove podSelector") {
			t.Errorf("changing the selector returned %v, want a refusal with a remedy", err)
		}
		delete(spec, "podSelector")
		s.Must(updateSpec(s.Installation, spec))
		s.crashAll()
		pod := s.AddPod()
		label := []byte(`{"metadata": {"labels": {"app.kubernetes.io/name": "holdfast-proxy"}}}`)
		for _, name := range []string{"p1", "p2"} {
			_, err := s.Core.CoreV1().Pods(Namespace).Patch(t.Context(), name, types.MergePatchType, label, metav1.PatchOptions{})
			s.Must(err)
		}
		Pass(time.Minute)
		if len(pod.Loaded()) != 1 {
			t.Error("a new pod with the default label did not start")
		}
	})
}

// Kubernetes 1.30 evaluates the rules in this way, without ratcheting, when the status is written.
func TestSpec_RulesAcceptUnchangedValues(t *testing.T) {
	// Every CRD that had these fields also validated them, so they are not expected to hold an invalid stored value.
	alwaysValidated := regexp.MustCompile(`^spec\.(ingress\.|rollout\.probes|httpResources\.key\.url)`)
	schema := specSchema()
	rules := cel.NewValidator(schema, false, celconfig.PerCallLimit)
	for _, v := range valuesBelow("spec", schema) {
		hasRightType := fmt.Sprintf("%T", v.value) == fmt.Sprintf("%T", sampleOf(v.path, v.field))
		hasNullItem := cmp.Equal(v.value, []any{nil})
		if !hasRightType || hasNullItem || alwaysValidated.MatchString(v.path) {
			continue
		}
		if errs, _ := rules.Validate(t.Context(), nil, schema, v.within, v.within, celconfig.RuntimeCELCostBudget); len(errs) > 0 {
			t.Errorf("a stored %s blocks status writes: %v", v, errs)
		}
	}
}

// Decoding drops the bad field, which leaves the spec that is already deployed. The template must still be reported as invalid.
func TestSpec_StoredBadIngressSettingIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.Restart()
		valid := s.StoredSpec()
		for _, field := range []string{"hts", "includeUnlistedHosts"} {
			s.ForceSpec(merged(valid, JSONObject{"ingress": JSONObject{"tls": JSONObject{field: "yes"}}}))
			s.CrashLeader()
			s.StartLeader()
			s.ExpectNewPodStarts()
			Pass(15 * time.Second)
			s.ExpectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", "spec.ingress.tls."+field)
		}
	})
}

func TestSpec_StoredBadValueIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for field, text := range map[string]string{
		"earlierCheckpointsMaxAge": `controller: {configPublishing: {earlierCheckpointsMaxAge: 7d}}`,
		"leaseDuration":            `controller: {leaderElection: {leaseDuration: 10s}}`,
		"retryPeriod":              `controller: {leaderElection: {retryPeriod: 1d}}`,
		"spec.dataplane":           `dataplane: {deploymentTimeout: 1ms, driftPreventionInterval: -1s, minDeploymentInterval: 1h}`,
		"list.interval":            `httpResources: {list: {url: "http://host/list", interval: 1d}}`,
		"rolout":                   `rolout: {maxRemovedPercent: 0}`,
	} {
		t.Run(field, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				earlier := s.FirstCheckpoint()
				var patch JSONObject
				s.Must(yaml.Unmarshal([]byte(text), &patch))
				s.ForceSpec(merged(s.StoredSpec(), patch))
				s.expectRecoveryAfterRestarts()
				s.SetSite("a/a", "two")
				Pass(20 * time.Second)
				s.ExpectTags("two")
				s.ExpectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", field)

				s.crashAll()
				pin := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, v1alpha1.AnnotationPin, earlier)
				_, err := untypedTemplates(s.Installation).Patch(t.Context(), TemplateName, types.MergePatchType, pin, metav1.PatchOptions{})
				s.Must(err)
				Pass(time.Minute)
				s.ExpectTags("one")

				s.Restart(func() { s.Apply(); s.SetPin("") })
				s.ExpectTags("two")
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

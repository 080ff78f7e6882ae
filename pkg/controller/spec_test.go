package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const templateResource = "haproxytemplateconfigs"

func (in *installation) untypedTemplates() dynamic.ResourceInterface {
	client := dynamic.NewForConfigOrDie(in.server.Config(fakeapi.Admin))
	return client.Resource(v1alpha1.SchemeGroupVersion.WithResource(templateResource)).Namespace(namespace)
}

func (in *installation) storedSpec() jsonObject {
	return in.server.Objects(templateResource)[0]["spec"].(jsonObject)
}

// updateSpec returns the CRD's refusal, if any.
func (in *installation) updateSpec(spec jsonObject) error {
	template := (&unstructured.Unstructured{Object: in.server.Objects(templateResource)[0]}).DeepCopy()
	template.Object["spec"] = spec
	_, err := in.untypedTemplates().Update(in.t.Context(), template, metav1.UpdateOptions{})
	return err
}

// forceSpec bypasses the CRD.
func (in *installation) forceSpec(spec jsonObject) {
	in.t.Helper()
	in.must(in.server.StoreSpec(in.server.Objects(templateResource)[0], spec))
}

// crashAll kills the leader and restarts the recovery controller.
func (s *recoveryScenario) crashAll() {
	s.crashLeader()
	s.recovery.end()
	s.recovery = s.start(recoveryName, recoveryOnly)
}

// startLeader starts a controller, and leaves the template as it is.
func (s *scenario) startLeader() {
	s.started++
	s.leader = s.start(fmt.Sprint("c", s.started))
}

// expectNewPodStarts allows for the longest leaseDuration and retryPeriod.
func (s *scenario) expectNewPodStarts() {
	s.t.Helper()
	pod := s.addPod()
	polling.Pace{Delay: time.Second, Synctest: true}.Eventually(s.t, "starting a new pod", 12*time.Minute, func() error {
		if len(pod.loaded()) == 0 {
			return fmt.Errorf("it loaded nothing; Ready: %q", s.condition(v1alpha1.ConditionReady))
		}
		return nil
	})
}

// expectRecoveryAfterRestarts starts a pod with a new recovery controller alone, and then one with a new controller alone.
func (s *recoveryScenario) expectRecoveryAfterRestarts() {
	s.t.Helper()
	pass(15 * time.Second)
	s.crashAll()
	spec := s.template().Spec
	electionIsOff := cmp.Equal(spec.Controller.LeaderElection.Enabled, new(false))
	if !spec.Recovery.Strict && !electionIsOff {
		s.expectNewPodStarts()
	}
	s.recovery.end()
	s.startLeader()
	s.expectNewPodStarts()
}

// useTemplateFor stores a template that may have the value's field.
func (s *scenario) useTemplateFor(v specValue) {
	if v.isIngressSetting() {
		s.useIngressLibrary("{}", "[]")
	}
	s.apply()
}

// admittedValues returns the values that the CRD admits as an edit, without those that have the same effect.
func admittedValues(t *testing.T, values []specValue) (admitted []specValue) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useTemplateFor(values[0])
		base := s.storedSpec()
		seen := map[string]bool{fmt.Sprint(base): true}
		isCovered := map[string]bool{}
		for _, v := range values {
			spec := merged(base, v.patch())
			err := s.updateSpec(spec)
			isCovered[v.path] = isCovered[v.path] || err == nil
			problems := decode[v1alpha1.HAProxyTemplateConfig](t, jsonObject{"spec": spec}).Spec.Problems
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
			if problems := s.template().Spec.Problems; len(problems) > 0 {
				t.Errorf("the CRD admits %s, but it cannot be decoded: %q", v, problems)
			}
			if effect := fmt.Sprint(s.storedSpec()); !seen[effect] {
				seen[effect] = true
				admitted = append(admitted, v)
			}
			s.forceSpec(base)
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
	for i := 0; i < len(groups); i += effort.Choose(1, 100) {
		t.Run(groups[i][0].path, func(t *testing.T) { expectHeldOrUsable(t, groups[i]) })
	}
}

func expectHeldOrUsable(t *testing.T, values []specValue) {
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &recoveryScenario{scenario: base, recovery: base.start(recoveryName, recoveryOnly)}
		s.useTemplateFor(values[0])
		s.restart()
		valid := s.storedSpec()
		for _, v := range values {
			s.must(s.updateSpec(merged(valid, v.patch())))
			pass(15 * time.Second)
			t.Logf("%s: %.250q", v, s.condition(v1alpha1.ConditionValidated))
			if report := s.report(); !report.Rendering.IsTrue() {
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
				bounds := jsonObject{"controller": atBound(fields["controller"], sides[0]), "dataplane": atBound(fields["dataplane"], sides[1])}
				s.must(s.updateSpec(merged(s.storedSpec(), bounds)))
				s.expectRecoveryAfterRestarts()
			})
		})
	}
}

func TestSpec_PodSelectorOnlyReturnsToItsDefault(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		spec := merged(s.storedSpec(), jsonObject{"podSelector": jsonObject{"matchLabels": jsonObject{"app": "porxy"}}})
		if err := s.updateSpec(spec); err == nil || !strings.Contains(err.Error(), "remove podSelector") {
			t.Errorf("changing the selector returned %v, want a refusal with a remedy", err)
		}
		delete(spec, "podSelector")
		s.must(s.updateSpec(spec))
		s.crashAll()
		pod := s.addPod()
		label := []byte(`{"metadata": {"labels": {"app.kubernetes.io/name": "holdfast-proxy"}}}`)
		for _, name := range []string{"p1", "p2"} {
			_, err := s.core.CoreV1().Pods(namespace).Patch(t.Context(), name, types.MergePatchType, label, metav1.PatchOptions{})
			s.must(err)
		}
		pass(time.Minute)
		if len(pod.loaded()) != 1 {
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
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.restart()
		valid := s.storedSpec()
		for _, field := range []string{"hts", "includeUnlistedHosts"} {
			s.forceSpec(merged(valid, jsonObject{"ingress": jsonObject{"tls": jsonObject{field: "yes"}}}))
			s.crashLeader()
			s.startLeader()
			s.expectNewPodStarts()
			pass(15 * time.Second)
			s.expectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", "spec.ingress.tls."+field)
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
				earlier := s.firstCheckpoint()
				var patch jsonObject
				s.must(yaml.Unmarshal([]byte(text), &patch))
				s.forceSpec(merged(s.storedSpec(), patch))
				s.expectRecoveryAfterRestarts()
				s.setSite("a/a", "two")
				pass(20 * time.Second)
				s.expectTags("two")
				s.expectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", field)

				s.crashAll()
				pin := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, v1alpha1.AnnotationPin, earlier)
				_, err := s.untypedTemplates().Patch(t.Context(), tplName, types.MergePatchType, pin, metav1.PatchOptions{})
				s.must(err)
				pass(time.Minute)
				s.expectTags("one")

				s.restart(func() { s.apply(); s.setPin("") })
				s.expectTags("two")
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

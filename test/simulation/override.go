package simulation

import (
	"errors"
	"regexp"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// overrideCommand matches the end of the kubectl command with which a refusal can be overridden.
var overrideCommand = regexp.MustCompile(regexp.QuoteMeta(v1alpha1.AnnotationOverride) + `=([0-9a-f,-]+)`)

// override is one use of the override annotation.
type override struct {
	// value is the annotation.
	value string
	// template was the newest one at the time, and serial numbers the use among the input changes.
	template inputs
	serial   int
	// spentAt is the position in leaseHistory.intents of the first output that needed the override, or
	// 0. The override does not cover what later outputs serve.
	spentAt int
}

// validatedMessage returns the message of the Validated condition, or "".
func (s *schedule) validatedMessage() string {
	template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(s.t.Context(), templateName, metav1.GetOptions{})
	s.must(err)
	if validated := meta.FindStatusCondition(template.Status.Conditions, v1alpha1.ConditionValidated); validated != nil {
		return validated.Message
	}
	return ""
}

// offeredOverride returns the value that the Validated condition offers for the annotation, or "".
func (s *schedule) offeredOverride() string { return overrideIn(s.validatedMessage()) }

func overrideIn(refusal string) string {
	if found := overrideCommand.FindStringSubmatch(refusal); found != nil {
		return found[1]
	}
	return ""
}

func (s *schedule) ifOverrideOffered() []string {
	if s.offeredOverride() == "" {
		return nil
	}
	return []string{""}
}

// override runs the command that the Validated condition prints, as an operator would.
func (s *schedule) override(string) error {
	refusal := s.validatedMessage()
	value := overrideIn(refusal)
	if value == "" {
		return errors.New("the Validated condition offers no override")
	}
	s.note("    the override is now %s, for: %s", value, refusal)
	s.overrides = append(s.overrides, &override{value: value, template: s.inputs, serial: s.serial})
	s.updateTemplate(func(t *v1alpha1.HAProxyTemplateConfig) {
		metav1.SetMetaDataAnnotation(&t.ObjectMeta, v1alpha1.AnnotationOverride, value)
	})
	return nil
}

// runOverride waits for a refusal, overrides it, and waits until the newest template is deployed.
func (s *schedule) runOverride() bool {
	offered := s.converge(func() string {
		if s.offeredOverride() == "" {
			return "the Validated condition offers no override"
		}
		return ""
	})
	if !offered {
		return false
	}
	s.must(s.override(""))
	return s.converge(func() string {
		if o := s.output(s.leases.intent().PlanID); o == nil || o.template != s.inputs {
			return "the overridden template is not deployed"
		}
		return s.deploymentProblem()
	})
}

// testOverriddenTemplate overrides the refusal of a template by the removal check or by the canary.
func (s *schedule) testOverriddenTemplate() bool {
	s.must(errors.Join(s.setRoute("n0/t0", routeV1), s.setRoute("n1/t0", routeV1)))
	if !s.repair() || s.strict {
		return len(s.currentViolations()) == 0
	}
	s.note("an overridden template")
	s.must(s.setInputState([]string{inputsWrongClass, inputsHarmful}[s.livenessRNG.IntN(2)]))
	return s.rest() && s.runOverride()
}

// testSpentOverride overrides the loss of a route that needs a deleted Secret, and leaves the annotation in place. It
// must not permit the same loss again, even under a new leader.
func (s *schedule) testSpentOverride() bool {
	s.must(errors.Join(s.renew(renewalValid), s.setRoute("n0/t0", routeKeyed)))
	s.note("the same refusal after an override")
	return s.repair() && s.runRenewal(deleted, false) && s.runOverride() &&
		s.runRenewal(renewalValid, false) && s.runRenewal(deleted, s.livenessRNG.IntN(2) == 0)
}

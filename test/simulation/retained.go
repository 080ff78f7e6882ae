package simulation

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checkRetained waits until the intent is recoverable or the Retained condition is no longer True.
// It must be called without faults. It returns false if any invariant was violated.
//
// The rule does not hold at every instant: a checkpoint is stored some time after its receipt, and
// the condition is only updated by the next verification.
func (s *schedule) checkRetained() bool {
	if s.retainedProblem() != "" && !s.settle(livenessLimit, func() bool { return s.retainedProblem() == "" }) {
		s.violate(invariantRetained, "%s after faults stopped, %s", livenessLimit, s.retainedProblem())
	}
	return len(s.currentViolations()) == 0
}

func (s *schedule) retainedProblem() string {
	intent := s.leases.intent()
	if !intent.HasPlan() || s.isRecoverable(intent) {
		return ""
	}
	// A term that has not noticed a restore believes that its own output is still the intent.
	if slices.ContainsFunc(s.leases.intents, func(r recordedIntent) bool { return r.restored && r.intent.Claim == intent.Claim }) {
		return ""
	}
	// ADR-0033 allows an intent without a checkpoint in two cases: the term that rendered the
	// output has ended, or strict mode blocks its publication. In all other cases the pods, which
	// have no faults now, acknowledge an output that they can load, so it must be stored.
	if s.leases.author != "" && !s.isUnloadable(intent.PlanID) && (!s.strict || !s.mayBeBlocked()) {
		return fmt.Sprintf("%s has recorded plan %s, which no checkpoint can restore", s.leases.author, intent.PlanID)
	}
	template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(s.t.Context(), templateName, metav1.GetOptions{})
	s.must(err)
	if meta.IsStatusConditionTrue(template.Status.Conditions, v1alpha1.ConditionRetained) {
		return fmt.Sprintf("Retained is True, but no checkpoint can restore the intended plan %s", intent.PlanID)
	}
	return ""
}

// isRecoverable reports whether a checkpoint can restore the intended output.
func (w *world) isRecoverable(intent fencing.Intent) bool {
	return w.isStored(intent.Checksum)
}

// canRebuild reports whether the intent has a signed and intact delta with an intact parent, and no listed checkpoint.
func (w *world) canRebuild(intent fencing.Intent) bool {
	isListed := slices.ContainsFunc(w.pointers.pointers, func(p checkpoint.Pointer) bool { return p.Checksum == intent.Checksum })
	origin := intent.Origin
	return !isListed && origin.HMAC != "" && w.stored.has(origin.Delta) && w.isStored(origin.Parent.Checksum)
}

// isStored reports whether an intact, promoted checkpoint has the checksum.
func (w *world) isStored(checksum string) bool {
	return slices.ContainsFunc(w.pointers.pointers, func(p checkpoint.Pointer) bool { return p.Checksum == checksum && w.pointers.isIntact(p) })
}

// strictAndDamaged reports whether strict mode must refuse recovery because a promoted checkpoint
// is damaged. A leader repairs only the newest and the intended checkpoint.
func (s *schedule) strictAndDamaged() bool { return s.strict && s.ifAllIntact() == nil }

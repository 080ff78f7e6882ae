package server

import (
	"fmt"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
)

// newConflict returns a conflict without the pod's state, which addPodState fills in later.
func newConflict(reason api.Reason, format string, args ...any) *api.Conflict {
	return &api.Conflict{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// templateRef identifies a template. name is empty if it is unknown.
type templateRef struct{ uid, name string }

// checkTemplate rejects a request for a different template. A pod that does not know its template
// yet adopts the one from the first accepted apply.
//
// A template with the same name and another UID was recreated. It may read the pod's state and
// announce epochs, and the pod becomes its own when one of its applies is committed.
func checkTemplate(requested, actual templateRef) *api.Conflict {
	sameName := actual.name != "" && requested.name == actual.name
	switch {
	case requested.uid == "":
		return newConflict(api.ReasonWrongTemplate, "request has no template UID")
	case actual.uid == "", requested.uid == actual.uid, sameName:
		return nil
	}
	return newConflict(api.ReasonWrongTemplate, "this pod belongs to template %q (%s), but the request is for %q (%s)",
		actual.name, actual.uid, requested.name, requested.uid)
}

// checkEpoch rejects epochs of earlier terms, and epochs so high that they would lock out every
// later leader. A pod that has not seen any epoch accepts every value, because it cannot tell a
// corrupt counter from a long history.
func checkEpoch(j *journal, epoch uint64, term string) *api.Conflict {
	floor := j.Fence.LeaderEpoch
	switch {
	case epoch < floor:
		return newConflict(api.ReasonStaleEpoch, "epoch %d is below the floor %d", epoch, floor)
	case epoch == floor && floor > 0 && term != j.FenceTerm:
		return newConflict(api.ReasonStaleEpoch, "epoch %d was announced by another term", epoch)
	case floor > 0 && epoch-floor > api.MaxEpochJump:
		return newConflict(api.ReasonEpochJump, "epoch %d is more than %d above the floor %d", epoch, api.MaxEpochJump, floor)
	}
	return nil
}

// checkFence checks that the sender of the manifest is still allowed to change this pod. Tokens order the applies
// by epoch and then by render. The token must not be older than j.Fence, and may be repeated only for the same plan.
func checkFence(j *journal, m *api.Manifest, term string) *api.Conflict {
	if c := checkEpoch(j, m.Token.LeaderEpoch, term); c != nil {
		return c
	}
	if m.Token.Before(j.Fence) {
		return newConflict(api.ReasonStaleEpoch, "token %d/%d is older than %d/%d",
			m.Token.LeaderEpoch, m.Token.RenderSeq, j.Fence.LeaderEpoch, j.Fence.RenderSeq)
	}
	if m.Token == j.Fence && j.FencePlan.ID != "" && j.FencePlan != planOf(m) {
		return newConflict(api.ReasonTokenReused, "token %d/%d was already used for plan %s",
			m.Token.LeaderEpoch, m.Token.RenderSeq, j.FencePlan.ID)
	}
	return nil
}

func planOf(m *api.Manifest) filestore.PlanRef {
	return filestore.PlanRef{ID: m.PlanID, Proof: m.PlanProof}
}

// checkBaseline makes every apply a compare-and-swap on the pod's phase, plan and token.
func checkBaseline(m *api.Manifest, phase api.Phase, applied filestore.PlanRef, token api.Token) *api.Conflict {
	expected := filestore.PlanRef{ID: m.ExpectedPrevPlanID, Proof: m.ExpectedPrevPlanProof}
	switch {
	case m.ExpectedPhase != "" && m.ExpectedPhase != phase:
		return newConflict(api.ReasonPhaseMismatch, "pod phase is %s, but the request expects %s", phase, m.ExpectedPhase)
	case expected != applied && applied.ID == "":
		return newConflict(api.ReasonUnknownBaseline, "request expects plan %s, but the pod has no known plan", expected.ID)
	case expected != applied:
		return newConflict(api.ReasonPrevMismatch, "request expects plan %q, but the applied plan is %s", expected.ID, applied.ID)
	case m.ExpectedPrevToken != token:
		return newConflict(api.ReasonPrevMismatch, "request expects token %d/%d, but the applied token is %d/%d",
			m.ExpectedPrevToken.LeaderEpoch, m.ExpectedPrevToken.RenderSeq, token.LeaderEpoch, token.RenderSeq)
	}
	return nil
}

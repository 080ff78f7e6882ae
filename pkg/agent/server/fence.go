package server

import (
	"fmt"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// refuse is a conflict that is decided but not yet filled with where the pod is.
func refuse(reason api.Reason, format string, args ...any) *api.Conflict {
	return &api.Conflict{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// checkTemplate refuses what was meant for another template. A pod that does not know
// its template yet takes the first that is named with an accepted apply.
func checkTemplate(meant, actual string) *api.Conflict {
	switch {
	case meant == "":
		return refuse(api.ReasonWrongTemplate, "the request names no template")
	case actual != "" && meant != actual:
		return refuse(api.ReasonWrongTemplate, "this pod belongs to template %s, the request is for %s", actual, meant)
	}
	return nil
}

// checkEpoch guards against terms that are over and against counters that
// jumped out of reach of every later leader. A pod that has heard of no term yet
// cannot tell a jump from a long history.
func checkEpoch(j *journal, epoch uint64, term string) *api.Conflict {
	floor := j.Fence.LeaderEpoch
	switch {
	case epoch < floor:
		return refuse(api.ReasonStaleEpoch, "epoch %d is below the floor %d", epoch, floor)
	case epoch == floor && floor > 0 && term != j.FenceTerm:
		return refuse(api.ReasonStaleEpoch, "epoch %d was announced by another term", epoch)
	case floor > 0 && epoch-floor > api.MaxEpochJump:
		return refuse(api.ReasonEpochJump, "epoch %d lies more than %d above %d", epoch, api.MaxEpochJump, floor)
	}
	return nil
}

// checkFence decides whether the manifest's sender may still act here.
func checkFence(j *journal, m *api.Manifest, term string) *api.Conflict {
	if c := checkEpoch(j, m.Token.LeaderEpoch, term); c != nil {
		return c
	}
	if m.Token.Before(j.Fence) {
		return refuse(api.ReasonStaleEpoch, "token %d/%d lies before %d/%d",
			m.Token.LeaderEpoch, m.Token.RenderSeq, j.Fence.LeaderEpoch, j.Fence.RenderSeq)
	}
	if m.Token == j.Fence && j.FencePlan.ID != "" && j.FencePlan != planOf(m) {
		return refuse(api.ReasonTokenReused, "token %d/%d already named plan %s",
			m.Token.LeaderEpoch, m.Token.RenderSeq, j.FencePlan.ID)
	}
	return nil
}

func planOf(m *api.Manifest) planRef { return planRef{ID: m.PlanID, Proof: m.PlanProof} }

// checkBaseline makes every apply a compare-and-swap with where the pod is.
func checkBaseline(m *api.Manifest, phase api.Phase, applied planRef, token api.Token) *api.Conflict {
	expected := planRef{ID: m.ExpectedPrevPlanID, Proof: m.ExpectedPrevPlanProof}
	switch {
	case m.ExpectedPhase != "" && m.ExpectedPhase != phase:
		return refuse(api.ReasonPhaseMismatch, "this pod is %s, expected is %s", phase, m.ExpectedPhase)
	case expected != applied && applied.ID == "":
		return refuse(api.ReasonUnknownBaseline, "plan %s is expected and this pod knows of none", expected.ID)
	case expected != applied:
		return refuse(api.ReasonPrevMismatch, "plan %q is expected, applied is %s", expected.ID, applied.ID)
	case m.ExpectedPrevToken != token:
		return refuse(api.ReasonPrevMismatch, "token %d/%d is expected, applied is %d/%d",
			m.ExpectedPrevToken.LeaderEpoch, m.ExpectedPrevToken.RenderSeq, token.LeaderEpoch, token.RenderSeq)
	}
	return nil
}

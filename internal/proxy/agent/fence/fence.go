// Package fence decides whether a request may change a proxy pod. The agent and the simulation's fake agent both call
// it. The package is pure.
package fence

import "github.com/holdfast-project/holdfast/internal/proxy/agent/api"

// Fence is the highest token that a pod has seen, including those of rejected applies and epoch announcements, with the
// plan and the term that came with it. The agent stores it in its journal.
type Fence struct {
	Token api.Token   `json:"fence"`
	Plan  api.PlanRef `json:"fence_plan"`
	Term  string      `json:"fence_term,omitempty"`
}

// Floor returns the lowest epoch that the pod accepts.
func (f Fence) Floor() uint64 { return f.Token.LeaderEpoch }

// Announce returns the fence after a term has announced its epoch. After a conflict, the fence is unchanged.
func (f Fence) Announce(epoch uint64, term string) (Fence, *api.Conflict) {
	if c := f.checkEpoch(epoch, term); c != nil || epoch == f.Floor() {
		return f, c
	}
	return Fence{Token: api.Token{LeaderEpoch: epoch}, Term: term}, nil
}

// Admit returns the fence after a term has sent a manifest. After a conflict, the fence is unchanged. Tokens order the
// applies by epoch and then by render. A token must not be older than the fence, and may be repeated only for the same plan.
func (f Fence) Admit(m *api.Manifest, term string) (Fence, *api.Conflict) {
	if c := f.checkEpoch(m.Token.LeaderEpoch, term); c != nil {
		return f, c
	}
	if m.Token.Before(f.Token) {
		return f, api.NewConflict(api.ReasonStaleEpoch, "token %d/%d is older than %d/%d",
			m.Token.LeaderEpoch, m.Token.RenderSeq, f.Token.LeaderEpoch, f.Token.RenderSeq)
	}
	if m.Token == f.Token && f.Plan.ID != "" && f.Plan != m.PlanRef() {
		return f, api.NewConflict(api.ReasonTokenReused, "token %d/%d was already used for plan %s",
			m.Token.LeaderEpoch, m.Token.RenderSeq, f.Plan.ID)
	}
	return Fence{Token: m.Token, Plan: m.PlanRef(), Term: term}, nil
}

// checkEpoch rejects epochs of earlier terms, and epochs so high that they would lock out every
// later leader. A pod that has not seen any epoch accepts every value, because it cannot tell a
// corrupt counter from a long history.
func (f Fence) checkEpoch(epoch uint64, term string) *api.Conflict {
	floor := f.Floor()
	switch {
	case epoch < floor:
		return api.NewConflict(api.ReasonStaleEpoch, "epoch %d is below the floor %d", epoch, floor)
	case epoch == floor && floor > 0 && term != f.Term:
		return api.NewConflict(api.ReasonStaleEpoch, "epoch %d was announced by another term", epoch)
	case floor > 0 && epoch-floor > api.MaxEpochJump:
		return api.NewConflict(api.ReasonEpochJump, "epoch %d is more than %d above the floor %d", epoch, api.MaxEpochJump, floor)
	}
	return nil
}

// Template identifies a template. Name is empty if it is unknown.
type Template struct{ UID, Name string }

// CheckTemplate rejects a request for a different template. A pod that does not know its template
// yet adopts the one from the first accepted apply.
//
// A template with the same name and another UID was recreated. It may read the pod's state and
// announce epochs, and the pod becomes its own when one of its applies is committed.
func CheckTemplate(requested, actual Template) *api.Conflict {
	sameName := actual.Name != "" && requested.Name == actual.Name
	switch {
	case requested.UID == "":
		return api.NewConflict(api.ReasonWrongTemplate, "request has no template UID")
	case actual.UID == "", requested.UID == actual.UID, sameName:
		return nil
	}
	return api.NewConflict(api.ReasonWrongTemplate, "this pod belongs to template %q (%s), but the request is for %q (%s)",
		actual.Name, actual.UID, requested.Name, requested.UID)
}

// CheckTakeover rejects a recovery of a pod that belongs to another template UID. Only a leader may take over such a pod.
func CheckTakeover(m *api.Manifest, requested, actual Template) *api.Conflict {
	isRecovery := m.ExpectedPhase == api.PhaseBootstrap
	if isRecovery && actual.UID != "" && actual.UID != requested.UID {
		return api.NewConflict(api.ReasonWrongTemplate, "this pod belongs to template %s, and a recovery cannot take it over", actual.UID)
	}
	return nil
}

// CheckBaseline makes every apply a compare-and-swap on the pod's phase, plan and token.
func CheckBaseline(m *api.Manifest, phase api.Phase, applied api.PlanRef, token api.Token) *api.Conflict {
	expected := api.PlanRef{ID: m.ExpectedPrevPlanID, Proof: m.ExpectedPrevPlanProof}
	switch {
	case m.ExpectedPhase != "" && m.ExpectedPhase != phase:
		return api.NewConflict(api.ReasonPhaseMismatch, "pod phase is %s, but the request expects %s", phase, m.ExpectedPhase)
	case expected != applied && applied.ID == "":
		return api.NewConflict(api.ReasonUnknownBaseline, "request expects plan %s, but the pod has no known plan", expected.ID)
	case expected != applied:
		return api.NewConflict(api.ReasonPrevMismatch, "request expects plan %q, but the applied plan is %s", expected.ID, applied.ID)
	case m.ExpectedPrevToken != token:
		return api.NewConflict(api.ReasonPrevMismatch, "request expects token %d/%d, but the applied token is %d/%d",
			m.ExpectedPrevToken.LeaderEpoch, m.ExpectedPrevToken.RenderSeq, token.LeaderEpoch, token.RenderSeq)
	}
	return nil
}

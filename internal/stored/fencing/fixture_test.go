package fencing

import (
	"errors"
	"testing"
)

// The template, process and claim of the term under test.
const (
	template = "t-uid"
	holder   = "pod-1_a"
	claim    = "claim-a"
)

func term() TermIdentity {
	return TermIdentity{
		TemplateUID: template, TemplateName: "web", Holder: holder,
		LeaseUID: "l-uid", Transitions: 4, Epoch: 7, FirstEpoch: 7, Claim: claim,
	}
}

// electionLease returns a leader-election Lease held by the term under test, with edits applied.
func electionLease(edits ...func(*ElectionLease)) ElectionLease {
	l := ElectionLease{
		Exists: true, UID: "l-uid", Holder: holder, Transitions: 4,
		Epoch: 7, EpochPresent: true,
	}
	for _, edit := range edits {
		edit(&l)
	}
	return l
}

// retainedLease returns a retained-state Lease owned by the template, with edits applied.
func retainedLease(intent Intent, edits ...func(*RetainedLease)) RetainedLease {
	r := RetainedLease{
		Exists: true, Owner: TemplateRef{Name: "web", UID: template}, Intent: ReadIntent(intent.Encode()),
	}
	for _, edit := range edits {
		edit(&r)
	}
	return r
}

func currentIntent(edits ...func(*Intent)) Intent {
	i := Intent{UID: template, Epoch: 7, Claim: claim, PlanID: "p1", Checksum: "s1", Holder: holder}
	for _, edit := range edits {
		edit(&i)
	}
	return i
}

func withLegacyIntent(text string) func(*ElectionLease) {
	return func(l *ElectionLease) { l.LegacyIntent = ReadIntent(text) }
}

func noEpoch(l *ElectionLease) {
	l.Epoch = 0
	l.EpochPresent = false
}

func wantError(t *testing.T, call string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) || (want == nil) != (got == nil) {
		t.Errorf("%s error = %v, want %v", call, got, want)
	}
}

// lostLeadership returns every way in which a term can lose the leader-election Lease.
func lostLeadership() map[string]func(*ElectionLease) {
	return map[string]func(*ElectionLease){
		"the lease was deleted":                func(l *ElectionLease) { *l = ElectionLease{} },
		"the lease was recreated":              func(l *ElectionLease) { l.UID = "other" },
		"another process holds the lease":      func(l *ElectionLease) { l.Holder = "pod-2_b" },
		"no process holds the lease":           func(l *ElectionLease) { l.Holder = "" },
		"the lease changed hands and returned": func(l *ElectionLease) { l.Transitions = 6 },
	}
}

// lostEpoch returns the cases of lostLeadership plus every way in which a term can lose its epoch.
func lostEpoch() map[string]func(*ElectionLease) {
	lost := lostLeadership()
	lost["the epoch was removed"] = noEpoch
	lost["the epoch is unreadable"] = func(l *ElectionLease) { l.EpochErr = ErrUnreadable }
	lost["a newer term raised the epoch"] = func(l *ElectionLease) { l.Epoch = 8 }
	lost["the epoch regressed"] = func(l *ElectionLease) { l.Epoch = 6 }
	return lost
}

// lostClaim returns every way in which a term can lose the retained-state Lease.
func lostClaim() map[string]func(*RetainedLease) {
	return map[string]func(*RetainedLease){
		"the retained-state lease was deleted":                 func(r *RetainedLease) { *r = RetainedLease{} },
		"the retained-state lease is being deleted":            func(r *RetainedLease) { r.Terminating = true },
		"the retained-state lease belongs to another template": func(r *RetainedLease) { r.Owner.UID = "other" },
		"the retained-state lease has no owner":                func(r *RetainedLease) { r.Owner = TemplateRef{} },
		"the intent was removed":                               func(r *RetainedLease) { r.Intent = ReadIntent("") },
		"the intent is unreadable":                             func(r *RetainedLease) { r.Intent = ReadIntent("x") },
		"another term claimed the retained-state lease":        func(r *RetainedLease) { r.Intent.Value.Claim = "claim-b" },
		"the intent belongs to another template":               func(r *RetainedLease) { r.Intent.Value.UID = "other" },
		"the intent has a higher epoch":                        func(r *RetainedLease) { r.Intent.Value.Epoch = 8 },
	}
}

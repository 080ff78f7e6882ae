package fencing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// TemplateRef is a Lease's reference to a template.
type TemplateRef struct {
	Name string
	UID  string
}

// ElectionLease is the observed state of the leader-election Lease.
type ElectionLease struct {
	Exists      bool
	UID         string
	Holder      string
	Transitions int32
	// Epoch is valid only if EpochPresent is true and EpochErr is nil.
	Epoch        uint64
	EpochPresent bool
	// EpochErr is set if the epoch annotation cannot be parsed. It wraps ErrUnreadable.
	EpochErr error
	// Template is the template of the last Holdfast term that claimed an epoch on this Lease.
	Template TemplateRef
	// LegacyIntent is the intent that a HAPTIC 0.5 or 0.6 leader left on this Lease.
	LegacyIntent StoredIntent
}

// RetainedLease is the observed state of the retained-state Lease.
type RetainedLease struct {
	Exists      bool
	Terminating bool
	// Owner is the template in the controller owner reference, or zero if there is none.
	Owner TemplateRef
	// Orphaned is true if the Lease has no controller owner reference and is not used for leader
	// election. Restoring from a backup can drop owner references.
	Orphaned bool
	Intent   StoredIntent
}

// TermIdentity identifies one period of leadership, as known to the leader process.
type TermIdentity struct {
	// TemplateUID and TemplateName identify the template that the term manages.
	TemplateUID  string
	TemplateName string
	// Holder is the identity of this process. It changes on every restart.
	Holder string
	// LeaseUID and Transitions come from the leader-election Lease at the time it was acquired. A
	// recreated Lease restarts its counters, so both are needed to identify a term.
	LeaseUID    string
	Transitions int32
	// Epoch and Claim are the term's fencing tokens.
	Epoch uint64
	Claim string
	// FirstEpoch is the epoch that the term started with, before it was raised to exceed a pod's floor, the
	// highest epoch that the pod has seen. It is 0 until the term has claimed both Leases.
	FirstEpoch uint64
	// Continues is the epoch of this process's last term if only a change of the pin ended it, and otherwise 0.
	Continues uint64
	// Standalone is true if leader election is disabled. There is no leader-election Lease then.
	Standalone bool
}

// ExistingTemplates maps the UIDs of all existing templates to their names. A Lease that refers to
// any other UID was left behind by a deleted template.
type ExistingTemplates map[string]string

// checkForeign returns a ForeignError if uid is an existing template other than the term's.
func (e ExistingTemplates) checkForeign(lease, uid string, t TermIdentity) error {
	if name, alive := e[uid]; alive && uid != t.TemplateUID {
		return &ForeignError{Lease: lease, Template: TemplateRef{Name: name, UID: uid}}
	}
	return nil
}

// ReferencesOtherTemplate reports whether either Lease refers to a different template. Only in
// that case does a claim need ExistingTemplates.
func ReferencesOtherTemplate(election ElectionLease, retained RetainedLease, templateUID string) bool {
	named := []string{election.Template.UID, election.LegacyIntent.Value.UID, retained.Owner.UID, retained.Intent.Value.UID}
	return slices.ContainsFunc(named, func(uid string) bool { return uid != "" && uid != templateUID })
}

// Leads returns ErrFenced unless the leader-election Lease is the object that the term acquired
// and has not changed holder since. It ignores the epoch, so it can be used before an epoch is
// claimed.
func Leads(l ElectionLease, t TermIdentity) error {
	switch {
	case t.Standalone:
		return nil
	case !l.Exists:
		return fenced("the leader-election lease was deleted")
	case l.UID != t.LeaseUID:
		return fenced("the leader-election lease was recreated")
	case l.Holder != t.Holder:
		return fenced("the leader-election lease is held by %q", l.Holder)
	case l.Transitions != t.Transitions:
		return fenced("the leader-election lease has %d transitions, but had %d when the term started", l.Transitions, t.Transitions)
	}
	return nil
}

// Holds calls Leads before the term has claimed an epoch, and HoldsEpoch afterwards.
func Holds(l ElectionLease, t TermIdentity) error {
	if t.Epoch == 0 {
		return Leads(l, t)
	}
	return HoldsEpoch(l, t)
}

// HoldsEpoch returns ErrFenced unless the leader-election Lease has the term's holder and epoch.
// Unlike ClaimEpoch, it does not treat a missing epoch as 0. A missing epoch ends the term,
// because another term may then start counting from 0.
func HoldsEpoch(l ElectionLease, t TermIdentity) error {
	if t.Standalone {
		return nil
	}
	if err := Leads(l, t); err != nil {
		return err
	}

	switch {
	case l.EpochErr != nil:
		return fenced("the epoch on the leader-election lease cannot be parsed")
	case !l.EpochPresent:
		return fenced("the epoch was removed from the leader-election lease")
	case l.Epoch != t.Epoch:
		return fenced("the leader-election lease has epoch %d, but the term has epoch %d", l.Epoch, t.Epoch)
	}
	return nil
}

// holdsClaim returns ErrFenced unless the retained-state Lease belongs to the template and has the
// term's claim.
func holdsClaim(r RetainedLease, t TermIdentity) error {
	switch {
	case !r.Exists:
		return fenced("the retained-state lease was deleted")
	case r.Terminating:
		return fenced("the retained-state lease is being deleted")
	case r.Owner.UID != t.TemplateUID:
		return fenced("the retained-state lease is owned by UID %q", r.Owner.UID)
	case r.Intent.Err != nil:
		return fenced("the intent cannot be parsed")
	case !r.Intent.Present || r.Intent.Value.Claim != t.Claim || t.Claim == "":
		return fenced("another term claimed the retained-state lease")
	case r.Intent.Value.UID != t.TemplateUID:
		return fenced("the intent is for template UID %q", r.Intent.Value.UID)
	case r.Intent.Value.Epoch > t.Epoch:
		return fenced("the intent has epoch %d, but the term has epoch %d", r.Intent.Value.Epoch, t.Epoch)
	}
	return nil
}

var (
	// ErrFenced means that a Lease no longer has the term's holder, epoch or claim. The term must
	// stop and must not retry.
	ErrFenced = errors.New("fenced: the term no longer holds its leases")
	// ErrUnreadable means that a stored epoch or intent cannot be parsed. The value is never
	// guessed, so an operator has to repair it.
	ErrUnreadable = errors.New("stored epoch or intent cannot be parsed")
	// ErrForeignTemplate means that a Lease belongs to another template. Errors that match it have
	// type *ForeignError.
	ErrForeignTemplate = errors.New("lease belongs to another template")
	// ErrEpochJump means that a pod reported a floor beyond MaxEpochRaise. The pod is considered
	// faulty, and the term continues without it.
	ErrEpochJump = errors.New("epoch is too far ahead")
	// ErrEpochExhausted means that the stored epoch is the largest uint64 and cannot be
	// incremented.
	ErrEpochExhausted = errors.New("epoch counter is exhausted")
	// ErrTerminating means that the retained-state Lease is being deleted, so an intent written to
	// it would be lost. The claim can be retried after the deletion.
	ErrTerminating = errors.New("retained-state lease is being deleted")
)

// ForeignError reports that a Lease belongs to another template.
type ForeignError struct {
	// Lease describes where the reference was found, for example "leader-election lease",
	// "retained-state lease" or "legacy intent".
	Lease    string
	Template TemplateRef
}

func (e *ForeignError) Error() string {
	return fmt.Sprintf("%s belongs to template %s with UID %s", e.Lease, cmp.Or(e.Template.Name, "(name unknown)"), e.Template.UID)
}

// Is reports whether target is ErrForeignTemplate.
func (e *ForeignError) Is(target error) bool { return target == ErrForeignTemplate }

func fenced(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFenced, fmt.Sprintf(format, args...))
}

package fencing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// TemplateRef names a template as far as a Lease does.
type TemplateRef struct {
	Name string
	UID  string
}

// ElectionLease is what was read of L.
type ElectionLease struct {
	Exists      bool
	UID         string
	Holder      string
	Transitions int32
	// Epoch means something only with EpochPresent and without EpochErr.
	Epoch        uint64
	EpochPresent bool
	// EpochErr wraps ErrUnreadable.
	EpochErr error
	// Template is the template whose term claimed an epoch here last, as far as
	// it was one of ours.
	Template TemplateRef
	// Copy is the intent that a 0.5 or 0.6 leader left here.
	Copy StoredIntent
}

// RetainedLease is what was read of R.
type RetainedLease struct {
	Exists      bool
	Terminating bool
	// Owner is the template in the controller reference, zero if there is none.
	Owner TemplateRef
	// Orphaned: it has no controller at all and is no election's. Restores drop
	// owner references.
	Orphaned bool
	Intent   StoredIntent
	// Rehearsal is nil when none is stored that can be read.
	Rehearsal *Rehearsal
}

// Term is one stretch of leadership, as the process that leads knows it.
type Term struct {
	// TemplateUID and TemplateName are the template that is led.
	TemplateUID  string
	TemplateName string
	// Holder is the identity of this process, unique for each start.
	Holder string
	// LeaseUID and Transitions are those of L when the term was won. A recreated
	// Lease restarts its counters, so neither alone tells terms apart.
	LeaseUID    string
	Transitions int32
	// Epoch and Claim are what the term acts by.
	Epoch uint64
	Claim string
	// First is the epoch that the term began with, before floors raised it.
	First uint64
	// Standalone terms have no L.
	Standalone bool
}

// Living maps the UIDs of templates that exist to their names. A Lease that
// names a template outside of it was left behind.
type Living map[string]string

// refuse names the living template that a Lease belongs to, unless it is the term's.
func (l Living) refuse(lease, uid string, t Term) error {
	if name, alive := l[uid]; alive && uid != t.TemplateUID {
		return &ForeignError{Lease: lease, Template: TemplateRef{Name: name, UID: uid}}
	}
	return nil
}

// NameOthers reports whether the two Leases name another template. Only then does a
// claim need to know which templates are living.
func NameOthers(l ElectionLease, r RetainedLease, templateUID string) bool {
	named := []string{l.Template.UID, l.Copy.Intent.UID, r.Owner.UID, r.Intent.Intent.UID}
	return slices.ContainsFunc(named, func(uid string) bool { return uid != "" && uid != templateUID })
}

// Leads requires that L still is the one the term was won on and names its
// holder. It is what can be asked before an epoch is claimed.
func Leads(l ElectionLease, t Term) error {
	switch {
	case t.Standalone:
		return nil
	case !l.Exists:
		return fenced("the leader-election lease is gone")
	case l.UID != t.LeaseUID:
		return fenced("the leader-election lease was recreated")
	case l.Holder != t.Holder:
		return fenced("the leader-election lease is held by %q", l.Holder)
	case l.Transitions != t.Transitions:
		return fenced("the leader-election lease has %d transitions, the term was won at %d", l.Transitions, t.Transitions)
	}
	return nil
}

// Holds is Leads until the term has claimed an epoch, and HoldsEpoch from then on.
func Holds(l ElectionLease, t Term) error {
	if t.Epoch == 0 {
		return Leads(l, t)
	}
	return HoldsEpoch(l, t)
}

// HoldsEpoch requires L to name the term's holder at the term's epoch. An
// absent epoch counts as 0 in the claim only; here it ends the term, since
// another term may count from 0 then.
func HoldsEpoch(l ElectionLease, t Term) error {
	if t.Standalone {
		return nil
	}
	if err := Leads(l, t); err != nil {
		return err
	}
	switch {
	case l.EpochErr != nil:
		return fenced("the epoch on the leader-election lease does not parse")
	case !l.EpochPresent:
		return fenced("the epoch on the leader-election lease is gone")
	case l.Epoch != t.Epoch:
		return fenced("the leader-election lease is at epoch %d, the term at %d", l.Epoch, t.Epoch)
	}
	return nil
}

// holdsClaim requires R to belong to the template and to carry the term's claim.
func holdsClaim(r RetainedLease, t Term) error {
	switch {
	case !r.Exists:
		return fenced("the retained-state lease is gone")
	case r.Terminating:
		return fenced("the retained-state lease is being deleted")
	case r.Owner.UID != t.TemplateUID:
		return fenced("the retained-state lease is owned by UID %q", r.Owner.UID)
	case r.Intent.Err != nil:
		return fenced("the intent does not parse")
	case !r.Intent.Present || r.Intent.Intent.Claim != t.Claim || t.Claim == "":
		return fenced("another term claimed the retained-state lease")
	case r.Intent.Intent.UID != t.TemplateUID:
		return fenced("the intent is for template UID %q", r.Intent.Intent.UID)
	case r.Intent.Intent.Epoch > t.Epoch:
		return fenced("the intent is at epoch %d, the term at %d", r.Intent.Intent.Epoch, t.Epoch)
	}
	return nil
}

var (
	// ErrFenced says that the term no longer holds what it acts by: another
	// holder, another epoch or another claim is stored. The term must stop, not
	// retry.
	ErrFenced = errors.New("fenced: the term no longer holds its leases")
	// ErrUnreadable says that an epoch or an intent is stored that does not
	// parse. It is never guessed: an operator has to look.
	ErrUnreadable = errors.New("stored fencing record does not parse")
	// ErrForeignTemplate says that a Lease belongs to another living template.
	// Errors that wrap it are ForeignError.
	ErrForeignTemplate = errors.New("lease belongs to another template")
	// ErrEpochJump says that one pod asked for an epoch that no honest history
	// reaches. The pod is at fault; the term goes on without it.
	ErrEpochJump = errors.New("epoch lies too far ahead")
	// ErrExhausted says that no epoch is left above the stored one.
	ErrExhausted = errors.New("no epoch is left above the stored one")
	// ErrTerminating says that R is being deleted, so that a record written to
	// it would go with it. The claim can be repeated once it is gone.
	ErrTerminating = errors.New("retained-state lease is being deleted")
)

// ForeignError names the template that a Lease belongs to.
type ForeignError struct {
	// Lease is "leader-election lease", "retained-state lease" or
	// "copy of the intent".
	Lease    string
	Template TemplateRef
}

func (e *ForeignError) Error() string {
	return fmt.Sprintf("%s belongs to template %s with UID %s", e.Lease, cmp.Or(e.Template.Name, "of unknown name"), e.Template.UID)
}

// Is makes every ForeignError an ErrForeignTemplate.
func (e *ForeignError) Is(target error) bool { return target == ErrForeignTemplate }

func fenced(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFenced, fmt.Sprintf(format, args...))
}

package election

import (
	"context"
	"crypto/rand"
	"fmt"

	"golang.org/x/sync/semaphore"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// Winning the election does not yet allow a term to write. It claims two Leases first:
//
//  1. claimEpoch writes a higher epoch to the leader-election Lease. Standalone mode has no such Lease.
//  2. claimStep writes the term's claim to the retained-state Lease, which holds the intent. That can take several
//     writes, so each call reads both Leases and lets fencing.ClaimRetained choose the next one.
//
// A legacy intent is one that is stored on the leader-election Lease. A floor is an epoch of another term that this
// term must exceed. If an agent reports one later, Reclaim raises the epoch.

// maxClaimSteps limits the steps of one claim. It allows for every kind of fencing.Step, plus
// repeats caused by concurrent writers. A claim that needs more is competing with another writer.
const maxClaimSteps = 20

// newTerm returns a term that has acquired the leader-election Lease but has not yet claimed an
// epoch or the retained-state Lease.
func newTerm(e *Election, c *candidate, won fencing.ElectionLease, end context.CancelCauseFunc) *Term {
	return &Term{
		settings: e.settings, leases: e.leases, templates: e.templates, metrics: e.metrics, candidate: c, end: end,
		epochLock: semaphore.NewWeighted(exclusiveWeight),
		state: fencing.TermIdentity{
			TemplateUID: e.settings.Template.UID, TemplateName: e.settings.Template.Name,
			Holder: e.settings.Identity, LeaseUID: won.UID, Transitions: won.Transitions,
			Claim: rand.Text(), Standalone: e.settings.Standalone, Continues: e.settings.Continues,
		},
	}
}

// claimLeases claims an epoch and the retained-state Lease, and removes any legacy intent from the
// leader-election Lease. The term must not record an intent or start a recovery before it returns.
func (t *Term) claimLeases(ctx context.Context) error {
	if !t.settings.Standalone {
		if err := t.claimEpoch(ctx); err != nil {
			return fmt.Errorf("claiming an epoch: %w", err)
		}
	}

	for range maxClaimSteps {
		var done bool
		err := t.retryTransient(ctx, func(ctx context.Context) (err error) {
			done, err = t.claimStep(ctx)
			return err
		})
		if err != nil {
			return fmt.Errorf("claiming the retained-state lease: %w", err)
		}
		if done {
			t.markStarted()
			return nil
		}
	}
	return fmt.Errorf("claiming the retained-state lease: not finished after %d steps", maxClaimSteps)
}

func (t *Term) claimEpoch(ctx context.Context) error {
	return t.retryTransient(ctx, func(ctx context.Context) error {
		var epoch uint64
		return t.candidate.mutateLease(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
			l := convert.ElectionLease(lease)
			existing, err := t.existingTemplates(ctx, l, fencing.RetainedLease{})
			if err != nil {
				return nil, err
			}
			if epoch, err = fencing.ClaimEpoch(l, t.snapshot(), existing); err != nil {
				return nil, err
			}
			return convert.WithEpoch(lease, epoch, t.settings.Template), nil
		}, func() { t.setEpoch(epoch) })
	})
}

// claimStep reads both Leases and performs the next step of the claim. done is true if no step was
// left.
func (t *Term) claimStep(ctx context.Context) (done bool, err error) {
	lease, err := t.readRetained(ctx)
	if err != nil {
		return false, err
	}

	election, err := t.readElection(ctx)
	if err != nil {
		return false, err
	}

	retained := convert.RetainedLease(lease)
	existing, err := t.existingTemplates(ctx, election, retained)
	if err != nil {
		return false, err
	}

	step, err := fencing.ClaimRetained(retained, election, t.snapshot(), existing)
	if err != nil {
		return false, err
	}

	switch step.Step {
	case fencing.StepCreate:
		fresh := convert.NewRetainedLease(t.settings.Namespace, t.settings.retainedLeaseName(), t.settings.Template, step.Intent)
		_, err = t.leases.Create(ctx, fresh, metav1.CreateOptions{})
	case fencing.StepWrite:
		_, err = t.updateLease(ctx, convert.WithClaim(lease, t.settings.Template, step.Intent))
	case fencing.StepReplace:
		err = t.leases.Delete(ctx, lease.Name, metav1.DeleteOptions{
			Preconditions: &metav1.Preconditions{UID: &lease.UID, ResourceVersion: &lease.ResourceVersion},
		})
	case fencing.StepRaiseEpoch:
		err = t.raiseEpoch(ctx, step.Floor)
	case fencing.StepRemoveLegacyIntent:
		err = t.removeLegacyIntent(ctx, step.Adopted)
	case fencing.StepDone:
		if t.settings.Standalone {
			t.setEpoch(step.Intent.Epoch)
		}
		return true, nil
	}
	return false, err
}

// removeLegacyIntent removes the legacy intent from the leader-election Lease if its text equals
// adopted. If it has changed, it is left in place so that the next step can adopt it.
func (t *Term) removeLegacyIntent(ctx context.Context, adopted string) error {
	err := t.candidate.mutateLease(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
		l := convert.ElectionLease(lease)
		if err := fencing.HoldsEpoch(l, t.snapshot()); err != nil || l.LegacyIntent.Text != adopted {
			return nil, err
		}
		return convert.WithoutIntent(lease), nil
	}, func() {})
	if err != nil {
		return fmt.Errorf("removing the legacy intent: %w", err)
	}
	return nil
}

// existingTemplates lists the templates in the namespace. It skips the request and returns nil if
// neither Lease refers to another template.
func (t *Term) existingTemplates(ctx context.Context, l fencing.ElectionLease, r fencing.RetainedLease) (fencing.ExistingTemplates, error) {
	if !fencing.ReferencesOtherTemplate(l, r, t.settings.Template.UID) {
		return nil, nil
	}

	list, err := t.templates.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing templates to check lease ownership: %w", err)
	}

	existing := fencing.ExistingTemplates{}
	for i := range list.Items {
		existing[string(list.Items[i].UID)] = list.Items[i].Name
	}
	return existing, nil
}

// Reclaim raises the term's epoch above a floor that an agent reported. The caller must announce
// the new epoch before applying anything with it. An error that wraps fencing.ErrEpochJump means
// that the agent is faulty, and the term continues without it.
func (t *Term) Reclaim(ctx context.Context, floor uint64) error {
	if err := t.raiseEpoch(ctx, floor); err != nil || t.settings.Standalone {
		return err
	}

	// Store the new epoch in the intent before the term starts using it. Every write of the intent sets the term's
	// epoch, so the callback only reads it.
	var epoch uint64
	if err := t.amend(ctx, func(i *fencing.Intent) { epoch = i.Epoch }); err != nil {
		return fmt.Errorf("recording the raised epoch: %w", err)
	}

	t.commitEpoch(epoch)
	return nil
}

func (t *Term) raiseEpoch(ctx context.Context, floor uint64) error {
	if err := t.epochLock.Acquire(ctx, exclusiveWeight); err != nil {
		return err
	}

	defer t.epochLock.Release(exclusiveWeight)
	change := t.raiseOnElectionLease
	if t.settings.Standalone {
		change = t.raiseOnRetainedLease
	}
	if err := change(ctx, floor); err != nil {
		return t.endIfFenced(fmt.Errorf("raising the epoch above %d: %w", floor, err))
	}
	return nil
}

func (t *Term) raiseOnElectionLease(ctx context.Context, floor uint64) error {
	return retryConflicts(ctx, func(ctx context.Context) error {
		var next uint64
		return t.candidate.mutateLease(ctx, func(lease *coordinationv1.Lease) (_ *coordinationv1.Lease, err error) {
			next, err = fencing.Reclaim(convert.ElectionLease(lease), t.snapshot(), floor)
			if err != nil || next == t.snapshot().Epoch {
				return nil, err
			}
			return convert.WithEpoch(lease, next, t.settings.Template), nil
		}, func() { t.setEpoch(next) })
	})
}

// raiseOnRetainedLease raises the epoch in standalone mode, where only the retained-state Lease
// stores it.
func (t *Term) raiseOnRetainedLease(ctx context.Context, floor uint64) error {
	next, err := fencing.Reclaim(fencing.ElectionLease{}, t.snapshot(), floor)
	if err != nil || next == t.snapshot().Epoch {
		return err
	}
	if err := t.writeIntent(ctx, func(i *fencing.Intent) { i.Epoch = next }); err != nil {
		return err
	}
	t.setEpoch(next)
	t.commitEpoch(next)
	return nil
}

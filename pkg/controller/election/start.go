package election

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"golang.org/x/sync/semaphore"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// maxClaimSteps bounds one claim: create, lift, replace, adopt and forget, with the
// repeats that other writers cost. A claim that needs more is being fought over.
const maxClaimSteps = 20

// newTerm is a term that has won the Lease and claimed nothing.
func newTerm(e *Election, c *candidate, won fencing.ElectionLease, end context.CancelCauseFunc) *Term {
	return &Term{
		settings: e.settings, leases: e.leases, templates: e.templates, metrics: e.metrics, candidate: c, end: end,
		acts: semaphore.NewWeighted(allActs),
		self: fencing.Term{
			TemplateUID: e.settings.Template.UID, TemplateName: e.settings.Template.Name,
			Holder: e.settings.Identity, LeaseUID: won.UID, Transitions: won.Transitions,
			Claim: rand.Text(), Standalone: e.settings.Standalone,
		},
	}
}

// start claims the epoch and R, and removes the copy of the intent that an
// earlier release left. Until it returns nothing may be recorded or recovered.
func (t *Term) start(ctx context.Context) error {
	if !t.settings.Standalone {
		if err := t.claimEpoch(ctx); err != nil {
			return fmt.Errorf("claim an epoch: %w", err)
		}
	}
	for range maxClaimSteps {
		var done bool
		err := t.persist(ctx, func(ctx context.Context) (err error) {
			done, err = t.claimStep(ctx)
			return err
		})
		if err != nil {
			return fmt.Errorf("claim the retained-state lease: %w", err)
		}
		if done {
			t.begin()
			return nil
		}
	}
	return errors.New("claim did not settle")
}

func (t *Term) claimEpoch(ctx context.Context) error {
	return t.persist(ctx, func(ctx context.Context) error {
		var epoch uint64
		return t.candidate.change(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
			l := record.ElectionLease(lease)
			living, err := t.living(ctx, l, fencing.RetainedLease{})
			if err != nil {
				return nil, err
			}
			if epoch, err = fencing.ClaimEpoch(l, t.facts(), living); err != nil {
				return nil, err
			}
			return record.WithEpoch(lease, epoch, t.settings.Template), nil
		}, func() { t.setEpoch(epoch) })
	})
}

// claimStep reads, decides and does one step. It reports when none is left.
func (t *Term) claimStep(ctx context.Context) (done bool, err error) {
	lease, err := t.readRetained(ctx)
	if err != nil {
		return false, err
	}
	l, err := t.readElection(ctx)
	if err != nil {
		return false, err
	}
	r := record.RetainedLease(lease)
	living, err := t.living(ctx, l, r)
	if err != nil {
		return false, err
	}
	step, err := fencing.ClaimRetained(r, l, t.facts(), living)
	if err != nil {
		return false, err
	}
	switch step.Step {
	case fencing.StepCreate:
		fresh := record.NewRetainedLease(t.settings.Namespace, t.settings.retainedLeaseName(), t.settings.Template, step.Intent)
		_, err = t.leases.Create(ctx, fresh, metav1.CreateOptions{})
	case fencing.StepWrite:
		_, err = t.update(ctx, record.Claimed(lease, t.settings.Template, step.Intent))
	case fencing.StepReplace:
		err = t.leases.Delete(ctx, lease.Name, metav1.DeleteOptions{
			Preconditions: &metav1.Preconditions{UID: &lease.UID, ResourceVersion: &lease.ResourceVersion},
		})
	case fencing.StepLift:
		err = t.raise(ctx, step.Floor)
	case fencing.StepForget:
		err = t.removeCopy(ctx, step.Adopted)
	case fencing.StepDone:
		if t.settings.Standalone {
			t.setEpoch(step.Intent.Epoch)
		}
		return true, nil
	}
	return false, err
}

// removeCopy leaves another copy than the adopted one, which has to be adopted first.
func (t *Term) removeCopy(ctx context.Context, adopted string) error {
	err := t.candidate.change(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
		l := record.ElectionLease(lease)
		if err := fencing.HoldsEpoch(l, t.facts()); err != nil || l.Copy.Text != adopted {
			return nil, err
		}
		return record.WithoutIntent(lease), nil
	}, func() {})
	if err != nil {
		return fmt.Errorf("remove the copy of the intent: %w", err)
	}
	return nil
}

// living asks which templates exist, if the Leases name another one.
func (t *Term) living(ctx context.Context, l fencing.ElectionLease, r fencing.RetainedLease) (fencing.Living, error) {
	if !fencing.NameOthers(l, r, t.settings.Template.UID) {
		return nil, nil
	}
	list, err := t.templates.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the templates that a lease may belong to: %w", err)
	}
	living := fencing.Living{}
	for i := range list.Items {
		living[string(list.Items[i].UID)] = list.Items[i].Name
	}
	return living, nil
}

// Reclaim raises the epoch above a floor that an agent reported. The new epoch
// must be announced before anything is applied with it. With
// fencing.ErrEpochJump that agent is at fault, and the term goes on without it.
func (t *Term) Reclaim(ctx context.Context, floor uint64) error {
	if err := t.raise(ctx, floor); err != nil || t.settings.Standalone {
		return err
	}
	// A term that acts by the new epoch has its intent recorded under it.
	var epoch uint64
	if err := t.amend(ctx, func(i *fencing.Intent) { epoch = i.Epoch }); err != nil {
		return fmt.Errorf("record the raised epoch: %w", err)
	}
	t.stamp(epoch)
	return nil
}

func (t *Term) raise(ctx context.Context, floor uint64) error {
	if err := t.acts.Acquire(ctx, allActs); err != nil {
		return err
	}
	defer t.acts.Release(allActs)
	change := t.raiseOnL
	if t.settings.Standalone {
		change = t.raiseOnR
	}
	if err := change(ctx, floor); err != nil {
		return t.fence(fmt.Errorf("raise the epoch above %d: %w", floor, err))
	}
	return nil
}

func (t *Term) raiseOnL(ctx context.Context, floor uint64) error {
	return retryConflicts(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, t.settings.callLimit())
		defer cancel()
		var next uint64
		return t.candidate.change(ctx, func(lease *coordinationv1.Lease) (_ *coordinationv1.Lease, err error) {
			next, err = fencing.Reclaim(record.ElectionLease(lease), t.facts(), floor)
			if err != nil || next == t.facts().Epoch {
				return nil, err
			}
			return record.WithEpoch(lease, next, t.settings.Template), nil
		}, func() { t.setEpoch(next) })
	})
}

// raiseOnR raises the epoch where R alone holds it.
func (t *Term) raiseOnR(ctx context.Context, floor uint64) error {
	next, err := fencing.Reclaim(fencing.ElectionLease{}, t.facts(), floor)
	if err != nil || next == t.facts().Epoch {
		return err
	}
	if err := t.write(ctx, func(i *fencing.Intent) { i.Epoch = next }); err != nil {
		return err
	}
	t.setEpoch(next)
	t.stamp(next)
	return nil
}

package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// An agent remembers the highest epoch that it has seen, its floor, and rejects requests with a lower one. A term
// announces its epoch to lock out its predecessors. If it meets another term's floor instead, it tries to raise its epoch.

const (
	// announceTimeout limits one announcement, so that an unreachable pod causes only a short
	// delay.
	announceTimeout = 3 * time.Second
	// maxRaises limits how many times raiseEpoch raises the epoch in one call.
	maxRaises = 3
)

// Announce sends the term's epoch to all pods concurrently. It returns the floors of the pods that
// rejected it, which are epochs of other terms. A floor can equal the term's epoch if both Leases
// were deleted and the counter restarted. Pods of a deleted template with the same name report
// their floors too, so that a recreated template continues above its predecessor's epochs.
func Announce(ctx context.Context, agents Agents, term Term, template checkpoint.TemplateRef, pods []Pod) (floors []uint64) {
	epoch := term.Epoch()
	floors = make([]uint64, len(pods))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, pod := range pods {
		group.Go(func() error {
			floors[i], _ = announce(ctx, agents, targetOf(pod, term, template), epoch)
			return nil // an unreachable pod must not block the term
		})
	}

	_ = group.Wait()
	return slices.DeleteFunc(floors, func(floor uint64) bool { return floor == 0 })
}

// announce sends the epoch to one pod. If the pod rejects it as stale, floor is the epoch that the
// pod has seen from another term. Otherwise floor is 0.
func announce(ctx context.Context, agents Agents, target client.Target, epoch uint64) (floor uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	_, err = agents.Announce(ctx, target, epoch)
	if err == nil {
		return 0, nil
	}

	klog.FromContext(ctx).V(2).Info("Could not announce epoch to pod", "pod", target.PodName, "epoch", epoch, "err", err)

	// Ignore the floor in other conflicts. They come from a different pod that now has this
	// address and may belong to another template with unrelated epochs.
	if c := ConflictFromError(err); c.Reason == api.ReasonStaleEpoch {
		return c.EpochFloor, err
	}
	return 0, err
}

func targetOf(pod Pod, term Term, template checkpoint.TemplateRef) client.Target {
	return client.Target{
		PodName:      pod.Name,
		PodUID:       pod.UID,
		TemplateUID:  template.UID,
		TemplateName: template.Name,
		Term:         term.Claim(),
		Address:      pod.Address,
	}
}

// CurrentEpoch returns the term's epoch. It blocks while the epoch is being raised, so that no
// apply uses an epoch before it has been announced to the fleet.
func (f *Fleet) CurrentEpoch(ctx context.Context) uint64 {
	if f.epochLock.Acquire(ctx, 1) == nil { // if ctx is canceled, no request will be sent anyway
		defer f.epochLock.Release(1)
	}
	return f.deps.Term.Epoch()
}

// raiseEpoch raises the term's epoch above a floor that a pod reported, provided that the term
// still holds its Lease, and announces the new epoch. It reports whether the epoch is now above
// floor.
func (f *Fleet) raiseEpoch(ctx context.Context, floor uint64) bool {
	if f.epochLock.Acquire(ctx, 1) != nil {
		return false
	}

	defer f.epochLock.Release(1)
	term := f.deps.Term
	floors := []uint64{floor}
	for range maxRaises {
		epoch := term.Epoch()
		floors = slices.DeleteFunc(floors, func(reported uint64) bool { return reported < epoch })
		if len(floors) == 0 {
			break
		}

		err := fencing.ReclaimAboveHighest(floors, func(floor uint64) error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return term.Reclaim(ctx, floor)
		})
		if err != nil {
			klog.FromContext(ctx).Error(err, "Could not raise the epoch above the floors reported by agents",
				"epoch", epoch, "floors", floors)
			break
		}

		pods, _ := f.deps.Pods()
		floors = Announce(ctx, f.deps.Agents, term, f.settings.Template, pods)
	}
	return floor < term.Epoch()
}

// floorFromError extracts the floor from the error of an apply that was sent with the given epoch.
// outranked is true if the term must raise its epoch.
//
// A floor equal to the term's epoch comes from another term that used the same number before the
// counter was reset, because a term never sends its tokens (see api.Token) out of order. If this term
// raised its epoch after sending the apply, it is not outranked and the apply only needs to be retried.
//
// For example, the Leases are deleted during epoch 1, and the next term gets epoch 1 again. The pods refuse its
// tokens until it has raised its epoch to 2.
func (f *Fleet) floorFromError(err error, sentEpoch uint64) (floor uint64, outranked bool) {
	c := ConflictFromError(err)
	epoch := f.deps.Term.Epoch()
	tokenRefused := c.Reason == api.ReasonStaleEpoch || c.Reason == api.ReasonTokenReused
	raisedSince := sentEpoch < epoch
	return c.EpochFloor, tokenRefused && c.EpochFloor >= epoch && !raisedSince
}

// ConflictFromError returns the details of an agent's 409 response, or the zero value for any
// other error.
func ConflictFromError(err error) api.Conflict {
	if refused, ok := errors.AsType[*client.ConflictError](err); ok {
		return refused.Conflict
	}
	return api.Conflict{}
}

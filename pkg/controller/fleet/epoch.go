package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

const (
	// announceTimeout bounds one announcement, so that a pod that does not answer
	// holds up nothing for long.
	announceTimeout = 3 * time.Second
	// maxRaises bounds how often the epoch is raised for one floor.
	maxRaises = 3
)

// Announce sends the term's epoch to the pods, all at once, and returns the epochs of
// other terms for which pods refused. One of them may be equal: both Leases were
// deleted.
func Announce(ctx context.Context, agents Agents, term Term, templateUID string, pods []Pod) (floors []uint64) {
	epoch := term.Epoch()
	floors = make([]uint64, len(pods))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, pod := range pods {
		group.Go(func() error {
			floors[i], _ = announce(ctx, agents, targetOf(pod, term, templateUID), epoch)
			return nil // the term does not depend on a pod that does not answer
		})
	}
	_ = group.Wait()
	return slices.DeleteFunc(floors, func(floor uint64) bool { return floor == 0 })
}

// announce sends the epoch to one pod. The floor is the epoch of another term for
// which it refused, or 0.
func announce(ctx context.Context, agents Agents, target client.Target, epoch uint64) (floor uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	_, err = agents.Announce(ctx, target, epoch)
	if err == nil {
		return 0, nil
	}
	klog.FromContext(ctx).V(2).Info("Could not announce epoch to pod", "pod", target.PodName, "epoch", epoch, "err", err)
	// Other refusals come from the pod that has that address now, maybe one of
	// another template, whose epochs are none of ours.
	if c := conflictIn(err); c.Reason == api.ReasonStaleEpoch {
		return c.EpochFloor, err
	}
	return 0, err
}

func targetOf(pod Pod, term Term, templateUID string) client.Target {
	return client.Target{PodName: pod.Name, PodUID: pod.UID, TemplateUID: templateUID, Term: term.Claim(), Address: pod.Address}
}

// epoch is the number to act by. It waits while the term rises: nothing is
// applied with an epoch of which the fleet was not informed.
func (f *Fleet) epoch(ctx context.Context) uint64 {
	if f.rising.Acquire(ctx, 1) == nil { // else nothing is sent any more
		defer f.rising.Release(1)
	}
	return f.parts.Term.Epoch()
}

// raise lifts the epoch above a floor that a pod reported, if the term still
// holds its Lease, and announces the new one. It reports whether that pod accepts
// the term now.
func (f *Fleet) raise(ctx context.Context, floor uint64) bool {
	if f.rising.Acquire(ctx, 1) != nil {
		return false
	}
	defer f.rising.Release(1)
	term, floors := f.parts.Term, []uint64{floor}
	for range maxRaises {
		epoch := term.Epoch()
		floors = slices.DeleteFunc(floors, func(heard uint64) bool { return heard < epoch })
		if len(floors) == 0 {
			break
		}
		err := fencing.Follow(floors, func(floor uint64) error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return term.Reclaim(ctx, floor)
		})
		if err != nil {
			klog.FromContext(ctx).Error(err, "Could not raise the epoch above floors of agents", "epoch", epoch, "floors", floors)
			break
		}
		pods, _ := f.parts.Pods()
		floors = Announce(ctx, f.parts.Agents, term, f.settings.Template.UID, pods)
	}
	return floor < term.Epoch()
}

// floorIn is the epoch for which a pod refused an apply that was sent with the
// given one. At our own epoch it was another term, which had the same number
// because the counter was lost: this one never goes back behind its own tokens.
// An apply that the term itself overtook by rising is only to be repeated.
func (f *Fleet) floorIn(err error, sent uint64) (floor uint64, outranked bool) {
	c, epoch := conflictIn(err), f.parts.Term.Epoch()
	return c.EpochFloor, (c.Reason == api.ReasonStaleEpoch || c.Reason == api.ReasonTokenReused) && c.EpochFloor >= epoch && sent >= epoch
}

// conflictIn is why an agent refused a request with 409, zero for any other error.
func conflictIn(err error) api.Conflict {
	if refused, ok := errors.AsType[*client.ConflictError](err); ok {
		return refused.Conflict
	}
	return api.Conflict{}
}

package leader

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
)

// deltaGrace is how long a delta outlasts the promotion of its output's checkpoint. Readers need that time to verify
// the checkpoint, and a recovery that has just read the intent may still want the delta.
const deltaGrace = 5 * time.Second

// deltaKeeper holds the delta of the newest output, from before that output is recorded until it has a checkpoint.
// Only the term's driver uses it, and Drain once the driver has stopped.
type deltaKeeper struct {
	term      *election.Term
	store     *inputstore.Store
	publisher *publish.Publisher
	// timer fires when isDue should be called.
	timer *time.Timer

	// content is the delta from parent to output. It is nil if there is none, or if the term is pinned.
	output, parent checkpoint.OutputID
	content        []byte
	// recorded is the reference of that delta, once an intent is confirmed to have it.
	recorded string
}

func newDeltaKeeper(term *election.Term, s *inputstore.Store, publisher *publish.Publisher) *deltaKeeper {
	timer := time.NewTimer(deltaGrace)
	timer.Stop()
	return &deltaKeeper{term: term, store: s, publisher: publisher, timer: timer}
}

// set replaces the delta in memory. An output that needs none is its own parent.
func (k *deltaKeeper) set(output, parent checkpoint.OutputID, content []byte) {
	k.output = output
	k.parent = parent
	k.content = content
	k.recorded = ""
	if parent != output {
		k.timer.Reset(deltaGrace)
	}
}

// prepare computes the delta of an output, unless that has been done. A change never waits for a delta that cannot
// be computed.
func (k *deltaKeeper) prepare(ctx context.Context, output *fleet.Prepared, mode fleetmode.Mode) {
	id := output.OutputID()
	if id == k.output && mode.UsesDeltas() {
		return
	}

	k.set(checkpoint.OutputID{}, checkpoint.OutputID{}, nil)
	if !mode.UsesDeltas() {
		return
	}

	parent := k.publisher.HoldParent()
	if parent == nil {
		return
	}

	k.set(id, parent.ID, nil)
	if parent.ID == id {
		return
	}

	content, err := delta.Encode(parent.Output, output.Output)
	if err != nil {
		klog.FromContext(ctx).Info("Deploying without a stored difference, so a recovery needs the checkpoint", "plan", id.PlanID, "err", err)
		return
	}

	k.content = content
}

// origin returns the field for the intent. Call it after Store.Save.
func (k *deltaKeeper) origin(position fencing.Position) fencing.Origin {
	origin := fencing.Origin{Position: position, Delta: k.store.SavedDelta()}
	if origin.Delta != "" {
		origin.Parent = k.parent
	}
	return origin
}

// isRecorded reports whether the intent references the delta of the last Store.Save, as far as that is stored.
func (k *deltaKeeper) isRecorded() bool { return k.recorded == k.store.SavedDelta() }

// onRecorded notes a confirmed intent for k.output. reference is that of its delta, or empty.
func (k *deltaKeeper) onRecorded(reference string) {
	k.recorded = reference
	k.publisher.ReleaseParents(k.parent)
}

// isDue reports whether drop should be called now. It schedules the next call, which also retries a failed drop.
func (k *deltaKeeper) isDue() bool {
	if k.parent == k.output {
		return false // there is no delta, and no other checkpoint is held
	}
	promotedAt, isNewest := k.publisher.PromotedAt(k.output)
	if wait := time.Until(promotedAt.Add(deltaGrace)); isNewest && wait > 0 {
		k.timer.Reset(wait)
		return false
	}
	k.timer.Reset(deltaGrace)
	return isNewest
}

func (k *deltaKeeper) dropIfDue(ctx context.Context) {
	if k.isDue() {
		k.drop(ctx)
	}
}

// drop removes the delta from the intent, and then releases its Secret and its parent. It reports whether it did.
// k.output must have a promoted checkpoint.
func (k *deltaKeeper) drop(ctx context.Context) bool {
	if err := k.term.DropDelta(ctx, k.output); err != nil {
		klog.FromContext(ctx).Info("Could not drop the stored difference", "err", err)
		return false
	}
	k.set(k.output, k.output, nil)
	k.store.ReleaseDelta()
	k.onRecorded("")
	return true
}

// dropAndDelete drops the delta if its output has a checkpoint. It is for a term that will store no more inputs, so it
// also deletes the Secret. If that fails, the next term that renders deletes it.
func (k *deltaKeeper) dropAndDelete(ctx context.Context) {
	reference := k.recorded
	_, isNewest := k.publisher.PromotedAt(k.output)
	if reference == "" || !isNewest || !k.drop(ctx) {
		return
	}
	if err := k.store.DeleteDelta(ctx, reference); err != nil {
		klog.FromContext(ctx).Info("Could not delete the stored difference", "err", err)
	}
}

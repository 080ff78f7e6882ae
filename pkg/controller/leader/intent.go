package leader

import (
	"bytes"
	"context"
	"reflect"
	"slices"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// intentWriter records outputs as the intent and then hands them to the fleet.
type intentWriter struct {
	term      *election.Term
	fleet     *fleet.Fleet
	publisher *publish.Publisher
	observer  *observer
	deltas    *deltaKeeper
	// revisions names the causes of a change for the change log. It is nil if the term is pinned.
	revisions *compiledTemplates

	// current is the output that the fleet was last given, or nil.
	current *fleet.Prepared
	// last is the previous record, with which the next one is compared for the change log.
	last lastRecorded
	// position is the signed position of the last confirmed intent, or zero.
	position fencing.Position
	// removed has the protections of the paths that the last confirmed intent no longer serves.
	removed access.Memory
	// inputs are the references to the stored inputs in the last confirmed intent, and writtenAt is
	// the time of that write. Until this term's first write they are the predecessor's.
	inputs    fencing.InputRefs
	writtenAt time.Time
	// checkpointInputs is the list in this term's last confirmed intent.
	checkpointInputs fencing.OutputInputsList
	// key signed the last confirmed intent. It is nil until this term has signed one.
	key []byte
	// mode is the mode in which the last confirmed intent was written. It determines whether that intent has an origin.
	mode fleetmode.Mode
	// unconfirmed means that the last write failed but may have been stored.
	unconfirmed bool
	// canary is the canary in the last confirmed intent. canaryUnconfirmed means that a later write
	// may have changed it.
	canary            *fencing.CanaryRecord
	canaryUnconfirmed bool
}

// sync makes the record's output the intent, and deploys it. inputs are the references to its stored inputs, and key is
// the term's current signing key, or nil. The intent is written, together with the record's canary, only if:
//
//   - the output is new, or the last write is unconfirmed;
//   - the key, the mode or the references have changed; or
//   - a routed Service has changed, which the change log must show.
//
// Only the first case also deploys.
//
// During a drain, a write that has begun is completed, and its output is deployed.
func (w *intentWriter) sync(
	life lifetimes, record queue.Record, hashes queue.Hashes,
	inputs fencing.InputRefs, checkpointInputs fencing.OutputInputsList, key []byte, mode fleetmode.Mode,
) error {
	// The same sequence means the same output. Reuse w.current then, so that the pointers can be compared.
	output := w.current
	if output == nil || output.Sequence != record.Sequence {
		output = record.Output.Prepared.WithSequence(record.Sequence)
		if mode.UsesDeltas() && output.OutputID() != w.last.id {
			output.Replaces = w.position
		}
	}

	// A failed write may have stored another output, so even the current one must be recorded again.
	newOutput := w.unconfirmed || output != w.current

	// After a change of the key, write every signed field again. The old key may have been used to forge them.
	newKey := !bytes.Equal(key, w.key)
	changes := w.last.changedObjects(record.Objects, hashes)
	services := changedServices(changes, record.Output.Services)
	newOrigin := mode.UsesDeltas() != w.mode.UsesDeltas() || !w.deltas.isRecorded()

	// The entry of a pruned checkpoint does no harm, so it stays until the next write.
	id := output.OutputID()
	newInputs := !reflect.DeepEqual(inputs, w.inputs) || !reflect.DeepEqual(checkpointInputs.Of(id), w.checkpointInputs.Of(id))
	needsWrite := newOutput || newKey || newOrigin || len(services.causes) > 0 || newInputs
	if !needsWrite {
		w.last = recordedFrom(record)
		return nil
	}

	// No pod may be starting from a checkpoint when another output becomes the intent.
	if err := w.fleet.StopRecovery(life.untilDrain); err != nil {
		return err
	}

	described := w.describe(output, inputs)
	described.CheckpointInputs = checkpointInputs
	described.Canary = record.Canary
	if mode.UsesDeltas() {
		described.Origin = w.deltas.origin(described.Position)
	}

	removed := w.addChangeLog(&described, record, w.revisions.withoutScopeChanges(record.Template, changes), services)
	err := w.term.Record(life.untilLost, described)

	// A write that fails, for example with a timeout, may still have stored both the output and the canary.
	w.unconfirmed = err != nil
	w.canaryUnconfirmed = err != nil
	if err != nil {
		return err
	}

	w.last = recordedFrom(record)
	w.position = described.Origin.Position
	w.removed = removed
	w.inputs = inputs
	w.checkpointInputs = checkpointInputs
	w.canary = described.Canary
	w.writtenAt = time.Now()
	w.key = key
	w.mode = mode
	w.deltas.onRecorded(described.Origin.Delta)
	if newOutput {
		w.deploy(life.untilLost, output)
	}
	return nil
}

// deploy hands a recorded output to the publisher and the fleet.
func (w *intentWriter) deploy(ctx context.Context, output *fleet.Prepared) {
	// Tell the publisher about the output before any pod can return a receipt for it.
	w.publisher.EnqueueOutput(output.Output, output.OutputID(), output.Sequence)
	w.fleet.Deploy(output)
	w.current = output
	klog.FromContext(ctx).Info("Recorded and deployed a configuration",
		"plan", output.PlanID(), "checksum", output.Checksum(), "sequence", output.Sequence, "files", len(output.Artifacts)+1)
}

// addChangeLog fills in how the record's output differs from the last one, and which inputs caused that. It returns the
// value that w.removed must have once the intent is written.
func (w *intentWriter) addChangeLog(
	described *fencing.IntentUpdate,
	record queue.Record,
	changes []render.ObjectChange,
	services serviceChanges,
) access.Memory {
	described.Previous = w.last.id.Checksum

	// An unchanged output changes no access, so the removed paths carry over.
	difference := access.Difference{Removed: w.removed.Removed}
	if described.Checksum != described.Previous {
		compared := w.last.compareWith(record.Output, w.removed.Removed)
		difference = compared.access
		unmerged := w.last.unmergedChanges(record.Objects, changes, difference.Changed)
		causes := slices.Concat(changes, w.revisions.withoutScopeChanges(record.Template, unmerged))
		described.Change = w.last.withCauses(compared.change, record, causes, w.revisions.causesOf(w.last, record.Template))
	}

	described.Change = services.addTo(described.Change, record.Output.Table)
	described.Weakenings = describe.Weakenings(difference, changes, ptr.Deref(described.Change, fencing.Change{}).Causes...)
	if w.last.template == record.Template { // another template can give the same map rows another meaning
		described.AccessChanged = describe.AccessChanged(difference)
	}

	removed := w.removed.With(difference.Removed)
	described.RemovedProtections = removed.Text
	return removed
}

// isCurrent reports whether output is the confirmed intent.
func (w *intentWriter) isCurrent(output *build.BuiltOutput) bool {
	return w.current != nil && !w.unconfirmed && w.current.OutputID() == output.ID
}

// syncCanary stores a canary, which may be nil, unless the intent already has it.
func (w *intentWriter) syncCanary(ctx context.Context, canary *fencing.CanaryRecord) error {
	if canary.Equal(w.canary) && !w.canaryUnconfirmed {
		return nil
	}
	err := w.term.SetCanary(ctx, canary)
	w.canaryUnconfirmed = err != nil
	if err == nil {
		w.canary = canary
	}
	return err
}

// inherit takes over the predecessor's references and canary. intent must come from
// inputstore.Load, because this term signs what it inherits. stored is the intent's checkpoint, or nil.
func (w *intentWriter) inherit(intent fencing.Intent, stored *checkpoint.Output, objects render.Snapshot) {
	w.inputs = intent.Inputs
	w.canary = intent.Canary
	w.position = intent.Origin.Position
	w.removed = access.ReadMemory(intent.RemovedProtections)
	w.last = inheritedFrom(intent, stored, objects)
}

// describe returns an output as the intent and its history store it.
func (w *intentWriter) describe(output *fleet.Prepared, inputs fencing.InputRefs) fencing.IntentUpdate {
	o := fencing.IntentUpdate{
		PlanID: output.PlanID(), Checksum: output.Checksum(), Inputs: inputs,
		// Record Term.Epoch, because that is the epoch that pods receive. The Lease's epoch can be higher while the
		// epoch is being raised.
		Position: fencing.Position{Epoch: w.term.Epoch(), Sequence: output.Sequence},
		Time:     time.Now(), Outcomes: w.publisher.Outcomes(),
	}
	if checksum := w.observer.rejected.Load(); checksum != nil {
		// max keeps the higher OutcomeAcknowledged if another pod has accepted the output.
		o.Outcomes[*checksum] = max(o.Outcomes[*checksum], fencing.OutcomeRefused)
	}
	return o
}

package leader

import (
	"cmp"
	"context"
	"sync"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/pin"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// pinnedDriver is the driver of a term whose template has a pin. It renders nothing. It implements pin.Sink.
type pinnedDriver struct {
	*observer
	applier *pin.Applier
	served  *ServedMemory
	deltas  *deltaKeeper
	library Library
	decided wakeup.Signal
	// recorded is closed when the intent names the pinned checkpoint.
	recorded chan struct{}
	// deployed is nil until the intent names the pinned checkpoint.
	deployed *build.BuiltOutput
	// result and generation are what was last reported.
	result     pin.Result
	generation int64
}

func newPinnedDriver(
	t *Term, r *replica.Replica, rendering *Rendering, template *v1alpha1.HAProxyTemplateConfig, term *election.Term,
) *pinnedDriver {
	d := &pinnedDriver{
		observer: t.intent.observer,
		served:   &rendering.Served,
		deltas:   t.deltas,
		library:  rendering.Library,
		decided:  t.decided,
		recorded: make(chan struct{}),
	}
	d.applier = &pin.Applier{
		Replica: r, Template: template, Term: term, Fleet: t.fleet, Recovery: t.recovery, Store: t.store,
		Sink: d, Wake: rendering.InputsChanged, Priority: check.NewOutput, Previous: rendering.handedOver.Swap(nil),
	}
	d.OnPinResult(pin.Result{Pin: pin.Starting(template.Pin())})
	return d
}

// run implements driver.
func (d *pinnedDriver) run(life lifetimes) {
	var background sync.WaitGroup
	background.Go(func() { d.dropInheritedDelta(life.untilDrain) })
	d.applier.Run(life.untilLost, life.untilDrain)
	background.Wait()
}

// dropInheritedDelta removes the delta of a predecessor that did not drain, once the pinned checkpoint is the newest.
func (d *pinnedDriver) dropInheritedDelta(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-d.recorded:
	}

	origin := d.applier.InheritedOrigin()
	if origin.Delta == "" {
		return
	}

	// The intent itself protects the parent for as long as it names it.
	d.deltas.set(d.deployed.ID, checkpoint.OutputID{}, nil)
	d.deltas.onRecorded(origin.Delta)
	for d.deltas.recorded != "" {
		select {
		case <-ctx.Done():
			return
		case <-d.deltas.timer.C:
		}

		if d.deltas.isDue() {
			d.deltas.dropAndDelete(ctx)
		}
	}
}

// OnPinRecorded tells the publisher about the output, so that the first receipt moves the pinned checkpoint's pointer
// to the front of the pointer list.
func (d *pinnedDriver) OnPinRecorded(output *fleet.Prepared) {
	d.publisher.EnqueueOutput(output.Output, output.OutputID(), output.Sequence)
	d.served.storeCheckpoint(output.Output)
	d.served.Owners.record.Store(recordOf(output.Output))
	d.deployed = &build.BuiltOutput{ID: output.OutputID(), Prepared: output, Table: contents.Of(output.Output, nil)}
	close(d.recorded)
}

// OnPinResult reports the result for the template's newest generation, although that is not rendered. Otherwise a Helm
// upgrade that repairs a pinned template would keep waiting for its generation to be observed.
func (d *pinnedDriver) OnPinResult(result pin.Result) {
	template := cmp.Or(d.applier.Replica.Templates.Current(), d.applier.Template)
	generation := template.Generation
	if result == d.result && generation == d.generation {
		return
	}
	if result.Blocked || d.deployed != nil {
		d.decided.Raise()
	}

	d.result = result
	d.generation = generation
	state := status.State{
		Pin:        result.Pin,
		Generation: generation,
		Library:    d.library.statusOf(template),
		Recorded:   result.Intended,
		Deployed:   d.deployed,
	}
	d.fleetReporter.SetState(state)
	d.reporter.ReportPinned(state)
}

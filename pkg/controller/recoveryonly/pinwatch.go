package recoveryonly

import (
	"cmp"
	"context"
	"sync"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/pin"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// pinWatch compares the fleet with the pinned checkpoint without leading, so that neither an applied pin nor a
// misspelled one causes a term. It does nothing unless run is called.
type pinWatch struct {
	standIn *standIn

	mu sync.Mutex
	// observed is the result of the last comparison. differs means that the intent or a pod does not have the pinned
	// output, so a term must apply it.
	observed fleetstatus.Pin
	differs  bool
	// failure says why the last term did not apply the pin, or is zero.
	failure fleetstatus.Pin
}

// pinTarget identifies the pinned checkpoint.
type pinTarget struct {
	name   string
	output checkpoint.OutputID
	plan   fleet.PlanIdentity
}

// run periodically compares the fleet with the pinned checkpoint until ctx ends.
func (w *pinWatch) run(ctx context.Context) {
	s := w.standIn
	s.replica.Metrics.Pinned.Set(1)
	defer s.replica.Metrics.Pinned.Set(0)
	w.setObserved(pin.Starting(s.template.Pin()), false)
	target := w.identify(ctx)
	for ctx.Err() == nil {
		w.setObserved(w.compare(ctx, target))
		wakeup.Sleep(ctx, recoveryPollInterval, nil)
	}
}

// identify reads the pinned checkpoint. It retries until ctx ends.
func (w *pinWatch) identify(ctx context.Context) pinTarget {
	for failures := 1; ctx.Err() == nil; failures++ {
		pinned, err := w.load(ctx)
		if err == nil {
			return pinTarget{name: pinned.Name, output: pinned.OutputID(), plan: pinned.PlanIdentity()}
		}
		w.setObserved(pin.Failed(w.standIn.template.Pin(), err), false)
		wakeup.Sleep(ctx, pin.RetryBackoff.Delay(failures), nil)
	}
	return pinTarget{}
}

func (w *pinWatch) load(ctx context.Context) (*recovery.Pinned, error) {
	s := w.standIn
	intent, err := s.intent.Intent(ctx)
	if err != nil {
		return nil, err
	}
	return s.recovery.LoadPinned(ctx, s.template.Pin(), intent.Output())
}

// compare reports whether the intent or a reachable pod differs from the pinned output.
func (w *pinWatch) compare(ctx context.Context, target pinTarget) (_ fleetstatus.Pin, differs bool) {
	s := w.standIn
	intent, err := s.intent.Intent(ctx)
	if err != nil {
		return pin.Failed(s.template.Pin(), err), false
	}
	if intent.Output() != target.output {
		return pin.Starting(s.template.Pin()), true
	}

	pods, states := s.readPods(ctx)
	runsPinned := map[string]bool{}
	for i, state := range states {
		if state != nil {
			runsPinned[pods[i].UID] = target.plan.RunsOn(state)
			differs = differs || !runsPinned[pods[i].UID]
		}
	}

	identity := fleetstatus.Pin{Value: s.template.Pin(), Checkpoint: target.name, Checksum: target.output.Checksum}
	return pin.WithProgress(identity, pods, func(pod fleet.Pod) bool { return runsPinned[pod.UID] }), differs
}

func (w *pinWatch) setObserved(observed fleetstatus.Pin, differs bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if observed != w.observed || differs != w.differs {
		w.standIn.reportChanged.Raise()
	}
	w.observed = observed
	w.differs = differs
}

// setResult records why a term could not apply the pin, or clears the previous failure.
func (w *pinWatch) setResult(result pin.Result) {
	var failure fleetstatus.Pin
	if result.Blocked || result.State == fleetstatus.PinUnusable {
		failure = result.Pin
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if failure != w.failure {
		w.standIn.reportChanged.Raise()
	}
	w.failure = failure
}

// needsTerm reports whether the last comparison found a difference.
func (w *pinWatch) needsTerm() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.differs
}

// status returns the value for the report. It is zero without a pin.
func (w *pinWatch) status() fleetstatus.Pin {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.differs {
		return cmp.Or(w.failure, w.observed)
	}
	return w.observed
}

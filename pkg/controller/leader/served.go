package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// ServedMemory holds the certificates and host owners of the last output that this process deployed or inherited. It
// outlives the template, whose checkpoints are deleted with it. It is safe for concurrent use.
type ServedMemory struct {
	// get is a function, so that an inherited output is parsed only if a render needs it.
	get atomic.Pointer[func() build.FleetContents]
}

// IsEmpty reports whether the process has neither deployed nor inherited an output.
func (m *ServedMemory) IsEmpty() bool { return m.get.Load() == nil }

// load returns what is remembered. The result has no Table.
func (m *ServedMemory) load() build.FleetContents {
	if get := m.get.Load(); get != nil {
		return (*get)()
	}
	return build.FleetContents{}
}

func (m *ServedMemory) storeReport(r *routes.StatusReport) {
	served := build.FleetContents{Certificates: r.ServedCertificates, Owners: r.Owners}
	m.get.Store(new(func() build.FleetContents { return served }))
}

// storeCheckpoint takes the certificates and revisions from a checkpoint, which a pod has loaded, and the owners from
// latest, which may be newer.
func (m *ServedMemory) storeCheckpoint(o, latest *checkpoint.Output) {
	m.get.Store(new(sync.OnceValue(func() build.FleetContents {
		return build.FleetContents{Certificates: render.CertificatesOf(o), Owners: routes.OwnersOf(latest), Deployed: routes.RevisionsOf(o)}
	})))
}

// inheritServed reads the served checkpoint, unless this term already knows what is served. It does not wait for a render
// to ask, because an operator may recreate a broken template before this leader renders anything.
func (l *loop) inheritServed(ctx context.Context) {
	if l.knowsServed {
		return
	}

	began := time.Now()
	if began.Before(l.nextInherit) {
		l.timer.wakeAt(l.nextInherit)
		return
	}
	if err := l.inheritCheckpoints(ctx); err != nil {
		klog.FromContext(ctx).Info("Could not read the served certificates and host owners from a checkpoint, will retry", "err", err)
		l.nextInherit = time.Now().Add(time.Since(began)) // reads that hang must leave time for rendering
		l.retryLater()
	}
}

// inheritCheckpoints reads the previous leader's checkpoints, and passes them on:
//
//   - l.served gets the certificates and host owners, so that renders keep them.
//   - The publisher gets a parent for deltas, until this term has promoted a checkpoint.
//   - The fleet gets the intended output, so that the pods that run it receive only the difference.
//
// It skips the read only if it has a checkpoint, and ignores knowsServed. After a read that found none, inheritServed stops
// asking, but readServed reads again.
func (l *loop) inheritCheckpoints(ctx context.Context) error {
	if l.checkpoints.Served() != nil {
		return nil
	}

	found, err := l.recovery.ReadCheckpoints(ctx)
	if err != nil {
		return fmt.Errorf("reading the checkpoints: %w", err)
	}

	l.checkpoints = found
	l.knowsServed = true
	if output := found.Served(); output != nil {
		l.served.storeCheckpoint(output, found.Latest())
		l.publisher.InheritParent(output)
	}

	// With an inherited output, the first apply relies on a drift check of the previous term.
	if found.Intended != nil && l.revisions.policy().Mode.ReusesDriftChecks() {
		if prepared, err := fleet.Prepare(found.Intended, nil, nil); err == nil { // otherwise pods get the whole output
			l.fleet.Inherit(prepared)
		}
	}
	return nil
}

// withUndone adds the revisions and the host owners that a rollback has removed. Otherwise an older Ingress of another
// namespace would get such a host on resuming. It reads the newest undone output that has a checkpoint.
func (l *loop) withUndone(ctx context.Context, served build.FleetContents) (build.FleetContents, error) {
	for _, entry := range l.undone {
		output, err := l.recovery.LoadCheckpoint(ctx, fencing.Intent{PlanID: entry.PlanID, Checksum: entry.Checksum})
		if refusal, ok := errors.AsType[*selection.Refusal](err); ok && refusal.Cause != selection.CauseSnapshotChanged {
			continue // this output has no usable checkpoint; CauseSnapshotChanged only means that the read raced with a write
		}
		if err != nil {
			return build.FleetContents{}, fmt.Errorf("reading the checkpoint from before the rollback: %w", err)
		}

		served.Owners = routes.OwnersOf(output).With(served.Owners)
		served.Deployed = routes.RevisionsOf(output).Union(served.Deployed)
		return served, nil
	}
	return served, nil
}

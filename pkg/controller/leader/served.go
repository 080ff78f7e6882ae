package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// ServedMemory holds the certificates of the last output that this process deployed or inherited. It
// outlives the template, whose checkpoints are deleted with it. It is safe for concurrent use.
type ServedMemory struct {
	// get is a function, so that an inherited output is parsed only if a render needs it.
	get    atomic.Pointer[func() build.FleetContents]
	Owners OwnerMemory
}

// load returns what is remembered. The result has no Table and no Owners.
func (m *ServedMemory) load() build.FleetContents {
	if get := m.get.Load(); get != nil {
		return (*get)()
	}
	return build.FleetContents{}
}

func (m *ServedMemory) storeRendered(o *build.BuiltOutput) {
	m.Owners.storeRendered(o.ID.Checksum, o.Prepared.Output)
	served := build.FleetContents{Certificates: o.Routes.ServedCertificates, IsLarge: o.Prepared.IsLarge()}
	m.get.Store(new(func() build.FleetContents { return served }))
}

// storeCheckpoint takes the certificates and revisions from a checkpoint, which a pod has loaded.
func (m *ServedMemory) storeCheckpoint(o *checkpoint.Output) {
	m.get.Store(new(sync.OnceValue(func() build.FleetContents {
		return build.FleetContents{Certificates: render.CertificatesOf(o), Deployed: routes.RevisionsOf(o), IsLarge: o.IsLarge()}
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
//   - l.served gets the certificates, and l.owners the host owners, so that renders keep them.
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

	if err := l.inheritOwners(ctx, found); err != nil {
		return fmt.Errorf("reading the owners of hosts: %w", err)
	}

	l.checkpoints = found
	l.knowsServed = true
	if output := found.Served(); output != nil {
		l.served.storeCheckpoint(output)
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

// withOwners adds the inherited host owners, and the revisions and owners that a rollback has removed. Otherwise an older
// Ingress of another namespace would get such a host on resuming.
func (l *loop) withOwners(ctx context.Context, served build.FleetContents) (build.FleetContents, error) {
	undone, err := l.readUndone(ctx)
	if err != nil {
		return build.FleetContents{}, fmt.Errorf("reading the checkpoint from before the rollback: %w", err)
	}

	served.Owners = l.owners.read()
	if undone != nil {
		served.Owners = routes.OwnersOf(undone).With(served.Owners)
		served.Deployed = routes.RevisionsOf(undone).Union(served.Deployed)
	}

	losesUndone := len(l.undone) > 0 && undone == nil
	l.auditOwners(served.Owners, served.Table != nil, losesUndone)
	return served, nil
}

// readUndone returns the newest output that a rollback has undone and whose outcomes are stored, or nil. If its checkpoint
// is damaged, it has only those.
func (l *loop) readUndone(ctx context.Context) (*checkpoint.Output, error) {
	listOutcomes := sync.OnceValues(func() ([]recovery.Outcomes, error) { return l.recovery.ListOutcomes(ctx) })
	for _, entry := range l.undone {
		output, err := l.recovery.LoadCheckpoint(ctx, fencing.Intent{PlanID: entry.PlanID, Checksum: entry.Checksum})
		refusal, isRefused := errors.AsType[*selection.Refusal](err)
		if !isRefused || refusal.Cause == selection.CauseSnapshotChanged { // that cause only means that the read raced with a write
			return output, err
		}

		stored, err := listOutcomes()
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(stored, func(o recovery.Outcomes) bool { return o.Checksum == entry.Checksum && o.Output != nil }); i >= 0 {
			return stored[i].Output, nil
		}
	}
	return nil, nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// otherClassRow is not among the default rows, because its objects would affect the rows after it.
	otherClassRow = "other-class"
	// foreignEditInterval is long enough for a controller to handle each edit on its own.
	foreignEditInterval = 200 * time.Millisecond
)

// footprint is what a fleet keeps of its inputs.
type footprint struct{ followerHeapMiB, storedBytes float64 }

// measureOtherClass records what a small fleet pays for the applications of another class, in other namespaces.
func (r *ordinaryRun) measureOtherClass(ctx context.Context) error {
	leader, follower, err := r.findLeaderAndFollower(ctx)
	if err != nil {
		return err
	}
	alone, err := r.measureFootprint(ctx, follower)
	if err != nil {
		return err
	}

	foreign := &ordinaryApps{core: r.core, class: "other", oldest: fleetStride, next: fleetStride}
	if err := errors.Join(foreign.growTo(ctx, r.ordinary.large), r.holdfast().settle(ctx)); err != nil {
		return err
	}
	// Only a garbage collection after this point includes all applications.
	if err := r.readHeap(ctx, follower, 0); err != nil {
		return err
	}
	if err := r.measureForeignEdits(ctx, leader, foreign); err != nil {
		return err
	}
	beside, err := r.measureFootprint(ctx, follower)
	if err != nil {
		return err
	}

	count := float64(foreign.count())
	heapKB := (beside.followerHeapMiB - alone.followerHeapMiB) * (1 << 20) / 1e3
	r.record(target{name: "follower-heap-per-foreign-application", value: heapKB / count, bound: 5, unit: "KB", relation: ceiling})
	// The fleet's own inputs vary by some bytes.
	r.record(target{name: "stored-per-foreign-application", value: (beside.storedBytes - alone.storedBytes) / count, bound: 0.5, unit: "B", relation: ceiling})
	return nil
}

func (r *ordinaryRun) findLeaderAndFollower(ctx context.Context) (leader, follower *containerMemory, err error) {
	holder, err := r.awaitLeaderOtherThan(ctx, "")
	if err != nil {
		return nil, nil, err
	}
	controllers, err := r.listControllers(ctx)
	if err != nil {
		return nil, nil, err
	}
	at := slices.IndexFunc(controllers, func(c *containerMemory) bool { return c.pod.Name == podOfIdentity(holder) })
	if at < 0 || len(controllers) != shippedControllers {
		return nil, nil, fmt.Errorf("found %d controllers, want %s and one follower", len(controllers), holder)
	}
	return controllers[at], controllers[1-at], nil
}

// measureFootprint makes a change, so that the inputs are stored. It waits for a garbage collection of the follower
// that has not been read yet, which the runtime starts at least every two minutes.
func (r *ordinaryRun) measureFootprint(ctx context.Context, follower *containerMemory) (footprint, error) {
	if err := errors.Join(r.apps.renew(ctx), r.awaitLastChange(ctx)); err != nil {
		return footprint{}, err
	}
	if _, err := r.awaitLastCheckpoint(ctx); err != nil {
		return footprint{}, err
	}
	known := follower.lastCollection
	err := owncluster.Poll(ctx, "waiting for a garbage collection", peerTimeout, func(ctx context.Context) error {
		if err := r.readHeap(ctx, follower, 0); err != nil {
			return err
		}
		if follower.lastCollection == known {
			return errors.New("there has been none")
		}
		return nil
	})
	if err != nil {
		return footprint{}, err
	}
	secrets, err := r.core.CoreV1().Secrets(r.fleet).List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor})
	if err != nil {
		return footprint{}, fmt.Errorf("listing the stored inputs: %w", err)
	}
	result := footprint{followerHeapMiB: follower.heaps[0]}
	for i := range secrets.Items {
		for _, value := range secrets.Items[i].Data {
			result.storedBytes += float64(len(value))
		}
	}
	logf("    the follower's live heap has %.0f MiB, and the stored inputs %.0f bytes", result.followerHeapMiB, result.storedBytes)
	return result, nil
}

// measureForeignEdits records the CPU time that an edit of a foreign Ingress adds to that of an idle leader.
func (r *ordinaryRun) measureForeignEdits(ctx context.Context, leader *containerMemory, foreign *ordinaryApps) error {
	idle, err := leader.cpuDuring(func() error { return wait(ctx, r.window) })
	if err != nil {
		return err
	}
	count := max(1, int(r.window/foreignEditInterval))
	busy, err := leader.cpuDuring(func() error {
		for i := range count {
			next := time.Now().Add(foreignEditInterval)
			app := foreign.oldest + ordinaryApp(i%foreign.count())
			patch := fmt.Appendf(nil, `{"metadata": {"annotations": {"nginx.ingress.kubernetes.io/proxy-body-size": "%dk"}}}`, i+1)
			_, err := r.core.NetworkingV1().Ingresses(app.namespace()).Patch(ctx, app.name(), types.MergePatchType, patch, metav1.PatchOptions{})
			if err := errors.Join(err, wait(ctx, time.Until(next))); err != nil {
				return fmt.Errorf("editing an Ingress: %w", err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	logf("    the leader used %s while idle, and %s during %d edits", idle, busy, count)
	r.record(target{name: "cpu-per-foreign-edit", value: 1e3 * (busy - idle).Seconds() / float64(count), bound: 1, unit: "ms", relation: ceiling})
	return nil
}

// cpuDuring returns the CPU time that the container uses while work runs.
func (c *containerMemory) cpuDuring(work func() error) (time.Duration, error) {
	before, err := findProcesses(c.processName())
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := findProcesses(c.processName())
	return after.ofContainer(c).cpu() - before.ofContainer(c).cpu(), err
}

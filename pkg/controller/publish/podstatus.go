package publish

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file writes pod entries: the items of status.deployedToPods, which show what each pod runs. podStatusTracker
// decides which are due. The comments use these terms:
//
//   - A resync is a pass that also removes and repairs stored entries. It runs every minute, and when the set of pods
//     changes.
//   - An object is unread if reading it has failed. A placeholder with its last known name and UID stands for it, which
//     is enough for a server-side apply, but not for an update.
//   - A write is rejected if the API server will never accept it as it is (errRejected).
//   - A pod is visible if its entry fits within the size limit of the objects. The other pods are hidden: they get no
//     entry.
//
// applyEntries chooses how to write:
//
//   - By default, one status update writes all entries to the ordinary output (updateEntries). If the output is unread or
//     the update is rejected, each entry is written with its own server-side apply instead (applyEntry).
//   - Strict mode always uses applyEntry. In a resync, it also writes entries to the child objects of the output's files.
//
// After an apply to the ordinary output, applyEntry calls updateEntries too, but only to remove leftover fields.

const (
	// managerPrefix is the prefix of the field managers that apply pod entries. Each pod has its
	// own manager, so its entry can be changed or removed independently.
	managerPrefix = "haptic-pod-status-"
	// maxManagerLength is the API server's length limit for a field manager name.
	maxManagerLength = 128
	// maxAppliesPerStep limits the status.deployedToPods entries written in one step, so that a
	// large fleet does not delay publication.
	maxAppliesPerStep = 64
	// entryBatchDelay is how long a new entry waits for others before it is written. The pods of a
	// fleet reload one after another, and some report twice.
	entryBatchDelay = time.Second
	// leaseCheckValidity is how long status.deployedToPods may be written after checking that the
	// term still holds the leader election Lease and the Lease that stores the intent.
	leaseCheckValidity = time.Second
)

// errApplyLimit means that entries remain after maxAppliesPerStep writes.
var errApplyLimit = errors.New("reached the limit of pod entry writes per step")

// syncPodStatuses applies new and pending entries and returns the delay until it should run again.
// In a resync, it also removes the entries of deleted pods and restores entries that differ from
// what was applied. After a failure, the work stays pending.
//
// It also runs while rendering is blocked, because pods are still created and deleted. Flush can
// interrupt it at any time.
func (p *Publisher) syncPodStatuses(ctx context.Context) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := p.statuses
	now := time.Now()
	p.mu.Lock()
	flushing := p.flushing
	p.cancelEntryWrites = cancel
	p.mu.Unlock()
	p.collectEntries(now)
	resync := s.fleetChanged || s.untilResync(now) == 0
	switch wait := p.statusThrottle.next.Sub(now); {
	case flushing > 0:
		return verifyInterval // Flush wakes the publisher when it is done.
	case !resync && !s.pending():
		return s.untilResync(now)
	case wait > 0:
		return wait
	}

	err := p.applyEntries(ctx, resync)
	return p.finishEntryPass(ctx, resync, err)
}

// finishEntryPass records err, the result of applyEntries, and returns the delay until the next pass.
func (p *Publisher) finishEntryPass(ctx context.Context, resync bool, err error) time.Duration {
	s := p.statuses
	switch {
	case ctx.Err() != nil || errors.Is(err, errNoOrdinary):
		return verifyInterval // Wait for the flush, or for the ordinary output to be published.
	case errors.Is(err, errApplyLimit):
		return 0
	case apierrors.IsConflict(err):
		p.lastLeaseCheck = time.Time{} // The other writer may be a later term.
		return entryBatchDelay
	case err != nil:
		p.statusThrottle.record(time.Now(), err)
		p.recordResult(ctx, whatStatus, false, err)
		return time.Until(p.statusThrottle.next)
	}

	p.statusThrottle.record(time.Now(), nil)
	if resync {
		s.lastResync = time.Now()
		s.fleetChanged = false
		s.resyncs++
	}
	return s.untilResync(time.Now())
}

// collectEntries passes the queued entries to the tracker. The first pending entry starts entryBatchDelay.
func (p *Publisher) collectEntries(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wasPending := p.statuses.pending()
	p.statuses.update(p.entries, p.pods)
	clear(p.entries)
	becamePending := p.statuses.pending() && !wasPending
	if becamePending && p.statusThrottle.next.Before(now.Add(entryBatchDelay)) {
		p.statusThrottle.next = now.Add(entryBatchDelay)
	}
}

// applyEntries writes the pending entries to the ordinary output. In a resync, it also removes obsolete entries
// and restores missing ones. It returns errApplyLimit if entries remain after maxAppliesPerStep writes.
//
// Files get entries only in strict mode, and only in a resync, so that the number of writes per
// reload does not depend on the number of changed files.
func (p *Publisher) applyEntries(ctx context.Context, resync bool) error {
	ordinary, err := p.readEntryOutput(ctx)
	if err != nil {
		return err
	}

	output := p.clients.outputs.wrap(ordinary)
	targets := []*storedObject{output}
	if resync {
		targets = append(targets, p.readEntryFiles(ctx, ordinary)...)
		p.statuses.pruneApplied(targets)
		if err := p.removeEntries(ctx, targets); err != nil {
			return err
		}
	}

	visible := p.statuses.visiblePods()
	p.metrics.HiddenPods.Set(float64(len(p.statuses.entries) - len(visible)))
	if !p.clients.Mode().BatchesPodEntries() {
		return p.applyOneByOne(ctx, targets, visible, ordinary, resync)
	}

	// Each write stores the whole object again, so prefer one update that carries all entries.
	if !output.isUnread() {
		err := p.updateEntries(ctx, output, visible)
		if err == nil {
			clear(p.statuses.dirty)
		}
		if !errors.Is(err, errRejected) {
			return err // The update succeeded, or a later pass retries it.
		}
	}

	// The output is unread, or the update was rejected. Applies need no stored copy, and an invalid entry fails alone.
	return p.applyOneByOne(ctx, []*storedObject{output}, visible, ordinary, resync)
}

// applyOneByOne writes each entry that is due in a request of its own. It returns errApplyLimit if there are more
// than maxAppliesPerStep.
func (p *Publisher) applyOneByOne(
	ctx context.Context, targets []*storedObject, visible []string, ordinary *v1alpha1.HAProxyCfg, resync bool,
) error {
	remaining := maxAppliesPerStep
	for _, target := range targets {
		for _, pod := range visible {
			entry, wanted := p.statuses.entryToApply(target, pod, ordinary.Spec.Checksum, resync)
			if !wanted {
				continue
			}
			if remaining == 0 {
				return errApplyLimit
			}

			remaining--
			if err := p.applyEntry(ctx, target, entry); err != nil {
				return err
			}
			if target.kind == p.clients.outputs {
				delete(p.statuses.dirty, pod)
			}
		}
	}

	clear(p.statuses.dirty) // Pods that are still dirty are hidden or have a rejected entry, so do not retry them.
	return nil
}

// updateEntries makes the ordinary output show the newest entries of the given pods, with at most one write.
func (p *Publisher) updateEntries(ctx context.Context, ordinary *storedObject, pods []string) error {
	updated, _, err := p.updateStatus(ctx, ordinary.haproxyCfg(), func(cfg *v1alpha1.HAProxyCfg) bool {
		if isCommitted(cfg) {
			cfg.Status.ObservedGeneration = cfg.Generation // This can save publishOrdinary a write.
		}

		stored := cfg.Status.DeployedToPods
		cfg.Status.DeployedToPods = p.statuses.mergedInto(stored, pods)
		return !equality.Semantic.DeepEqual(stored, cfg.Status.DeployedToPods)
	})
	if err == nil {
		ordinary.Object = updated
	}
	return err
}

// readEntryOutput returns the ordinary output. If the read fails, it returns an unread placeholder
// for the output that this term last published, so that entries are still applied (ADR-0031).
func (p *Publisher) readEntryOutput(ctx context.Context) (*v1alpha1.HAProxyCfg, error) {
	name := checkpoint.OrdinaryName(p.settings.Template.Name)
	published := p.statuses.output
	ordinary, err := p.clients.GetOutput(ctx, name)
	switch {
	case err != nil && published.uid != "":
		p.recordResult(ctx, whatStatus, false, err)
		return &v1alpha1.HAProxyCfg{
			ObjectMeta: metav1.ObjectMeta{Name: name, UID: published.uid},
			Spec:       v1alpha1.HAProxyCfgSpec{Checksum: published.checksum},
		}, nil
	case err != nil:
		return nil, err
	case ordinary == nil:
		return nil, errNoOrdinary
	}
	return ordinary, p.checkUsable(ordinary)
}

// readEntryFiles returns the ordinary output's files that have pod entries. For a kind that cannot
// be listed, it returns unread placeholders for the files that this term last published.
func (p *Publisher) readEntryFiles(ctx context.Context, ordinary *v1alpha1.HAProxyCfg) (files []*storedObject) {
	for _, kind := range p.clients.files {
		if kind.name == v1alpha1.KindSecret {
			continue
		}

		listed, err := kind.list(ctx, metav1.ListOptions{LabelSelector: ordinaryLabels(ordinary.Name).String()})
		if err != nil {
			p.recordResult(ctx, whatStatus, false, fmt.Errorf("list %s objects: %w", kind.name, err))
			files = append(files, p.statuses.unreadFiles(kind)...)
			continue
		}

		files = append(files, slices.DeleteFunc(listed, func(c *storedObject) bool { return !isControlledBy(c, outputOwner(ordinary)) })...)
	}
	return files
}

// removeEntries removes the entries of deleted and hidden pods from targets. Outside strict mode,
// it removes all entries from files. It does nothing until the set of pods is known.
//
// Checkpoints are never targets, because a receipt must outlive its pod.
func (p *Publisher) removeEntries(ctx context.Context, targets []*storedObject) error {
	if p.statuses.pods == nil {
		return nil
	}

	unwanted := p.statuses.removalFilter()
	remaining := func(c *storedObject) []v1alpha1.PodDeploymentStatus {
		if c.kind != p.clients.outputs && p.clients.Mode().BatchesPodEntries() {
			return nil
		}
		return slices.DeleteFunc(slices.Clone(*c.entries), unwanted)
	}
	targets = slices.DeleteFunc(slices.Clone(targets), func(c *storedObject) bool { return len(remaining(c)) == len(*c.entries) })
	return p.writeInBatches(ctx, len(targets), func(i int) error {
		c := targets[i]
		written, err := c.setEntries(ctx, remaining(c))
		if err != nil {
			return wrapWriteError(err, "remove entries from %s %s", c.kind.name, c.GetName())
		}

		*c = *written
		return nil
	})
}

// applyEntry writes one entry with server-side apply. It records the result in the tracker, which uses it to decide
// whether to apply the entry again. If the apply is rejected, it returns nil, so that the other entries are still written.
func (p *Publisher) applyEntry(ctx context.Context, target *storedObject, entry v1alpha1.PodDeploymentStatus) error {
	if err := p.checkLeasesForEntry(ctx, target); err != nil {
		return err
	}

	manager := managerOf(entry.PodName)
	updated, err := target.apply(ctx, entryPatch(target, entry), manager)
	applied := appliedEntry{uid: target.GetUID(), entry: entry, resync: p.statuses.resyncs}
	switch {
	case target.isUnread() && apierrors.IsNotFound(err):
		applied.uid = "" // The object is gone. It needs the entry again once the publisher has recreated it.
	case err != nil:
		err = wrapWriteError(err, "apply the entry of pod %s to %s %s", entry.PodName, target.kind.name, target.GetName())
		if !errors.Is(err, errRejected) {
			return err
		}

		p.metrics.Publishes.WithLabelValues(whatStatus, "refused").Inc()
		klog.FromContext(ctx).Error(err, "API server rejected a pod status entry, will not retry")
		applied.rejected = true
	default:
		if target.kind == p.clients.outputs {
			// An apply cannot remove a field that an update wrote, such as an error from before strict mode was turned on.
			// updateEntries removes such fields, and writes nothing if there are none.
			if err := p.updateEntries(ctx, updated, []string{entry.PodName}); err != nil {
				return err
			}
		}

		// Remember this manager's metadata.managedFields. If they differ later, the entry is applied again.
		applied.managed = managedBy(updated, manager)
		if !target.isUnread() {
			target.Object = updated.Object
		}
	}

	p.statuses.applied[appliedKey{pod: entry.PodName, object: target.key()}] = applied
	return nil
}

// checkLeasesForEntry checks the Leases before an entry is applied to target, unless a recent check covers it.
//
// Unlike other writes, entries share one Lease check for leaseCheckValidity. That is safe
// because an entry changes neither references nor pointers, and because it carries the
// object's resourceVersion. It conflicts with any write by a later term, and a conflict forces
// a new Lease check. An unread object has no resourceVersion, so it gets a check of its own.
func (p *Publisher) checkLeasesForEntry(ctx context.Context, target *storedObject) error {
	if now := time.Now(); target.isUnread() || now.Sub(p.lastLeaseCheck) >= leaseCheckValidity {
		if err := p.fence.Check(ctx); err != nil {
			return err
		}
		p.lastLeaseCheck = now
	}
	return nil
}

// entryPatch returns the server-side apply patch for one entry. The API server ignores the UID
// when it applies a status, but it checks the resourceVersion. That keeps the entry off an object
// that was recreated with the same name. An unread object has no resourceVersion to check.
func entryPatch(target *storedObject, entry v1alpha1.PodDeploymentStatus) []byte {
	metadata := map[string]any{"name": target.GetName(), "uid": target.GetUID()}
	if !target.isUnread() {
		metadata["resourceVersion"] = target.GetResourceVersion()
	}

	raw, err := json.Marshal(map[string]any{
		"apiVersion": v1alpha1.SchemeGroupVersion.String(), "kind": target.kind.name,
		"metadata": metadata,
		"status":   map[string]any{"deployedToPods": []v1alpha1.PodDeploymentStatus{entry}},
	})
	if err != nil {
		// Strings, lists and numbers always encode.
		panic(fmt.Sprintf("encoding a pod's entry: %v", err))
	}
	return raw
}

func managerOf(pod string) string {
	manager := managerPrefix + pod
	if len(manager) <= maxManagerLength {
		return manager
	}
	sum := sha256.Sum256([]byte(pod))
	return managerPrefix + hex.EncodeToString(sum[:])
}

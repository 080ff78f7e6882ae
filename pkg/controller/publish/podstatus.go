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

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// managerPrefix starts the field manager under which a pod's entries are
	// applied, one a pod, so that each can be changed and removed alone.
	managerPrefix = "haptic-pod-status-"
	// maxManagerLength is the API server's limit.
	maxManagerLength = 128
	// maxAppliesPerStep bounds the entries written in one go: a large fleet must
	// not keep a publication waiting.
	maxAppliesPerStep = 64
	// gatherTime is what entries wait for others: the pods of a fleet reload one
	// after another, and some report it twice.
	gatherTime = time.Second
	// confirmedFor is how long one check of the Leases allows entries.
	confirmedFor = time.Second
)

// errStepFull says that there are more entries than one step writes.
var errStepFull = errors.New("more entries than one step writes")

// runStatuses applies entries, and in drift rounds removes those of gone pods and
// compares what was applied with live objects. A failure leaves it due. It goes
// on while rendering is blocked, since pods come and go then too, and makes way
// for a flush at any moment.
func (p *Publisher) runStatuses(ctx context.Context) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, now := p.statuses, time.Now()
	p.mu.Lock()
	flushing, waited := p.flushing, s.pending()
	p.makeWay = cancel
	s.take(p.entries, p.living)
	p.entries = map[string]v1alpha1.PodDeploymentStatus{}
	p.mu.Unlock()
	if s.pending() && !waited && p.status.next.Before(now.Add(gatherTime)) {
		p.status.next = now.Add(gatherTime)
	}
	round := s.fleetChanged || len(s.entries) > 0 && now.Sub(s.compared) >= verifyInterval
	switch wait := p.status.next.Sub(now); {
	case flushing > 0:
		return verifyInterval // the flush wakes the publisher
	case !round && !s.pending():
		return s.untilRound(now)
	case wait > 0:
		return wait
	}
	err := p.applyEntries(ctx, round)
	switch {
	case ctx.Err() != nil || errors.Is(err, errNoOrdinary):
		return verifyInterval // a flush or the publication of the output comes first
	case errors.Is(err, errStepFull):
		return 0
	case apierrors.IsConflict(err):
		p.confirmed = time.Time{}
		return gatherTime
	case err != nil:
		p.status.settle(time.Now(), err, 0)
		p.report(ctx, whatStatus, false, err)
		return time.Until(p.status.next)
	}
	p.status.settle(time.Now(), nil, 0)
	if round {
		s.compared, s.fleetChanged = time.Now(), false
	}
	return s.untilRound(time.Now())
}

// applyEntries writes the entries that are due on the output and, in a drift
// round, all that it and its files do not show, at most as many as one step may.
// Files wait for the round, so that a reload costs writes by pods alone, whatever
// the number of files that changed.
func (p *Publisher) applyEntries(ctx context.Context, round bool) error {
	ordinary, err := p.readOrdinary(ctx)
	if err != nil {
		return err
	}
	carriers := []*child{p.clients.outputs.child(ordinary)}
	if round {
		kinds := slices.DeleteFunc(slices.Clone(p.clients.files), func(k *kind) bool { return k.name == v1alpha1.KindSecret })
		files, err := list(ctx, kinds, ordinaryLabels(ordinary.Name).String())
		if err != nil {
			return err
		}
		carriers = append(carriers, slices.DeleteFunc(files, func(c *child) bool { return !isControlledBy(c, outputOwner(ordinary)) })...)
		p.statuses.forget(carriers)
		if err := p.removeEntries(ctx, carriers); err != nil {
			return err
		}
	}
	shown := p.statuses.shown()
	p.metrics.HiddenPods.Set(float64(len(p.statuses.entries) - len(shown)))
	room := maxAppliesPerStep
	for _, on := range carriers {
		for _, pod := range shown {
			entry, wanted := p.statuses.missing(on, pod, ordinary.Spec.Checksum)
			if !wanted {
				continue
			}
			if room--; room < 0 {
				return errStepFull
			}
			if err := p.applyEntry(ctx, on, entry); err != nil {
				return err
			}
			if on.kind == p.clients.outputs {
				delete(p.statuses.due, pod)
			}
		}
	}
	clear(p.statuses.due) // the rest are refused, or there is no room for them
	return nil
}

// removeEntries takes off the entries of pods that are gone. Checkpoints keep
// theirs: a receipt is history. A fleet that is not known yet removes nothing.
func (p *Publisher) removeEntries(ctx context.Context, carriers []*child) error {
	if p.statuses.living == nil {
		return nil
	}
	unwanted := p.statuses.unwanted()
	carriers = slices.DeleteFunc(slices.Clone(carriers), func(c *child) bool { return !slices.ContainsFunc(*c.entries, unwanted) })
	return p.writeTogether(ctx, len(carriers), func(i int) error {
		c := carriers[i]
		written, err := c.setEntries(ctx, slices.DeleteFunc(slices.Clone(*c.entries), unwanted))
		if err != nil {
			return explain(err, "remove entries from %s %s", c.kind.name, c.GetName())
		}
		*c = *written
		return nil
	})
}

// applyEntry applies one entry and remembers what the object showed then. What
// the API server refuses for good is logged and left.
func (p *Publisher) applyEntry(ctx context.Context, on *child, entry v1alpha1.PodDeploymentStatus) error {
	// Entries go out many at a time behind one check of the Leases, where any other
	// write has its own. An entry names no file and moves no pointer, and it carries
	// the version of its object: it loses against whatever a later term wrote there,
	// and then the Leases are checked again.
	if now := time.Now(); now.Sub(p.confirmed) >= confirmedFor {
		if err := p.fence.Check(ctx); err != nil {
			return err
		}
		p.confirmed = now
	}
	manager := managerOf(entry.PodName)
	shown, err := on.apply(ctx, entryPatch(on, entry), manager)
	known := applied{uid: on.GetUID(), entry: entry}
	if err != nil {
		err = explain(err, "apply the entry of pod %s to %s %s", entry.PodName, on.kind.name, on.GetName())
		if !errors.Is(err, errRefused) {
			return err
		}
		p.metrics.Publishes.WithLabelValues(whatStatus, "refused").Inc()
		klog.FromContext(ctx).Error(err, "The API server refused a pod's entry, will not retry")
		known.refused = true
	} else {
		on.Object, known.managed = shown.Object, managedBy(shown, manager)
	}
	p.statuses.applied[appliedKey{pod: entry.PodName, object: on.key()}] = known
	return nil
}

// entryPatch is the applied form of one entry. The API server does not compare
// the UID when a status is applied, but it does compare the version, and that
// keeps the entry off an object that was created again under the same name.
func entryPatch(on *child, entry v1alpha1.PodDeploymentStatus) []byte {
	raw, err := json.Marshal(map[string]any{
		"apiVersion": v1alpha1.SchemeGroupVersion.String(), "kind": on.kind.name,
		"metadata": map[string]any{"name": on.GetName(), "uid": on.GetUID(), "resourceVersion": on.GetResourceVersion()},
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

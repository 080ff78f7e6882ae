package viewfeed

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Every change takes the same path, under f.mu:
//
//  1. A watch event (applyEvent), a complete list (replace) or a live read (withInventory) changes a namespace's inventory.
//  2. flush lets the inventory compute the affected views.
//  3. setCheckpoint and setIntent put them into the caches, and schedule the reads and timers that they still need.

// withInventory calls do with the namespace's inventory while holding f.mu, and then updates the
// affected views.
func (f *Feed) withInventory(namespace string, do func(stored *inventory.Namespace)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.inventoryFor(namespace))
	f.flush(namespace)
}

// inventoryFor returns the inventory of a namespace, and creates it if necessary. The caller must hold f.mu.
func (f *Feed) inventoryFor(namespace string) *inventory.Namespace {
	if f.inventories[namespace] == nil {
		f.inventories[namespace] = inventory.New(namespace, func(kind, _ string, _ *checkpoint.Meta) checkpoint.Presence {
			return f.explainAbsence(kind, namespace)
		})
	}
	return f.inventories[namespace]
}

// explainAbsence says why an object is not in the inventory. It trusts the streams for everything but files, which are
// Pending until their absence is confirmed. The caller must hold f.mu.
func (f *Feed) explainAbsence(kind, namespace string) checkpoint.Presence {
	switch f.stateOf(kind, namespace) {
	case stateForbidden:
		return checkpoint.Forbidden
	case stateAbsent:
		return checkpoint.Missing
	}

	switch kind {
	case inventory.KindLease, inventory.KindPod, inventory.KindEvent, v1alpha1.KindTemplateConfig, v1alpha1.KindCfg:
		return checkpoint.Missing
	}
	return checkpoint.Pending // the watch may be lagging, or its selector may exclude the object
}

// previous returns what the stream last delivered under the name of o.
func (f *Feed) previous(kind string, o metav1.Object) inventory.Previous {
	f.mu.Lock()
	defer f.mu.Unlock()
	if stored := f.inventories[o.GetNamespace()]; stored != nil {
		return stored.Previous(kind, o.GetName())
	}
	return inventory.Previous{}
}

// applyEvent applies a watch event like withInventory, and then starts or stops the sources that the
// namespace needs.
func (f *Feed) applyEvent(src *source, namespace string, do func(stored *inventory.Namespace)) {
	if !f.serves(namespace) {
		return
	}
	f.withInventory(namespace, func(stored *inventory.Namespace) {
		if !src.removed {
			do(stored)
			f.syncSources(namespace)
		}
	})
}

// remove handles an object that disappeared from its stream. Secrets are watched with a label
// selector, so a Secret that lost its label also looks deleted. A referenced Secret is therefore
// fetched again.
func (f *Feed) remove(stored *inventory.Namespace, t task) {
	stored.Remove(t.Kind, t.Name)
	delete(f.renewals, t)
	if t.Kind == v1alpha1.KindSecret && stored.IsReferenced(t.File) {
		f.enqueue(t)
	}
}

// replace sets the state of a source and replaces all its objects. It reports whether the state
// changed.
//
// The objects of an absent or forbidden kind are removed. The exception is a required kind that
// becomes forbidden: its objects are kept, because removing them would make the API return empty
// lists.
func (f *Feed) replace(src *source, objects []*inventory.Object, to streamState) (stateChanged bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if src.removed {
		return false
	}

	defer f.advanceStartup()
	if to == stateForbidden && src.required {
		return f.setState(src, to)
	}
	if to != stateStreaming {
		f.markHealthy(src)
		if src.state == to {
			return false
		}
	}

	f.removeUnlisted(src, objects, to)
	for _, o := range objects {
		f.inventoryFor(o.Namespace).Put(f.trackRenewal(o))
	}

	// Add sources before the state changes, so that an unavailable namespace stays so until they sync.
	for namespace := range f.inventories {
		if src.covers(namespace) {
			f.syncSources(namespace)
		}
	}

	wasForbidden := src.state == stateForbidden
	stateChanged = f.setState(src, to)
	if wasForbidden {
		f.retryForbidden(src.namespace) // one RoleBinding usually grants several kinds
	}

	f.flushCovered(src, stateChanged)
	return stateChanged
}

// flushCovered updates the views of the namespaces that a source covers. The caller must hold f.mu.
func (f *Feed) flushCovered(src *source, stateChanged bool) {
	for namespace, stored := range f.inventories {
		if !src.covers(namespace) {
			continue
		}
		if stateChanged {
			// A change in whether a kind is readable can affect every view.
			stored.MarkAll()
		}
		f.flush(namespace)
	}
}

// removeUnlisted removes the source's objects that are not among objects. They count as deleted if the source's new
// state is stateStreaming, and as unreadable otherwise. The caller must hold f.mu.
func (f *Feed) removeUnlisted(src *source, objects []*inventory.Object, to streamState) {
	present := sets.Set[types.NamespacedName]{}
	for _, o := range objects {
		present.Insert(types.NamespacedName{Namespace: o.Namespace, Name: o.Name})
	}

	for namespace, stored := range f.inventories {
		if !src.covers(namespace) {
			continue
		}

		for _, name := range stored.Names(src.Kind) {
			if present.Has(types.NamespacedName{Namespace: namespace, Name: name}) {
				continue
			}
			if to != stateStreaming {
				stored.RemoveUnreadable(src.Kind, name)
			} else {
				f.remove(stored, task{namespace, inventory.File{Kind: src.Kind, Name: name}})
			}
		}
	}
}

// setState sets the state of a source and reports whether it changed.
func (f *Feed) setState(src *source, to streamState) bool {
	before := src.state
	if before != "" {
		f.config.Metrics.Streams.WithLabelValues(src.Kind, string(before)).Dec()
	}

	src.state = to
	f.config.Metrics.Streams.WithLabelValues(src.Kind, string(to)).Inc()
	lacksRequiredPermission := to == stateForbidden && src.required
	if to != stateWaiting && !lacksRequiredPermission {
		src.synced = true
	}
	return before != to
}

// flush evaluates the stale views of a namespace. It does nothing before the namespace's sources
// have synced, because objects would wrongly appear to be missing.
func (f *Feed) flush(namespace string) {
	if f.started && f.isSynced(namespace) {
		f.inventories[namespace].SetTime(time.Now())
		f.inventories[namespace].Update(
			func(j *inventory.Evaluation) *views.RetainedCheckpoint { return f.setCheckpoint(namespace, j) },
			func(template string, v *views.DeploymentIntent) { f.setIntent(namespace, template, v) })
	}
}

// setCheckpoint stores a view in the cache and enqueues the live reads that are needed to complete
// its verification.
// It returns the complete view for the inventory to keep, or nil if the checkpoint was removed.
func (f *Feed) setCheckpoint(namespace string, result *inventory.Evaluation) *views.RetainedCheckpoint {
	if result.MayBePruned {
		f.enqueue(task{namespace, inventory.File{Kind: kindCheckpoint, Name: result.Name}})
	}
	if result.KeepsView {
		return result.View
	}

	served := f.config.Views.Checkpoints
	counts := f.config.Metrics.Checkpoints
	name := checkpoint.ViewName(result.Name)
	if before := served.Peek(namespace, name); before != nil {
		// Two stored names can hash to the same view name. An attacker cannot match an existing
		// checkpoint's view name, but can search for a colliding pair. Only a promoted checkpoint
		// may therefore replace the view of another checkpoint.
		collides := before.Status.StoredName != result.Name
		isPromoted := result.View != nil && result.View.Status.Position != views.PositionUnpromoted
		if collides && !isPromoted {
			return result.View
		}

		counts.WithLabelValues(string(inventory.StateOf(before))).Dec()
	}
	if result.View == nil {
		served.Delete(namespace, name)
		return nil
	}

	counts.WithLabelValues(string(inventory.StateOf(result.View))).Inc()
	f.config.Metrics.Evaluations.Inc()
	for _, file := range result.UnreadFiles {
		f.enqueue(task{namespace, file})
	}

	if result.PendingChecksum != nil {
		f.enqueueChecksum(namespace, result.Name)
	}

	// The cache gets the view with shortened lists. If that omits anything, the inventory keeps the complete view.
	served.Set(result.ShortView)
	if !inventory.IsComplete(result.ShortView) {
		return result.View
	}

	// Return the cached view, so that the inventory does not keep a second copy.
	return served.Peek(namespace, name)
}

// CompleteView returns a shallow copy of the current view with the given name, with complete lists. It returns nil if
// there is none.
func (f *Feed) CompleteView(namespace, name string) *views.RetainedCheckpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.config.Views.Checkpoints.Get(namespace, name)
	if v == nil {
		return nil
	}

	complete := f.inventoryFor(namespace).CompleteView(v.Status.StoredName)
	if complete == nil {
		return nil
	}

	v.Status = complete.Status
	return v
}

// setIntent stores a DeploymentIntent in the cache, or deletes it if v is nil.
func (f *Feed) setIntent(namespace, template string, v *views.DeploymentIntent) {
	f.trackAwaitedFile(namespace, template)
	f.trackDeadline(namespace, template)
	f.config.Metrics.fleets.set(namespace, template, v)
	if f.config.Observe != nil {
		f.config.Observe(namespace, template, f.inventories[namespace].Observe(v))
	}
	if v == nil {
		f.config.Views.Intents.Delete(namespace, template)
		return
	}

	f.config.Views.Intents.Set(v)
}

// trackDeadline schedules a kindIntent task if one of the template's views has a deadline. The caller must hold f.mu.
func (f *Feed) trackDeadline(namespace, template string) {
	if deadline, found := f.inventories[namespace].Deadline(template); found {
		f.tasks.AddAfter(task{namespace, inventory.File{Kind: kindIntent, Name: template}}, time.Until(deadline))
	}
}

// enqueue schedules a live read. The caller must hold f.mu.
func (f *Feed) enqueue(t task) {
	f.addInitialRead(t)
	f.tasks.Add(t)
}

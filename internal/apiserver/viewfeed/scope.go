package viewfeed

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// A source watches the objects of one kind. This file decides which sources exist: a kind has either one cluster-wide
// source or, if it is listed in f.namespaced, one in each namespace that needs it.
// Unless noted otherwise, callers must hold f.mu.

// sourceKey identifies a source. The namespace of a cluster-wide source is empty.
type sourceKey struct{ kind, namespace string }

// isRequired reports whether no view can be computed without a kind.
func isRequired(kind string) bool {
	return kind == v1alpha1.KindTemplateConfig || kind == v1alpha1.KindCfg
}

// serves reports whether the feed computes views for a namespace. It needs no lock.
func (f *Feed) serves(namespace string) bool {
	return f.served.Len() == 0 || f.served.Has(namespace)
}

// addInitialSources prefers cluster-wide sources, with two exceptions. A single namespace gains
// nothing from them, and the Secrets of namespaces that are not served must never be requested.
func (f *Feed) addInitialSources() {
	for _, resource := range inventory.Resources {
		secrets := resource.Kind == v1alpha1.KindSecret
		if secrets && f.config.WithoutSecrets {
			continue
		}

		restrictedSecrets := secrets && f.served.Len() > 0
		if f.served.Len() == 1 || restrictedSecrets {
			f.namespaced = append(f.namespaced, resource)
		} else {
			f.addSource(resource, "")
		}
	}

	for namespace := range f.served {
		f.syncSources(namespace)
	}
}

// canSplit reports whether a source can be replaced by one source per namespace. Without a list of
// served namespaces, the required kinds must stay cluster-wide, because the feed discovers namespaces through them.
// It needs no lock.
func (f *Feed) canSplit(src *source) bool {
	return src.namespace == "" && (f.served.Len() > 0 || !src.required)
}

// split replaces a forbidden cluster-wide source by one source per namespace, for the life of the
// process. It acquires f.mu.
func (f *Feed) split(src *source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.namespaced = append(f.namespaced, src.Resource)
	for _, namespace := range f.namespaces() {
		f.syncSources(namespace)
		if f.sources[sourceKey{src.Kind, namespace}] == nil {
			f.dropObjects(src.Kind, namespace)
		}
	}

	f.removeSource(src)
	f.advanceStartup()
}

// namespaces returns the served namespaces. If all are served, it returns those that have had objects.
func (f *Feed) namespaces() []string {
	if f.served.Len() > 0 {
		return f.served.UnsortedList()
	}
	return slices.Collect(maps.Keys(f.inventories))
}

// syncSources starts and stops the sources of one namespace. Optional kinds are watched only while
// the namespace has a template or a checkpoint.
func (f *Feed) syncSources(namespace string) {
	hasViews := f.inventoryFor(namespace).HasViews()
	for _, resource := range f.namespaced {
		src := f.sources[sourceKey{resource.Kind, namespace}]
		needed := hasViews || isRequired(resource.Kind)
		switch {
		case needed && src == nil:
			f.addSource(resource, namespace)
		case !needed && src != nil:
			f.removeSource(src)
			f.dropObjects(src.Kind, namespace)
		}
	}
}

// addSource creates a source, and starts it if the feed is running.
func (f *Feed) addSource(resource inventory.Resource, namespace string) {
	src := &source{Resource: resource, required: isRequired(resource.Kind), namespace: namespace, feed: f, wakeup: wakeup.New()}
	if f.started && f.checkSources(namespace) == nil {
		// The namespace is available. Keep it available for a short time while the new source lists its objects.
		src.syncDeadline = time.Now().Add(maxStreamLag)
	}
	f.sources[sourceKey{src.Kind, namespace}] = src
	f.setState(src, stateWaiting)
	if f.startSource != nil {
		f.startSource(src)
	}
}

// removeSource stops a source. Events that it still delivers are ignored.
func (f *Feed) removeSource(src *source) {
	f.markHealthy(src)
	f.config.Metrics.Streams.WithLabelValues(src.Kind, string(src.state)).Dec()
	delete(f.sources, sourceKey{src.Kind, src.namespace})
	src.removed = true
	src.stop()
}

// dropObjects removes the objects of a kind that is no longer watched in a namespace.
func (f *Feed) dropObjects(kind, namespace string) {
	stored := f.inventoryFor(namespace)
	for _, name := range stored.Names(kind) {
		stored.RemoveUnreadable(kind, name)
		delete(f.renewals, task{namespace, inventory.File{Kind: kind, Name: name}})
	}
}

// sourceOf returns the source that covers a kind in a namespace, or nil.
func (f *Feed) sourceOf(kind, namespace string) *source {
	if src := f.sources[sourceKey{kind, namespace}]; src != nil {
		return src
	}
	return f.sources[sourceKey{kind, ""}]
}

// sourcesOf returns the sources that cover a namespace. For the empty namespace, those are the
// cluster-wide sources.
func (f *Feed) sourcesOf(namespace string) []*source {
	found := make([]*source, 0, len(inventory.Resources))
	for _, resource := range inventory.Resources {
		if src := f.sourceOf(resource.Kind, namespace); src != nil {
			found = append(found, src)
		}
	}
	return found
}

// stateOf returns the state of the stream of a kind in a namespace.
func (f *Feed) stateOf(kind, namespace string) streamState {
	if src := f.sourceOf(kind, namespace); src != nil {
		return src.state
	}
	// The kind is not watched, for example Secrets with --without-secrets.
	return stateForbidden
}

// retryForbidden ends the backoff of the forbidden sources that cover a namespace.
func (f *Feed) retryForbidden(namespace string) {
	for _, src := range f.sourcesOf(namespace) {
		if src.state == stateForbidden {
			src.wakeup.Raise()
		}
	}
}

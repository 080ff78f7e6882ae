package viewfeed

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// in does something to the stored objects of a namespace, and judges what that made
// out of date.
func (f *Feed) in(namespace string, do func(stored *inventory.Namespace)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.space(namespace))
	f.flush(namespace)
}

func (f *Feed) space(namespace string) *inventory.Namespace {
	if f.spaces[namespace] == nil {
		f.spaces[namespace] = inventory.New(namespace, func(kind, _ string, _ *checkpoint.Meta) checkpoint.Presence {
			switch f.stateOf(kind, namespace) {
			case forbidden:
				return checkpoint.Unreadable
			case absent:
				return checkpoint.Missing
			}
			switch kind {
			case inventory.KindLease, v1alpha1.KindTemplateConfig, v1alpha1.KindCfg:
				return checkpoint.Missing
			}
			return checkpoint.Pending // the stream may be behind, or may not have it
		})
	}
	return f.spaces[namespace]
}

// put takes one object that appeared or changed.
func (f *Feed) put(o *inventory.Object) {
	f.in(o.Namespace, func(stored *inventory.Namespace) { stored.Put(f.renewed(o)) })
}

// remove takes out an object that is gone from its stream, and reads it if it may be
// there still: Secrets are streamed by a label, and one that lost it looks deleted.
func (f *Feed) remove(stored *inventory.Namespace, t task) {
	stored.Remove(t.Kind, t.Name)
	if t.Kind == v1alpha1.KindSecret && stored.IsReferenced(t.File) {
		f.queue(t)
	}
}

// replace takes everything that a source has, which settles it, and reports whether the
// source's state is news. What an absent kind had is gone with it. What a forbidden one
// had can no longer be relied on; but if nothing can be said without that kind, the
// last answer stays rather than turning into an empty one.
func (f *Feed) replace(src *source, objects []*inventory.Object, to state) (news bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if to == forbidden && src.needed {
		return f.settle(src, to)
	}
	if to != streaming {
		f.follows(src)
		if src.state == to {
			return false
		}
	}
	present := sets.Set[types.NamespacedName]{}
	for _, o := range objects {
		present.Insert(types.NamespacedName{Namespace: o.Namespace, Name: o.Name})
	}
	for namespace, stored := range f.spaces {
		if !src.covers(namespace) {
			continue
		}
		for _, name := range stored.Names(src.Kind) {
			switch {
			case present.Has(types.NamespacedName{Namespace: namespace, Name: name}):
			case to != streaming:
				stored.Lose(src.Kind, name)
			default:
				f.remove(stored, task{namespace, inventory.File{Kind: src.Kind, Name: name}})
			}
		}
	}
	for _, o := range objects {
		f.space(o.Namespace).Put(f.renewed(o))
	}
	news = f.settle(src, to)
	for namespace, stored := range f.spaces {
		if !src.covers(namespace) {
			continue
		}
		if news {
			// A kind that became readable, or no longer is, may matter to all.
			stored.MarkAll()
		}
		f.flush(namespace)
	}
	return news
}

// settle notes a source's state and reports whether it changed. The first time
// that all are settled, everything is judged.
func (f *Feed) settle(src *source, to state) bool {
	before := src.state
	if before != "" {
		f.config.Metrics.Streams.WithLabelValues(src.Kind, string(before)).Dec()
	}
	src.state = to
	f.config.Metrics.Streams.WithLabelValues(src.Kind, string(to)).Inc()
	src.settled = src.settled || to != waiting && (to != forbidden || !src.needed)

	if !f.started && !slices.ContainsFunc(f.sources, f.isOpen) {
		f.started = true
		for namespace, stored := range f.spaces {
			stored.MarkAll()
			f.flush(namespace)
		}
		f.checkReady()
	}
	return before != to
}

// isOpen reports a source that has to be waited for. One that this server may not read
// is, unless the same can be read in another namespace: what one tenant took away must
// not keep the others' views from being served.
func (f *Feed) isOpen(src *source) bool {
	return !src.settled && !(src.state == forbidden && slices.ContainsFunc(f.sources, func(other *source) bool {
		return other.Kind == src.Kind && other.settled
	}))
}

// stateOf returns the state of the stream of a kind in a namespace.
func (f *Feed) stateOf(kind, namespace string) state {
	for _, src := range f.sources {
		if src.Kind == kind && src.covers(namespace) {
			return src.state
		}
	}
	// Not streamed at all, as Secrets are not if the operator says so.
	return forbidden
}

// flush judges what a change made out of date. Before all is settled nothing is.
func (f *Feed) flush(namespace string) {
	if f.started {
		f.spaces[namespace].Update(
			func(j *inventory.Judged) *views.RetainedCheckpoint { return f.setCheckpoint(namespace, j) },
			func(template string, v *views.DeploymentIntent) { f.setIntent(namespace, template, v) })
	}
}

// setCheckpoint serves a view, and queues the live reads that its verdict lacks.
func (f *Feed) setCheckpoint(namespace string, j *inventory.Judged) *views.RetainedCheckpoint {
	served, counts := f.config.Views.Checkpoints, f.config.Metrics.Checkpoints
	if before := served.Present(namespace, j.Name); before != nil {
		counts.WithLabelValues(string(inventory.StateOf(before))).Dec()
	}
	if j.View == nil {
		served.Delete(namespace, j.Name)
		return nil
	}
	counts.WithLabelValues(string(inventory.StateOf(j.View))).Inc()
	f.config.Metrics.Judgements.Inc()
	for _, file := range j.Unread {
		f.queue(task{namespace, file})
	}
	if j.Reading != nil {
		f.queue(task{namespace, inventory.File{Kind: v1alpha1.KindCfg, Name: j.Name}})
	}
	served.Set(j.View)
	// The one in the cache, so that it is not kept twice.
	return served.Present(namespace, j.Name)
}

// setIntent serves the view of a template's intent.
func (f *Feed) setIntent(namespace, template string, v *views.DeploymentIntent) {
	if v == nil {
		f.config.Views.Intents.Delete(namespace, template)
		f.config.Metrics.conditions(namespace, template, nil)
		return
	}
	f.config.Metrics.conditions(namespace, template, v.Status.Conditions)
	f.config.Views.Intents.Set(v)
}

func (f *Feed) queue(t task) {
	if !f.ready {
		f.firstRound.Insert(t)
	}
	f.tasks.Add(t)
}

package viewfeed

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// The feed starts in two steps:
//
//  1. It waits for its sources (its watches) to sync, and then evaluates all views and sets Feed.started.
//  2. The initial verification attempts the reads from kube-apiserver that this evaluation needs. Feed.initialReads
//     has the remaining reads of each namespace, and a namespace is finished when it has none.

const (
	// maxStartupWait is how long a slow namespace can delay the views of the others.
	maxStartupWait = 10 * time.Second
	// maxVerificationWait is how long the initial verification waits for a namespace to sync. It is
	// longer, because a rolling update should keep the old replica while a large namespace is listed.
	maxVerificationWait = 2 * time.Minute
)

// initialSync is a placeholder in Feed.initialReads. It keeps the initial verification of a namespace unfinished while
// its sources wait for their first list. It is never enqueued.
var initialSync task

// runStartupTimers advances the startup when each of its time limits has passed.
func (f *Feed) runStartupTimers(ctx context.Context) {
	for _, limit := range []time.Duration{maxStartupWait, maxVerificationWait} {
		if backoff.Sleep(ctx, limit-time.Since(f.created)) != nil {
			return
		}
		f.mu.Lock()
		f.advanceStartup()
		f.mu.Unlock()
	}
}

// advanceStartup evaluates all views for the first time once enough sources have synced. From then on, it removes
// initialSync from each namespace that no longer waits for a list, and from all after maxVerificationWait.
// The caller must hold f.mu.
func (f *Feed) advanceStartup() {
	switch {
	case !f.started && f.canStart():
		f.started = true
		for namespace, stored := range f.inventories {
			f.initialReads[namespace] = sets.New(initialSync)
			stored.MarkAll()
			f.flush(namespace)
		}

		// No client has seen the changes made so far, so no watch needs to replay them.
		f.config.Views.Checkpoints.DropHistory()
		f.config.Views.Intents.DropHistory()
	case len(f.initialReads) == 0:
		return // step 2 has not begun, or is finished
	}

	for namespace, reads := range f.initialReads {
		if !f.isWaiting(namespace) || time.Since(f.created) >= maxVerificationWait {
			reads.Delete(initialSync)
		}
	}

	f.updateInitialVerification()
}

// canStart reports whether the feed can serve views. It never waits for a forbidden namespace, and
// only briefly for a slow one. Otherwise one tenant could make the API unavailable for all.
func (f *Feed) canStart() bool {
	if !f.isSynced("") { // the cluster-wide sources
		return false
	}
	namespaces := f.namespaces()
	if !slices.ContainsFunc(namespaces, f.isWaiting) {
		return true
	}
	return time.Since(f.created) >= maxStartupWait && slices.ContainsFunc(namespaces, f.isSynced)
}

// isSynced reports whether all sources that cover a namespace have synced.
func (f *Feed) isSynced(namespace string) bool {
	return !slices.ContainsFunc(f.sourcesOf(namespace), func(src *source) bool { return !src.synced })
}

// isWaiting reports whether a source that covers a namespace has no result yet.
func (f *Feed) isWaiting(namespace string) bool {
	return slices.ContainsFunc(f.sourcesOf(namespace), func(src *source) bool { return src.state == stateWaiting })
}

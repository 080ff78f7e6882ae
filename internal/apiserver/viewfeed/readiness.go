package viewfeed

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

// Three checks say how far the views can be trusted:
//   - Ready: the first views exist. It stays satisfied.
//   - CheckVerified: the reads that their first verdicts need have been attempted. It stays satisfied too.
//   - CheckFresh: the watches work, so the views are current. It can fail at any time.

// staleAfter is how long a watch may fail before the server stops serving views. It is long
// enough for a restart of kube-apiserver. After that, outdated verdicts must not be presented as
// current.
const staleAfter = time.Minute

// minRecovery is how long a watch must stay open before its source no longer counts as failing.
// kube-apiserver may accept every watch and then fail it, after waiting up to three seconds for its
// cache.
const minRecovery = 5 * time.Second

// markFailing records that changes to a source's objects may be missed from now on.
func (f *Feed) markFailing(src *source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if src.failingSince.IsZero() && !src.removed {
		// A failure right after a recovery continues the previous failure, and keeps its start time.
		if time.Since(src.recoveredAt) >= minRecovery {
			src.lastFailure = time.Now()
		}
		src.failingSince = src.lastFailure
		f.config.Metrics.Failing.WithLabelValues(src.Kind, src.namespace).Set(float64(src.failingSince.Unix()))
	}
}

// markHealthy records that a source is no longer failing. The caller must hold f.mu.
func (f *Feed) markHealthy(src *source) {
	if src.removed {
		return // the metric may belong to a newer source
	}
	if !src.failingSince.IsZero() {
		src.failingSince = time.Time{}
		src.recoveredAt = time.Now()
	}
	f.config.Metrics.Failing.DeleteLabelValues(src.Kind, src.namespace)
}

// CheckFresh returns an error if the views of a namespace are not ready or may be stale. For the
// empty namespace, it fails only if that applies to every namespace. See OmitUnavailable.
//
// Unlike Ready, it can fail again later: as soon as a required kind is forbidden, or when a watch
// has been failing for a minute, for example because kube-apiserver is unreachable. A failure makes
// the forbidden sources retry early, because a client is waiting for them.
func (f *Feed) CheckFresh(namespace string) error {
	if err := f.Ready(); err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if namespace == "" && f.served.Len() > 0 {
		if slices.ContainsFunc(f.config.Namespaces, func(served string) bool { return f.checkSources(served) == nil }) {
			return nil
		}

		namespace = f.config.Namespaces[0] // all of --namespaces are unavailable, so report the first
	}

	err := f.checkSources(namespace)
	if err != nil {
		f.retryForbidden(namespace)
	}
	return err
}

// checkSources returns an error if a source that covers a namespace makes it unavailable. The
// caller must hold f.mu.
func (f *Feed) checkSources(namespace string) error {
	for _, src := range f.sourcesOf(namespace) {
		switch {
		case src.required && src.state == stateForbidden:
			return fmt.Errorf("holdfast-apiserver has no permission to list %s (restore its RoleBinding, or remove the namespace from --namespaces)", src)
		case !src.failingSince.IsZero() && (!src.synced || time.Since(src.failingSince) > staleAfter):
			return fmt.Errorf("%s could not be watched since %s", src, src.failingSince.UTC().Format(time.RFC3339))
		case !src.synced && time.Now().After(src.syncDeadline):
			return fmt.Errorf("waiting for the initial list of %s", src)
		}
	}
	return nil
}

// OmitUnavailable returns the namespaces for which CheckFresh fails, and makes the caches omit
// exactly those from lists and watches across all namespaces.
func (f *Feed) OmitUnavailable() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	unavailable := slices.DeleteFunc(f.namespaces(), func(namespace string) bool { return f.checkSources(namespace) == nil })
	f.config.Views.Checkpoints.Omit(unavailable)
	f.config.Views.Intents.Omit(unavailable)
	return unavailable
}

// Ready returns nil once the watches have synced, except in slow or forbidden namespaces.
// Checkpoints may still have the reason Verifying. Until then, the error describes what is pending.
func (f *Feed) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.started {
		return nil
	}

	f.retryForbidden("")
	var pending []string
	for _, src := range f.sources {
		if !src.synced {
			pending = append(pending, src.String())
		}
	}

	slices.Sort(pending)
	return fmt.Errorf("waiting for %d initial lists, including %s", len(pending),
		strings.Join(pending[:min(len(pending), len(inventory.Resources))], ", "))
}

// CheckVerified returns nil once the initial verification of a namespace has finished. An empty
// namespace means all namespaces. It never fails again after that.
func (f *Feed) CheckVerified(namespace string) error {
	if err := f.Ready(); err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	verifying := f.initialReads[namespace] != nil
	if namespace == "" {
		verifying = len(f.initialReads) > 0
	}
	if verifying {
		return errors.New("the initial verification of checkpoints has not finished")
	}
	return nil
}

// addInitialRead makes the initial verification of the task's namespace wait for the task, unless
// that verification has finished. The caller must hold f.mu.
func (f *Feed) addInitialRead(t task) {
	if reads := f.initialReads[t.namespace]; reads != nil {
		reads.Insert(t)
	}
}

// markAttempted records that a live read was attempted, so that the initial verification no longer
// waits for it. A failed read is retried, and its checkpoint is Unknown until it succeeds.
func (f *Feed) markAttempted(t task) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if reads := f.initialReads[t.namespace]; reads != nil && reads.Delete(t).Len() == 0 {
		f.updateInitialVerification()
	}
}

// updateInitialVerification finishes the initial verification of the namespaces that have no reads
// left. The caller must hold f.mu.
func (f *Feed) updateInitialVerification() {
	maps.DeleteFunc(f.initialReads, func(_ string, reads sets.Set[task]) bool { return reads.Len() == 0 })
	if len(f.initialReads) == 0 {
		f.config.Metrics.InitialVerification.Set(time.Since(f.created).Seconds())
		f.config.Metrics.Ready.Set(1)
	}
}

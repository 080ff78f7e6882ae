package viewfeed

import (
	"fmt"
	"strings"
	"time"
)

// staleAfter is how long a stream may fail before the server stops serving views. It is long
// enough for a restart of kube-apiserver. After that, outdated verdicts must not be presented as
// current.
const staleAfter = time.Minute

// minRecovery is how long a watch must work to end a failure. kube-apiserver may accept every watch
// and then fail it, after waiting up to three seconds for its cache.
const minRecovery = 5 * time.Second

// markFailing records that changes to a source's objects may be missed from now on.
func (f *Feed) markFailing(src *source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if src.failingSince.IsZero() {
		if time.Since(src.recoveredAt) >= minRecovery {
			src.lastFailure = time.Now()
		}
		src.failingSince = src.lastFailure
		f.config.Metrics.Failing.WithLabelValues(src.Kind, src.namespace).Set(float64(src.failingSince.Unix()))
	}
}

// markHealthy records that a source is no longer failing. The caller must hold f.mu.
func (f *Feed) markHealthy(src *source) {
	if !src.failingSince.IsZero() {
		src.failingSince, src.recoveredAt = time.Time{}, time.Now()
	}
	f.config.Metrics.Failing.DeleteLabelValues(src.Kind, src.namespace)
}

// CheckFresh returns an error if the views of a namespace are not ready or may be stale. An empty
// namespace means all namespaces.
//
// Unlike Ready, it can fail again later: as soon as a required kind is forbidden, or when a stream
// has been failing for a minute, for example because kube-apiserver is unreachable. A failing
// stream affects only requests that include its namespace.
func (f *Feed) CheckFresh(namespace string) error {
	if err := f.Ready(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, src := range f.sources {
		switch {
		case namespace != "" && !src.covers(namespace):
		case src.required && src.state == stateForbidden:
			return fmt.Errorf("holdfast-apiserver has no permission to list %s (restore its RoleBinding, or remove the namespace from --namespaces)", src)
		case !src.failingSince.IsZero() && (!src.synced || time.Since(src.failingSince) > staleAfter):
			return fmt.Errorf("%s could not be watched since %s (if the namespace was deleted, remove it from --namespaces)", src, src.failingSince.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// Ready returns nil once the initial verification has finished. Until then, the error describes
// what is pending.
func (f *Feed) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ready {
		return nil
	}
	if f.started {
		return fmt.Errorf("verifying checkpoints, %d reads remaining", len(f.initialReads))
	}
	var pending []string
	for _, src := range f.sources {
		if f.blocksStartup(src) {
			pending = append(pending, src.String())
		}
	}
	return fmt.Errorf("waiting for the initial list of %s", strings.Join(pending, ", "))
}

// markAttempted records that a live read was attempted, so that it no longer blocks readiness. A
// failed read is retried, and its checkpoint is Unknown until it succeeds.
func (f *Feed) markAttempted(t task) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.initialReads.Delete(t)
	f.checkReady()
}

func (f *Feed) checkReady() {
	if f.ready || !f.started || len(f.initialReads) > 0 {
		return
	}
	f.ready = true
	// No client has seen the changes made during the initial verification.
	f.config.Views.Checkpoints.DropHistory()
	f.config.Views.Intents.DropHistory()
	f.config.Metrics.Ready.Set(1)
}

package viewfeed

import (
	"fmt"
	"strings"
	"time"
)

// staleAfter is how long a stream may fail until nothing is answered any more: a
// restart of kube-apiserver is over by then, and a verdict older than that should
// not look like one of today.
const staleAfter = time.Minute

// fails notes that what a source has can change unseen from now on.
func (f *Feed) fails(src *source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if src.failing.IsZero() {
		src.failing = time.Now()
		f.config.Metrics.Failing.WithLabelValues(src.Kind, src.namespace).Set(float64(src.failing.Unix()))
	}
}

// follows notes that every change of a source will be seen. The caller holds the lock.
func (f *Feed) follows(src *source) {
	src.failing = time.Time{}
	f.config.Metrics.Failing.DeleteLabelValues(src.Kind, src.namespace)
}

// Current returns why the views of a namespace, or of all if that is empty, cannot be
// shown: that they are not ready, or that they may be stale. Unlike Ready it returns an
// error again once something could not be followed for a minute: a permission was taken
// away, or the way to the cluster is cut. One tenant's namespace that is gone, or closed
// to this server, costs the others nothing.
func (f *Feed) Current(namespace string) error {
	if err := f.Ready(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, src := range f.sources {
		if namespace != "" && !src.covers(namespace) || src.failing.IsZero() {
			continue
		}
		if !src.settled || time.Since(src.failing) > staleAfter {
			return fmt.Errorf("%s could not be watched since %s (if that namespace is gone, take it out of --namespaces)", src, src.failing.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// Ready returns nil once the first round of verification is through, else what
// it waits for.
func (f *Feed) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ready {
		return nil
	}
	if f.started {
		return fmt.Errorf("verifying, %d reads to go", len(f.firstRound))
	}
	var open []string
	for _, src := range f.sources {
		if f.isOpen(src) {
			open = append(open, src.String())
		}
	}
	return fmt.Errorf("reading %s", strings.Join(open, ", "))
}

// attempted notes that a live read of the first round was tried. One that
// failed is tried again later, and its checkpoint is Unknown until then.
func (f *Feed) attempted(t task) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.firstRound.Delete(t)
	f.checkReady()
}

func (f *Feed) checkReady() {
	if f.ready || !f.started || len(f.firstRound) > 0 {
		return
	}
	f.ready = true
	// The steps of the first round, which no client saw.
	f.config.Views.Checkpoints.Forget()
	f.config.Views.Intents.Forget()
	f.config.Metrics.Ready.Set(1)
}

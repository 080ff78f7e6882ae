package httpsource

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// firstRetry is the delay after the first failed fetch. It doubles up to maxRetry or the
	// resource's interval, whichever is smaller.
	firstRetry = time.Second
	maxRetry   = time.Minute
	// jitter keeps controllers from fetching in lockstep.
	jitter = 0.1
)

// source polls one document. One goroutine runs the fetches, and others read its state.
type source struct {
	name string
	// spec has its defaults filled in.
	spec   v1alpha1.HTTPResource
	config Config
	cancel context.CancelFunc

	mu sync.Mutex
	fetchState
}

// fetchState is the cached content of a document and the result of the last fetch.
//
// A truncated download must not replace a document such as a deny list, so new content is compared with a baseline size
// (see trackLoss). The baseline, baselineSize, is set:
//
//   - by Sources.Accept, when an output with the document has passed validation,
//   - by Sources.Restore, to the size of what the previous leader stored,
//   - by every successful download, until one of those two has happened, and
//   - by trackLoss, when smaller content has been unchanged for acceptAfter.
type fetchState struct {
	// validators make the next request conditional, so that the server can respond with 304 Not Modified.
	validators validators
	// anyFetchFinished is true once a fetch has finished, successfully or not.
	anyFetchFinished bool
	// anyFetchSucceeded is true once a fetch of this URL has succeeded. Until then, latest can only come from
	// the previous leader or from the resource's previous URL.
	anyFetchSucceeded bool
	latest            *Content // the last valid content; nil if there is none
	// latestIsRestored is true while latest is the content that a previous leader stored.
	latestIsRestored bool

	// baselineSize is the size in bytes against which maxLossPercent is measured.
	baselineSize int64
	// baselineIsFromOutput is true once Sources.Accept or Sources.Restore has set baselineSize. Downloads then
	// no longer move the baseline, so a document cannot shrink in small steps while no output accepts it. It stays
	// false on a replica that has never led.
	baselineIsFromOutput bool
	// shrunk is the content that trackLoss currently rejects, or the zero value.
	shrunk shrunkDocument

	// lastErr is the error of the last fetch, or nil if it succeeded.
	lastErr error
}

// run polls until ctx is canceled. The first fetch starts immediately, because the first render
// needs its result.
func (s *source) run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.LoggerWithValues(klog.FromContext(ctx), "httpResource", s.name, "url", redactURL(s.spec.URL)))
	interval := s.spec.Interval.Duration
	retry := backoff.Exponential{Initial: firstRetry, Max: min(maxRetry, interval)}
	for failures := 0; ; {
		delay := wait.Jitter(interval, jitter)
		err := s.fetch(ctx)
		if err == nil {
			failures = 0
		} else {
			failures++
			delay = wait.Jitter(retry.Delay(failures), jitter)
		}
		if status, ok := errors.AsType[*statusError](err); ok {
			delay = max(delay, min(time.Duration(status.retryAfterSeconds)*time.Second, interval))
		}

		if backoff.Sleep(ctx, delay) != nil {
			return
		}
	}
}

func (s *source) fetch(ctx context.Context) error {
	content, newValidators, err := fetch(ctx, s.config.Transport, s.spec, s.state().validators)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	result, changed, err := s.recordFetch(content, newValidators, err)
	s.config.Metrics.fetches.WithLabelValues(result).Inc()
	logger := klog.FromContext(ctx)
	switch {
	case err != nil && changed:
		logger.Error(err, "Fetching httpResource failed, will retry")
	case result == outcomeChanged:
		logger.V(2).Info("Fetched new content", "digest", content.Digest, "bytes", len(content.Text))
	}

	if changed {
		s.config.Changed()
	}
	return err
}

// recordFetch stores the result of a fetch. It returns the metric label, and whether the content
// or the error changed. Content that violates maxLossPercent counts as a failed fetch. Nil content without an error
// means 304 Not Modified.
func (s *source) recordFetch(content *Content, newValidators validators, err error) (result string, changed bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		err = s.trackLoss(s.spec, content, time.Now())
	}

	changed = !s.anyFetchFinished || !sameError(s.lastErr, err)
	s.anyFetchFinished = true
	s.lastErr = err
	if err != nil {
		return outcomeFailed, changed, err
	}

	s.validators = newValidators
	s.anyFetchSucceeded = true
	// Document.Restored becomes false now, which is a change even if the text is the same.
	changed = changed || s.latestIsRestored
	s.latestIsRestored = false
	if content != nil && !s.baselineIsFromOutput {
		s.baselineSize = int64(len(content.Text))
	}

	isNew := content != nil && (s.latest == nil || s.latest.Digest != content.Digest)
	if !isNew {
		return outcomeUnchanged, changed, nil
	}

	s.latest = content
	return outcomeChanged, true, nil
}

// sameError reports whether both errors are nil, or have the same message.
func sameError(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return a.Error() == b.Error()
}

// restore makes stored the accepted content. See Sources.Restore.
func (s *source) restore(stored *Content) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.baselineSize = int64(len(stored.Text))
	s.baselineIsFromOutput = true

	// Keep already fetched content only if the last fetch succeeded. While fetches fail, that content may be older
	// than the stored content.
	if s.anyFetchSucceeded && s.lastErr == nil {
		s.lastErr = s.trackLoss(s.spec, s.latest, time.Now())
		if s.lastErr == nil {
			return
		}
	}

	s.latest = stored
	s.latestIsRestored = true
	// Drop the validators, because a 304 would otherwise confirm the stored content, which they do not describe.
	s.validators = validators{}
}

// restoreFromOtherURL supplies the content that was accepted for the resource's previous URL. As in
// Sources.start, it is used until this URL responds, and is no baseline for maxLossPercent.
func (s *source) restoreFromOtherURL(stored *Content) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.anyFetchSucceeded {
		s.latest = stored
		s.latestIsRestored = true
	}
}

// validateDocument rejects content that is empty or smaller than minBytes, such as an error page.
func validateDocument(spec v1alpha1.HTTPResource, text string) error {
	size := int64(len(text))
	switch {
	case size < *spec.MinBytes:
		return fmt.Errorf("the document has %d bytes, expected at least %d (minBytes)", size, *spec.MinBytes)
	case !spec.AllowEmpty && strings.TrimSpace(text) == "":
		return errors.New("the document is empty (set allowEmpty to accept this)")
	}
	return nil
}

// shrunkDocument is content that violates maxLossPercent, and the time since which it has been
// unchanged. text excludes comments, which often contain a timestamp.
type shrunkDocument struct {
	text  string
	since time.Time
}

func withoutComments(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if line[0] != '#' && line[0] != ';' {
			out.WriteString(line)
		}
	}
	return out.String()
}

// trackLoss rejects content that is more than maxLossPercent smaller than the last accepted
// content, until it has been unchanged for acceptAfter. Nil content means that the server
// responded with 304 Not Modified.
//
// It changes the state: it records in shrunk since when the smaller content has been seen, and lowers baselineSize once
// acceptAfter has passed.
func (m *fetchState) trackLoss(spec v1alpha1.HTTPResource, content *Content, now time.Time) error {
	maxLoss := int64(*spec.MaxLossPercent)
	hasLimit := maxLoss != 0
	lostTooMuch := content != nil && int64(len(content.Text))*100 < m.baselineSize*(100-maxLoss)
	if !hasLimit || !lostTooMuch {
		m.shrunk = shrunkDocument{}
		return nil
	}

	size := int64(len(content.Text))
	if text := withoutComments(content.Text); m.shrunk.since.IsZero() || m.shrunk.text != text {
		m.shrunk = shrunkDocument{text: text, since: now}
	}

	until := m.shrunk.since.Add(spec.AcceptAfter.Duration)
	if !now.Before(until) {
		// This content becomes the new baseline.
		m.baselineSize = size
		m.shrunk = shrunkDocument{}
		return nil
	}
	return fmt.Errorf("the document has %d bytes, down from %d, which exceeds maxLossPercent (%d%%); if it stays unchanged it will be accepted at %s",
		size, m.baselineSize, maxLoss, until.UTC().Format(time.RFC3339))
}

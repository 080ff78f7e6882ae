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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// firstRetry is the pause after a failed fetch; it doubles up to maxRetry or
	// the interval.
	firstRetry = time.Second
	maxRetry   = time.Minute
	// jitter keeps replicas from asking all at once.
	jitter = 0.1
)

// source follows one document. One goroutine fetches, others read.
type source struct {
	name string
	// declared has defaults filled in.
	declared v1alpha1.HTTPResource
	config   Config
	cancel   context.CancelFunc

	mu sync.Mutex
	memory
}

// memory is what is known of a document.
type memory struct {
	validators validators
	// tried says that a fetch has ended, well or not.
	tried  bool
	newest *Content // what was fetched last
	// measure is the size of what was accepted last, in this term or before.
	measure int64
	shrunk  shrunk
	// failure is why the last fetch failed, nil after a good one.
	failure error
}

// run fetches until ctx ends. The first fetch is at once: a render waits for it.
func (s *source) run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.LoggerWithValues(klog.FromContext(ctx), "httpResource", s.name, "url", display(s.declared.URL)))
	interval := s.declared.Interval.Duration
	for retry := firstRetry; ; {
		pause := wait.Jitter(interval, jitter)
		err := s.fetch(ctx)
		if err == nil {
			retry = firstRetry
		} else {
			pause, retry = wait.Jitter(retry, jitter), min(2*retry, maxRetry, interval)
		}
		if later, ok := errors.AsType[*laterError](err); ok {
			pause = max(pause, min(time.Duration(later.seconds)*time.Second, interval))
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

func (s *source) fetch(ctx context.Context) error {
	content, now, err := fetch(ctx, s.config.Transport, s.declared, s.remembers().validators)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	outcome, news, err := s.take(content, now, err)
	s.config.Metrics.fetches.WithLabelValues(outcome).Inc()
	logger := klog.FromContext(ctx)
	switch {
	case err != nil && news:
		logger.Error(err, "Could not fetch a document and will try again")
	case outcome == outcomeChanged:
		logger.V(2).Info("Fetched new content", "digest", content.Digest, "bytes", len(content.Text))
	}
	if news {
		s.config.Changed()
	}
	return err
}

// take notes how a fetch ended, and tells whether a render could differ by it.
// One that lost too much has failed.
func (s *source) take(content *Content, now validators, err error) (outcome string, news bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		err = s.checkLoss(s.declared, content, time.Now())
	}
	news = !s.tried || (s.failure == nil) != (err == nil) || err != nil && s.failure.Error() != err.Error()
	s.tried, s.failure = true, err
	if err != nil {
		return outcomeFailed, news, err
	}
	s.validators = now
	if content == nil || s.newest != nil && s.newest.Digest == content.Digest {
		return outcomeUnchanged, news, nil
	}
	s.newest = content
	return outcomeChanged, true, nil
}

// checkDocument refuses an answer that can be no document, such as an error page,
// whatever was fetched before.
func checkDocument(declared v1alpha1.HTTPResource, text string) error {
	size := int64(len(text))
	switch {
	case size < *declared.MinBytes:
		return fmt.Errorf("the document has %d bytes, expected are at least %d (minBytes)", size, *declared.MinBytes)
	case !declared.AllowEmpty && strings.TrimSpace(text) == "":
		return errors.New("the document is empty, expected is content (or allowEmpty)")
	}
	return nil
}

// shrunk is a document that lost more than it may, since when it has been the same but
// for comments, which mostly say when a list was made.
type shrunk struct {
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

// checkLoss refuses a document that is much smaller than the one that was accepted
// last, until it has stayed the same for long enough to be meant. Without content, the
// server says that the last one is still the newest.
func (m *memory) checkLoss(declared v1alpha1.HTTPResource, content *Content, now time.Time) error {
	maxLoss := int64(*declared.MaxLossPercent)
	if content == nil || maxLoss == 0 || int64(len(content.Text))*100 >= m.measure*(100-maxLoss) {
		m.shrunk = shrunk{}
		return nil
	}
	size := int64(len(content.Text))
	if text := withoutComments(content.Text); m.shrunk.since.IsZero() || m.shrunk.text != text {
		m.shrunk = shrunk{text: text, since: now}
	}
	until := m.shrunk.since.Add(declared.AcceptAfter.Duration)
	if !now.Before(until) {
		// The next one is compared with this one.
		m.measure, m.shrunk = size, shrunk{}
		return nil
	}
	return fmt.Errorf("the document has %d bytes, the one that was accepted last had %d: expected is a loss of at most %d %% (maxLossPercent); if it stays the same it is accepted at %s",
		size, m.measure, maxLoss, until.UTC().Format(time.RFC3339))
}

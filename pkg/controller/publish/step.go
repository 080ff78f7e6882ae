package publish

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

const (
	// firstRetry is the pause after a failure; it doubles up to maxRetry.
	firstRetry = time.Second
	maxRetry   = time.Minute
	// futileRetry is the pause after a checkpoint was not stored as it was written a
	// second time; it quadruples up to maxFutile. Each attempt writes all of it again.
	futileRetry = time.Minute
	maxFutile   = 10 * time.Minute
	// retainGrace is for how long failures may pass by themselves.
	retainGrace = time.Minute
	// podsFirst is how long an output waits for its publication unless a pod runs it: until
	// then the processor is needed to bring pods to it.
	podsFirst = time.Second
	// maxRaces is how often a publication is tried at once because of other writers.
	maxRaces = 4
	// flushRetry is the pause between attempts of a drain, which has seconds.
	flushRetry = 500 * time.Millisecond
)

// slot paces one kind of publication.
type slot struct {
	// next is the earliest time of the next attempt.
	next     time.Time
	failures int
	// since is when the first of the failures was.
	since time.Time
}

// settle takes how an attempt ended: interval paces successes, and failures
// wait longer each time.
func (s *slot) settle(now time.Time, err error, interval time.Duration) {
	if errors.Is(err, errBlocked) {
		return
	}
	if err == nil {
		s.failures = 0
		s.next = now.Add(interval)
		return
	}
	pause := min(firstRetry<<min(s.failures, 10), maxRetry)
	switch {
	case s.failures == 0:
		s.since = now
	case errors.Is(err, errNotVerified):
		pause = min(futileRetry<<min(2*(s.failures-1), 10), maxFutile)
	}
	s.failures++
	s.next = now.Add(max(pause, interval))
}

// step does what is due and tells how long nothing will be.
func (p *Publisher) step(ctx context.Context) time.Duration {
	now := time.Now()
	p.mu.Lock()
	accepted, blocked := p.accepted, p.blocked
	receipts, fresh := p.receipts.last() != nil, p.receipts.fresh()
	wait := time.Duration(0)
	if accepted != nil && p.receipts.index(accepted.key) < 0 {
		wait = accepted.since.Add(podsFirst).Sub(now)
	}
	p.mu.Unlock()
	pause := verifyInterval
	if !blocked {
		if wait > 0 {
			pause = wait
		} else if accepted != nil && accepted.key != p.outputRefused {
			pause = min(pause, p.pace(now, &p.output, accepted != p.outputDone, func() error {
				return p.runOutput(ctx, accepted)
			}))
		}
		if receipts {
			pause = min(pause, p.pace(now, &p.checkpoint, fresh, func() error {
				err := p.runCheckpoints(ctx)
				p.reportRetained(ctx, now, err)
				return err
			}))
		}
	}
	return min(pause, p.runStatuses(ctx))
}

// pace runs do when it is due: something new after its throttle, something old
// after verifyInterval. It gives the time until it is due again.
func (p *Publisher) pace(now time.Time, s *slot, fresh bool, do func() error) time.Duration {
	due := s.next
	if !fresh {
		due = due.Add(verifyInterval - min(p.settings.Interval, verifyInterval))
	}
	if now.Before(due) {
		return due.Sub(now)
	}
	err := do()
	if errors.Is(err, errRefused) {
		err = nil // it is not tried again, so there is nothing to wait for
	}
	s.settle(time.Now(), err, p.settings.Interval)
	if err == nil {
		return verifyInterval
	}
	return time.Until(s.next)
}

// reportRetained reports how an attempt to retain what pods acknowledged ended. What the
// API server refused stays unretained until there is another output.
func (p *Publisher) reportRetained(ctx context.Context, now time.Time, err error) {
	p.mu.Lock()
	lost := p.receipts.lost()
	p.mu.Unlock()
	switch {
	case ctx.Err() != nil, errors.Is(err, errBlocked), errors.Is(err, fencing.ErrFenced), err == nil && lost:
	case err == nil, errors.Is(err, errRefused), p.checkpoint.failures > 0 && now.Sub(p.checkpoint.since) >= retainGrace:
		p.sink.Retained(err)
	}
}

func (p *Publisher) runOutput(ctx context.Context, accepted *acceptedOutput) error {
	err := p.attempt(ctx, whatOutput, accepted.output, p.publishOrdinary)
	p.outputDone = nil
	switch {
	case err == nil:
		p.outputDone = accepted
	case errors.Is(err, errRefused):
		p.outputRefused = accepted.key
	}
	return err
}

// CheckSize refuses an output that could not be stored, before it becomes the
// fleet's intent. The error is a SizeError, or says why no reader could restore
// the output. One that cannot be much larger than the last is not measured for it.
func (p *Publisher) CheckSize(o *checkpoint.Output) error {
	if last := p.prepared.Load(); last != nil && last.bound(o) <= easySize {
		return checkpoint.CheckPublishable(o)
	}
	_, err := p.prepare(o)
	return err
}

// prepare encodes an output once for its check and both kinds of publication.
func (p *Publisher) prepare(o *checkpoint.Output) (*encoded, error) {
	if e := p.prepared.Load(); e != nil && e.output == o {
		return e, nil
	}
	e, err := encode(o, p.settings)
	if err != nil {
		return nil, err
	}
	p.metrics.LargestObject.Set(float64(e.largest))
	p.prepared.Store(e)
	return e, nil
}

// attempt runs one publication so that Block can cancel it, and reports how it
// ended. When another writer comes in between it starts over.
func (p *Publisher) attempt(ctx context.Context, what string, o *checkpoint.Output, do func(context.Context, *encoded) (changed bool, err error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.mu.Lock()
	blocked := p.blocked
	p.interrupt = cancel
	p.mu.Unlock()
	if blocked {
		return errBlocked
	}
	changed := false
	e, err := p.prepare(o)
	if err != nil {
		err = errors.Join(errRefused, err)
	} else {
		for range maxRaces {
			var wrote bool
			wrote, err = do(ctx, e)
			if changed = changed || wrote; !apierrors.IsConflict(err) {
				break
			}
		}
	}
	if err != nil && errors.Is(context.Cause(ctx), errBlocked) {
		err = errBlocked
	}
	p.report(ctx, what, changed, err)
	return err
}

func (p *Publisher) report(ctx context.Context, what string, changed bool, err error) {
	logger, outcome := klog.FromContext(ctx), "unchanged"
	switch {
	case err == nil && changed:
		outcome = "stored"
		logger.V(2).Info("Published", "what", what)
	case err == nil:
	case errors.Is(err, errBlocked):
		outcome = "blocked"
	case errors.Is(err, fencing.ErrFenced):
		outcome = "fenced"
		logger.Info("Stopped publishing: leadership lost", "what", what, "cause", err)
	case errors.Is(err, errRefused):
		outcome = "refused"
		logger.Error(err, "The API server refused a publication, will not retry", "what", what)
	case ctx.Err() != nil:
		return
	default:
		outcome = "failed"
		logger.Error(err, "Publication failed, will retry", "what", what)
	}
	p.metrics.Publishes.WithLabelValues(what, outcome).Inc()
}

// flushOnce publishes receipts for a drain. The ordinary output follows: recovery does
// not need it.
func (p *Publisher) flushOnce(ctx context.Context) error {
	p.mu.Lock()
	accepted := p.accepted
	due := p.receipts.fresh()
	lost := p.receipts.lost()
	p.mu.Unlock()
	if due {
		if err := p.runCheckpoints(ctx); err != nil {
			return err
		}
	}
	if accepted != nil && accepted != p.outputDone && accepted.key != p.outputRefused {
		if err := p.runOutput(ctx, accepted); err != nil {
			return err
		}
	}
	if lost {
		return fmt.Errorf("the newest receipt's checkpoint: %w", errRefused)
	}
	return nil
}

var (
	// errBlocked says that rendering is blocked, so that nothing may be published.
	errBlocked = errors.New("publication is blocked while rendering fails")
	// errRefused says that the API server will never take an object as it is.
	errRefused = errors.New("refused for good by the API server")
	// errForeign says that an object of ours has another owner.
	errForeign = errors.New("object belongs to another owner")
	// errTerminating says that an object is being deleted and cannot be used.
	errTerminating = errors.New("object is being deleted")
	// errNotVerified says that a checkpoint did not verify when it was read back.
	errNotVerified = errors.New("checkpoint did not verify when read back")

	errNoOrdinary = errors.New("there is no ordinary output yet")
)

// refusedForGood tells answers that no repetition changes. etcd's refusals
// reach clients as 500 without a reason of their own, so that only their text
// tells them from a server that will recover.
func refusedForGood(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return false
	}
	switch status.Status().Code {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return true
	case http.StatusInternalServerError:
		message := status.Status().Message
		return strings.Contains(message, "request is too large") || strings.Contains(message, "ResourceExhausted")
	}
	return false
}

// explain wraps an error of a write with what was being written, and marks
// those that must not be tried again.
func explain(err error, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	if refusedForGood(err) {
		return fmt.Errorf("%s: %w: %w", what, errRefused, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

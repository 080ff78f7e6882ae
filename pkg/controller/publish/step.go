package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// Each step of the Publisher does up to three jobs. Each has its own throttle, and returns when it is due again:
//
//   - syncOutputIfDue writes the ordinary output, at most once per Settings.Interval.
//   - syncCheckpointsIfDue stores acknowledged outputs. Outside strict mode, waitAfterCheckpoint paces it.
//   - syncPodStatuses writes pod entries. It is the only job that runs while publication is blocked.
//
// Without new work, the jobs still run periodically, to repair what other clients have changed.

const (
	defaultMinCheckpointInterval = time.Second
	// checkpointBytesPerSecond is the rate at which checkpoints may write to etcd outside strict mode.
	checkpointBytesPerSecond = 150_000
	// failureGracePeriod is how long checkpoint publication may keep failing before the failure is
	// reported to the Sink.
	failureGracePeriod = time.Minute
	// receiptWait is how long publication of an output waits for its first receipt. Until then,
	// the CPU is better spent on deploying the output to pods.
	receiptWait = time.Second
	// filesPerReceiptWait is the number of files for which a packed output waits another receiptWait.
	filesPerReceiptWait = 1000
	// maxConflictAttempts limits the immediate attempts of an operation that fails with a
	// conflict.
	maxConflictAttempts = 4
	// flushRetryDelay is the delay between attempts of Flush. It is short because a drain has only
	// seconds.
	flushRetryDelay = 500 * time.Millisecond
)

// step runs the publications that are due and returns the delay until the next step.
func (p *Publisher) step(ctx context.Context) time.Duration {
	p.mu.Lock()
	blocked := p.blocked
	hasUnstoredReceipt := p.receipts.hasUnstored()
	p.mu.Unlock()
	publications := []func(context.Context) time.Duration{p.syncOutputIfDue, p.syncCheckpointsIfDue}
	hasOrdinaryOutput := p.publishedOutput != nil
	if hasUnstoredReceipt && hasOrdinaryOutput && p.clients.Mode().ExpeditesCheckpoints() {
		// The fleet is not recoverable until the checkpoint is stored. That only requires that some ordinary output
		// exists, to hold the pointer.
		slices.Reverse(publications)
	}

	delay := verifyInterval
	if !blocked {
		for _, publish := range publications {
			delay = min(delay, publish(ctx))
		}
	}
	return min(delay, p.syncPodStatuses(ctx))
}

// syncOutputIfDue publishes the accepted output once it has a receipt, or the wait for one has ended.
func (p *Publisher) syncOutputIfDue(ctx context.Context) time.Duration {
	p.mu.Lock()
	accepted := p.accepted
	acknowledged := accepted != nil && p.receipts.index(accepted.key) >= 0
	p.mu.Unlock()
	if accepted == nil || accepted.key == p.rejectedOutput {
		return verifyInterval
	}
	if wait := time.Until(accepted.receiptDeadline); wait > 0 && !acknowledged {
		return wait
	}
	return p.outputThrottle.runIfDue(accepted != p.publishedOutput, p.settings.Interval, p.settings.refreshInterval(), func() error {
		return p.syncOutput(ctx, accepted)
	})
}

// receiptWaitFor returns how long the ordinary output waits for a receipt. Pods need longer to apply a large output, and
// the checkpoint is delayed if its receipt arrives while the ordinary output is being written.
func receiptWaitFor(o *checkpoint.Output) time.Duration {
	if o.Packed == nil {
		return receiptWait // Strict mode always publishes the ordinary output first.
	}
	return receiptWait * time.Duration(1+len(o.Artifacts)/filesPerReceiptWait)
}

func (p *Publisher) syncCheckpointsIfDue(ctx context.Context) time.Duration {
	p.mu.Lock()
	hasReceipts := p.receipts.latest() != nil
	hasUnstoredReceipt := p.receipts.hasUnstored()
	p.mu.Unlock()
	if !hasReceipts {
		return verifyInterval
	}

	interval := p.settings.Interval
	if p.clients.Mode().ExpeditesCheckpoints() {
		interval = p.checkpointWait
	}
	return p.checkpointThrottle.runIfDue(hasUnstoredReceipt, interval, verifyInterval, func() error {
		began := time.Now()
		before := p.clients.writtenBytes()
		err := p.syncCheckpoints(ctx)
		p.checkpointWait = p.settings.waitAfterCheckpoint(p.clients.writtenBytes()-before, time.Since(began))
		p.reportCheckpointResult(ctx, began, err)
		return err
	})
}

// waitAfterCheckpoint returns the wait, at most Interval, after an attempt that wrote this many bytes. An attempt that
// wrote nothing causes no wait.
//
// The time that the attempt took counts as waiting. Otherwise, with a change every ten seconds, a checkpoint that takes
// two seconds and then waits for ten would make each of its successors two seconds later.
func (s Settings) waitAfterCheckpoint(written int64, took time.Duration) time.Duration {
	if written == 0 {
		return 0
	}
	period := min(s.Interval, time.Duration(written)*time.Second/checkpointBytesPerSecond)
	shortest := min(s.Interval, cmp.Or(s.MinCheckpointInterval, defaultMinCheckpointInterval))
	return max(period-took, shortest)
}

// reportCheckpointResult passes the result of syncCheckpoints to the Sink. A transient error is
// reported only after failureGracePeriod. A permanent rejection is reported immediately, and is
// not cleared until a newer output is stored. A quota that leaves no room is also reported immediately.
func (p *Publisher) reportCheckpointResult(ctx context.Context, now time.Time, err error) {
	p.mu.Lock()
	isLastReceiptRejected := p.receipts.isLastReceiptRejected()
	p.mu.Unlock()
	if ctx.Err() != nil || errors.Is(err, errBlocked) || errors.Is(err, fencing.ErrFenced) {
		return
	}
	if err == nil && isLastReceiptRejected {
		return // success would clear the reported rejection
	}

	outlastsGracePeriod := p.checkpointThrottle.failures > 0 && now.Sub(p.checkpointThrottle.failingSince) >= failureGracePeriod
	reportAtOnce := err == nil || errors.Is(err, errRejected) || errors.Is(err, errNoRoom)
	if reportAtOnce || outlastsGracePeriod {
		p.sink.OnCheckpointResult(err)
	}
}

func (p *Publisher) syncOutput(ctx context.Context, accepted *acceptedOutput) error {
	err := p.attempt(ctx, whatOutput, accepted.output, p.publishOrdinary)
	p.publishedOutput = nil
	switch {
	case err == nil:
		p.publishedOutput = accepted
	case errors.Is(err, errRejected):
		p.rejectedOutput = accepted.key
	}
	return err
}

// encodeCached encodes an output and caches the result, so that CheckSize, the ordinary output and
// the checkpoint share one encoding.
func (p *Publisher) encodeCached(o *checkpoint.Output) (*encodedOutput, error) {
	p.encodeMu.Lock()
	defer p.encodeMu.Unlock()
	last := p.lastEncoded.Load()
	if last != nil && last.output == o {
		return last, nil
	}

	e, err := encode(o, p.settings, last)
	if err != nil {
		return nil, err
	}

	p.metrics.LargestObject.Set(float64(e.largestObjectBytes))
	p.lastEncoded.Store(e)
	return e, nil
}

// encodingFor returns the encoding of o for a publication, and keeps it for the next publication of
// the same kind. what names that kind: the ordinary output or a checkpoint.
func (p *Publisher) encodingFor(what string, o *checkpoint.Output) (e *encodedOutput, err error) {
	if e = p.encodings[what]; e == nil || e.output != o {
		e, err = p.encodeCached(o)
		p.encodings[what] = e
	}
	return e, err
}

// attempt runs one publication and records its result in logs and metrics. Block can cancel it.
// After a conflict it restarts, for up to maxConflictAttempts attempts.
func (p *Publisher) attempt(
	ctx context.Context, what string, o *checkpoint.Output, do func(context.Context, *encodedOutput) (changed bool, err error),
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.mu.Lock()
	blocked := p.blocked
	p.cancelPublication = cancel
	p.mu.Unlock()
	if blocked {
		return errBlocked
	}

	changed := false
	e, err := p.encodingFor(what, o)
	if err != nil {
		err = errors.Join(errRejected, err)
	} else {
		for range maxConflictAttempts {
			var wrote bool
			wrote, err = do(ctx, e)
			changed = changed || wrote
			if !apierrors.IsConflict(err) {
				break
			}
		}
	}
	if err != nil && errors.Is(context.Cause(ctx), errBlocked) {
		err = errBlocked
	}

	p.recordResult(ctx, what, changed, err)
	return err
}

func (p *Publisher) recordResult(ctx context.Context, what string, changed bool, err error) {
	logger := klog.FromContext(ctx)
	var outcome string
	switch {
	case err == nil && changed:
		outcome = "stored"
		logger.V(2).Info("Publication succeeded", "what", what)
	case err == nil:
		outcome = "unchanged"
	case errors.Is(err, errBlocked):
		outcome = "blocked"
	case errors.Is(err, fencing.ErrFenced):
		outcome = "fenced"
		logger.Info("Stopped publishing because leadership was lost", "what", what, "cause", err)
	case errors.Is(err, errRejected):
		outcome = "refused"
		logger.Error(err, "API server rejected a publication, will not retry", "what", what)
	case ctx.Err() != nil:
		return
	default:
		outcome = "failed"
		logger.Error(err, "Publication failed, will retry", "what", what)
	}

	p.metrics.Publishes.WithLabelValues(what, outcome).Inc()
}

// flushOnce makes one attempt of Flush. It publishes the checkpoints first, because recovery does
// not need the content of the ordinary output.
func (p *Publisher) flushOnce(ctx context.Context) error {
	p.mu.Lock()
	accepted := p.accepted
	hasUnstoredReceipt := p.receipts.hasUnstored()
	isLastReceiptRejected := p.receipts.isLastReceiptRejected()
	p.mu.Unlock()
	if hasUnstoredReceipt {
		if err := p.syncCheckpoints(ctx); err != nil {
			return err
		}
	}
	if accepted != nil && accepted != p.publishedOutput && accepted.key != p.rejectedOutput {
		if err := p.syncOutput(ctx, accepted); err != nil {
			return err
		}
	}
	if isLastReceiptRejected {
		return fmt.Errorf("store the checkpoint of the newest receipt: %w", errRejected)
	}
	return nil
}

var (
	// errBlocked means that nothing may be published because rendering is blocked.
	errBlocked = errors.New("publication is blocked while rendering fails")
	// errRejected means that the API server will never accept the object as it is.
	errRejected = errors.New("permanently rejected by the API server")
	// errForeignOwner means that an object with the required name has a different controller.
	errForeignOwner = errors.New("object belongs to another owner")
	// errTerminating means that an object cannot be used because it is being deleted.
	errTerminating = errors.New("object is being deleted")
	// errNotVerified means that a checkpoint failed verification when it was read back.
	errNotVerified = errors.New("checkpoint failed verification when read back")

	errNoOrdinary = errors.New("the current HAProxyCfg does not exist yet")
)

// isPermanentRejection reports whether retrying the request cannot succeed. etcd's size errors
// reach clients as status 500 without a reason code, so only the message distinguishes them from
// transient errors.
func isPermanentRejection(err error) bool {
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

// wrapWriteError adds the formatted description of a write to its error. It also wraps errRejected
// if the write must not be retried.
func wrapWriteError(err error, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	if isPermanentRejection(err) {
		return fmt.Errorf("%s: %w: %w", what, errRejected, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

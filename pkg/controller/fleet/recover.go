package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

const (
	// minPause is the least time between two attempts, however often discovery
	// wakes them.
	minPause = 200 * time.Millisecond
	// quickPause is the time until the next attempt while a pod that was just
	// discovered is starting.
	quickPause = 500 * time.Millisecond
	// retryPause is the pause after a result (wire format, section 13).
	retryPause = 5 * time.Second
	// idlePause is the time until the next attempt when there is nothing to do.
	// Discovery wakes sooner.
	idlePause = time.Minute
	// callTimeout bounds one state that recovery reads, and one call to the API
	// server.
	callTimeout = 10 * time.Second
)

// cause is why nothing can be rendered.
type cause struct{ reason, message string }

// recovery is what a term did about the mark of recovery, and what it reported.
type recovery struct {
	attempted time.Time
	// mark is what the Lease is to say of the checkpoint in use, nil while none is, and
	// unmarked that it has yet to say so.
	mark     *fencing.Active
	unmarked bool
	// reported are the causes of events that were sent.
	reported map[[2]string]time.Time
}

// Blocked says that a render failed, or its output was refused, in a term without
// an accepted output of its own. After Acquire it does nothing.
func (f *Fleet) Blocked(reason, message string) {
	next := cause{reason: reason, message: message}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.recoverable.Err() == nil && (f.cause == nil || *f.cause != next) {
		f.cause = &next
		f.Wake()
	}
}

// recover does what is due about recovery and returns how long nothing will be.
// ctx is the term's, prep ends with recovery.
func (f *Fleet) recover(ctx, prep context.Context) time.Duration {
	f.mu.Lock()
	cause, converged := f.cause, f.converged != nil
	f.mu.Unlock()
	switch wait := time.Until(f.recovery.attempted.Add(minPause)); {
	case converged:
		return f.retire(ctx)
	case cause == nil:
		return idlePause
	case wait > 0:
		return wait
	}
	outcome, pause := f.attempt(ctx, prep, *cause)
	f.metrics.Attempts.WithLabelValues(outcome).Inc()
	f.recovery.attempted = time.Now()
	return pause
}

// attempt is the policy for a term that cannot render: it starts bootstrap pods
// from the checkpoint that the intent names, or says why not.
func (f *Fleet) attempt(ctx, prep context.Context, cause cause) (outcome string, pause time.Duration) {
	// 1. The whole fleet says what it runs. Without a pod to start, nothing stored
	// is read.
	excluded, fleet := f.discover(ctx), f.read(prep)
	refuse := func(refusal *selection.Refusal) (string, time.Duration) {
		f.refuse(ctx, refusal, cause, excluded)
		return "refused", pauseAfter(refusal)
	}
	for _, refusal := range f.ended() {
		refuse(refusal)
	}
	bootstrap, refusals := agreement(fleet, f.settings.Template.UID, nil)
	due, wait := f.startable(bootstrap)
	switch {
	case prep.Err() != nil:
		return "cancelled", idlePause
	case len(due) == 0:
		return "idle", f.idle(prep, len(bootstrap) == 0, refusals, wait)
	}

	// 2. The checkpoint is chosen and verified, the fleet agrees on it, and HAProxy
	// accepts it.
	d, err := f.decide(prep, fleet, gate.Recovery)
	var refusal *selection.Refusal
	switch {
	case prep.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idlePause // a lost term ends by itself
	case errors.As(err, &refusal):
		return refuse(refusal)
	}

	// 3. That it is used is made known ahead of its use.
	f.announceUse(prep, d, cause, excluded)

	// 4. What may have changed meanwhile is checked again, right ahead of the
	// applies: fleet, pods and intent.
	d.epoch = f.epoch(prep)
	excluded, fleet = f.discover(ctx), f.read(prep)
	bootstrap, err = f.confirm(prep, fleet, d.Prepared)
	switch {
	case prep.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idlePause
	case errors.As(err, &refusal):
		return refuse(refusal)
	}

	// 5. All pods are started at once, each with the state that was just confirmed.
	due, _ = f.startable(bootstrap)
	for _, o := range due {
		f.launch(ctx, o, d)
	}
	return "scheduled", retryPause
}

// idle is an attempt with nothing to start. Pods that may turn out to be
// bootstrap pods are read again soon, and so is a Lease that did not take the
// mark.
func (f *Fleet) idle(ctx context.Context, served bool, refusals []*selection.Refusal, wait time.Duration) time.Duration {
	if !f.setMark(ctx) {
		wait = min(wait, retryPause)
	}
	if served {
		f.health(f.standing())
	}
	for _, refusal := range refusals {
		wait = min(wait, pauseAfter(refusal))
	}
	return wait
}

func pauseAfter(refusal *selection.Refusal) time.Duration {
	switch {
	case refusal.Quiet:
		return quickPause
	case refusal.Reason == checkpoint.ReasonPodRejected:
		return rejectPause
	}
	return retryPause
}

// refuse reports a refusal. One that passes by itself is no event.
func (f *Fleet) refuse(ctx context.Context, r *selection.Refusal, cause cause, excluded []string) {
	f.metrics.Refusals.WithLabelValues(string(r.Reason)).Inc()
	f.health(r.Error() + also(r))
	if r.Quiet {
		klog.FromContext(ctx).V(2).Info("Started no pod from a checkpoint yet", "reason", r.Reason, "err", r.Message)
		return
	}
	// What makes a refusal another one are not its words: render errors and answers of
	// HAProxy may differ each time.
	key := strings.Join(append([]string{cause.reason, string(r.Reason), r.Checksum}, r.Pods...), " ")
	if f.event(selection.EventUnavailable, key, unavailableNote(r, cause, excluded)) {
		klog.FromContext(ctx).Info("Refused to start pods from a checkpoint", "reason", r.Reason, "checksum", r.Checksum, "err", r.Message)
	}
}

// announceUse makes known that a verified checkpoint is used from now on.
func (f *Fleet) announceUse(ctx context.Context, d *decision, cause cause, excluded []string) {
	r, checksum := &f.recovery, d.Checksum()
	f.mu.Lock()
	if f.cause != nil {
		f.metrics.Active.Set(1)
	}
	f.mu.Unlock()
	if r.mark == nil || r.mark.Checksum != checksum {
		r.unmarked, r.mark = true, &fencing.Active{
			Checksum: checksum, Since: time.Now().UTC().Truncate(time.Second), Cause: Cut(cause.reason+": "+cause.message, maxCauseBytes),
		}
	}
	f.setMark(ctx)
	if ctx.Err() != nil {
		return
	}
	if f.event(selection.EventActive, cause.reason+" "+checksum, activeNote(d.choice, cause, excluded)) {
		klog.FromContext(ctx).Info("Used a checkpoint to start pods", "checkpoint", d.choice.Name, "checksum", checksum, "plan", d.Plan.ID)
	}
	f.health(f.standing())
}

// repeatAfter is when a cause that lasts is reported again: clusters forget events, after
// an hour or when their store is restored.
const repeatAfter = 5 * time.Minute

// event sends a note whose cause was not reported lately in this term.
func (f *Fleet) event(reason, cause, note string) bool {
	r, key := &f.recovery, [2]string{reason, cause}
	if last, known := r.reported[key]; known && time.Since(last) < repeatAfter {
		return false
	}
	if r.reported == nil || len(r.reported) >= maxNotes {
		r.reported = map[[2]string]time.Time{}
	}
	r.reported[key] = time.Now()
	f.parts.Sink.Event(reason, note)
	return true
}

// setMark has the Lease say which checkpoint is in use, if any. The mark is for
// observers: capacity does not wait for it, and a later attempt sets it. It is false
// when there still is something to write.
func (f *Fleet) setMark(ctx context.Context) bool {
	if !f.recovery.unmarked {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := f.parts.Term.Activate(ctx, f.recovery.mark); err != nil {
		klog.FromContext(ctx).Info("Could not write the mark of recovery to the retained-state lease", "err", err)
		return false
	}
	f.recovery.unmarked = false
	return true
}

// retire takes the mark off the Lease, because a current output ran on the whole
// fleet.
func (f *Fleet) retire(ctx context.Context) time.Duration {
	if f.recovery.mark != nil {
		klog.FromContext(ctx).Info("Ended recovery, a current render runs on the fleet")
		f.recovery.mark, f.recovery.unmarked = nil, true
	}
	if !f.setMark(ctx) {
		return retryPause
	}
	return idlePause
}

// standing is what health says while there is nothing to refuse.
func (f *Fleet) standing() string {
	if f.recovery.mark == nil {
		return ""
	}
	return fmt.Sprintf("bootstrap pods are started from checkpoint %s until rendering succeeds", f.recovery.mark.Checksum)
}

// health passes the text on, unless recovery has ended meanwhile.
func (f *Fleet) health(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cause != nil {
		f.parts.Sink.Health(text)
	}
}

const (
	// maxNotes bounds the causes that are remembered. Beyond it some are sent again.
	maxNotes = 256
	// MaxNoteBytes is the API's limit for the text of an event.
	MaxNoteBytes = 1024
	// maxCauseBytes and maxExcludedBytes are what the render error and the pods that
	// are not counted may take of a note that has a cause of its own.
	maxCauseBytes    = 200
	maxExcludedBytes = 200
)

// activeNote says that a checkpoint is in use and why: checksum and cause first,
// since a long text is cut at its end. It names no started pods: each of them would
// make another event of it.
func activeNote(c *selection.Choice, cause cause, excluded []string) string {
	text := fmt.Sprintf("Checkpoint %s is given to bootstrap pods, because nothing can be rendered: %s: %s",
		c.Output.Checksum(), cause.reason, Cut(cause.message, MaxNoteBytes/2))
	if len(c.Damaged) > 0 {
		text += ". Damaged, but not needed now: " + strings.Join(c.Damaged, ", ")
	}
	return Cut(text+leftOut(excluded), MaxNoteBytes)
}

// unavailableNote says why bootstrap pods are left as they are: checksum and
// reason first, and what may be cut off last.
func unavailableNote(f *selection.Refusal, cause cause, excluded []string) string {
	text := fmt.Sprintf("Checkpoint %s: %s%s. Render error: %s: %s",
		cmp.Or(f.Checksum, "none"), f.Error(), Cut(leftOut(excluded), maxExcludedBytes), cause.reason, Cut(cause.message, maxCauseBytes))
	return Cut(text+also(f), MaxNoteBytes)
}

func also(f *selection.Refusal) string { return listed(". Also ", f.Also, "; ") }

func leftOut(excluded []string) string { return listed(". Not counted: ", excluded, ", ") }

// listed is nothing without items.
func listed(head string, items []string, separator string) string {
	if len(items) == 0 {
		return ""
	}
	return head + strings.Join(items, separator)
}

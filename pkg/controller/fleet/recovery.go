package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/selection"
)

const (
	// minAttemptInterval is the minimum time between two recovery attempts, regardless of how
	// often discovery triggers them.
	minAttemptInterval = 200 * time.Millisecond
	// transientRetryDelay is the retry delay after a transient refusal, such as a pod that is
	// still starting.
	transientRetryDelay = 500 * time.Millisecond
	// recoveryRetryDelay is the default delay after an attempt that started pods or was refused.
	recoveryRetryDelay = 5 * time.Second
	// idleInterval is the time between attempts when there is nothing to do. Discovery can trigger
	// an attempt sooner.
	idleInterval = time.Minute
	// callTimeout limits one state request to an agent or one request to the API server.
	callTimeout = 10 * time.Second
)

// renderError describes why rendering fails.
type renderError struct{ reason, message string }

// recoveryState tracks the term's recovery attempts and what has been reported about them.
type recoveryState struct {
	lastAttempt time.Time
	// active is the desired value of Intent.Active, or nil if no checkpoint is in use. activeDirty
	// is true until that value has been written to the Lease.
	active      *fencing.ActiveRecovery
	activeDirty bool
	// reported holds the time at which each event was last sent, by reason and deduplication key.
	reported map[[2]string]time.Time
}

// SetRenderError starts recovery, or updates its cause. Call it when a render fails or its output
// is rejected and the term has no accepted output yet. It does nothing after StopRecovery.
func (f *Fleet) SetRenderError(reason, message string) {
	next := renderError{reason: reason, message: message}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.recoveryCtx.Err() == nil && (f.renderErr == nil || *f.renderErr != next) {
		f.renderErr = &next
		f.Wake()
	}
}

// syncRecovery attempts or finishes recovery as needed and returns the time until the next call is
// due. ctx lasts for the term. recoveryCtx is also canceled by StopRecovery.
func (f *Fleet) syncRecovery(ctx, recoveryCtx context.Context) time.Duration {
	f.mu.Lock()
	renderErr := f.renderErr
	converged := f.converged != nil
	f.mu.Unlock()
	switch wait := time.Until(f.recovery.lastAttempt.Add(minAttemptInterval)); {
	case converged:
		return f.finishRecovery(ctx)
	case renderErr == nil:
		return idleInterval
	case wait > 0:
		return wait
	}
	outcome, delay := f.attemptRecovery(ctx, recoveryCtx, *renderErr)
	f.metrics.Attempts.WithLabelValues(outcome).Inc()
	f.recovery.lastAttempt = time.Now()
	return delay
}

// attemptRecovery starts bootstrap pods from the checkpoint that matches the intent, or reports
// why it cannot. It returns the outcome label for Metrics.Attempts and the delay until the next
// attempt.
func (f *Fleet) attemptRecovery(ctx, recoveryCtx context.Context, renderErr renderError) (outcome string, delay time.Duration) {
	// 1. Read the state of every pod. If there is no pod to start, skip reading the stored
	//    objects.
	excluded := f.syncMembers(ctx)
	fleet := f.observePods(recoveryCtx, verifiedState)
	refuse := func(refusal *selection.Refusal) (string, time.Duration) {
		f.reportRefusal(ctx, refusal, renderErr, append(describeIgnored(fleet), excluded...))
		return "refused", retryDelayFor(refusal)
	}
	resumed := f.resumeRecovery(recoveryCtx, fleet, renderErr, excluded)
	for _, refusal := range f.takeStartFailures() {
		refuse(refusal)
	}
	bootstrap, refusals := checkAgreement(fleet, f.settings.Template.UID, nil)
	if len(bootstrap) == 0 && f.deps.Strict() {
		// ADR-0033 reports that no checkpoint qualifies even if no pod needs one yet.
		_, err := f.selectCheckpoint(recoveryCtx, fleet, haproxycheck.Recovery)
		if refusal, ok := errors.AsType[*selection.Refusal](err); ok && recoveryCtx.Err() == nil {
			refuse(refusal)
		}
	}
	due, wait := f.podsToStart(bootstrap)
	switch {
	case recoveryCtx.Err() != nil:
		return "cancelled", idleInterval
	case len(due) == 0:
		if !resumed {
			wait = min(wait, recoveryRetryDelay)
		}
		return "idle", f.handleIdle(recoveryCtx, len(bootstrap) == 0, refusals, min(wait, f.ignoredRetryDelay(fleet)))
	}

	// 2. Select and verify the checkpoint, check that the fleet agrees on it, and validate it with
	//    HAProxy.
	d, err := f.selectCheckpoint(recoveryCtx, fleet, haproxycheck.Recovery)
	var refusal *selection.Refusal
	switch {
	case recoveryCtx.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idleInterval // a fenced term shuts itself down
	case errors.As(err, &refusal):
		return refuse(refusal)
	}

	// 3. Immediately before the applies, recheck everything that may have changed: the set of
	//    pods, their states and the intent.
	d.epoch = f.currentEpoch(recoveryCtx)
	excluded = f.syncMembers(ctx)
	fleet = f.observePods(recoveryCtx, verifiedState, fleet...)
	bootstrap, err = f.confirmDecision(recoveryCtx, fleet, d)
	switch {
	case recoveryCtx.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idleInterval
	case errors.As(err, &refusal):
		return refuse(refusal)
	}

	// 4. Start all pods concurrently. Each apply is conditional on the state that was just
	//    confirmed.
	due, _ = f.podsToStart(bootstrap)
	launched := false
	for _, o := range due {
		launched = f.launchStart(ctx, o, d) || launched
	}

	// 5. Report the recovery only now, because the recheck could have refused it.
	if launched {
		f.reportRecoveryActive(ctx, checkpointInUse{checksum: d.Checksum(), damaged: d.choice.Damaged}, fleet, renderErr, excluded)
	}
	return "scheduled", recoveryRetryDelay
}

// ignoredRetryDelay returns the time until the ignored pods should be read again. They do not block
// recovery, but they may turn out to be bootstrap pods.
func (f *Fleet) ignoredRetryDelay(fleet []observation) time.Duration {
	wait := idleInterval
	for _, o := range fleet {
		if refusal := o.validate(f.settings.Template.UID); refusal != nil && o.ignored != "" {
			wait = min(wait, retryDelayFor(refusal))
		}
	}
	return wait
}

// resumeRecovery reports an active recovery if an earlier term started a pod from a checkpoint and
// the pod still runs it. It returns false if it could not read the intent to find out.
func (f *Fleet) resumeRecovery(ctx context.Context, fleet []observation, renderErr renderError, excluded []string) bool {
	// Only recovery applies an output with render sequence 0.
	recovered := slices.DeleteFunc(slices.Clone(fleet), func(o observation) bool {
		return o.validate(f.settings.Template.UID) != nil || o.state.IsBootstrap() || o.state.AppliedToken.RenderSeq != 0
	})
	if f.recovery.active != nil || len(recovered) == 0 {
		return true
	}
	intent, err := f.readIntent(ctx, "")
	if err != nil {
		return false
	}
	if checksum := recoveredChecksum(recovered, intent); checksum != "" {
		f.reportRecoveryActive(ctx, checkpointInUse{checksum: checksum}, fleet, renderErr, excluded)
	}
	return true
}

// recoveredChecksum returns the checksum of a checkpoint that one of the recovered pods runs,
// preferably the intended one. It returns "" if there is none.
func recoveredChecksum(recovered []observation, intent fencing.Intent) string {
	// If the intent was recorded after the pod was recovered, a later render produced the same output and ended the
	// recovery. That needed no apply, so the pod still has its recovery token and must not count as recovered.
	recorded := api.Token{LeaderEpoch: intent.Recorded.Epoch, RenderSeq: intent.Recorded.Sequence}
	if slices.ContainsFunc(recovered, func(o observation) bool {
		return o.state.AppliedPlanID == intent.PlanID && !o.state.AppliedToken.Before(recorded)
	}) {
		return intent.Checksum
	}
	for _, entry := range intent.History {
		if entry.PlanID != intent.PlanID && slices.ContainsFunc(recovered, func(o observation) bool { return o.state.AppliedPlanID == entry.PlanID }) {
			return entry.Checksum
		}
	}
	return ""
}

// handleIdle completes an attempt that has no pod to start and returns the delay until the next
// one. The delay is short if some pod may still turn out to be a bootstrap pod, or if the active
// recovery could not be written to the Lease.
func (f *Fleet) handleIdle(ctx context.Context, noBootstrapPods bool, refusals []*selection.Refusal, wait time.Duration) time.Duration {
	if !f.syncActiveRecovery(ctx) {
		wait = min(wait, recoveryRetryDelay)
	}
	if noBootstrapPods {
		f.setHealth(f.activeMessage())
	}
	for _, refusal := range refusals {
		wait = min(wait, retryDelayFor(refusal))
	}
	return wait
}

func retryDelayFor(refusal *selection.Refusal) time.Duration {
	switch {
	case refusal.Transient:
		return transientRetryDelay
	case refusal.Reason == checkpoint.ReasonPodRejected:
		return rejectedRetryDelay
	case refusal.Reason == checkpoint.ReasonEndpointsUnavailable:
		return endpointsRetryDelay
	}
	return recoveryRetryDelay
}

// reportRefusal updates the metrics and health message for a refusal. Unless the refusal is
// transient, it also emits an event.
func (f *Fleet) reportRefusal(ctx context.Context, r *selection.Refusal, renderErr renderError, excluded []string) {
	f.metrics.Refusals.WithLabelValues(string(r.Reason)).Inc()
	f.setHealth(r.Error() + formatOtherRefusals(r))
	if r.Transient {
		klog.FromContext(ctx).V(2).Info("Waiting to start pods from a checkpoint", "reason", r.Reason, "err", r.Message)
		return
	}
	// Deduplicate by reasons rather than by text, because render errors and HAProxy messages can
	// differ on every attempt.
	key := strings.Join(append([]string{renderErr.reason, string(r.Reason), r.Checksum}, r.Pods...), " ")
	if f.emitEvent(selection.EventUnavailable, key, unavailableNote(r, renderErr, excluded)) {
		klog.FromContext(ctx).Info("Refused to start pods from a checkpoint", "reason", r.Reason, "checksum", r.Checksum, "err", r.Message)
	}
}

// checkpointInUse describes the checkpoint of an active recovery.
type checkpointInUse struct {
	checksum string
	// damaged names other checkpoints that failed verification.
	damaged []string
}

// reportRecoveryActive publishes that a verified checkpoint is now in use, through the metric, the
// Lease, an event and the health message.
func (f *Fleet) reportRecoveryActive(ctx context.Context, c checkpointInUse, fleet []observation, renderErr renderError, excluded []string) {
	r := &f.recovery
	checksum := c.checksum
	f.mu.Lock()
	if f.converged == nil {
		f.metrics.Active.Set(1)
	}
	f.mu.Unlock()
	if r.active == nil || r.active.Checksum != checksum {
		r.activeDirty = true
		r.active = &fencing.ActiveRecovery{
			Checksum: checksum, Since: time.Now().UTC().Truncate(time.Second), Cause: Truncate(renderErr.reason+": "+renderErr.message, maxCauseBytes),
		}
	}
	// Include the ignored pods in the deduplication key, so that a newly ignored pod causes a new event. Leave out
	// pods that are only starting.
	lasting := slices.DeleteFunc(slices.Clone(fleet), func(o observation) bool {
		return o.ignored == ignoredNeverStarted && o.pod.Status.MissingImage == ""
	})
	key := strings.Join(append([]string{renderErr.reason, checksum}, describeIgnored(lasting)...), " ")
	if f.emitEvent(selection.EventActive, key, activeNote(c, renderErr, append(describeIgnored(fleet), excluded...))) {
		klog.FromContext(ctx).Info("Using a checkpoint to start pods", "checksum", checksum)
	}
	f.setHealth(f.activeMessage())
	f.syncActiveRecovery(ctx)
}

// eventRepeatInterval is how often the event for a persisting problem is repeated. Events expire
// after an hour by default and can be lost in an etcd restore.
const eventRepeatInterval = 5 * time.Minute

// emitEvent sends an event unless this term sent one with the same reason and dedupKey within
// eventRepeatInterval or, in strict mode, at any time. It reports whether the event was sent.
func (f *Fleet) emitEvent(reason, dedupKey, note string) bool {
	r := &f.recovery
	key := [2]string{reason, dedupKey}
	if last, known := r.reported[key]; known && (time.Since(last) < eventRepeatInterval || f.deps.Strict()) {
		return false
	}
	if r.reported == nil || len(r.reported) >= maxReportedEvents {
		r.reported = map[[2]string]time.Time{}
	}
	r.reported[key] = time.Now()
	f.deps.Sink.Event(reason, note)
	return true
}

// syncActiveRecovery writes the active recovery, or its end, to the Lease if necessary. It returns
// false if the write failed. The value is informational, so a failure does not delay starting
// pods, and a later attempt retries the write.
func (f *Fleet) syncActiveRecovery(ctx context.Context) bool {
	if !f.recovery.activeDirty {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := f.deps.Term.SetActiveRecovery(ctx, f.recovery.active); err != nil {
		klog.FromContext(ctx).Info("Could not write the recovery state to the retained-state lease", "err", err)
		return false
	}
	f.recovery.activeDirty = false
	return true
}

// finishRecovery clears the active recovery on the Lease after a newly rendered output has
// converged on all pods.
func (f *Fleet) finishRecovery(ctx context.Context) time.Duration {
	if f.recovery.active != nil {
		klog.FromContext(ctx).Info("Recovery ended because all pods run a newly rendered output")
		f.recovery.active = nil
		f.recovery.activeDirty = true
	}
	if !f.syncActiveRecovery(ctx) {
		return recoveryRetryDelay
	}
	return idleInterval
}

// activeMessage returns the health message to use when recovery is not being refused.
func (f *Fleet) activeMessage() string {
	if f.recovery.active == nil {
		return ""
	}
	return fmt.Sprintf("bootstrap pods are started from checkpoint %s until rendering succeeds", f.recovery.active.Checksum)
}

// setHealth updates the health message, unless recovery has been stopped.
func (f *Fleet) setHealth(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.renderErr != nil {
		f.deps.Sink.Health(text)
	}
}

const (
	// maxReportedEvents limits the event deduplication cache. When it is full it is cleared, so
	// some events may be sent again.
	maxReportedEvents = 256
	// MaxNoteBytes is the Kubernetes API limit for the note of an event.
	MaxNoteBytes = 1024
	// maxCauseBytes and maxExcludedBytes limit the render error and the list of excluded pods in
	// the note of a refusal event.
	maxCauseBytes    = 200
	maxExcludedBytes = 300
)

// activeNote returns the note for a RetainedConfigActive event. The checksum and render error come
// first, because long notes are truncated. It omits the started pods, because each new pod would
// then produce a distinct event.
func activeNote(c checkpointInUse, renderErr renderError, excluded []string) string {
	text := fmt.Sprintf("Checkpoint %s is used to start new pods because rendering failed: %s: %s",
		c.checksum, renderErr.reason, Truncate(renderErr.message, MaxNoteBytes/2))
	if len(c.damaged) > 0 {
		text += ". Damaged checkpoints that are not needed now: " + strings.Join(c.damaged, ", ")
	}
	return Truncate(text+formatExcluded(excluded), MaxNoteBytes)
}

// unavailableNote returns the note for a RetainedConfigUnavailable event. The checksum and reason
// come first, because long notes are truncated.
func unavailableNote(refusal *selection.Refusal, renderErr renderError, excluded []string) string {
	text := fmt.Sprintf("Checkpoint %s: %s%s. Render error: %s: %s",
		cmp.Or(refusal.Checksum, "none"), refusal.Error(), Truncate(formatExcluded(excluded), maxExcludedBytes), renderErr.reason, Truncate(renderErr.message, maxCauseBytes))
	return Truncate(text+formatOtherRefusals(refusal), MaxNoteBytes)
}

func formatOtherRefusals(refusal *selection.Refusal) string {
	return formatList(". Other problems: ", refusal.OtherPods, "; ")
}

func formatExcluded(excluded []string) string { return formatList(". Ignored pods: ", excluded, ", ") }

// formatList returns head followed by the joined items, or "" if there are no items.
func formatList(head string, items []string, separator string) string {
	if len(items) == 0 {
		return ""
	}
	return head + strings.Join(items, separator)
}

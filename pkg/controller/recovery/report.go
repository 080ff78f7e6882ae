package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// reportRefusal updates the metrics and health message for a refusal. Unless the refusal is
// transient, it also emits an event. excluded lists the selected pods that do not count, each as "name (reason)".
func (r *Recovery) reportRefusal(ctx context.Context, refusal *selection.Refusal, cause activation, excluded []string) {
	r.metrics.Refusals.WithLabelValues(string(refusal.Reason())).Inc()
	r.setHealth(refusal.Error() + formatOtherRefusals(refusal))
	if refusal.Transient {
		klog.FromContext(ctx).V(2).Info("Waiting to start pods from a checkpoint", "reason", refusal.Reason(), "err", refusal.Message)
		return
	}

	// Deduplicate by reasons rather than by text, because render errors and HAProxy messages can
	// differ on every attempt.
	key := strings.Join(append([]string{cause.reason, string(refusal.Cause), refusal.Checksum}, refusal.Pods...), " ")
	if r.emitEvent(selection.EventUnavailable, key, unavailableNote(refusal, cause, excluded)) {
		klog.FromContext(ctx).Info("Refused to start pods from a checkpoint", "reason", refusal.Reason(), "checksum", refusal.Checksum,
			"err", refusal.Message)
	}
}

// checkpointInUse describes the checkpoint of an active recovery.
type checkpointInUse struct {
	checksum string
	// damaged names other checkpoints that failed verification.
	damaged []string
	// rebuilt means that the output may have only a delta.
	rebuilt bool
}

// reportRecoveryActive publishes that a verified checkpoint is now in use, through the metric, the
// Lease, an event and the health message.
func (r *Recovery) reportRecoveryActive(
	ctx context.Context, c checkpointInUse, observed []observation, cause activation, excluded []string,
) {
	checksum := c.checksum
	r.metrics.Active.Set(1)
	if r.active == nil || r.active.Checksum != checksum {
		r.activeDirty = true
		r.active = &fencing.ActiveRecovery{
			Checksum: checksum,
			Since:    time.Now().UTC().Truncate(time.Second),
			Cause:    textutil.Truncate(cause.reason+": "+cause.message, maxCauseBytes),
			Rebuilt:  c.rebuilt,
		}
	}

	// Include the ignored pods in the deduplication key, so that a newly ignored pod causes a new event. Leave out
	// pods that are only starting.
	lasting := slices.DeleteFunc(slices.Clone(observed), func(o observation) bool {
		return o.ignored == ignoredNeverStarted && o.pod.Status.MissingImage == ""
	})
	key := strings.Join(append([]string{cause.reason, checksum}, describeIgnored(lasting)...), " ")
	if r.emitEvent(selection.EventActive, key, activeNote(c, cause, append(describeIgnored(observed), excluded...))) {
		klog.FromContext(ctx).Info("Using a checkpoint to start pods", "checksum", checksum)
	}

	r.setHealth(r.activeMessage())
	r.syncActiveRecovery(ctx)
}

// eventRepeatInterval is how often the event for a persisting problem is repeated. Events expire
// after an hour by default and can be lost in an etcd restore.
const eventRepeatInterval = 5 * time.Minute

// emitEvent sends an event unless this term sent one with the same reason and dedupKey within
// eventRepeatInterval or, in strict mode, at any time. It reports whether the event was sent.
func (r *Recovery) emitEvent(reason, dedupKey, note string) bool {
	key := [2]string{reason, dedupKey}
	last, wasSent := r.reported[key]
	isRepeatDue := time.Since(last) >= eventRepeatInterval && r.config.Mode().RepeatsEvents()
	if wasSent && !isRepeatDue {
		return false
	}
	if r.reported == nil || len(r.reported) >= maxReportedEvents {
		r.reported = map[[2]string]time.Time{}
	}
	r.reported[key] = time.Now()
	r.config.Sink.Event(reason, note)
	return true
}

// syncActiveRecovery writes the active recovery, or its end, to the Lease if necessary. It returns
// false if the write failed. The value is informational, so a failure does not delay starting
// pods, and a later attempt retries the write.
func (r *Recovery) syncActiveRecovery(ctx context.Context) bool {
	if !r.activeDirty {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := r.config.Term.SetActiveRecovery(ctx, r.active); err != nil {
		klog.FromContext(ctx).Info("Could not write the recovery state to the retained-state lease", "err", err)
		return false
	}

	r.activeDirty = false
	return true
}

// finishRecovery clears the active recovery on the Lease after a newly rendered output has
// converged on all pods. It returns the delay until the next attempt.
func (r *Recovery) finishRecovery(ctx context.Context) time.Duration {
	r.metrics.Active.Set(0)
	if r.active != nil {
		klog.FromContext(ctx).Info("Recovery ended because all pods run a newly rendered configuration")
		r.active = nil
		r.activeDirty = true
	}
	if !r.syncActiveRecovery(ctx) {
		return recoveryRetryDelay
	}
	return idleInterval
}

// activeMessage returns the health message to use when recovery is not being refused.
func (r *Recovery) activeMessage() string {
	if r.active == nil {
		return ""
	}
	return fmt.Sprintf("bootstrap pods are started from the checkpoint with checksum %s until rendering succeeds", r.active.Checksum)
}

// setHealth updates the health message. Once recovery has been stopped, it can only clear it.
func (r *Recovery) setHealth(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text == "" || r.fleet.RecoveryContext().Err() == nil {
		r.config.Sink.Health(text)
	}
}

const (
	// maxReportedEvents limits the event deduplication cache. When it is full it is cleared, so
	// some events may be sent again.
	maxReportedEvents = 256
	// maxCauseBytes and maxExcludedBytes limit the render error and the list of excluded pods in
	// the note of a refusal event.
	maxCauseBytes    = 200
	maxExcludedBytes = 300
)

// activeNote returns the note for a RetainedConfigActive event. The checksum and render error come
// first, because long notes are truncated. It omits the started pods, because each new pod would
// then produce a distinct event.
func activeNote(c checkpointInUse, cause activation, excluded []string) string {
	text := fmt.Sprintf("Checkpoint with checksum %s is used to start new pods because rendering failed: %s: %s",
		c.checksum, cause.reason, textutil.Truncate(cause.message, fleet.MaxNoteBytes/2))
	if len(c.damaged) > 0 {
		text += ". Damaged checkpoints that are not needed now: " + strings.Join(c.damaged, ", ")
	}
	return textutil.Truncate(text+formatExcluded(excluded), fleet.MaxNoteBytes)
}

// unavailableNote returns the note for a RetainedConfigUnavailable event. The checksum and reason
// come first, because long notes are truncated.
func unavailableNote(refusal *selection.Refusal, cause activation, excluded []string) string {
	text := fmt.Sprintf("%s%s. Render error: %s: %s", refusal.Error(), textutil.Truncate(formatExcluded(excluded), maxExcludedBytes),
		cause.reason, textutil.Truncate(cause.message, maxCauseBytes))
	if refusal.Checksum != "" {
		text = "Checkpoint with checksum " + refusal.Checksum + ": " + text
	}
	return textutil.Truncate(text+formatOtherRefusals(refusal), fleet.MaxNoteBytes)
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

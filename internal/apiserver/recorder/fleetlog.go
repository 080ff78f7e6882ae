package recorder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// retryDelay follows a failed read or write.
	retryDelay = 3 * time.Second
	// minGap is how long a watch or the writes must fail to cause a Gap record, unless records were dropped.
	minGap = 5 * time.Second
	// newTemplateAge is the age up to which a template's log begins without a Gap record.
	newTemplateAge = time.Minute
	// contentCachedFor is how long the last content stays in memory.
	contentCachedFor = 5 * time.Minute
)

// fleetLog records one template during one activePeriod. Only one worker uses it at a time.
//
// Observations come from inbox. decide turns them into records, which move through the backlog to the store.
// Whenever changes may have been missed, the log says so with a Gap record:
//   - start adds one for the time in which no recorder ran.
//   - sync adds one if the inbox has overflowed.
//   - checkWatches and write add one after they have recovered from a failure.
type fleetLog struct {
	*activePeriod
	inbox *inbox
	// id has no NamespaceUID until the log has resumed.
	id record.Fleet

	deciders
	// last is the newest observation that was passed to decide, or nil.
	last *inventory.Observation
	// closed is true once the template is gone.
	closed bool

	content     contentCache
	readBackoff readBackoff
	// watchFailedAt is when the current failure of a watch began, or zero. Its Gap record will begin then.
	watchFailedAt time.Time

	backlog backlog
	// writeAfter is when the store may be used again after a failure.
	writeAfter time.Time
}

// deciders decide which records to write. Each has a file of the same name.
type deciders struct {
	deployments    deployments
	weakenings     weakenings
	integrity      integrity
	health         health
	checkpointGaps checkpointGaps
}

// contentCache keeps the last recorded content in memory while it is in use.
type contentCache struct {
	last   *record.Content
	usedAt time.Time
}

func (c *contentCache) dropIfUnused(now time.Time) {
	if now.Sub(c.usedAt) > contentCachedFor {
		c.last = nil
	}
}

// readBackoff delays the next read of a checkpoint that could not be read.
type readBackoff struct {
	checkpoint string
	until      time.Time
}

func (b readBackoff) delays(checkpoint string, now time.Time) bool {
	return checkpoint == b.checkpoint && now.Before(b.until)
}

// sync turns the queued observations into records, and appends those that are due.
func (l *fleetLog) sync(ctx context.Context) {
	// 1. Find out where the log ends.
	if !l.hasResumed() && !l.closed && !time.Now().Before(l.writeAfter) {
		l.noteWrite(ctx, l.start(ctx))
	}
	if !l.hasResumed() {
		return
	}

	// 2. Decide. The last observation is repeated, because records also become due with time.
	queued, now := l.inbox.take()
	for _, q := range queued {
		if !q.skippedSince.IsZero() {
			l.add(newGap(gapOverloaded, q.skippedSince, q.at))
		}

		l.decide(ctx, q.at, q.Observation)
	}

	if !l.closed {
		l.decide(ctx, now, l.last)
		l.checkWatches(now)
	}

	l.content.dropIfUnused(now)

	// 3. Write.
	if !now.Before(l.writeAfter) {
		l.noteWrite(ctx, l.write(ctx))
	}
	if l.backlog.isEmpty() && l.watchFailedAt.IsZero() {
		// The log is complete only up to this time, because newer records may still wait for a checkpoint or a watch event.
		l.recordedUntil.set(l.inbox.template.UID, now.Add(-contentTimeout-streamLag))
	}
}

func (l *fleetLog) hasResumed() bool { return l.id.NamespaceUID != "" }

// start resumes the log, and accounts for the time since the previous recorder stopped.
func (l *fleetLog) start(ctx context.Context) error {
	in := l.inbox
	namespace, err := l.mirror.refresh(ctx, in.namespace)
	namespaceGone := apierrors.IsNotFound(err) || apierrors.IsForbidden(err) // the server's Role is deleted with the namespace
	namespaceRecreated := err == nil && namespace.CreationTimestamp.After(in.created)
	if in.isClosed() && (namespaceGone || namespaceRecreated) {
		l.closed = true // the observations must not be written to the log of a new namespace with the same name
		return nil
	}
	if err != nil {
		return err
	}

	l.id = record.Fleet{Namespace: in.namespace, NamespaceUID: namespace.UID, Template: in.template.Name}
	lastRecord := l.resume(ctx)

	// The gap begins where the previous recorder's progress ends. If that is unknown, it begins contentTimeout before the
	// last record, because that recorder may have been holding records back for so long.
	since := in.recordingSince()
	from, known := l.recordedUntil.get(in.template.UID)
	if !known || lastRecord.IsZero() {
		from = lastRecord.Add(-contentTimeout)
	}
	if from.Before(in.created) {
		from = in.created
	}

	isNewTemplate := lastRecord.IsZero() && since.Sub(in.created) <= newTemplateAge
	if !isNewTemplate {
		l.add(newGap(gapRecorderStarted, from, since))
	}
	return nil
}

// resume rebuilds the in-memory state from the stored records. It returns the time of the template's newest record.
func (l *fleetLog) resume(ctx context.Context) (newest time.Time) {
	l.deployments = deployments{}
	l.weakenings = weakenings{tenants: map[string]*tenant{}, seenAt: l.inbox.created}
	l.integrity = integrity{}
	l.health = newHealth()
	l.content.last = nil
	for _, signed := range l.store.Records(l.id) {
		c := &signed.Status.Change
		if c.Template.UID != l.inbox.template.UID {
			continue
		}

		l.deployments.resume(c)
		l.weakenings.resume(c)
		l.integrity.resume(c)
		l.health.resume(c)
		if c.Time.After(newest) {
			newest = c.Time.Time
		}
	}

	if content := l.lastContent(ctx); content != nil {
		l.deployments.writtenShape = content.Shape
	}

	l.content.last = nil // most fleets do not change soon after a start
	return newest
}

// lastContent returns the last recorded content. It returns nil if there is none, or if it cannot be read.
func (l *fleetLog) lastContent(ctx context.Context) *record.Content {
	l.content.usedAt = time.Now()
	if l.content.last != nil {
		return l.content.last
	}

	for _, signed := range slices.Backward(l.store.Records(l.id)) {
		if signed.Status.Content == nil {
			continue
		}

		raw, err := l.store.Content(ctx, signed)
		if err == nil {
			l.content.last, err = record.DecodeContent(raw, signed.Status.Content.Digest)
		}
		if err != nil && !errors.Is(err, store.ErrNoContent) {
			klog.FromContext(ctx).Error(err, "Reading the last recorded content failed")
		}

		break
	}
	return l.content.last
}

// decide handles one observation. o is nil if the template was deleted.
func (l *fleetLog) decide(ctx context.Context, at time.Time, o *inventory.Observation) {
	if o == nil {
		l.recordDeletion(ctx, at)
		return
	}
	if o != l.last {
		l.add(l.deployments.observe(at, o)...)
	}

	l.last = o
	if !l.watchFailedAt.IsZero() {
		l.integrity.checksums = checksumMonitor{} // the history may be outdated
	}

	l.add(l.weakenings.observe(at, o.Weakenings)...)
	l.add(l.integrity.observe(at, o)...)
	l.add(l.health.observe(at, o)...)
	l.readCheckpoints(ctx, at, o)
	l.add(l.checkpointGaps.takeDue(at)...)
	l.addDeployed(ctx, at)
}

// recordDeletion ends the log of a deleted template.
func (l *fleetLog) recordDeletion(ctx context.Context, at time.Time) {
	l.closed = true
	// No observation will follow, so release the delayed records. A time in the future makes deployments due.
	l.addDeployed(ctx, at.Add(contentTimeout))
	l.add(l.weakenings.flush(at)...)
	l.add(newChange(views.ChangeHealth, at, reasonTemplateDeleted, summaries[reasonTemplateDeleted]))
}

// readCheckpoints fetches the content that the Deployed records need. It stops at the first checkpoint that cannot be read.
func (l *fleetLog) readCheckpoints(ctx context.Context, at time.Time, o *inventory.Observation) {
	for r := l.deployments.nextRequest(o); r != nil; r = l.deployments.nextRequest(o) {
		if l.readBackoff.delays(r.checkpoint.Name, time.Now()) {
			return
		}

		content, err := readContent(ctx, l.feed, r, l.config.contentLimit(), func() *record.Content { return l.lastContent(ctx) })
		l.checkpointGaps.observe(at, r, err)
		if err != nil {
			klog.FromContext(ctx).Info("Reading a checkpoint failed, will retry", "checkpoint", r.checkpoint.Name, "err", err)
			l.readBackoff = readBackoff{checkpoint: r.checkpoint.Name, until: time.Now().Add(retryDelay)}
			return
		}

		l.deployments.setContent(at, r, content)
	}
}

// addDeployed queues the Deployed records that are due. If the controller has not described a change, it compares the content.
func (l *fleetLog) addDeployed(ctx context.Context, now time.Time) {
	for _, e := range l.deployments.takeDue(now) {
		if e.Content != nil {
			if e.Change.Reason == reasonNotReported && l.lastContent(ctx) != nil {
				e.Change.Diff = diffContent(l.content.last, e.Content)
				e.Change.Summary = summarize(e.Change.Diff)
			}
			l.content.last = e.Content
		}
		l.addEntry(e)
	}
}

func (l *fleetLog) add(changes ...views.Change) {
	for _, c := range changes {
		l.addEntry(store.Entry{Change: c})
	}
}

func (l *fleetLog) addEntry(e store.Entry) {
	e.Change.Template = l.inbox.template
	l.backlog.add(e)
}

// checkWatches records a gap when a failed watch has recovered, because it may have skipped changes.
func (l *fleetLog) checkWatches(now time.Time) {
	switch since := l.feed.FailingSince(l.id.Namespace); {
	case l.watchFailedAt.IsZero():
		l.watchFailedAt = since
	case since.IsZero():
		if now.Sub(l.watchFailedAt) >= minGap {
			l.add(newGap(gapWatchFailed, l.watchFailedAt, now))
		}
		l.watchFailedAt = time.Time{}
	}
}

// write appends all records of the backlog.
func (l *fleetLog) write(ctx context.Context) error {
	for !l.backlog.isEmpty() {
		batch := l.backlog.nextBatch()
		err := l.store.Append(ctx, l.id, batch...)
		for errors.Is(err, store.ErrConflict) && ctx.Err() == nil {
			batch = l.backlog.dropRepeated(l.store.Records(l.id))
			err = l.store.Append(ctx, l.id, batch...)
		}

		if err != nil {
			return fmt.Errorf("appending %d records: %w", len(batch), err)
		}

		if now := time.Now(); l.backlog.needsGap(now) {
			l.add(newGap(gapWriteFailed, l.backlog.failedAt, now))
		}

		l.backlog.finishBatch()
	}
	return nil
}

// noteWrite handles the result of an attempt to use the log.
func (l *fleetLog) noteWrite(ctx context.Context, err error) {
	l.metrics.setFailure(ctx, string(l.inbox.template.UID), err)
	if err != nil {
		l.writeAfter = time.Now().Add(retryDelay)
		if !l.backlog.isEmpty() {
			l.backlog.markFailed(time.Now())
		}
	}
}

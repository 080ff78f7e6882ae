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
	// maxUnwritten bounds the records of each chain that wait in memory, and maxUnwrittenContent those with content.
	maxUnwritten, maxUnwrittenContent = 500, 4
	tooMuchContent                    = "too much content was waiting to be written"
	// retryDelay follows a failed read or write.
	retryDelay = 3 * time.Second
	// minGap is how long a watch or the writes must fail to cause a Gap record, unless records were dropped.
	minGap = 5 * time.Second
	// newTemplateAge is the age up to which a template's log begins without a Gap record.
	newTemplateAge = time.Minute
	// contentCachedFor is how long the last content stays in memory.
	contentCachedFor = 5 * time.Minute
)

// fleetLog records one template during one term, which here is a period in which this API server replica is active.
// Only one worker uses it at a time.
//
// Observations come from inbox. decide turns them into records, which move through waiting and batch to the store.
// Whenever changes may have been missed, the log says so with a Gap record:
//   - start adds one for the time in which no recorder ran.
//   - sync adds one if the inbox has overflowed.
//   - checkWatches and write add one after they have recovered from a failure.
type fleetLog struct {
	*term
	inbox *inbox
	// id has no NamespaceUID until the log has resumed.
	id record.Fleet

	// These five decide which records to write. Each has a file of the same name.
	deployments deployments
	weakenings  weakenings
	integrity   integrity
	health      health
	unread      unread
	// last is the newest observation that was passed to decide, or nil.
	last *inventory.Observation
	// closed is true once the template is gone.
	closed bool

	// content caches the last recorded content.
	content       *record.Content
	contentUsedAt time.Time

	// batch is being appended, and must be retried unchanged. waiting holds the later records.
	batch, waiting []store.Entry
	// dropped is true if records were discarded because of maxUnwritten, and no Gap record says so yet.
	dropped bool

	// unreadable names the checkpoint that is not read again before readAfter.
	unreadable string
	readAfter  time.Time
	// writeAfter is when the store may be used again after a failure.
	writeAfter time.Time
	// watchFailedAt and writeFailedAt are when the current failure began, or zero. Its Gap record will begin then.
	watchFailedAt, writeFailedAt time.Time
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
	if now.Sub(l.contentUsedAt) > contentCachedFor {
		l.content = nil
	}

	// 3. Write.
	if !now.Before(l.writeAfter) {
		l.noteWrite(ctx, l.write(ctx))
	}
	if !l.hasUnwritten() && l.watchFailedAt.IsZero() {
		// The log is complete only up to this time, because newer records may still wait for a checkpoint or a watch event.
		l.progress.set(l.inbox.template.UID, now.Add(-contentTimeout-streamLag))
	}
}

func (l *fleetLog) hasResumed() bool { return l.id.NamespaceUID != "" }

func (l *fleetLog) hasUnwritten() bool { return len(l.batch)+len(l.waiting) > 0 }

// start resumes the log, and accounts for the time since the previous recorder stopped.
func (l *fleetLog) start(ctx context.Context) error {
	in := l.inbox
	namespace, err := l.owners.refresh(ctx, in.namespace)
	gone := apierrors.IsNotFound(err) || apierrors.IsForbidden(err)
	recreated := err == nil && namespace.CreationTimestamp.After(in.created)
	if in.isClosed() && (gone || recreated) {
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
	from, known := l.progress.get(in.template.UID)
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
	l.content = nil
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

	l.content = nil // most fleets do not change soon after a start
	return newest
}

// lastContent returns the last recorded content. It returns nil if there is none, or if it cannot be read.
func (l *fleetLog) lastContent(ctx context.Context) *record.Content {
	l.contentUsedAt = time.Now()
	if l.content != nil {
		return l.content
	}

	for _, signed := range slices.Backward(l.store.Records(l.id)) {
		if signed.Status.Content == nil {
			continue
		}

		raw, err := l.store.Content(ctx, signed)
		if err == nil {
			l.content, err = record.DecodeContent(raw, signed.Status.Content.Digest)
		}
		if err != nil && !errors.Is(err, store.ErrNoContent) {
			klog.FromContext(ctx).Error(err, "Reading the last recorded content failed")
		}

		break
	}
	return l.content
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
	l.add(l.unread.takeDue(at)...)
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
		if r.checkpoint.Name == l.unreadable && time.Now().Before(l.readAfter) {
			return
		}

		content, err := readContent(ctx, l.feed, r, func() *record.Content { return l.lastContent(ctx) })
		l.unread.observe(at, r, err)
		if err != nil {
			klog.FromContext(ctx).Info("Reading a checkpoint failed, will retry", "checkpoint", r.checkpoint.Name, "err", err)
			l.unreadable = r.checkpoint.Name
			l.readAfter = time.Now().Add(retryDelay)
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
				e.Change.Diff = diffContent(l.content, e.Content)
				e.Change.Summary = summarize(e.Change.Diff)
			}
			l.content = e.Content
		}
		l.addEntry(e)
	}
}

func (l *fleetLog) add(changes ...views.Change) {
	for _, c := range changes {
		l.addEntry(store.Entry{Change: c})
	}
}

// addEntry queues a record. Beyond the bounds, it drops the oldest content, or the oldest record of the same chain.
func (l *fleetLog) addEntry(e store.Entry) {
	e.Change.Template = l.inbox.template
	l.waiting = append(l.waiting, e)
	var records, contents int
	for i := len(l.waiting) - 1; i >= 0; i-- {
		other := &l.waiting[i]
		if other.Content != nil {
			contents++
			if contents > maxUnwrittenContent {
				other.Content = nil
				other.Change.NoContent = tooMuchContent
			}
		}
		if record.ChainOf(&other.Change) == record.ChainOf(&e.Change) {
			records++
		}
		if records > maxUnwritten {
			l.dropped = true
			l.markWriteFailed(other.Change.Time.Time)
			l.waiting = slices.Delete(l.waiting, i, i+1)
			return
		}
	}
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

// write appends all waiting records.
func (l *fleetLog) write(ctx context.Context) error {
	for l.hasUnwritten() {
		if len(l.batch) == 0 {
			l.batch = l.waiting
			l.waiting = nil
		}

		err := l.store.Append(ctx, l.id, l.batch...)
		for errors.Is(err, store.ErrConflict) && ctx.Err() == nil {
			l.resolveConflict()
			err = l.store.Append(ctx, l.id, l.batch...)
		}

		if err != nil {
			return fmt.Errorf("appending %d records: %w", len(l.batch), err)
		}

		l.batch = nil
		failedForLong := !l.writeFailedAt.IsZero() && time.Since(l.writeFailedAt) >= minGap
		if l.dropped || failedForLong {
			l.add(newGap(gapWriteFailed, l.writeFailedAt, time.Now()))
		}

		l.dropped = false
		l.writeFailedAt = time.Time{}
	}
	return nil
}

// resolveConflict drops the records that another replica has written. It errs on the side of a duplicate.
func (l *fleetLog) resolveConflict() {
	stored := l.store.Records(l.id)
	l.batch = slices.DeleteFunc(l.batch, func(e store.Entry) bool {
		return slices.ContainsFunc(stored, func(signed *views.ChangeRecord) bool { return repeatsDeployment(&e, &signed.Status.Change) })
	})
}

// repeatsDeployment reports whether an entry describes the same deployment as a stored record, and adds no content to it.
func repeatsDeployment(e *store.Entry, stored *views.Change) bool {
	c := &e.Change
	if c.Type != views.ChangeDeployed || c.Reported == nil || stored.Reported == nil {
		return false
	}
	sameChange := c.Template == stored.Template && c.Reported.Number == stored.Reported.Number && c.Checksum == stored.Checksum
	addsContent := e.Content != nil && stored.Content == nil
	return sameChange && !addsContent
}

func (l *fleetLog) markWriteFailed(at time.Time) {
	if l.writeFailedAt.IsZero() || at.Before(l.writeFailedAt) {
		l.writeFailedAt = at
	}
}

// noteWrite handles the result of an attempt to use the log.
func (l *fleetLog) noteWrite(ctx context.Context, err error) {
	l.metrics.setFailure(ctx, string(l.inbox.template.UID), err)
	if err != nil {
		l.writeAfter = time.Now().Add(retryDelay)
		if l.hasUnwritten() {
			l.markWriteFailed(time.Now())
		}
	}
}

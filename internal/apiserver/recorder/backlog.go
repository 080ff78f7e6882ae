package recorder

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxUnwritten bounds the records of each chain that wait in memory, and maxUnwrittenContent those with content.
	maxUnwritten, maxUnwrittenContent = 500, 4
	tooMuchContent                    = "too much content was waiting to be written"
)

// backlog holds the records of one template until they are in the store.
type backlog struct {
	// batch is being appended, and must be retried unchanged. waiting holds the later records.
	batch, waiting []store.Entry
	// dropped is true if records were discarded because of maxUnwritten, and no Gap record says so yet.
	dropped bool
	// failedAt is when the writes began to fail, or zero. Their Gap record will begin then.
	failedAt time.Time
}

func (b *backlog) isEmpty() bool { return len(b.batch)+len(b.waiting) == 0 }

// add queues a record. Beyond the bounds, it drops the oldest content, or the oldest record of the same chain.
func (b *backlog) add(e store.Entry) {
	b.waiting = append(b.waiting, e)

	var records, contents int
	for i := len(b.waiting) - 1; i >= 0; i-- {
		other := &b.waiting[i]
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
			b.dropped = true
			b.markFailed(other.Change.Time.Time)
			b.waiting = slices.Delete(b.waiting, i, i+1)
			return
		}
	}
}

// nextBatch returns the records to append. It returns the same ones until finishBatch is called.
func (b *backlog) nextBatch() []store.Entry {
	if len(b.batch) == 0 {
		b.batch = b.waiting
		b.waiting = nil
	}
	return b.batch
}

// dropRepeated removes the records that another replica has written from the batch, and returns the rest.
// It errs on the side of a duplicate.
func (b *backlog) dropRepeated(stored []*views.ChangeRecord) []store.Entry {
	b.batch = slices.DeleteFunc(b.batch, func(e store.Entry) bool {
		return slices.ContainsFunc(stored, func(signed *views.ChangeRecord) bool { return repeatsDeployment(&e, &signed.Status.Change) })
	})
	return b.batch
}

// needsGap reports whether records were dropped, or the writes have been failing for minGap.
func (b *backlog) needsGap(now time.Time) bool {
	failedForLong := !b.failedAt.IsZero() && now.Sub(b.failedAt) >= minGap
	return b.dropped || failedForLong
}

// finishBatch forgets the batch, which is now stored, and the failures before it.
func (b *backlog) finishBatch() {
	b.batch = nil
	b.dropped = false
	b.failedAt = time.Time{}
}

func (b *backlog) markFailed(at time.Time) {
	if b.failedAt.IsZero() || at.Before(b.failedAt) {
		b.failedAt = at
	}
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

package publish

import (
	"context"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

const (
	// maxBaseAge is how long a checkpoint may serve as the base of server deltas while servers
	// keep changing.
	maxBaseAge = 5 * time.Minute
	// rebaseBytes is the size of a delta at which a new checkpoint is written. The other half of the limit leaves room
	// for further changes until that checkpoint is promoted.
	rebaseBytes = checkpoint.MaxDeltaBytes / 2
)

// baseState tracks the checkpoints that server deltas refer to.
type baseState struct {
	// newest is the checkpoint that this term last put first in the pointer list, or nil.
	// promotedAt is when it did so.
	newest     *checkpoint.Base
	promotedAt time.Time
	// newestSequence is the position of the newest checkpoint's output in render order.
	newestSequence uint64
	// pinned holds the checksums of the bases that the intent refers to, or may refer to once a write that is in
	// flight has been stored. Their checkpoints stay in the pointer list.
	pinned map[string]bool
	// base and delta are the base checkpoint and the server delta of the last confirmed intent. Either may be nil.
	base  *checkpoint.Base
	delta *checkpoint.ServerDelta
	// Receipts up to deferredSequence are not stored before deferredUntil. They keep waiting after an output without a
	// delta was recorded. Otherwise storing them would start a new publish interval and delay the checkpoint of that
	// output.
	deferredSequence uint64
	deferredUntil    time.Time
}

// deferUntil returns the time before which the intended output needs no checkpoint of its own,
// because recovery can rebuild it from a base. It is zero if the checkpoint is needed at once.
// changedAt is when the output was recorded. interval is Settings.Interval.
func (b *baseState) deferUntil(changedAt time.Time, interval time.Duration) time.Time {
	if b.delta == nil || b.newest == nil || b.delta.Base != b.newest.ID || len(b.delta.Servers) >= rebaseBytes {
		return time.Time{}
	}
	paused := changedAt.Add(interval)
	expired := b.promotedAt.Add(maxBaseAge)
	if expired.Before(paused) {
		return expired
	}
	return paused
}

// PinNewestBase returns the newest checkpoint that this term promoted, or nil. The checkpoint keeps
// its pointer until ConfirmBase names another one, so the caller may record a delta against it.
func (p *Publisher) PinNewestBase() *checkpoint.Base {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bases.newest != nil {
		p.bases.pinned[p.bases.newest.ID.Checksum] = true
	}
	return p.bases.newest
}

// ConfirmBase reports the base and the delta of the intent, after its write was confirmed. Either
// may be nil. All other bases may now lose their pointers.
func (p *Publisher) ConfirmBase(base *checkpoint.Base, delta *checkpoint.ServerDelta) {
	p.updateAndWake(func() {
		clear(p.bases.pinned)
		if base != nil {
			p.bases.pinned[base.ID.Checksum] = true
		}
		p.bases.base = base
		p.bases.delta = delta
	})
}

// setNewestBase makes a receipt's checkpoint the newest base. The caller must hold p.mu.
func (p *Publisher) setNewestBase(r receipt) {
	p.bases.newestSequence = r.sequence
	if newest := p.bases.newest; newest != nil && newest.ID == r.key {
		return
	}
	p.bases.newest = checkpoint.NewBase(r.output, r.key)
	p.bases.promotedAt = time.Now()
	select {
	case p.BaseChanged <- struct{}{}:
	default:
	}
}

// verifyBase verifies the newest checkpoint, and repairs it if necessary, while newer receipts
// wait.
func (p *Publisher) verifyBase(ctx context.Context) error {
	p.mu.Lock()
	i := p.receipts.index(p.receipts.newest)
	if i < 0 {
		p.mu.Unlock()
		return nil
	}
	r := p.receipts.queue[i]
	p.mu.Unlock()
	return p.syncCheckpoint(ctx, r)
}

package publish

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// Parent is a promoted checkpoint from which a delta can be computed.
type Parent struct {
	ID checkpoint.OutputID
	// Output is the stored form.
	Output *checkpoint.Output
}

// InheritParent offers a checkpoint of an earlier term to HoldParent, until this term has promoted one.
func (p *Publisher) InheritParent(o *checkpoint.Output) {
	inherited := &Parent{ID: o.ID(), Output: o.Stored()}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nextParent = cmp.Or(p.nextParent, inherited)
}

// HoldParent returns the newest promoted checkpoint, or nil if none is known. It is kept until ReleaseParents is called.
func (p *Publisher) HoldParent() *Parent {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextParent != nil && !slices.Contains(p.heldParents, p.nextParent.ID.Checksum) {
		p.heldParents = append(p.heldParents, p.nextParent.ID.Checksum)
	}
	return p.nextParent
}

// ReleaseParents ends the holds on all checkpoints except one. Call it after a confirmed write of the intent.
func (p *Publisher) ReleaseParents(except checkpoint.OutputID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heldParents = []string{except.Checksum}
}

// PromotedAt returns when this term made an output's checkpoint the newest one. isNewest is false unless it still is.
func (p *Publisher) PromotedAt(output checkpoint.OutputID) (at time.Time, isNewest bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.promotedAt, p.receipts.newest == output
}

// parentChecksums returns the parents that a write of the pointers must keep. That includes the next one, because
// HoldParent can return it while the write is in flight.
func (p *Publisher) parentChecksums(intent fencing.Intent) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	checksums := slices.Clone(p.heldParents)
	if intent.Origin.Delta != "" {
		checksums = append(checksums, intent.Origin.Parent.Checksum)
	}
	if p.nextParent != nil {
		checksums = append(checksums, p.nextParent.ID.Checksum)
	}
	return checksums
}

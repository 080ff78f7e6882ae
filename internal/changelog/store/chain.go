package store

import (
	"iter"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// chain is what the store knows about one chain. The zero value is an empty chain. Its slices are
// replaced and never modified, so a copy can be read without a lock.
type chain struct {
	// segments is sorted by sequence number.
	segments []*segment
	problems []record.Problem
	// pendingGap is the Gap record for lost records, or nil. It must be written before any other record.
	pendingGap *views.Change
}

func (c chain) records() []*views.ChangeRecord {
	var records []*views.ChangeRecord
	for _, s := range c.segments {
		records = append(records, s.records...)
	}
	return records
}

func (c chain) newestFirst() iter.Seq[*views.ChangeRecord] {
	return func(yield func(*views.ChangeRecord) bool) {
		for _, s := range slices.Backward(c.segments) {
			for _, r := range slices.Backward(s.records) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// newest returns the newest record, or nil.
func (c chain) newest() *views.ChangeRecord { return c.newestExcept() }

// newestExcept returns the newest record that has none of the given types, or nil.
func (c chain) newestExcept(except ...views.ChangeType) *views.ChangeRecord {
	for r := range c.newestFirst() {
		if !slices.Contains(except, r.Status.Type) {
			return r
		}
	}
	return nil
}

// head returns the position of the newest authentic record, or zero.
func (c chain) head() record.Position {
	if r := c.newestExcept(views.ChangeUnverified); r != nil {
		return record.PositionOf(r)
	}
	return record.Position{}
}

// cut returns the sequence numbers up to which the chain is pruned, according to its newest authentic record.
func (c chain) cut() record.Cut {
	if r := c.newestExcept(views.ChangeUnverified); r != nil {
		return record.Cut{Records: r.Status.Link.Pruned, Content: r.Status.Link.PrunedContent}
	}
	return record.Cut{}
}

// idleSince reports whether nothing but pruning was recorded after t.
func (c chain) idleSince(t time.Time) bool {
	r := c.newestExcept(views.ChangePruned)
	return r == nil || !r.Status.Time.After(t)
}

// has reports whether one of the newest n records already records the change, with the same time and content.
func (c chain) has(change views.Change, n int) bool {
	for r := range c.newestFirst() {
		if n == 0 {
			break
		}
		if record.States(r, change) {
			return true
		}
		n--
	}
	return false
}

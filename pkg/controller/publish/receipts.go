package publish

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// maxReceipts limits the queue, because each receipt keeps a whole output in memory. There is room
// for the newest checkpoint, the intended output, the latest receipt, and a fallback in case the
// API server rejects that receipt's checkpoint.
const maxReceipts = 4

// receipt is a pod's proof that its worker runs an output.
type receipt struct {
	output *checkpoint.Output
	key    checkpoint.OutputID
	entry  checkpoint.PodEntry
	// sequence is the position in render order at which the output was last acknowledged.
	sequence uint64
	// stored is true if the checkpoint is promoted at the right position for sequence. rejected is
	// true if the API server rejected it permanently.
	stored, rejected bool
	// name is the name of the checkpoint. It is set on promotion.
	name string
}

// receiptQueue holds one receipt per acknowledged output. A superseded receipt that is not stored
// yet stays until the queue is full, because the intent may return to its output.
//
// Three outputs have a role. In a quiet fleet they are the same, but if A is promoted, B is acknowledged and C has just
// been deployed, they differ:
//
//   - newest (A) is first in the pointer list. Its receipt is kept to repair that checkpoint.
//   - latest (B) has the receipt with the highest sequence. It needs a checkpoint.
//   - intended (C) is named by the intent. It needs a checkpoint as soon as it has a receipt.
type receiptQueue struct {
	queue []receipt
	// newest is the output whose checkpoint this term last put first in the pointer list.
	newest checkpoint.OutputID
	// order maps the names of the checkpoints that this term promoted to their sequence.
	order map[string]uint64
	// intended is the output that the intent names. It is the last accepted output, because the
	// term records only accepted outputs as the intent.
	intended checkpoint.OutputID
}

func (q *receiptQueue) index(key checkpoint.OutputID) int {
	return slices.IndexFunc(q.queue, func(r receipt) bool { return r.key == key })
}

// add queues a receipt and returns the number of unstored receipts that were dropped to make room.
// The receipts of the intended output and of the newest checkpoint are never dropped.
func (q *receiptQueue) add(r receipt) (dropped int) {
	if i := q.index(r.key); i >= 0 {
		q.renew(&q.queue[i], r)
		return 0
	}

	q.queue = append(q.queue, r)
	if len(q.queue) <= maxReceipts {
		return 0
	}

	oldest := q.oldestDroppable()
	stored := q.queue[oldest].stored
	q.queue = slices.Delete(q.queue, oldest, oldest+1)
	if stored {
		return 0
	}
	return 1
}

// renew updates a queued receipt if r acknowledges a later render of the same output.
func (q *receiptQueue) renew(existing *receipt, r receipt) {
	if r.sequence <= existing.sequence {
		return
	}

	existing.sequence = r.sequence
	existing.entry = r.entry
	if existing.stored {
		q.order[existing.name] = r.sequence
	}
	if q.newest != r.key {
		existing.stored = false // Publish it again, to move its pointer to the front of the list.
	}
}

// oldestDroppable returns the index of the receipt that a full queue gives up.
func (q *receiptQueue) oldestDroppable() int {
	oldest := -1
	for i := range q.queue {
		mayDrop := q.queue[i].key != q.intended && q.queue[i].key != q.newest
		if mayDrop && (oldest < 0 || q.queue[i].sequence < q.queue[oldest].sequence) {
			oldest = i
		}
	}
	return oldest
}

// latest returns the receipt with the highest sequence that was not rejected, or nil.
func (q *receiptQueue) latest() *receipt {
	var last *receipt
	for i := range q.queue {
		if r := &q.queue[i]; !r.rejected && (last == nil || r.sequence > last.sequence) {
			last = r
		}
	}
	return last
}

// isLastReceiptRejected reports whether the receipt with the highest sequence was rejected permanently.
func (q *receiptQueue) isLastReceiptRejected() bool {
	last := q.latest() // it skips rejected receipts
	return slices.ContainsFunc(q.queue, func(r receipt) bool {
		return r.rejected && (last == nil || r.sequence > last.sequence)
	})
}

// hasUnstored reports whether a checkpoint is waiting to be stored.
func (q *receiptQueue) hasUnstored() bool {
	return slices.ContainsFunc(q.toPublish(), func(r receipt) bool { return !r.stored })
}

// toPublish returns the receipts to publish next, in render order. Only the intended output and
// the latest one need a checkpoint. If either is not stored yet, only the unstored ones are
// returned. Otherwise the stored ones are returned, to be verified again.
func (q *receiptQueue) toPublish() []receipt {
	last := q.latest()
	var wanted []receipt
	for _, r := range q.queue {
		if !r.rejected && (r.key == q.intended || r.key == last.key) {
			wanted = append(wanted, r)
		}
	}

	if unstored := slices.DeleteFunc(slices.Clone(wanted), func(r receipt) bool { return r.stored }); len(unstored) > 0 {
		wanted = unstored
	}

	slices.SortFunc(wanted, func(a, b receipt) int { return cmp.Compare(a.sequence, b.sequence) })
	return wanted
}

// position returns the index in pointers at which a checkpoint with this sequence belongs: after
// the leading checkpoints that this term knows to be newer.
func (q *receiptQueue) position(pointers []checkpoint.Pointer, sequence uint64) int {
	i := 0
	for i < len(pointers) && q.order[pointers[i].Name] > sequence {
		i++
	}
	return i
}

// markPromoted records that r's checkpoint was promoted under name. pointers is the resulting
// pointer list.
func (q *receiptQueue) markPromoted(r receipt, name string, pointers []checkpoint.Pointer) {
	if q.order == nil {
		q.order = map[string]uint64{}
	}

	q.order[name] = r.sequence
	maps.DeleteFunc(q.order, func(name string, _ uint64) bool {
		return !slices.ContainsFunc(pointers, func(p checkpoint.Pointer) bool { return p.Name == name })
	})
	if len(pointers) > 0 && pointers[0].Name == name {
		q.newest = r.key
	}

	for i := range q.queue {
		existing := &q.queue[i]
		switch {
		case existing.key == r.key:
			// If a later render was acknowledged in the meantime, the pointer may still have to
			// move.
			existing.stored = existing.sequence == r.sequence || q.newest == r.key
			existing.name = name
		case q.newest == r.key && existing.sequence > r.sequence:
			// An older output has taken the first place, so this one must be promoted again.
			existing.stored = false
		}
	}

	// A stored receipt is needed only to repair the newest or the intended checkpoint.
	q.queue = slices.DeleteFunc(q.queue, func(r receipt) bool {
		return r.stored && r.key != q.newest && r.key != q.intended
	})
}

// markFailed records that a checkpoint must be published again or, if rejected is true, that it
// can never be stored.
func (q *receiptQueue) markFailed(key checkpoint.OutputID, rejected bool) {
	i := q.index(key)
	if i < 0 {
		return
	}
	if rejected {
		q.queue[i].rejected = true
	} else {
		q.queue[i].stored = false
	}
}

// Package roundrobin provides a queue in which namespaces take turns, so that a namespace with many items does not
// delay the others.
package roundrobin

import "iter"

// Queue returns the items of each namespace in the order in which they were added. The caller must bound its length.
// The zero value is an empty queue. It is not safe for concurrent use.
type Queue[T any] struct {
	// turns lists the namespaces that have items, the next one first.
	turns  []string
	items  map[string][]T
	length int
}

// Len returns the number of items in all namespaces.
func (q *Queue[T]) Len() int { return q.length }

// Push adds an item, even if it is already queued.
func (q *Queue[T]) Push(namespace string, item T) {
	if q.items == nil {
		q.items = map[string][]T{}
	}
	if len(q.items[namespace]) == 0 {
		q.turns = append(q.turns, namespace)
	}
	q.items[namespace] = append(q.items[namespace], item)
	q.length++
}

// Pop removes one item of the next namespace and ends its turn. It returns the zero value if the queue is empty.
func (q *Queue[T]) Pop() T {
	for item := range q.Turn() {
		return item
	}
	var none T
	return none
}

// Turn removes and yields the items of the next namespace. If the loop ends early, the remaining items wait until all
// other namespaces have had a turn. The body of the loop must not modify the queue.
func (q *Queue[T]) Turn() iter.Seq[T] {
	return func(yield func(T) bool) {
		if q.length == 0 {
			return
		}

		namespace := q.turns[0]
		q.turns = q.turns[1:]
		waiting := q.items[namespace]
		for len(waiting) > 0 {
			item := waiting[0]
			waiting = waiting[1:]
			q.length--
			if !yield(item) {
				break
			}
		}

		if len(waiting) == 0 {
			delete(q.items, namespace)
			return
		}

		q.items[namespace] = waiting
		q.turns = append(q.turns, namespace)
	}
}

package streamed

import (
	"github.com/holdfast-project/holdfast/internal/util/roundrobin"
)

// queue holds each backend at most once. Namespaces take turns, so that a large change delays only its own namespace.
type queue struct {
	backends roundrobin.Queue[*backend]
	queued   map[*backend]bool
}

func newQueue() *queue { return &queue{queued: map[*backend]bool{}} }

func (q *queue) push(b *backend) {
	if q.queued[b] {
		return
	}
	q.queued[b] = true
	q.backends.Push(b.reference.Namespace, b)
}

// pop returns nil if the queue is empty.
func (q *queue) pop() *backend {
	b := q.backends.Pop()
	delete(q.queued, b)
	return b
}

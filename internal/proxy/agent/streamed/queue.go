package streamed

// queue holds each backend at most once. Namespaces take turns, so that a large change delays only its own namespace.
type queue struct {
	turns    []string
	backends map[string][]*backend
	queued   map[*backend]bool
}

func newQueue() *queue { return &queue{backends: map[string][]*backend{}, queued: map[*backend]bool{}} }

func (q *queue) push(b *backend) {
	if q.queued[b] {
		return
	}
	q.queued[b] = true
	namespace := b.reference.Namespace
	if len(q.backends[namespace]) == 0 {
		q.turns = append(q.turns, namespace)
	}
	q.backends[namespace] = append(q.backends[namespace], b)
}

// pop returns nil if the queue is empty.
func (q *queue) pop() *backend {
	if len(q.turns) == 0 {
		return nil
	}
	namespace := q.turns[0]
	q.turns = q.turns[1:]
	waiting := q.backends[namespace]
	delete(q.queued, waiting[0])
	delete(q.backends, namespace)
	if len(waiting) > 1 {
		q.backends[namespace] = waiting[1:]
		q.turns = append(q.turns, namespace)
	}
	return waiting[0]
}

package webhook

import (
	"context"
	"errors"
	"sync"
)

const (
	// maxRunning bounds the checks that run at once, and so the CPU that they can take from the views.
	maxRunning = 2
	// maxPerNamespace bounds the running and waiting reviews of a namespace. Helm creates a chart's Ingresses at once.
	maxPerNamespace = 32
	// maxReviews bounds those of all namespaces. The HTTP/2 server buffers up to 256 KiB for each.
	maxReviews = 256
)

var errBusy = errors.New("too many Ingresses are being checked; try again")

// turns lets maxRunning checks run at once, but only one for each namespace. A namespace that floods the webhook
// therefore waits only for itself.
type turns struct {
	running chan struct{}

	mu          sync.Mutex
	reviews     int
	byNamespace map[string]*namespaceQueue
}

// namespaceQueue exists while a namespace has reviews.
type namespaceQueue struct {
	// first is filled by the one review that runs, or that waits for turns.running.
	first   chan struct{}
	reviews int
}

func newTurns() *turns {
	return &turns{running: make(chan struct{}, maxRunning), byNamespace: map[string]*namespaceQueue{}}
}

// acquire waits for a turn, which the caller must release. It returns errBusy if too many reviews wait, or if ctx ends.
func (t *turns) acquire(ctx context.Context, namespace string) (release func(), _ error) {
	queue := t.join(namespace)
	if queue == nil {
		return nil, errBusy
	}

	if !fill(ctx, queue.first) {
		t.leave(namespace)
		return nil, errBusy
	}

	leaveAsFirst := func() {
		<-queue.first
		t.leave(namespace)
	}
	if !fill(ctx, t.running) {
		leaveAsFirst()
		return nil, errBusy
	}

	return func() {
		<-t.running
		leaveAsFirst()
	}, nil
}

// fill waits for room in a channel. It returns false if ctx ends first.
func fill(ctx context.Context, slots chan<- struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// join counts a review, and returns the queue of its namespace. It returns nil if a limit is reached.
func (t *turns) join(namespace string) *namespaceQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	queue := t.byNamespace[namespace]
	if queue == nil {
		queue = &namespaceQueue{first: make(chan struct{}, 1)}
	}
	if t.reviews == maxReviews || queue.reviews == maxPerNamespace {
		return nil
	}

	t.reviews++
	queue.reviews++
	t.byNamespace[namespace] = queue
	return queue
}

func (t *turns) leave(namespace string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	queue := t.byNamespace[namespace]
	t.reviews--
	queue.reviews--
	if queue.reviews == 0 {
		delete(t.byNamespace, namespace)
	}
}

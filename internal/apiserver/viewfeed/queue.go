package viewfeed

import (
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/internal/util/roundrobin"
)

// newTaskQueue returns a queue in which namespaces take turns.
func newTaskQueue() workqueue.TypedRateLimitingInterface[task] {
	const name = "liveReads"
	fair := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[task]{Name: name, Queue: &roundRobin{}})
	return workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[task](retryMin, retryMax),
		workqueue.TypedRateLimitingQueueConfig[task]{
			DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[task]{Name: name, Queue: fair}),
		})
}

// roundRobin is a workqueue.Queue that returns one task of each namespace in turn, so that
// thousands of reads in one namespace do not delay the verdicts of another. The workqueue
// serializes all calls.
type roundRobin struct {
	roundrobin.Queue[task]
}

// Touch implements workqueue.Queue. A task that is added again keeps its place.
func (q *roundRobin) Touch(task) {}

// Push implements workqueue.Queue.
func (q *roundRobin) Push(t task) { q.Queue.Push(t.namespace, t) }

// maxReadsPerNamespace keeps a worker free while the reads of one namespace hang.
const maxReadsPerNamespace = liveReadWorkers - 1

// readSlots limits the number of tasks that run for each namespace.
type readSlots struct {
	requeue func(task)

	mu        sync.Mutex
	running   map[string]int
	postponed map[string]sets.Set[task]
}

func newReadSlots(requeue func(task)) *readSlots {
	return &readSlots{requeue: requeue, running: map[string]int{}, postponed: map[string]sets.Set[task]{}}
}

// acquire reports whether a task may run now. If not, a later release requeues it.
func (s *readSlots) acquire(t task) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[t.namespace] < maxReadsPerNamespace {
		s.running[t.namespace]++
		return true
	}
	if s.postponed[t.namespace] == nil {
		s.postponed[t.namespace] = sets.Set[task]{}
	}

	s.postponed[t.namespace].Insert(t)
	return false
}

// release frees the slot of a task that has run.
func (s *readSlots) release(t task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[t.namespace]--
	if next, found := s.postponed[t.namespace].PopAny(); found {
		s.requeue(next)
	} else if s.running[t.namespace] == 0 {
		delete(s.running, t.namespace)
		delete(s.postponed, t.namespace)
	}
}

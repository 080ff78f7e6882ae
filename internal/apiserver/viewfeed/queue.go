package viewfeed

import (
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
)

// newTaskQueue returns a queue in which namespaces take turns.
func newTaskQueue() workqueue.TypedRateLimitingInterface[task] {
	const name = "liveReads"
	fair := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[task]{Name: name, Queue: &roundRobin{tasks: map[string][]task{}}})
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
	// turns lists the namespaces that have tasks, the next one first.
	turns  []string
	tasks  map[string][]task
	length int
}

// Touch implements workqueue.Queue. A task that is added again keeps its place.
func (q *roundRobin) Touch(task) {}

// Len implements workqueue.Queue.
func (q *roundRobin) Len() int { return q.length }

// Push implements workqueue.Queue.
func (q *roundRobin) Push(t task) {
	if len(q.tasks[t.namespace]) == 0 {
		q.turns = append(q.turns, t.namespace)
	}
	q.tasks[t.namespace] = append(q.tasks[t.namespace], t)
	q.length++
}

// Pop implements workqueue.Queue.
func (q *roundRobin) Pop() task {
	namespace := q.turns[0]
	tasks := q.tasks[namespace]
	q.turns = q.turns[1:]
	if len(tasks) == 1 {
		delete(q.tasks, namespace)
	} else {
		q.turns = append(q.turns, namespace)
		q.tasks[namespace] = tasks[1:]
	}
	q.length--
	return tasks[0]
}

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

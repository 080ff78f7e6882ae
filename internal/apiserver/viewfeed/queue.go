package viewfeed

import "k8s.io/client-go/util/workqueue"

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

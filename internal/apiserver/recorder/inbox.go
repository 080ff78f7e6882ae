package recorder

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/util/memsize"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxQueued and maxQueuedBytes bound the observations of one fleet that wait for a worker.
const (
	maxQueued      = 512
	maxQueuedBytes = 16 << 20
)

// inbox holds the observations of one template until a worker takes them.
type inbox struct {
	namespace string
	template  views.TemplateReference
	created   time.Time

	mu          sync.Mutex
	queue       []observed
	queuedBytes int
	latest      *inventory.Observation
	// since is when the inbox began to queue. It is zero on a standby replica, which keeps only the latest observation.
	since time.Time
	// wake schedules a worker. It is nil on a standby.
	wake func()
}

// observed is an observation with its time. The observation is nil if the template was deleted.
type observed struct {
	*inventory.Observation
	at time.Time
	// skippedSince is the time of the first observation that this one replaces because the queue was full.
	skippedSince time.Time
}

// put adds an observation, which is nil if the template was deleted. If the queue is full, it replaces the newest entry.
func (in *inbox) put(o *inventory.Observation) {
	in.mu.Lock()
	defer in.mu.Unlock()
	previous := in.latest
	in.latest = o
	if in.since.IsZero() {
		return
	}
	if len(in.queue) < maxQueued && in.queuedBytes < maxQueuedBytes {
		in.queue = append(in.queue, observed{Observation: o, at: time.Now()})
		in.queuedBytes += addedBytes(o, previous)
		in.wake()
		return
	}

	last := &in.queue[len(in.queue)-1]
	if last.skippedSince.IsZero() {
		last.skippedSince = last.at
	}

	last.Observation = o
	last.at = time.Now()
}

// addedBytes estimates the memory that an observation does not share with the previous one. Both may be nil.
func addedBytes(o, previous *inventory.Observation) int {
	if o == nil || previous == nil {
		return memsize.Unshared(o, nil)
	}

	// Pair the checkpoints by name, because their indexes shift when the oldest one is dropped.
	aligned := *previous
	aligned.Checkpoints = make([]*views.RetainedCheckpoint, len(o.Checkpoints))
	for _, old := range previous.Checkpoints {
		if i := slices.IndexFunc(o.Checkpoints, func(c *views.RetainedCheckpoint) bool { return c.Name == old.Name }); i >= 0 {
			aligned.Checkpoints[i] = old
		}
	}
	return memsize.Unshared(o, &aligned)
}

// take returns all observations up to now.
func (in *inbox) take() (queued []observed, now time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()
	queued = in.queue
	in.queue = nil
	in.queuedBytes = 0
	return queued, time.Now()
}

// start makes the inbox queue every observation, beginning with the latest one.
func (in *inbox) start(wake func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.since = time.Now()
	in.queue = []observed{{Observation: in.latest, at: in.since}}
	in.wake = wake
	wake()
}

func (in *inbox) stop() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.since = time.Time{}
	in.wake = nil
	in.queue = nil
	in.queuedBytes = 0
}

func (in *inbox) recordingSince() time.Time {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.since
}

// isClosed reports whether the template was deleted.
func (in *inbox) isClosed() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.latest == nil
}

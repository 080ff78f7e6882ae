package publish

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// Publisher publishes for one term. Its queues are bounded: the newest accepted
// output, one receipt for each of a few outputs, and one entry per living pod.
// None of its methods but Run and Flush blocks.
type Publisher struct {
	// Promoted holds at most one notice that another checkpoint was promoted.
	Promoted chan struct{}

	settings Settings
	clients  Clients
	fence    Fence
	sink     Sink
	metrics  *Metrics

	wake chan struct{}
	// busy is held for a step of Run, or for a flush.
	busy *semaphore.Weighted

	// prepared is the output that was encoded last.
	prepared atomic.Pointer[encoded]

	mu sync.Mutex
	// accepted is the newest by render order.
	accepted *acceptedOutput
	receipts receipts
	// pointers are the committed ones, as this term saw them last.
	pointers []checkpoint.Pointer
	entries  map[string]v1alpha1.PodDeploymentStatus
	// living is nil until the fleet is known.
	living  map[string]string
	blocked bool
	// interrupt cancels the publication under way, if there is one.
	interrupt context.CancelCauseFunc
	// flushing counts the flushes that wait or run, and makeWay ends the
	// writes of per-pod entries for them.
	flushing int
	makeWay  context.CancelFunc

	// The rest belongs to the holder of busy.
	statuses                   *statuses
	output, checkpoint, status slot
	// outputDone was published last, and outputRefused is what the API server
	// refused for good.
	outputDone    *acceptedOutput
	outputRefused outputKey
	// confirmed is when the Leases last allowed per-pod entries.
	confirmed time.Time
	// collectDue says that unreferenced objects may be there.
	collectDue bool
	// damage is what was reported last as damaged, until it is repaired.
	damage damage
}

type acceptedOutput struct {
	output   *checkpoint.Output
	key      outputKey
	sequence uint64
	// since is when it, or one shortly before, was accepted.
	since time.Time
}

// Sink takes what an operator must know of checkpoints. None of it blocks.
type Sink interface {
	// Damaged takes what was found wrong with a promoted checkpoint, and Repaired that
	// it is sound again.
	Damaged(note string)
	Repaired(note string)
	// Retained takes why what pods acknowledged cannot be retained, nil once it is.
	Retained(err error)
}

// New makes the publisher of a term.
func New(settings Settings, clients Clients, fence Fence, sink Sink, metrics *Metrics) *Publisher {
	return &Publisher{
		settings: settings, clients: clients, fence: fence, sink: sink, metrics: metrics,
		Promoted: make(chan struct{}, 1), wake: make(chan struct{}, 1), busy: semaphore.NewWeighted(1),
		interrupt: func(error) {}, makeWay: func() {},
		entries: map[string]v1alpha1.PodDeploymentStatus{},
		statuses: &statuses{
			room: fleetRoom, entries: map[string]v1alpha1.PodDeploymentStatus{}, due: map[string]bool{}, applied: map[appliedKey]applied{},
		},
		// What an earlier term left unreferenced is found once.
		collectDue: true,
	}
}

// Accepted queues an output that is the intent by now. Only the newest by render
// order is published.
func (p *Publisher) Accepted(o *checkpoint.Output, sequence uint64) {
	key := keyOf(o)
	p.change(func() {
		if p.accepted == nil || sequence > p.accepted.sequence {
			since := time.Now()
			if last := p.accepted; last != nil && since.Sub(last.since) < podsFirst {
				since = last.since // many in a row wait no longer than one
			}
			p.accepted = &acceptedOutput{output: o, key: key, sequence: sequence, since: since}
			p.receipts.intended = key
		}
	})
}

// Deployed queues a receipt. One that does not prove the output is ignored. One
// for an older output than the newest acknowledged never becomes the newest; it
// is stored only when the intent names it.
func (p *Publisher) Deployed(o *checkpoint.Output, sequence uint64, entry checkpoint.PodEntry) {
	key := keyOf(o)
	if !entry.Confirms(key.checksum, key.planID) {
		return
	}
	p.change(func() {
		dropped := p.receipts.put(receipt{output: o, key: key, sequence: sequence, entry: entry})
		p.metrics.DroppedReceipts.Add(float64(dropped))
	})
}

// Outcomes are what became of outputs, by checksum, as far as this term knows.
func (p *Publisher) Outcomes() map[string]fencing.Outcome {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := map[string]fencing.Outcome{}
	for i := range p.receipts.queue {
		found[p.receipts.queue[i].key.checksum] = fencing.OutcomeAcknowledged
	}
	for _, pointer := range p.pointers {
		found[pointer.Checksum] = fencing.OutcomeRetained
	}
	return found
}

// PodStatus queues a pod's account of an output, failed attempts included.
func (p *Publisher) PodStatus(entry v1alpha1.PodDeploymentStatus) {
	entry = bounded(entry)
	p.change(func() { p.entries[entry.PodName] = entry })
}

// Pods takes the whole fleet, pod names to UIDs. Entries of other pods are
// removed.
func (p *Publisher) Pods(living map[string]string) {
	p.change(func() { p.living = maps.Collect(maps.All(living)) }) // not nil, even for none
}

// Block cancels the publication under way and starts no other until Unblock.
// Receipts wait. Requests that the API server already took cannot be undone.
func (p *Publisher) Block() {
	p.change(func() {
		p.blocked = true
		p.interrupt(errBlocked)
	})
}

// Unblock lets publication go on with what is newest, also when the output is
// the one that was there before.
func (p *Publisher) Unblock() {
	p.change(func() { p.blocked = false })
}

// Flush publishes the newest receipt and the one that the intent names at once,
// past the throttle, and returns when they are stored. Per-pod entries make way
// for it: a large fleet has more of them than a drain has seconds. While
// rendering is blocked it publishes nothing. It retries until ctx ends, which
// must be no later than the term does.
func (p *Publisher) Flush(ctx context.Context) error {
	p.change(func() {
		p.flushing++
		p.makeWay()
	})
	defer p.change(func() { p.flushing-- })
	if err := p.busy.Acquire(ctx, 1); err != nil {
		return context.Cause(ctx)
	}
	defer p.busy.Release(1)
	var last error
	err := wait.PollUntilContextCancel(ctx, flushRetry, true, func(ctx context.Context) (bool, error) {
		last = p.flushOnce(ctx)
		return last == nil || errors.Is(last, fencing.ErrFenced) || errors.Is(last, errRefused) || errors.Is(last, errBlocked), nil
	})
	return cmp.Or(last, err)
}

func (p *Publisher) change(do func()) {
	p.mu.Lock()
	do()
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// Run publishes until ctx ends. It must be called once.
func (p *Publisher) Run(ctx context.Context) {
	for p.busy.Acquire(ctx, 1) == nil {
		pause := p.step(ctx)
		p.busy.Release(1)
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-time.After(pause):
		}
	}
}

// Defaults of a template's publication settings.
const (
	defaultInterval  = 10 * time.Second
	defaultThreshold = 1 << 20
)

// verifyInterval is how often something published and unchanged is looked at
// again, so that what was changed or deleted behind our back is repaired.
const verifyInterval = time.Minute

// Fence is the term by which everything is published.
type Fence interface {
	// Check requires that the term holds both Leases.
	Check(ctx context.Context) error
	// Intent is the recorded intent, after a Check.
	Intent(ctx context.Context) (fencing.Intent, error)
}

// Settings are what a template says about publication.
type Settings struct {
	Template checkpoint.Template
	// CompressionThreshold in bytes: longer content is stored compressed. 0 never
	// compresses.
	CompressionThreshold int64
	// Interval is the shortest time between two publications.
	Interval time.Duration
}

// SettingsFor reads a template's settings, with defaults.
func SettingsFor(template *v1alpha1.HAProxyTemplateConfig) Settings {
	return Settings{
		Template:             checkpoint.Template{Namespace: template.Namespace, Name: template.Name, UID: string(template.UID)},
		CompressionThreshold: ptr.Deref(template.Spec.Controller.ConfigPublishing.CompressionThreshold, defaultThreshold),
		Interval:             ptr.Deref(template.Spec.Dataplane.ConfigPublishInterval, metav1.Duration{Duration: defaultInterval}).Duration,
	}
}

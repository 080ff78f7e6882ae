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
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Publisher publishes outputs, checkpoints and pod entries for one term.
//
// Its queues are bounded: it holds the newest accepted output, one receipt each for a limited
// number of outputs, and one entry per pod. Its methods are safe for concurrent use. Only Run and
// Flush block.
type Publisher struct {
	// Promoted receives a signal when the pointer list changes. It buffers one signal, and further
	// signals are dropped while that one is pending.
	Promoted wakeup.Signal

	settings Settings
	clients  Clients
	fence    Fence
	sink     Sink
	metrics  *Metrics

	wake wakeup.Signal
	// busy is held during a step of Run and during Flush.
	busy *semaphore.Weighted

	// lastEncoded caches the most recently encoded output.
	lastEncoded atomic.Pointer[encodedOutput]
	// encodeMu keeps CheckSize and a publication from both encoding a new output.
	encodeMu sync.Mutex

	mu sync.Mutex
	// accepted is the output with the highest sequence that EnqueueOutput has received.
	accepted *acceptedOutput
	receipts receiptQueue
	// pointers is the committed pointer list as this term last saw it.
	pointers []checkpoint.Pointer
	// storing has the checksums of the receipts that syncCheckpoints is working on.
	storing []string
	// promotedAt is when the newest checkpoint became the first in the pointer list.
	promotedAt time.Time
	// nextParent is what HoldParent returns, and heldParents has the checksums of the held checkpoints.
	nextParent  *Parent
	heldParents []string
	// entries holds the entries for status.deployedToPods, by pod name.
	entries map[string]v1alpha1.PodDeploymentStatus
	// pods maps pod names to UIDs. It is nil until SetPods is called.
	pods    map[string]string
	blocked bool
	// cancelPublication cancels the publication in progress, if any.
	cancelPublication context.CancelCauseFunc
	// flushing counts the Flush calls that are waiting or running. They call cancelEntryWrites to
	// interrupt the writing of pod entries.
	flushing          int
	cancelEntryWrites context.CancelFunc

	// The remaining fields are guarded by busy.
	statuses                                           *podStatusTracker
	outputThrottle, checkpointThrottle, statusThrottle throttle
	// checkpointWait is the wait after the last attempt to store checkpoints. Strict mode ignores it.
	checkpointWait time.Duration
	// publishedOutput is the output that was last published successfully. rejectedOutput is the
	// last output that was rejected permanently.
	publishedOutput *acceptedOutput
	rejectedOutput  checkpoint.OutputID
	// encodings holds the encoding that the ordinary output and the checkpoint each used last, so
	// that a periodic verification does not encode again.
	encodings map[string]*encodedOutput
	// lastLeaseCheck is when the Leases were last checked before writing status.deployedToPods.
	lastLeaseCheck time.Time
	// gcPending is true if unreferenced objects may exist.
	gcPending bool
	// damage is the damage that was last reported. A repair clears it.
	damage damage
	// hasUnpacked is true once a checkpoint of this term was read back and unpacked.
	hasUnpacked bool
}

type acceptedOutput struct {
	// output is the stored form of unpacked.
	output, unpacked *checkpoint.Output
	key              checkpoint.OutputID
	sequence         uint64
	// receiptDeadline is when the wait for a receipt ends (see receiptWait). Outputs that are accepted in
	// quick succession inherit it from the first one.
	receiptDeadline time.Time
}

// Sink receives the checkpoint events that an operator needs to see. Its methods must not block.
type Sink interface {
	// OnCheckpointDamaged reports that a promoted checkpoint was modified or deleted. stored is
	// nil if its HAProxyCfg no longer exists.
	OnCheckpointDamaged(stored *v1alpha1.HAProxyCfg, note string)
	// OnCheckpointRepaired reports that a damaged checkpoint passes verification again.
	OnCheckpointRepaired(stored *v1alpha1.HAProxyCfg, note string)
	// OnCheckpointResult reports that an acknowledged output could not be stored as a checkpoint.
	// A nil error clears the failure.
	OnCheckpointResult(err error)
}

// New returns the Publisher for one term. It publishes nothing until Run or Flush is called.
func New(settings Settings, clients Clients, fence Fence, sink Sink, metrics *Metrics) *Publisher {
	return &Publisher{
		settings: settings, clients: clients, fence: fence, sink: sink, metrics: metrics,
		Promoted: wakeup.New(),
		wake:     wakeup.New(), busy: semaphore.NewWeighted(1),
		cancelPublication: func(error) {}, cancelEntryWrites: func() {},
		entries: map[string]v1alpha1.PodDeploymentStatus{}, encodings: map[string]*encodedOutput{},
		statuses: &podStatusTracker{
			budget:  reservedPodEntryBytes,
			entries: map[string]v1alpha1.PodDeploymentStatus{},
			dirty:   map[string]bool{},
			applied: map[appliedKey]appliedEntry{},
		},
		// Run garbage collection once at the start, because an earlier term may have left
		// unreferenced objects.
		gcPending: true,
	}
}

// EnqueueOutput queues an output for publication. The output must already be recorded as the
// intent, and key must equal o.ID(). sequence is its position in render order, and only the output
// with the highest sequence is published.
func (p *Publisher) EnqueueOutput(o *checkpoint.Output, key checkpoint.OutputID, sequence uint64) {
	p.updateAndWake(func() {
		if p.accepted == nil || sequence > p.accepted.sequence {
			deadline := time.Now().Add(receiptWaitFor(o))
			if last := p.accepted; last != nil && time.Now().Before(last.receiptDeadline) {
				deadline = last.receiptDeadline // A burst of outputs must not extend the wait.
			}
			p.accepted = &acceptedOutput{output: o.Stored(), unpacked: o, key: key, sequence: sequence, receiptDeadline: deadline}
			p.receipts.intended = key
		}
	})
}

// EnqueueReceipt queues a pod's receipt, so that the output is stored as a checkpoint. It ignores
// an entry that does not prove that the pod runs the output. key must equal o.ID().
//
// sequence is the output's position in render order. A late receipt for an older output never
// displaces the newest checkpoint, and is stored only if the intent names that output.
func (p *Publisher) EnqueueReceipt(o *checkpoint.Output, key checkpoint.OutputID, sequence uint64, entry checkpoint.PodEntry) {
	if !entry.Confirms(key.Checksum, key.PlanID) {
		return
	}
	p.updateAndWake(func() {
		dropped := p.receipts.add(receipt{output: o.Stored(), key: key, sequence: sequence, entry: entry})
		p.metrics.DroppedReceipts.Add(float64(dropped))
	})
}

// Outcomes returns, by checksum, the outputs that this term knows to be acknowledged or retained.
func (p *Publisher) Outcomes() map[string]fencing.DeploymentOutcome {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := map[string]fencing.DeploymentOutcome{}
	for i := range p.receipts.queue {
		found[p.receipts.queue[i].key.Checksum] = fencing.OutcomeAcknowledged
	}
	for _, pointer := range p.pointers {
		found[pointer.Checksum] = fencing.OutcomeRetained
	}
	return found
}

// Checkpoints returns the checksums of the outputs that have a checkpoint, or are about to get one. It lacks those of
// earlier terms unless isComplete is true, which it is from this term's first promotion on.
func (p *Publisher) Checkpoints() (checksums sets.Set[string], isComplete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	checksums = sets.New(p.storing...)
	for _, r := range p.receipts.toPublish() {
		checksums.Insert(r.key.Checksum)
	}
	for _, pointer := range p.pointers {
		checksums.Insert(pointer.Checksum)
	}
	return checksums, len(p.pointers) > 0
}

// EnqueuePodStatus queues a pod's entry for status.deployedToPods. The entry may describe a failed
// deployment. A long error is truncated.
func (p *Publisher) EnqueuePodStatus(entry v1alpha1.PodDeploymentStatus) {
	entry.LastError = textutil.Truncate(entry.LastError, maxErrorBytes)
	p.updateAndWake(func() { p.entries[entry.PodName] = entry })
}

// SetPods sets the complete fleet, as a map from pod name to UID. The entries of all other pods
// are removed.
func (p *Publisher) SetPods(pods map[string]string) {
	p.updateAndWake(func() { p.pods = maps.Collect(maps.All(pods)) }) // Never nil: nil means unknown.
}

// Block cancels the publication in progress and prevents new ones until Unblock is called.
// Receipts stay queued. Requests that the API server has already accepted cannot be undone.
func (p *Publisher) Block() {
	p.updateAndWake(func() {
		p.blocked = true
		p.cancelPublication(errBlocked)
	})
}

// Unblock resumes publication with the newest output and receipts, even if the output has not
// changed since Block.
func (p *Publisher) Unblock() {
	p.updateAndWake(func() { p.blocked = false })
}

// IsActive reports whether the publisher stores and verifies checkpoints. It does not while it is
// blocked, or before the term has an output.
func (p *Publisher) IsActive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted != nil && !p.blocked
}

// Flush immediately publishes the newest receipt, the receipt that the intent names, and the
// ordinary output, ignoring Settings.Interval. It interrupts the writing of pod entries, which for
// a large fleet takes longer than a drain may.
//
// Flush retries until ctx is done, which must be no later than the end of the term. It returns an
// error without retrying if publication is blocked, the term is fenced, or the API server rejects
// an object permanently.
func (p *Publisher) Flush(ctx context.Context) error {
	p.updateAndWake(func() {
		p.flushing++
		p.cancelEntryWrites()
	})
	defer p.updateAndWake(func() { p.flushing-- })
	if err := p.busy.Acquire(ctx, 1); err != nil {
		return context.Cause(ctx)
	}

	defer p.busy.Release(1)
	var last error
	err := wait.PollUntilContextCancel(ctx, flushRetryDelay, true, func(ctx context.Context) (bool, error) {
		last = p.flushOnce(ctx)
		return last == nil || errors.Is(last, fencing.ErrFenced) || errors.Is(last, errRejected) || errors.Is(last, errBlocked), nil
	})
	return cmp.Or(last, err)
}

func (p *Publisher) updateAndWake(do func()) {
	p.mu.Lock()
	do()
	p.mu.Unlock()
	p.wake.Raise()
}

// Run publishes until ctx is done. It must be called only once.
func (p *Publisher) Run(ctx context.Context) {
	for p.busy.Acquire(ctx, 1) == nil {
		delay := p.step(ctx)
		p.busy.Release(1)
		wakeup.Sleep(ctx, delay, p.wake)
	}
}

// Defaults for Settings.
const (
	defaultHistoryLimit  = 10
	defaultHistoryMaxAge = 24 * time.Hour
	defaultInterval      = 10 * time.Second
	// Every status update stores the whole object again, so content is compressed unless it is small. Compressing
	// small files would save little, and uncompressed they stay readable with kubectl.
	defaultThreshold = 4 << 10
)

// verifyInterval is how often published objects are verified, so that objects that other clients
// modified or deleted are repaired.
const verifyInterval = time.Minute

// Fence is the leadership term that authorizes a Publisher's writes.
type Fence interface {
	// Check returns an error unless the term holds the leader-election Lease and the retained-state Lease.
	// The error wraps fencing.ErrFenced if the term has lost them.
	Check(ctx context.Context) error
	// Intent performs the same check as Check and returns the recorded intent.
	Intent(ctx context.Context) (fencing.Intent, error)
}

// Settings are the publication settings of a HAProxyTemplateConfig.
type Settings struct {
	Template checkpoint.TemplateRef
	// CompressionThreshold is the size in bytes above which content is stored compressed. 0
	// disables compression.
	CompressionThreshold int64
	// Interval is the minimum time between two publications of the ordinary output. Outside strict mode, checkpoints
	// can follow each other sooner.
	Interval time.Duration
	// MinCheckpointInterval is the shortest wait after storing a checkpoint, unless Interval is shorter. 0 means one second.
	MinCheckpointInterval time.Duration
	// History is ignored in strict mode.
	History checkpoint.History
	// DriftInterval is the template's driftPreventionInterval, or 0 if it has none.
	DriftInterval time.Duration
}

// refreshInterval returns how often the ordinary output is verified and repaired.
func (s Settings) refreshInterval() time.Duration {
	if s.DriftInterval <= 0 {
		return verifyInterval
	}
	return min(s.DriftInterval, verifyInterval)
}

// SettingsFor returns the template's publication settings with defaults applied.
func SettingsFor(template *v1alpha1.HAProxyTemplateConfig) Settings {
	publishing := template.Spec.Controller.ConfigPublishing
	return Settings{
		Template:             checkpoint.TemplateRef{Namespace: template.Namespace, Name: template.Name, UID: string(template.UID)},
		CompressionThreshold: ptr.Deref(publishing.CompressionThreshold, defaultThreshold),
		Interval:             ptr.Deref(template.Spec.Dataplane.ConfigPublishInterval, metav1.Duration{Duration: defaultInterval}).Duration,
		DriftInterval:        ptr.Deref(template.Spec.Dataplane.DriftPreventionInterval, metav1.Duration{}).Duration,
		History: checkpoint.History{
			Limit:  int(ptr.Deref(publishing.EarlierCheckpoints, defaultHistoryLimit)),
			MaxAge: ptr.Deref(publishing.EarlierCheckpointsMaxAge, metav1.Duration{Duration: defaultHistoryMaxAge}).Duration,
		},
	}
}

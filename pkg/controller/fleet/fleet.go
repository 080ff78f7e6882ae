package fleet

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// maxParallel bounds the applies that are under way at once. It is high: pods
// share the bytes, and each costs a connection.
const maxParallel = 128

// Fleet serves the proxy pods in one term and is thrown away with it. Its methods
// are safe for concurrent use.
type Fleet struct {
	settings Settings
	parts    Parts
	metrics  *Metrics

	// plans are those that pods may be at later, by proof. fetching is held while one is
	// read, so that a fleet's worth of pods at one plan does not send it a hundred times.
	plans    *lru.Cache
	fetching *semaphore.Weighted
	// wake is raised to discover the fleet again, and changed to rehearse again.
	wake, changed Signal
	// progress is raised for the drain whenever a pod has answered or left.
	progress Signal
	// rising is held while the epoch rises.
	rising *semaphore.Weighted
	// applies are those under way. To take all of them is to wait for their end,
	// and nothing is broken off: an apply that is cut off may still happen.
	applies *semaphore.Weighted
	// recoverable ends with recovery, for the rest of the term.
	recoverable context.Context
	endRecovery context.CancelFunc
	// work are the goroutines of pods.
	work sync.WaitGroup

	mu      sync.Mutex
	members map[string]*member // by UID
	// deployed is what every pod is to run, and converged the last output that all
	// of them ran at once.
	deployed, converged *Prepared
	// underway is when the first output was deployed that no rehearsal has counted yet.
	underway time.Time
	// cause is why nothing can be rendered, nil while nothing is to be recovered.
	cause *cause

	// recovery is used by the goroutine of Run alone.
	recovery recovery
}

// member is one pod of the fleet, with the goroutine that serves it.
type member struct {
	// life ends when the pod is gone or the term is over.
	life context.Context
	end  context.CancelFunc
	// wake is raised to attend to the pod again.
	wake Signal
	// since is when the pod was discovered first in this term.
	since time.Time

	// The fleet's lock guards these. changed says that the pod was restarted or
	// moved, so that nothing is known of it any more.
	pod     Pod
	changed bool
	// output is what the last attempt was about.
	output *Prepared
	// settled says that the pod was proven to run the output, and scheduled that
	// it holds the output and will load it.
	settled, scheduled bool
	failures           int
	// due is when the pod is to be read again.
	due   time.Time
	start start

	// Only the pod's own goroutine uses these.
	greeting greeting
	lastGood *checkpoint.PodEntry
	// left is where the last apply left the pod, unless something is to be found out.
	left *api.State
	// repaired says that the pod was given an output once more because it broke an
	// invariant of its own.
	repaired bool
}

// New makes a Fleet that has no output and no receipt.
func New(settings Settings, parts Parts, metrics *Metrics) *Fleet {
	settings.MinReloadInterval = cmp.Or(settings.MinReloadInterval, DefaultMinReloadInterval)
	settings.DriftInterval = cmp.Or(settings.DriftInterval, DefaultDriftInterval)
	settings.Timeout = cmp.Or(settings.Timeout, DefaultTimeout)
	f := &Fleet{
		settings: settings, parts: parts, metrics: metrics, plans: lru.New(maxKnownPlans), fetching: semaphore.NewWeighted(1),
		wake: NewSignal(), changed: NewSignal(), progress: NewSignal(),
		rising: semaphore.NewWeighted(1), applies: semaphore.NewWeighted(maxParallel), members: map[string]*member{},
	}
	f.recoverable, f.endRecovery = context.WithCancel(context.Background())
	return f
}

// Run works until ctx ends, which is the end of the term, and everything it
// started has returned.
func (f *Fleet) Run(ctx context.Context) {
	// The next term says for itself whether it recovers. Its claim takes the mark
	// off the Lease.
	defer f.metrics.Active.Set(0)
	defer f.parts.Sink.Health("")
	defer f.work.Wait()
	prep, done := context.WithCancel(klog.NewContext(f.recoverable, klog.FromContext(ctx)))
	defer context.AfterFunc(ctx, done)()
	defer done()
	f.discover(ctx)
	timer := time.NewTimer(idlePause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-timer.C:
		}
		f.discover(ctx)
		timer.Reset(f.recover(ctx, prep))
	}
}

// Wake has the fleet discovered again.
func (f *Fleet) Wake() { f.wake.Raise() }

// Signal holds at most one request to reconcile, so that any number of changes
// cost one pass.
type Signal chan struct{}

// NewSignal makes one that is not raised.
func NewSignal() Signal { return make(Signal, 1) }

// Raise never waits.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Acquire ends recovery for the rest of the term, because a new render was
// accepted. It returns when no pod is being started from a checkpoint any more:
// each start has returned, or was resolved by reading the pod. Only then may the
// new intent be recorded. With an error some are still under way; none will begin,
// and Acquire may be called again.
func (f *Fleet) Acquire(ctx context.Context) error {
	f.endRecovery()
	f.mu.Lock()
	f.cause = nil
	f.parts.Sink.Health("")
	deployed := f.deployed
	f.mu.Unlock()
	if deployed != nil {
		return nil // what is under way is no start, and the next output need not wait for it
	}
	return f.rest(ctx, "pods that are being started from a checkpoint")
}

// rest waits until no apply is under way.
func (f *Fleet) rest(ctx context.Context, what string) error {
	if err := f.applies.Acquire(ctx, maxParallel); err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	f.applies.Release(maxParallel)
	return nil
}

// Deploy makes the output the one that every pod is to run. It must have been
// recorded as the intent, after Acquire.
func (f *Fleet) Deploy(o *Prepared) {
	f.plans.Add(o.planProof, o.Plan)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deployed = o
	if f.underway.IsZero() {
		f.underway = time.Now()
	}
	for _, m := range f.members {
		m.wake.Raise()
	}
}

// Drain ends recovery and waits until every pod has answered for the deployed
// output, scheduled reloads included. It returns early with an error when ctx
// ends, and may be called again once it has returned.
func (f *Fleet) Drain(ctx context.Context) error {
	if err := f.Acquire(ctx); err != nil {
		return err
	}
	for {
		f.mu.Lock()
		waiting := 0
		for _, m := range f.members {
			if f.deployed != nil && (m.output != f.deployed || m.scheduled) {
				waiting++
			}
		}
		f.mu.Unlock()
		if waiting == 0 {
			return f.rest(ctx, "deployments under way")
		}
		select {
		case <-f.progress:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %d pods that have yet to load the last output: %w", waiting, ctx.Err())
		}
	}
}

// discover brings the members in line with the pods that there are, and returns
// those that are not counted.
func (f *Fleet) discover(ctx context.Context) (excluded []string) {
	pods, excluded := f.parts.Pods()
	here, changed := make(map[string]bool, len(pods)), false
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pod := range pods {
		here[pod.UID] = true
		m, known := f.members[pod.UID]
		switch {
		case !known:
			m = &member{pod: pod, since: time.Now(), wake: NewSignal()}
			m.life, m.end = context.WithCancel(ctx)
			f.members[pod.UID], changed = m, true
			f.work.Go(func() { f.serve(m.life, m) })
		case m.pod != pod:
			m.pod, m.changed, m.start.heldUntil = pod, true, time.Time{}
			m.wake.Raise()
			f.changed.Raise()
		}
	}
	for uid, m := range f.members {
		if !here[uid] {
			// It can load nothing any more, and no one should wait for its answer.
			m.end()
			delete(f.members, uid)
			changed = true
		}
	}
	if changed {
		f.parts.Sink.Living(pods)
		f.changed.Raise()
		f.advance()
	}
	return excluded
}

// advance wakes a drain, and reports the first time that all pods run the output.
// The fleet's lock is held.
func (f *Fleet) advance() {
	f.progress.Raise()
	o := f.deployed
	converged := o != nil && o != f.converged && len(f.members) > 0
	for _, m := range f.members {
		converged = converged && m.output == o && m.settled
	}
	if converged {
		f.converged = o
		f.metrics.Active.Set(0)
		f.Wake()
	}
}

// Agents are the agents of the fleet, until they are closed. The agent client is
// one.
type Agents interface {
	State(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error)
	Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error)
	Announce(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error)
	Close()
}

// Term is the right to act. The election's term is one.
type Term interface {
	Epoch() uint64
	// Claim tells the term from others of the same epoch.
	Claim() string
	// Reclaim lifts the epoch above one that a pod has seen, if the term holds.
	Reclaim(ctx context.Context, floor uint64) error
	// Intent is the recorded intent, after a check of both Leases.
	Intent(ctx context.Context) (fencing.Intent, error)
	// Activate marks recovery as in force on the retained-state Lease, or with
	// nil as over.
	Activate(ctx context.Context, active *fencing.Active) error
	// Rehearse makes the answer of a rehearsal known there.
	Rehearse(ctx context.Context, answer fencing.Rehearsal) error
}

// Sink takes what is found out. Its methods must not block, nor call the Fleet.
type Sink interface {
	Served(report Report)
	// Living takes all pods of the fleet, after each change.
	Living(pods []Pod)
	// Event is a Warning event on the template, which is stored sooner or later.
	Event(reason, note string)
	// Health is what recovery has to say now, empty when nothing.
	Health(text string)
}

// Parts are what a Fleet works with.
type Parts struct {
	Agents Agents
	Term   Term
	Sink   Sink
	// Haptic and Core read what is stored, live. Nothing may come from a cache.
	Haptic versioned.Interface
	Core   kubernetes.Interface
	// Pods are the discovered pods, and those that are not counted.
	Pods func() (counted []Pod, excluded []string)
	// Selector matches the labels of the fleet's pods.
	Selector func() labels.Selector
	// Check runs HAProxy's current binary over a checkpoint. Its error says that
	// the request was given up.
	Check func(ctx context.Context, output *checkpoint.Output, priority gate.Priority) (gate.Verdict, error)
	// Promoted gives a notice for each checkpoint that was promoted.
	Promoted <-chan struct{}
}

// Settings tune a Fleet. Zero durations take their defaults.
type Settings struct {
	Template checkpoint.Template
	// MinReloadInterval is the least time between two reloads of a pod, which its
	// agent keeps. What needs no reload never waits.
	MinReloadInterval time.Duration
	// DriftInterval is the time until a pod at rest is read again.
	DriftInterval time.Duration
	// Timeout bounds one attempt to bring one pod to an output.
	Timeout time.Duration
	// PublishInterval is the least time between two checkpoints.
	PublishInterval time.Duration
}

// Defaults of Settings.
const (
	DefaultMinReloadInterval = 2 * time.Second
	DefaultDriftInterval     = 60 * time.Second
	DefaultTimeout           = 30 * time.Second
)

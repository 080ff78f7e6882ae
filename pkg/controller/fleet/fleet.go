package fleet

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// maxParallel limits concurrent applies. It can be high because all pods share the output's bytes,
// so each apply only costs a connection.
const maxParallel = 128

// callTimeout limits one state request to an agent or one request to the API server.
const callTimeout = 10 * time.Second

// Fleet manages the proxy pods during one term. Each term needs a new Fleet. Its methods are safe
// for concurrent use.
//
// Run keeps a member and a goroutine (see podWorker) for each discovered pod. The term then calls, in this order:
//
//  1. StopRecovery, when it has accepted a render. Until then, pods may be started from a checkpoint.
//  2. Deploy, for each output. It only stores the output and wakes the goroutines, which apply it.
//  3. Drain, on a graceful shutdown.
type Fleet struct {
	// CanaryEnded is raised when a canary has a result.
	CanaryEnded wakeup.Signal
	// ResultsChanged is raised when Results would return something else.
	ResultsChanged wakeup.Signal
	// PodsChanged is raised when a pod was added, changed or removed.
	PodsChanged wakeup.Signal

	settings Settings
	deps     Dependencies

	// plans caches plans that pods may be running, by plan proof. planFetchLock is held while a
	// plan is fetched, so that many pods with the same plan cause only one download.
	plans         *lru.Cache
	planFetchLock *semaphore.Weighted
	// inherited is the argument of Inherit, until all pods run an output of this term.
	inherited atomic.Pointer[Prepared]
	// wake triggers pod discovery and recovery.
	wake wakeup.Signal
	// podSynced wakes Drain whenever a pod was synced or removed.
	podSynced wakeup.Signal
	// epochLock is held while the epoch is being raised and announced.
	epochLock *semaphore.Weighted
	// applies counts in-flight applies. Acquiring the semaphore's full weight waits for them to finish. They are
	// awaited instead of canceled, because a canceled apply may still take effect.
	applies *semaphore.Weighted
	// drained is true once Drain has stopped waiting for deployments. No apply starts after that.
	drained atomic.Bool
	// recoveryCtx is canceled when recovery is stopped for the rest of the term.
	recoveryCtx    context.Context
	cancelRecovery context.CancelFunc
	// workers tracks the per-pod goroutines.
	workers sync.WaitGroup

	mu      sync.Mutex
	members map[string]*member // by UID
	// drift holds the drift that the agents have recently found, oldest first.
	drift []fleetstatus.Drift
	// deployed is the output that every pod should run. converged is the last output that all pods
	// ran at the same time.
	deployed, converged *Prepared
	// lastLoaded is the highest sequence that a pod has loaded.
	lastLoaded uint64
	// receiptReported means that Results has returned a receipt.
	receiptReported bool
	// deployedAt is the time of the last deployment.
	deployedAt time.Time
	// withdrawnBelow is the lowest sequence of an output that may still be applied. Withdraw raises it.
	withdrawnBelow uint64
	// canary is the last canary that was started. It is nil after EndCanary.
	canary *canaryRun
	// draining makes Deploy ignore further outputs (ADR-0033).
	draining bool
}

// member is what the Fleet knows about one pod. Fleet.mu guards all of its fields.
type member struct {
	// ctx is canceled when the pod is removed or the term ends.
	ctx    context.Context
	cancel context.CancelFunc
	// wake triggers a sync of the pod.
	wake wakeup.Signal
	// discoveredAt is when this term first discovered the pod.
	discoveredAt time.Time

	pod Pod
	// agentChanged is true if the pod restarted or got a new address, which invalidates everything known about it.
	agentChanged bool
	// statusSeenAt is when this term first saw pod.Status.
	statusSeenAt time.Time
	// attempted is the output of the last attempt. It is nil before the first one, and after a canary.
	attempted *Prepared
	// confirmed is true if the pod returned a receipt for that output, and scheduled if it will load it later.
	confirmed, scheduled bool
	// responded is true if the agent processed the last attempt, even if it rejected the output.
	responded bool
	result    PodResult
	// unanswered counts the attempts since the pod last loaded or rejected an output. See maxUnanswered.
	unanswered int
	progress   progress
	// driftFoundAt identifies the last drift of the pod that was reported.
	driftFoundAt time.Time
	// evictedAt is when the agent last closed an old HAProxy worker to stay within its limit. It prevents duplicate events.
	evictedAt time.Time
	// pendingCanary is a canary that the podWorker has not started yet. inconclusiveCanaries counts the canaries
	// that gave no verdict about their output.
	pendingCanary        *canaryRun
	inconclusiveCanaries int
	// failures counts the failed attempts since the last receipt, across outputs, and sets the backoff. failedAt is the
	// time of the last one that countFailure has counted.
	failures int
	failedAt time.Time
	// nextSync is when the pod should be read again.
	nextSync time.Time
	start    podStart
	// lastReceipt is the pod's last receipt, or nil.
	lastReceipt *checkpoint.PodEntry
}

// notReadyFor returns how long the pod has been marked not Ready. The term's own observation is a
// lower bound, in case the condition has no time or the node's clock is ahead. The caller must hold
// Fleet.mu.
func (m *member) notReadyFor() time.Duration {
	switch status := m.pod.Status; {
	case !status.NotReady:
		return 0
	case !status.NotReadySince.IsZero() && status.NotReadySince.Before(m.statusSeenAt):
		return time.Since(status.NotReadySince)
	}
	return time.Since(m.statusSeenAt)
}

// New returns a Fleet with no deployed output.
func New(settings Settings, deps Dependencies) *Fleet {
	settings.MinReloadInterval = cmp.Or(settings.MinReloadInterval, DefaultMinReloadInterval)
	settings.DriftInterval = cmp.Or(settings.DriftInterval, DefaultDriftInterval)
	settings.Timeout = cmp.Or(settings.Timeout, DefaultTimeout)
	f := &Fleet{
		CanaryEnded:    wakeup.New(),
		ResultsChanged: wakeup.New(),
		PodsChanged:    wakeup.New(),
		settings:       settings,
		deps:           deps,
		plans:          lru.New(maxCachedPlans),
		planFetchLock:  semaphore.NewWeighted(1),
		wake:           wakeup.New(),
		podSynced:      wakeup.New(),
		epochLock:      semaphore.NewWeighted(1),
		applies:        semaphore.NewWeighted(maxParallel),
		members:        map[string]*member{},
	}
	f.recoveryCtx, f.cancelRecovery = context.WithCancel(context.Background())
	return f
}

// Run discovers and syncs pods until ctx is canceled at the end of the term. It returns after all of
// its goroutines have stopped. After each Wake it calls step, which returns the longest time until its next call.
func (f *Fleet) Run(ctx context.Context, step func() time.Duration) {
	defer f.workers.Wait()
	f.SyncMembers(ctx)
	delay := time.Minute
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-time.After(delay):
		}

		f.SyncMembers(ctx)
		delay = step()
	}
}

// Wake triggers pod discovery. It does not block.
func (f *Fleet) Wake() { f.wake.Raise() }

// StopRecovery stops recovery for the rest of the term. Call it when a new render has been
// accepted, and record the new intent only after it has returned nil.
//
// It waits until no pod is being started from a checkpoint: every such apply has either returned
// or been resolved by reading the pod's state. If ctx is canceled first, it returns an error. No
// new pod is started in that case either, and StopRecovery may be called again.
func (f *Fleet) StopRecovery(ctx context.Context) error {
	f.cancelRecovery()
	if f.Deployed() != nil {
		return nil // any in-flight applies are deployments, which the next output need not wait for
	}
	return f.waitForApplies(ctx, "pods that are being started from a checkpoint")
}

// waitForApplies blocks until no apply is in flight. what describes the applies in the error.
func (f *Fleet) waitForApplies(ctx context.Context, what string) error {
	if err := f.applies.Acquire(ctx, maxParallel); err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	f.applies.Release(maxParallel)
	return nil
}

// Deploy sets the output that every pod should run. The caller must first call StopRecovery and
// then record the output as the intent. Deploy does not wait for the pods.
func (f *Fleet) Deploy(o *Prepared) {
	f.plans.Add(o.planProof, o.Plan)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.draining {
		return
	}

	f.deployed = o
	f.deployedAt = time.Now()
	for _, m := range f.members {
		m.progress.expect(o)
		m.wake.Raise()
	}
}

// Deployed returns the last argument of Deploy, or nil.
func (f *Fleet) Deployed() *Prepared {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.deployed
}

// Inherit offers an earlier term's output, which must have a checkpoint. A pod whose state proves that it runs this
// output gets only the difference from it, as if this term had deployed it.
func (f *Fleet) Inherit(o *Prepared) {
	f.plans.Add(o.planProof, o.Plan)
	f.inherited.Store(o)
}

// Withdraw stops applying the deployed output, and ends any canary. Call it when the output is about to be
// reverted: a pod that loaded it in the meantime would lose routes again. Deploy must precede the next canary.
func (f *Fleet) Withdraw() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.deployed != nil {
		f.withdrawnBelow = f.deployed.Sequence + 1
	}
	f.endCanary()
}

func (f *Fleet) isWithdrawn(o *Prepared) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return o.Sequence < f.withdrawnBelow
}

// Drain stops recovery and waits until an attempt to apply the deployed output has finished for
// every pod, including scheduled reloads. It returns an error if ctx is canceled first. In either
// case no apply starts afterwards, so that no pod changes during the final publication.
func (f *Fleet) Drain(ctx context.Context) error {
	defer f.drained.Store(true)
	if err := f.StopRecovery(ctx); err != nil {
		return err
	}

	f.mu.Lock()
	f.draining = true
	f.endCanary()
	f.mu.Unlock()
	for {
		waiting := f.countAwaited()
		if waiting == 0 {
			f.drained.Store(true)
			return f.waitForApplies(ctx, "in-flight deployments")
		}

		select {
		case <-f.podSynced:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %d pods to load the latest configuration: %w", waiting, ctx.Err())
		}
	}
}

func (f *Fleet) countAwaited() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	waiting := 0
	for _, m := range f.members {
		if f.isAwaited(m) {
			waiting++
		}
	}
	return waiting
}

// isAwaited reports whether a pod has yet to answer for the deployed output. The caller must hold f.mu.
func (f *Fleet) isAwaited(m *member) bool {
	if f.deployed == nil {
		return false
	}
	if m.attempted == f.deployed {
		return m.scheduled
	}
	return f.deployed.Sequence >= f.withdrawnBelow
}

// SyncMembers starts and stops podWorkers to match the discovered pods. It returns the pods that
// discovery excluded. ctx must last for the term. While Run runs, only its step may call this.
func (f *Fleet) SyncMembers(ctx context.Context) (excluded []string) {
	pods, excluded := f.deps.Pods()
	present := make(map[string]bool, len(pods))
	addedOrRemoved := false
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pod := range pods {
		present[pod.UID] = true
		m, known := f.members[pod.UID]
		switch {
		case !known:
			f.addMember(ctx, pod)
			addedOrRemoved = true
		case m.pod != pod:
			m.updatePod(pod)
			f.PodsChanged.Raise()
			f.ResultsChanged.Raise()
		}
	}

	for uid, m := range f.members {
		if !present[uid] {
			// The pod is gone, so cancel any request that is waiting for it.
			m.cancel()
			if m.pendingCanary != nil {
				f.finishCanary(m.pendingCanary, notStarted(errNoCanaryPod))
			}

			delete(f.members, uid)
			addedOrRemoved = true
		}
	}

	if addedOrRemoved {
		f.deps.Sink.OnPodsChanged(pods)
		f.PodsChanged.Raise()
		f.ResultsChanged.Raise()
		f.updateProgress()
	}
	return excluded
}

// addMember adds a pod, and starts its podWorker unless the fleet is read-only. f.mu must be held.
func (f *Fleet) addMember(ctx context.Context, pod Pod) {
	m := &member{pod: pod, discoveredAt: time.Now(), statusSeenAt: time.Now(), wake: wakeup.New()}
	m.ctx, m.cancel = context.WithCancel(ctx)
	f.members[pod.UID] = m
	if f.deployed != nil {
		m.progress.expect(f.deployed)
	}
	if !f.settings.ReadOnly {
		podCtx := m.ctx
		worker := &podWorker{member: m, wake: m.wake}
		f.workers.Go(func() { f.runPodWorker(podCtx, worker) })
	}
}

// updatePod records a change of the pod, and wakes its podWorker if necessary. Fleet.mu must be held.
func (m *member) updatePod(pod Pod) {
	if !m.pod.sameAgent(pod) {
		m.agentChanged = true
		m.start.retryAfter = time.Time{}
		m.wake.Raise()
	}

	becameReady := m.pod.Status.NotReady && !pod.Status.NotReady
	wasUnreachable := m.failures > 0 && !m.responded
	if becameReady && wasUnreachable {
		// The pod receives traffic again, so it must not wait for the end of its backoff.
		m.nextSync = time.Time{}
		m.wake.Raise()
	}
	if m.pod.Status != pod.Status {
		m.statusSeenAt = time.Now()
	}

	m.pod = pod
}

// updateProgress wakes Drain and detects when all pods first run the deployed output. The caller
// must hold f.mu.
func (f *Fleet) updateProgress() {
	f.podSynced.Raise()
	o := f.deployed
	if o == nil || o == f.converged || len(f.members) == 0 {
		return
	}

	for _, m := range f.members {
		if m.attempted != o || !m.confirmed {
			return
		}
	}

	f.converged = o
	f.inherited.Store(nil)
	f.Wake()
}

// Agents sends requests to the agents of the proxy pods. It is implemented by the agent client.
type Agents interface {
	State(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error)
	Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error)
	Announce(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error)
	Close()
}

// Term is the leadership term that authorizes the Fleet to act. It is implemented by
// election.Term.
type Term interface {
	Epoch() uint64
	// Claim distinguishes the term from other terms with the same epoch.
	Claim() string
	// Reclaim raises the epoch above a floor that a pod reported, if the term still holds its
	// Leases.
	Reclaim(ctx context.Context, floor uint64) error
	// Intent verifies both Leases and returns the recorded intent.
	Intent(ctx context.Context) (fencing.Intent, error)
}

// Sink receives the Fleet's results. Its methods must not block or call the Fleet.
type Sink interface {
	// OnReport is called after every attempt to sync a pod.
	OnReport(report ApplyReport)
	// OnPodsChanged is called with all pods of the fleet whenever a pod is added or removed.
	OnPodsChanged(pods []Pod)
	// Event queues a Warning event on the template.
	Event(reason, note string)
}

// Dependencies holds the clients and callbacks that a Fleet uses.
type Dependencies struct {
	Agents Agents
	Term   Term
	Sink   Sink
	// Pods returns the fleet's pods and the excluded pods. See Discovery.Pods.
	Pods func() (counted []Pod, excluded []string)
}

// Settings configures a Fleet. A zero MinReloadInterval, DriftInterval or Timeout selects the
// default.
type Settings struct {
	Template checkpoint.TemplateRef
	// MinReloadInterval is the minimum time between two reloads of a pod. The agent enforces it.
	// Changes that need no reload wait only for a pending reload, and streamed endpoints never wait.
	MinReloadInterval time.Duration
	// DriftInterval is how often an up-to-date pod is checked for drift.
	DriftInterval time.Duration
	// Timeout limits one attempt to apply an output to one pod.
	Timeout time.Duration
	// ReadOnly is for a process that does not lead. Pods then get no goroutine, because it would announce the epoch.
	ReadOnly bool
}

// Default values for Settings.
const (
	DefaultMinReloadInterval = 2 * time.Second
	DefaultDriftInterval     = 60 * time.Second
	DefaultTimeout           = 30 * time.Second
)

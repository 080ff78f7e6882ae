package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// A recovery has these stages within one term:
//
//  1. Activate starts it. Run then calls attemptRecovery repeatedly, to start bootstrap pods from the checkpoint.
//  2. Once a pod has been sent the checkpoint, the recovery is reported as active, in a metric and on the Lease.
//  3. When a render is accepted, Fleet.StopRecovery cancels recoveryCtx, which ends the attempts.
//  4. When all pods run a new output, finishRecovery reports that the recovery is no longer active.

const (
	// minAttemptInterval is the minimum time between two recovery attempts, regardless of how
	// often discovery triggers them.
	minAttemptInterval = 200 * time.Millisecond
	// transientRetryDelay is the retry delay after a transient refusal, such as a pod that is
	// still starting.
	transientRetryDelay = 500 * time.Millisecond
	// recoveryRetryDelay is the default delay after an attempt that started pods or was refused.
	recoveryRetryDelay = 5 * time.Second
	// rejectedRetryDelay is the retry delay for a pod whose HAProxy rejected the checkpoint. An
	// immediate retry would be rejected again.
	rejectedRetryDelay = time.Minute
	// idleInterval is the time between attempts when there is nothing to do. Discovery can trigger
	// an attempt sooner.
	idleInterval = time.Minute
	// callTimeout limits one state request to an agent or one request to the API server.
	callTimeout = 10 * time.Second
)

// activation says why the term has no output of its own for new pods.
type activation struct{ reason, message string }

// Term is the leadership term that authorizes a recovery. It is implemented by election.Term.
type Term interface {
	fleet.Term
	// SetActiveRecovery records on the retained-state Lease that recovery is active, or that it
	// has ended if active is nil.
	SetActiveRecovery(ctx context.Context, active *fencing.ActiveRecovery) error
}

// Sink receives the results of a Recovery and of its Fleet. Its methods must not block or call either.
type Sink interface {
	fleet.Sink
	// Health sets the recovery status message. An empty text clears it.
	Health(text string)
	// OnStoredOutputChecked is called after a rehearsal has verified the stored objects. problem
	// says why the intended output cannot be restored from them. It is empty if it can.
	OnStoredOutputChecked(problem string)
	// OnRehearsal is called with the result of each rehearsal that has one.
	OnRehearsal(result fencing.Rehearsal)
}

// Cache reads and verifies stored objects without repeating that for unchanged ones.
// It is implemented by publish.Clients.
type Cache interface {
	GetOutput(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error)
	ListChildren(ctx context.Context, checkpoints ...*v1alpha1.HAProxyCfg) ([]*checkpoint.StoredChild, error)
	Verify(checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output)
}

// Config holds the settings, clients and callbacks of a Recovery.
type Config struct {
	Template checkpoint.TemplateRef
	// DriftInterval is that of the Fleet, and also the time between rehearsals.
	DriftInterval time.Duration
	// PublishInterval is the longest wait between two checkpoints.
	PublishInterval time.Duration
	Term            Term
	Sink            Sink
	// Cache is not used in strict mode, and only rehearsals read through it. It may be nil.
	Cache Cache
	// Haptic and Core must read directly from the API server, never from a cache.
	Haptic versioned.Interface
	Core   kubernetes.Interface
	Pods   func() (counted []fleet.Pod, excluded []string)
	// Selector returns the label selector of the fleet's pods.
	Selector func() labels.Selector
	// Check validates a checkpoint with the current HAProxy binary. An error means that the check
	// was canceled.
	Check func(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Validation, error)
	// Promoted receives a notification when a checkpoint was promoted.
	Promoted <-chan struct{}
	// Mode returns the mode of the newest template, so its result can change during a
	// term. It must not block.
	Mode func() fleetmode.Mode
	// Keys reads the keys that authenticate the intent's canary and origin.
	Keys func(ctx context.Context) (fencing.Keys, error)
}

// Recovery recovers the pods of one Fleet, and rehearses that. Its methods are safe for concurrent use.
type Recovery struct {
	fleet   *fleet.Fleet
	config  Config
	metrics *Metrics
	// changed triggers a rehearsal. It is the Fleet's PodsChanged.
	changed wakeup.Signal
	// blocked is true while the leader cannot render.
	blocked atomic.Bool
	// termVerdict is the last argument of OnValidated, or nil.
	termVerdict atomic.Pointer[check.Validation]

	mu sync.Mutex
	// activation and endpointsProblem are the last arguments of Activate and SetEndpointsProblem.
	activation       *activation
	endpointsProblem error

	// Only Run accesses the fields in this group. mode is the last seen value of Config.Mode.
	mode        fleetmode.Mode
	lastAttempt time.Time
	// active is the desired value of Intent.Active, or nil if no checkpoint is in use. activeDirty
	// is true until that value has been written to the Lease.
	active      *fencing.ActiveRecovery
	activeDirty bool
	// reported holds the time at which each event was last sent, by reason and deduplication key.
	reported map[[2]string]time.Time

	// Only Rehearse accesses these. refusedSince is the time of the first of the consecutive refusals.
	// podsMissingSince is when a DaemonSet was first seen to lack a pod. Each is zero without that problem.
	refusedSince, podsMissingSince time.Time
	// rehearsed is also accessed only by Rehearse.
	rehearsed rehearsed
}

// New returns a Recovery that starts no pod until Activate is called.
func New(f *fleet.Fleet, config Config, metrics *Metrics) *Recovery {
	config.DriftInterval = cmp.Or(config.DriftInterval, fleet.DefaultDriftInterval)
	r := &Recovery{fleet: f, config: config, metrics: metrics, changed: f.PodsChanged, mode: config.Mode()}
	r.rehearsed.completeDue = time.Now().Add(completeRehearsalInterval)
	return r
}

// Run runs the Fleet, with a step of recovery after each discovery, until ctx is canceled at the end of the term.
func (r *Recovery) Run(ctx context.Context) {
	// The next term decides for itself whether to recover. Its claim clears the active recovery on
	// the Lease, and it reports the recovery again if a pod still runs the checkpoint.
	defer r.metrics.Active.Set(0)
	defer r.setHealth("")
	stopClearingHealth := context.AfterFunc(r.fleet.RecoveryContext(), func() { r.setHealth("") })
	defer stopClearingHealth()

	// recoveryCtx ends with StopRecovery or with the term, whichever comes first.
	recoveryCtx, cancel := context.WithCancel(klog.NewContext(r.fleet.RecoveryContext(), klog.FromContext(ctx)))
	stopFollowingTerm := context.AfterFunc(ctx, cancel)
	defer stopFollowingTerm()
	defer cancel()
	r.fleet.Run(ctx, func() time.Duration { return r.syncRecovery(ctx, recoveryCtx) })
}

// cause returns why rendering fails, or nil if no recovery is needed or it has been stopped.
func (r *Recovery) cause() *activation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fleet.RecoveryContext().Err() != nil {
		return nil
	}
	return r.activation
}

// Activate starts recovery, or updates its cause. Call it while the term has no accepted output, for example
// because a render has failed or a new release is being tested. It does nothing after StopRecovery.
func (r *Recovery) Activate(reason, message string) {
	next := activation{reason: reason, message: message}
	r.mu.Lock()
	defer r.mu.Unlock()
	stopped := r.fleet.RecoveryContext().Err() != nil
	isNewCause := r.activation == nil || *r.activation != next
	if !stopped && isNewCause {
		r.activation = &next
		r.fleet.Wake()
	}
}

// syncRecovery attempts or finishes recovery as needed and returns the time until the next call is
// due. ctx lasts for the term. recoveryCtx is also canceled by StopRecovery.
func (r *Recovery) syncRecovery(ctx, recoveryCtx context.Context) time.Duration {
	if mode := r.config.Mode(); mode != r.mode {
		r.mode = mode
		r.changed.Raise()
	}

	cause := r.cause()
	_, converged := r.fleet.LastDeployment()
	switch wait := time.Until(r.lastAttempt.Add(minAttemptInterval)); {
	case converged:
		return r.finishRecovery(ctx)
	case cause == nil:
		return idleInterval
	case wait > 0:
		return wait
	}

	outcome, delay := r.attemptRecovery(ctx, recoveryCtx, *cause)
	r.metrics.Attempts.WithLabelValues(outcome).Inc()
	r.lastAttempt = time.Now()
	return delay
}

// attemptRecovery starts bootstrap pods from the checkpoint that matches the intent, or reports
// why it cannot. It returns the outcome label for Metrics.Attempts and the delay until the next
// attempt.
//
// Its reports name two kinds of pods that do not block recovery. Excluded pods cannot be running, so discovery leaves
// them out. Ignored pods are read, but need not agree with the checkpoint (see ignore.go).
func (r *Recovery) attemptRecovery(ctx, recoveryCtx context.Context, cause activation) (outcome string, delay time.Duration) {
	// 1. Read the state of every pod. If there is no pod to start, skip reading the stored
	//    objects. The agents may reuse a recent verification, because step 3 demands a new one.
	excluded := r.fleet.SyncMembers(ctx)
	observed := r.observePods(recoveryCtx, r.maxStateAge())
	report := func(refusal *selection.Refusal) {
		r.reportRefusal(ctx, refusal, cause, append(describeIgnored(observed), excluded...))
	}
	checkedEarlierRecovery := r.resumeRecovery(recoveryCtx, observed, cause, excluded)
	for _, refusal := range r.fleet.TakeStartFailures() {
		report(refusal)
	}

	bootstrap, refusals := checkAgreement(observed, r.config.Template.UID, nil)
	if len(bootstrap) == 0 && !r.config.Mode().WarnsOnlyForWaitingPods() {
		_, err := r.selectCheckpoint(recoveryCtx, observed, check.Recovery)
		if refusal, ok := errors.AsType[*selection.Refusal](err); ok && recoveryCtx.Err() == nil {
			report(refusal)
		}
	}

	due, wait := r.podsToStart(bootstrap)
	switch {
	case recoveryCtx.Err() != nil:
		return "cancelled", idleInterval
	case len(due) == 0:
		if !checkedEarlierRecovery {
			wait = min(wait, recoveryRetryDelay)
		}

		wait = min(wait, r.ignoredRetryDelay(observed))
		return "idle", r.handleIdle(recoveryCtx, len(bootstrap) == 0, refusals, wait)
	}

	// 2. Select and verify the checkpoint, check that the fleet agrees on it, and validate it with
	//    HAProxy.
	d, err := r.selectCheckpoint(recoveryCtx, observed, check.Recovery)
	var refusal *selection.Refusal
	switch {
	case recoveryCtx.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idleInterval // a fenced term shuts itself down
	case errors.As(err, &refusal):
		report(refusal)
		return "refused", retryDelayFor(refusal)
	}

	// 3. Immediately before the applies, recheck everything that may have changed: the set of
	//    pods, their states and the intent.
	epoch := r.fleet.CurrentEpoch(recoveryCtx)
	excluded = r.fleet.SyncMembers(ctx)
	observed = r.observePods(recoveryCtx, 0, observed...)
	bootstrap, err = r.confirmDecision(recoveryCtx, observed, d)
	switch {
	case recoveryCtx.Err() != nil || errors.Is(err, fencing.ErrFenced):
		return "cancelled", idleInterval
	case errors.As(err, &refusal):
		report(refusal)
		return "refused", retryDelayFor(refusal)
	}

	// 4. Start all pods concurrently. Each apply is conditional on the state that was just
	//    confirmed.
	due, _ = r.podsToStart(bootstrap)
	launched := false
	for _, o := range due {
		if r.fleet.LaunchStart(ctx, fleet.Start{Pod: o.pod, State: o.state, Output: d.Prepared, Epoch: epoch, Done: r.onStartEnded}) {
			launched = true
		}
	}

	// 5. Report the recovery only now, because the recheck could have refused it.
	if launched {
		r.reportRecoveryActive(ctx, checkpointInUse{
			checksum: d.Checksum(),
			damaged:  d.choice.Damaged,
			rebuilt:  d.choice.Rebuilt,
		}, observed, cause, excluded)
	}
	return "scheduled", recoveryRetryDelay
}

// podsToStart returns the bootstrap pods that can be started now, and the time until the next one
// can be retried.
func (r *Recovery) podsToStart(bootstrap []observation) (due []observation, wait time.Duration) {
	members := r.fleet.Members()
	wait = idleInterval
	for _, o := range bootstrap {
		m, known := members[o.pod.UID]
		starting := !m.StartBegan.IsZero()
		if !known || starting {
			continue
		}
		if delay := time.Until(m.RetryAfter); delay > 0 {
			wait = min(wait, delay)
		} else {
			due = append(due, o)
		}
	}
	return due, wait
}

// onStartEnded counts the result of a start, and returns the delay before another one.
func (r *Recovery) onStartEnded(refusal *selection.Refusal) time.Duration {
	switch {
	case refusal == nil:
		r.metrics.Starts.WithLabelValues("started").Inc()
		return 0
	case refusal.Cause == selection.CausePodRejected:
		r.metrics.Starts.WithLabelValues("rejected").Inc()
	default:
		r.metrics.Starts.WithLabelValues("failed").Inc()
	}
	return retryDelayFor(refusal)
}

// ignoredRetryDelay returns the time until the ignored pods should be read again. They do not block
// recovery, but they may turn out to be bootstrap pods.
func (r *Recovery) ignoredRetryDelay(observed []observation) time.Duration {
	wait := idleInterval
	for _, o := range observed {
		if refusal := o.validate(r.config.Template.UID); refusal != nil && o.ignored != "" {
			wait = min(wait, retryDelayFor(refusal))
		}
	}
	return wait
}

// resumeRecovery reports an active recovery if an earlier term started a pod from a checkpoint and
// the pod still runs it. It returns false if it could not read the intent to find out.
func (r *Recovery) resumeRecovery(ctx context.Context, observed []observation, cause activation, excluded []string) bool {
	// Only recovery applies an output with render sequence 0.
	recovered := slices.DeleteFunc(slices.Clone(observed), func(o observation) bool {
		return o.validate(r.config.Template.UID) != nil || o.state.IsBootstrap() || o.state.AppliedToken.RenderSeq != 0
	})
	if r.active != nil || len(recovered) == 0 {
		return true
	}

	intent, err := r.readIntent(ctx, "")
	if err != nil {
		return false
	}
	if checksum := recoveredChecksum(recovered, intent); checksum != "" {
		r.reportRecoveryActive(ctx, checkpointInUse{checksum: checksum, rebuilt: intent.Origin.Delta != ""}, observed, cause, excluded)
	}
	return true
}

// recoveredChecksum returns the checksum of a checkpoint that one of the recovered pods runs,
// preferably the intended one. It returns "" if there is none.
func recoveredChecksum(recovered []observation, intent fencing.Intent) string {
	// If the intent was recorded after the pod was recovered, a later render produced the same output and ended the
	// recovery. That needed no apply, so the pod still has its recovery token and must not count as recovered.
	recorded := api.Token{LeaderEpoch: intent.Recorded.Epoch, RenderSeq: intent.Recorded.Sequence}
	if slices.ContainsFunc(recovered, func(o observation) bool {
		return o.state.AppliedPlanID == intent.PlanID && !o.state.AppliedToken.Before(recorded)
	}) {
		return intent.Checksum
	}

	for _, entry := range intent.History {
		runsEntry := func(o observation) bool { return o.state.AppliedPlanID == entry.PlanID }
		if entry.PlanID != intent.PlanID && slices.ContainsFunc(recovered, runsEntry) {
			return entry.Checksum
		}
	}
	return ""
}

// handleIdle completes an attempt that has no pod to start and returns the delay until the next
// one. The delay is short if some pod may still turn out to be a bootstrap pod, or if the active
// recovery could not be written to the Lease.
func (r *Recovery) handleIdle(ctx context.Context, noBootstrapPods bool, refusals []*selection.Refusal, wait time.Duration) time.Duration {
	if !r.syncActiveRecovery(ctx) {
		wait = min(wait, recoveryRetryDelay)
	}
	if noBootstrapPods {
		r.setHealth(r.activeMessage())
	}
	for _, refusal := range refusals {
		wait = min(wait, retryDelayFor(refusal))
	}
	return wait
}

func retryDelayFor(refusal *selection.Refusal) time.Duration {
	switch {
	case refusal.Transient:
		return transientRetryDelay
	case refusal.Cause == selection.CausePodRejected:
		return rejectedRetryDelay
	case refusal.Cause == selection.CauseEndpointsUnavailable:
		return fleet.EndpointsRetryDelay
	}
	return recoveryRetryDelay
}

package leader

import (
	"cmp"
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// resyncInterval is the longest time between two reads of the inputs.
const resyncInterval = time.Minute

// RetryBackoff paces the retries of failed API requests.
var RetryBackoff = backoff.Exponential{Initial: 2 * time.Second, Max: time.Minute}

// loop is the driver of a term that renders. It turns notifications into events, passes them to
// queue.Machine.Step, and runs the effects that come back. The machine chooses what to render and to deploy. The loop
// still decides when inputs are read, stored and reported, and which stored inputs a new leader may return to.
// One goroutine runs it.
type loop struct {
	components
	templateClient hapticv1alpha1.HAProxyTemplateConfigInterface
	revisions      *compiledTemplates
	builder        build.Builder
	checker        replica.Checker
	pods           *fleet.Discovery
	endpoints      contents.Lookup
	gatewayStatus  gatewayStatus
	usage          *status.UsageReporter
	served         *ServedMemory
	release        string
	// changed is raised when the next render might differ.
	changed wakeup.Signal

	// machine is nil until the predecessor's state has been restored.
	machine *queue.Machine
	// denial is set while the stored inputs are needed, but reading them is forbidden.
	denial *denial
	// knowsServed means that this term has read the checkpoints or deployed an output. Unlike checkpoints.Served() != nil,
	// it is also true if the read found none, and after a deployment has cleared checkpoints.
	knowsServed bool
	// checkpoints are those of the predecessor, until this term deploys. nextInherit is the earliest retry of inheritServed.
	checkpoints recovery.Checkpoints
	nextInherit time.Time
	// owners are kept for as long as checkpoints. audit is nil unless contested hosts have yet to be reported.
	owners inheritedOwners
	audit  *ownerAudit
	// undone lists the outputs that a rollback has undone. It is empty unless this term resumes after a rollback.
	undone fencing.History
	// acceptedTemplates are the hashes of the revisions that were in force before this term.
	acceptedTemplates []string
	// blocking is the effect whose answer the machine waits for, or nil.
	blocking queue.Effect
	checks   checks
	timer    timer
	// saved is what the store was last given.
	saved inputstore.State
	// failures counts consecutive failed API requests.
	failures int
	// started is the start of the term, and state what the loop last passed to fleetReporter.
	started time.Time
	state   status.State
	// observedUntil is the expected end of the last canary that observes traffic.
	observedUntil time.Time
	// unservedSince is when the canary of a new built-in template began to find no pod that serves traffic, or zero.
	unservedSince time.Time
}

func newLoop(t *Term, r *replica.Replica, rendering *Rendering, template types.UID) *loop {
	l := &loop{
		components: t.components, templateClient: r.TemplateClient, checker: r.Checker, pods: r.Pods, endpoints: r.Sender.Lookup,
		served: &rendering.Served, release: rendering.Library.Release, changed: rendering.InputsChanged, started: time.Now(),
		revisions: &compiledTemplates{
			uid:       template,
			templates: r.Templates,
			inputs:    rendering.Inputs,
			reserved:  &rendering.Reserved,
			byHash:    map[string]*compiledTemplate{},
		},
		builder: build.Builder{Limit: rendering.SizeLimit, MayBeLarge: rendering.MayBeLarge, StoredSize: t.publisher.CheckSize},
	}
	l.usage = status.NewUsageReporter(l.builder, t.reporter.Status, t.reporter.Metrics)
	l.intent.revisions = l.revisions
	return l
}

// checks are the running validations of outputs with HAProxy. Each has a goroutine that sends its result to done.
type checks struct {
	cancel  map[queue.JobID]context.CancelFunc
	done    chan checkResult
	running sync.WaitGroup
}

type checkResult struct {
	queue.Check
	verdict check.Validation
}

// run implements driver.
func (l *loop) run(life lifetimes) {
	l.checks = checks{cancel: map[queue.JobID]context.CancelFunc{}, done: make(chan checkResult)}
	defer l.checks.running.Wait()
	var usage sync.WaitGroup
	defer usage.Wait()
	usageCtx, stopUsage := context.WithCancel(life.untilDrain)
	defer stopUsage() // a panic must not wait for life.untilDrain
	usage.Go(func() { l.usage.Run(usageCtx) })
	l.timer = newTimer()
	defer l.timer.Stop()
	defer l.revisions.stop(life.untilLost)

	// A follower's caches can be behind the previous leader's. Rendering them would undo changes that are
	// already being served.
	l.revisions.inputs.watches.Relist()

	for life.untilDrain.Err() == nil {
		// 1. Wait for a notification, and pass it on as an event.
		l.fleetReporter.SetWaitingSince(l.waitingSince())
		l.receive(life)
		if l.machine == nil {
			continue
		}

		// 2. Run the blocking effects. Each answer can lead to the next one.
		started := time.Now()
		for l.blocking != nil && life.untilDrain.Err() == nil {
			effect := l.blocking
			l.blocking = nil
			l.noteBusy()
			answer := l.runEffect(life, effect)
			if _, isRender := effect.(queue.Render); isRender {
				// Searching a failed batch for the change at fault can take many renders. New changes and
				// receipts must not wait for all of them.
				l.poll(life)
			}

			l.step(life.untilDrain, answer)
		}

		l.timer.worked(started)

		// 3. Report the state, and schedule the retries that no notification will trigger.
		l.report(life.untilDrain)
		if at, scheduled := l.machine.NextWake(); scheduled {
			l.timer.wakeAt(at)
		}
	}
}

// waitingSince returns when the loop began to work on its oldest unfinished change, or zero if there is none.
func (l *loop) waitingSince() time.Time {
	if l.intent.current == nil {
		return l.started
	}
	since := l.machine.WaitingSince()
	if since.IsZero() || !since.Before(l.observedUntil) {
		return since
	}
	// An observation of traffic does not make a change late. Only the last one is excused, so that a series is reported.
	return since.Add(min(l.observedUntil.Sub(since), api.ObservationTime))
}

// noteBusy tells the reporter that changes are waiting. Call it before a call that can block, so that a hang is reported.
func (l *loop) noteBusy() { l.fleetReporter.SetWaitingSince(cmp.Or(l.waitingSince(), time.Now())) }

// poll reads the results of pods, and the inputs if that is due. It does not wait.
func (l *loop) poll(life lifetimes) {
	select {
	case <-l.changed:
		l.timer.inputsChanged()
	default:
	}

	select {
	case <-l.fleet.ResultsChanged:
		l.step(life.untilDrain, queue.PodsReported{Pods: l.fleet.Results()})
	default:
	}

	select {
	case <-l.timer.C:
		l.observe(life)
	default:
	}
}

// receive waits for a notification that is worth an event.
func (l *loop) receive(life lifetimes) {
	for {
		select {
		case <-life.untilDrain.Done():
			return
		case <-l.changed:
			l.timer.inputsChanged()
		case <-l.store.Changed():
			l.timer.inputsChanged()
		case <-l.timer.C:
			l.deltas.dropIfDue(life.untilDrain) // both timers can fire together, and a fixed order keeps the simulation repeatable
			l.restoreAfterDenial(life.untilDrain)
			l.observe(life)
			return
		case <-l.deltas.timer.C:
			l.deltas.dropIfDue(life.untilDrain)
		case result := <-l.checks.done:
			l.finishCheck(life.untilDrain, result)
			return
		case <-l.fleet.ResultsChanged:
			l.step(life.untilDrain, queue.PodsReported{Pods: l.fleet.Results()})
			return
		case <-l.fleet.CanaryEnded:
			l.finishCanary(life)
			return
		}
	}
}

// step passes one event to the machine. It starts the background effects, and keeps the blocking one for run.
func (l *loop) step(untilDrain context.Context, event queue.Event) {
	if l.machine == nil || untilDrain.Err() != nil {
		return // during a drain, a canceled request would look like a failure
	}
	if reported, ok := event.(queue.PodsReported); ok {
		l.gatewayStatus.onPodsReported(reported.Pods)
	}

	for _, effect := range l.machine.Step(time.Now(), event) {
		switch e := effect.(type) {
		case queue.Check:
			l.startCheck(untilDrain, e)
		case queue.CancelCheck:
			l.cancelCheck(e.Job)
		case queue.Withdraw:
			l.fleet.Withdraw()
			l.gatewayStatus.awaited = nil
		case queue.Observe:
			l.timer.waitForQuiet(e.Quiet)
		case queue.Decided:
			l.reporter.Metrics.ObserveRender(e.Outcome, e.Took)
		default:
			l.blocking = effect
		}
	}
}

// runEffect runs a blocking effect and returns its answer.
func (l *loop) runEffect(life lifetimes, effect queue.Effect) queue.Event {
	switch e := effect.(type) {
	case queue.Render:
		l.recoverWhileSearching()
		return queue.Rendered{Job: e.Job, Result: l.builder.Render(life.untilDrain, l.revisions.renderer(e.Attempt.Template), e.Attempt)}
	case queue.Compare:
		return l.compare(life.untilDrain, e)
	case queue.ReadServed:
		return l.readServed(life.untilDrain, e)
	case queue.StartCanary:
		return l.startCanary(life, e)
	case queue.Record:
		return l.record(life, e)
	}

	panic("unknown effect")
}

// observe reads the newest inputs. The first call restores the predecessor's state.
func (l *loop) observe(life lifetimes) {
	l.timer.fired()
	l.noteBusy()
	if !l.revisions.refresh() {
		return // the term is about to end
	}
	if l.machine == nil && !l.restore(life.untilDrain) {
		return
	}

	l.inheritServed(life.untilDrain)
	l.revisions.follow(life.untilLost, l.machine)
	l.revisions.inputs.watches.SetAccepted(l.machine.Superseded())
	loadStarted := time.Now()
	observed := l.revisions.load(life.untilDrain)
	l.scheduleNextRead(&observed, loadStarted)
	l.step(life.untilDrain, observed)
}

// scheduleNextRead sets the timer for the changes of the inputs that no notification will announce.
func (l *loop) scheduleNextRead(observed *queue.Observed, loadStarted time.Time) {
	for _, rev := range []*compiledTemplate{l.revisions.newest, l.revisions.base} {
		// Wake when the revision's filter releases the objects that it has postponed. If the inputs could not be
		// loaded, that time may be in the past, and waking for it would cause a busy loop.
		if at := rev.postponedUntil(); at.After(loadStarted) {
			l.timer.wakeAt(at)
		}
	}

	l.timer.wakeAt(time.Now().Add(resyncInterval))
	if !isSettled(&observed.Newest) || !isSettled(observed.Previous) || l.denial != nil {
		l.timer.wakeAt(time.Now().Add(RetryBackoff.Initial))
	}
}

// isSettled reports whether a source, which may be nil, is neither pending nor Undecided. Those states can end
// without a notification.
func isSettled(s *queue.Source) bool {
	if s == nil {
		return true
	}
	return !s.Pending && s.Failure.Outcome() != build.Undecided
}

// retryLater schedules the next attempt after a failed API request.
func (l *loop) retryLater() {
	l.failures++
	l.timer.wakeAt(time.Now().Add(RetryBackoff.Delay(l.failures)))
}

func (l *loop) startCheck(untilDrain context.Context, effect queue.Check) {
	priority := check.NewOutput
	if effect.Attempt.Searching {
		priority = check.Isolation
	}

	ctx, cancel := context.WithCancel(untilDrain)
	l.checks.cancel[effect.Job] = cancel
	l.checks.running.Go(func() {
		verdict, err := l.checker.Check(ctx, effect.Output.Prepared.Output, priority)
		if err != nil {
			verdict = check.Validation{Outcome: check.Unknown, Message: err.Error()}
		}
		if verdict.Outcome == check.Valid {
			l.recovery.OnValidated(verdict)
		}

		select {
		case l.checks.done <- checkResult{Check: effect, verdict: verdict}:
		case <-ctx.Done():
		}
	})

	// Most outputs pass, so use the wait to prepare the deployment.
	if l.intent.current != nil {
		l.store.Prepare(effect.Attempt.Objects)
		effect.Output.Prepared.PrepareFrom(l.intent.current)
		if !effect.Attempt.Searching {
			l.intent.last.compareAhead(effect.Output, l.intent.removed.Removed)
		}
	}
}

// cancelCheck cancels a check's context and forgets the check. It returns false if that was already done.
func (l *loop) cancelCheck(job queue.JobID) bool {
	cancel, running := l.checks.cancel[job]
	if running {
		cancel()
		delete(l.checks.cancel, job)
	}
	return running
}

func (l *loop) finishCheck(untilDrain context.Context, c checkResult) {
	wasRunning := l.cancelCheck(c.Job)
	if wasRunning {
		result := l.builder.Judge(untilDrain, l.revisions.renderer(c.Attempt.Template), c.Attempt, c.Output, c.verdict)
		l.step(untilDrain, queue.Checked{Job: c.Job, Result: result})
	}
}

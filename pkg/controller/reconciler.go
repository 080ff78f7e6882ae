package controller

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/canary"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/quarantine"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
)

const (
	// minQuiet is how long inputs must be unchanged before a render, because one change can
	// arrive as several events. If changes arrived during the last reconcile, the wait grows
	// to that reconcile's duration, up to maxQuiet, so that a burst uses at most half of a
	// core. No change waits longer than maxDelay.
	minQuiet = 2 * time.Millisecond
	maxQuiet = 100 * time.Millisecond
	maxDelay = time.Second
)

// loadBaseTimeout bounds how long a new leader delays its first deployment to load a checkpoint.
const loadBaseTimeout = 2 * time.Second

// resyncInterval is the longest time between two reconciles of a leader that has an output.
const resyncInterval = time.Minute

// retryBackoff paces the retries of failed API requests.
var retryBackoff = backoff.Exponential{Initial: 2 * time.Second, Max: time.Minute}

// reconciler turns the newest inputs into the output that the fleet runs, for one term.
// One goroutine runs it.
type reconciler struct {
	templates      *templateWatch
	templateClient hapticv1alpha1.HAProxyTemplateConfigInterface
	inputs         *inputs
	checker        Checker
	store          *store.Store
	intent         *intentWriter
	fleet          *fleet.Fleet
	publisher      *publish.Publisher
	reporter       *reporter
	// changed is raised when the next render might differ.
	changed fleet.Signal

	// machine and canary are nil until the predecessor's state has been restored.
	machine *quarantine.Machine
	canary  *canary.Machine
	// reservedSequence is the highest render sequence that a canary may have used.
	reservedSequence uint64
	// template is the object that newest was compiled from.
	template *v1alpha1.HAProxyTemplateConfig
	// newest and lastGood are the same revision unless the newest template is not accepted.
	// lastGood is nil if it is not known.
	newest, lastGood *revision
	// validated is the last output that HAProxy accepted. It may be a trial output from the search
	// for an invalid input.
	validated *validOutput
	// desired is the last output that the machine accepted. It differs from the fleet's
	// until its intent is recorded.
	desired *validOutput
	// storeProblems are the parts of the last known good inputs that could not be restored
	// or, once an output is accepted, stored.
	storeProblems []string
	capacity      capacityState
	// failures counts consecutive failed API requests.
	failures int
}

// requeue says when to reconcile again if no input changes. The zero value means never.
type requeue struct{ at time.Time }

func requeueAfter(d time.Duration) requeue { return requeue{time.Now().Add(d)} }

// before returns the earlier of q and t.
func (q requeue) before(t time.Time) requeue {
	if q.at.IsZero() || t.Before(q.at) {
		return requeue{t}
	}
	return q
}

// run reconciles after every change until renderCtx ends. ctx is the term's context.
func (r *reconciler) run(ctx, renderCtx context.Context, changed fleet.Signal) {
	r.changed = changed
	defer r.inputs.setLastGood(ctx, nil)
	// A follower's caches can be behind the previous leader's. Rendering them would undo
	// changes that are already being served.
	r.inputs.watches.Relist()
	due := time.NewTimer(0)
	defer due.Stop()
	var waitingSince, lastActivity time.Time
	quiet, took := minQuiet, time.Duration(0)
	for {
		select {
		case <-renderCtx.Done():
			return
		case <-r.publisher.BaseChanged:
			changed.Raise() // the intent needs a delta against the new checkpoint
		case <-r.store.Changed():
			changed.Raise()
		case <-r.fleet.CanaryEnded:
			changed.Raise()
		case <-changed:
			now := time.Now()
			if waitingSince.IsZero() {
				waitingSince, quiet = now, minQuiet
				if now.Sub(lastActivity) < minQuiet {
					quiet = min(max(minQuiet, took), maxQuiet)
				}
			}
			lastActivity = now
			due.Reset(min(quiet, waitingSince.Add(maxDelay).Sub(now)))
		case <-due.C:
			// Finding an invalid input takes several reconciles. Run them without the debounce delay. Each
			// one reads the newest inputs.
			started, next := time.Now(), requeue{}
			for again := true; again && renderCtx.Err() == nil; {
				next, again = r.reconcile(ctx, renderCtx)
			}
			if !next.at.IsZero() {
				due.Reset(time.Until(next.at))
			}
			waitingSince, lastActivity, took = time.Time{}, time.Now(), time.Since(started)
		}
	}
}

// reconcile makes at most one attempt. again is true if the machine has more to try.
func (r *reconciler) reconcile(ctx, renderCtx context.Context) (next requeue, again bool) {
	template, started := r.templates.current(), time.Now()
	if template == nil || template.UID != r.reporter.template.UID {
		return requeue{}, false // the term is about to end
	}
	r.compileNewest(template)

	// 1. Restore the previous leader's last known good inputs.
	if r.machine == nil {
		if err := r.restore(renderCtx); err != nil {
			failure := &quarantine.Failure{Reason: string(render.ReasonInputUnavailable), Message: "restoring the last known good inputs: " + err.Error()}
			if time.Since(r.newest.firstSeen) >= syncGrace {
				r.report(renderCtx, quarantine.Status{Blocked: failure})
			}
			return r.retry(), false
		}
	}

	// 2. Read all inputs and let the machine choose which ones to try.
	in := r.readInputs(renderCtx)
	r.withholdNewest(ctx, &in)
	attempt, ok := r.machine.Next(in)

	// 3. Render and validate them. Nothing is recorded or applied without validation.
	if ok {
		rev := r.revision(attempt.Template)
		output, result := r.renderAndValidate(ctx, renderCtx, rev, attempt)
		if renderCtx.Err() != nil {
			return requeue{}, false // the failure may be caused by the drain
		}

		// 4. Test a new revision of the template on one pod before accepting it.
		if rev != r.lastGood && r.machine.WouldAccept(result) && r.holdForCanary(ctx, renderCtx, output) {
			r.machine.Postpone()
			return requeue{}, true
		}
		decision := r.machine.Observe(result)
		if decision == quarantine.TryNext {
			r.recoverWhileSearching()
			return requeue{}, true
		}
		r.reporter.metrics.observeRender(decision, time.Since(started))
		if decision == quarantine.Deploy {
			r.accept(ctx, rev, attempt, output)
		}
	}

	// 5. Deploy the desired output and report the result.
	next, ready := r.deployAndReport(ctx, renderCtx, &in)
	return next, ok && ready && r.machine.HasWork()
}

// deployAndReport acts on the machine's last decision. ready is false if there is no usable output
// or if it could not be recorded.
func (r *reconciler) deployAndReport(ctx, renderCtx context.Context, in *quarantine.Inputs) (next requeue, ready bool) {
	// 1. Store the inputs, record the intent, and deploy.
	status := r.settleCanary(in)
	next, err := r.deploy(ctx, renderCtx, status)
	if err == nil {
		err = r.releaseCanaryPod(ctx)
	}
	r.reporter.health.set(componentDeploy, errorText(err))
	if err != nil && renderCtx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Could not record the intent, so the output is not deployed")
	}

	// 2. Report, and start pods from the checkpoint if there is no output.
	r.reporter.reportCanary(r.template, r.canary)
	if status.Blocked != nil {
		r.report(renderCtx, status) // a drain can cause failures, which are not reported
	} else if err == nil {
		r.report(ctx, status) // report during a drain too, because the drain needs an unblocked publisher
	}
	if err != nil {
		return r.retry(), false
	}
	r.failures = 0
	next = r.reportUsage(ctx, next)

	// 3. Schedule the retries that no notification will trigger.
	if at, scheduled := r.machine.NextRetry(); scheduled {
		next = next.before(at)
	}
	if at, scheduled := r.canary.NextAttempt(time.Now()); scheduled {
		next = next.before(at)
	}
	if !isSettled(&in.Newest) || in.LastKnownGood != nil && !isSettled(in.LastKnownGood) {
		next = next.before(time.Now().Add(retryBackoff.Initial))
	}
	return next, status.Blocked == nil
}

// deployEndpointsUntil deploys endpoint changes until done is closed, so that they do not wait for a running `haproxy
// -c`. It debounces them in the same way as run.
func (r *reconciler) deployEndpointsUntil(ctx, renderCtx context.Context, done <-chan struct{}) {
	var due <-chan time.Time
	var restUntil time.Time
	notified := false
	for {
		select {
		case <-done:
			if notified {
				r.changed.Raise() // other inputs may have changed too
			}
			return
		case <-r.changed:
			if notified = true; due == nil {
				due = time.After(max(minQuiet, time.Until(restUntil)))
			}
		case <-due:
			started := time.Now()
			r.deployEndpoints(ctx, renderCtx)
			due, restUntil = nil, time.Now().Add(min(time.Since(started), maxQuiet))
		}
	}
}

// deployEndpoints deploys the accepted inputs with the newest endpoints, if the output is known to be valid without
// running `haproxy -c`. Otherwise a later attempt deploys the endpoints.
func (r *reconciler) deployEndpoints(ctx, renderCtx context.Context) {
	started, in := time.Now(), r.readInputs(renderCtx)
	var output *validOutput
	if !r.machine.UpdateEndpoints(in, func(attempt quarantine.Attempt) bool {
		var failure *quarantine.Failure
		output, failure = r.renderWithinCapacity(renderCtx, r.lastGood, attempt)
		return failure == nil && output.inheritValidation(r.desired) && renderCtx.Err() == nil
	}) {
		return
	}
	r.desired = output
	r.reporter.metrics.observeRender(quarantine.Deploy, time.Since(started))
	r.deployAndReport(ctx, renderCtx, &in) // the reconcile that waits for the check schedules any retry
}

// isSettled reports whether a source is neither pending nor failing transiently. Those states can end without a change
// notification.
func isSettled(s *quarantine.Source) bool {
	return !s.Pending && (s.Failure == nil || !s.Failure.Transient)
}

func (r *reconciler) retry() requeue {
	r.failures++
	return requeueAfter(retryBackoff.Delay(r.failures))
}

// compileNewest updates r.newest if the part of the spec that is rendered has changed.
func (r *reconciler) compileNewest(template *v1alpha1.HAProxyTemplateConfig) {
	if template == r.template {
		return
	}
	r.template = template
	spec, hash := store.RenderSpec(&template.Spec)
	if r.newest = r.revision(hash); r.newest == nil {
		r.newest = compile(template, spec, hash)
	}
}

// revision returns the compiled revision with the given hash, or nil.
func (r *reconciler) revision(hash string) *revision {
	for _, rev := range []*revision{r.newest, r.lastGood} {
		if rev != nil && rev.hash == hash {
			return rev
		}
	}
	return nil
}

// restore creates the machine from the inputs that the intent references.
func (r *reconciler) restore(ctx context.Context) error {
	if err := r.checkTemplateIsCurrent(ctx); err != nil {
		return err
	}
	intent, err := r.intent.term.Intent(ctx)
	if err != nil {
		return err
	}
	inherited, err := r.store.Load(ctx, intent)
	if err != nil {
		return err
	}
	intent = inherited.Intent
	state := inherited.State
	record := quarantine.Record{Template: intent.Inputs.Template, ResourceVersions: state.ResourceVersions, Quarantined: state.Quarantined}
	if r.lastGood = r.revision(record.Template); r.lastGood == nil && state.Spec != nil {
		r.lastGood = compile(r.template, state.Spec, record.Template)
	}
	spec := r.newest.spec
	if r.lastGood != nil {
		spec = r.lastGood.spec
		r.inputs.setLastGood(ctx, spec)
	}
	record.HTTPResources = r.inputs.restoreDocuments(&r.template.Spec, spec, state.HTTPResources)
	r.intent.inherit(intent, r.loadBase(ctx, intent))
	r.machine, r.canary, r.storeProblems = quarantine.New(record), canary.New(intent.Canary), inherited.Problems
	r.reporter.reportRestoreProblems(inherited.Problems)
	return nil
}

// loadBase returns the checkpoint that the predecessor's intent can be recovered from, or nil.
// Without it, this term's outputs have no server delta until its first checkpoint is promoted.
func (r *reconciler) loadBase(ctx context.Context, intent fencing.Intent) *checkpoint.Base {
	if r.template.Spec.Recovery.Strict || !intent.HasPlan() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadBaseTimeout)
	defer cancel()
	base, err := r.fleet.LoadBase(ctx, intent)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not load the previous leader's checkpoint as a base for server deltas", "err", err)
	}
	return base
}

// checkTemplateIsCurrent returns an error if the watch has not delivered the newest template
// yet. The previous leader may already have deployed it.
func (r *reconciler) checkTemplateIsCurrent(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncGrace)
	defer cancel()
	stored, err := r.templateClient.Get(ctx, r.template.Name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the template: %w", err)
	}
	if affectsOutput(r.template, stored) {
		return errors.New("the watch of the template is out of date")
	}
	return nil
}

func (r *reconciler) readInputs(ctx context.Context) quarantine.Inputs {
	in := quarantine.Inputs{
		Newest:   r.inputs.load(ctx, r.newest),
		Strict:   r.template.Spec.Recovery.Strict,
		Override: r.isForced(),
	}
	if r.lastGood != nil && r.lastGood != r.newest {
		in.LastKnownGood = new(r.inputs.load(ctx, r.lastGood))
	}
	in.Now = time.Now()
	return in
}

// isForced reports whether the operator's override names the newest template.
func (r *reconciler) isForced() bool {
	return r.template.Annotations[v1alpha1.AnnotationForceGeneration] == strconv.FormatInt(r.template.Generation, 10)
}

// recoverWhileSearching starts new pods from the checkpoint while a leader that has not
// deployed yet finishes its search.
func (r *reconciler) recoverWhileSearching() {
	if failure := r.machine.Status().Searching; failure != nil && r.desired == nil {
		r.fleet.SetRenderError(failure.Reason, failure.Message)
	}
}

// accept makes an attempt's output the desired one and its template the last known good.
func (r *reconciler) accept(ctx context.Context, rev *revision, attempt quarantine.Attempt, output *validOutput) {
	if rev != r.lastGood {
		r.lastGood = rev
		r.inputs.setLastGood(ctx, rev.spec)
		// Restore the flag that says that `haproxy -c` has run. Recording another output while the revision's canary
		// was running resets it.
		r.intent.checked = r.intent.checked || rev.checked
	}
	r.desired = output
	r.inputs.documents.Accept(attempt.Objects.Documents())
}

// deploy brings the stored inputs, the intent and the fleet up to date with the desired
// output. The Secrets are written before the intent that references them, and unreferenced
// ones are deleted only after it.
func (r *reconciler) deploy(ctx, renderCtx context.Context, status quarantine.Status) (requeue, error) {
	if r.desired == nil {
		return requeue{}, nil
	}
	record := r.machine.Record()
	var inputs fencing.Inputs
	inputs, r.storeProblems = r.store.Save(renderCtx, store.State{
		Spec:             r.lastGood.spec,
		HTTPResources:    documentsToStore(&r.template.Spec, r.lastGood.spec, record.HTTPResources),
		Quarantined:      record.Quarantined,
		ResourceVersions: record.ResourceVersions,
	})
	deltas := deltaSettings{strict: r.template.Spec.Recovery.Strict, key: r.store.Key()}
	if err := renderCtx.Err(); err != nil {
		return requeue{}, err // a cancelled Save must not drop references
	}
	inputs = r.intent.withFallbacks(inputs, r.fallbacks(status, record))
	if err := r.intent.sync(ctx, renderCtx, r.desired.Prepared, inputs, r.canary.Record(), deltas); err != nil {
		return requeue{}, fmt.Errorf("recording the intent for plan %s: %w", r.desired.Plan.ID, err)
	}
	r.store.Recorded()

	// The controller's own writes to Ingress status raise resourceVersions without triggering a reconcile. Requeue to
	// record them, or the next leader would treat those Ingresses as changed and not yet validated.
	next := requeueAfter(resyncInterval)
	if at := r.intent.writtenAt.Add(versionsInterval); at.After(time.Now()) || !r.intent.hasVersions(inputs.ResourceVersions) {
		next = next.before(at)
	}
	return next, nil
}

// fallbacks lists the inputs whose newest revision the desired output does not use.
func (r *reconciler) fallbacks(status quarantine.Status, record quarantine.Record) (list []fencing.Fallback) {
	if failure := status.TemplateFailure; failure != nil && !r.template.Spec.Recovery.Strict {
		list = append(list, fencing.Fallback{Input: fallbackTemplate, Reason: failure.Reason})
	}
	documents, _ := r.inputs.documents.Documents(r.lastGood.spec.HTTPResources) // an error is reported as Blocked
	for _, d := range documents {
		if key := (quarantine.Key{Resource: render.DocumentResource, Name: d.Name}); d.Restored {
			list = append(list, fencing.Fallback{Input: key.String(), Reason: string(render.ReasonInputUnavailable)})
		}
	}
	for _, e := range record.Quarantined {
		if e.Accepted != nil {
			list = append(list, fencing.Fallback{Input: e.Key.String(), Reason: e.Reason})
		}
	}
	return list
}

// report tells the fleet, the publisher and the operator whether there is a usable output.
func (r *reconciler) report(ctx context.Context, status quarantine.Status) {
	if ctx.Err() != nil || status.Blocked == nil && r.intent.current == nil {
		return // the term is ending, or its inputs are still syncing
	}
	r.fleet.SetFrozen(status.Blocked != nil)
	// ADR-0033 publishes nothing while rendering fails. Outside strict mode, an output that pods
	// have acknowledged still gets its checkpoint, because a successor will need it.
	if status.Blocked != nil && r.template.Spec.Recovery.Strict {
		r.publisher.Block()
	} else {
		r.publisher.Unblock()
	}
	if blocked := status.Blocked; blocked != nil && r.intent.current == nil {
		r.fleet.SetRenderError(blocked.Reason, blocked.Message)
	}

	state := reconcileState{
		template: r.template, status: status, newestAccepted: r.newest == r.lastGood, storeProblems: r.storeProblems,
		watchProblems: r.inputs.watches.Problems(), fetchProblems: r.inputs.documents.Problems(),
	}
	if r.machine != nil {
		state.quarantined = r.machine.Record().Quarantined
	}
	if r.intent.current != nil {
		state.output, state.inputs = r.desired, r.intent.inputs
	}
	r.reporter.report(ctx, state)
}

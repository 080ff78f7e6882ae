package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
)

// This file has the parts of the loop that talk to the API server and to the pods.

// loadCheckpointTimeout bounds how long a new leader delays its first deployment to load a checkpoint.
const loadCheckpointTimeout = 2 * time.Second

// restore creates the machine from the inputs that the intent references. It returns false if it must be retried.
func (l *loop) restore(ctx context.Context) bool {
	inherited, err := l.loadInherited(ctx)
	if err != nil {
		if time.Since(l.revisions.newest.firstSeen) >= syncGrace {
			failure := &build.Failure{Undecided: true, Reason: string(render.ReasonInputUnavailable), Message: "restoring the last known good inputs: " + err.Error()}
			l.shareState(core.Status{Blocked: failure})
			l.reportStatus(ctx, core.Status{Blocked: failure})
		}
		l.retryLater()
		return false
	}
	intent := inherited.Intent
	state := inherited.State
	spec := l.revisions.newest.spec
	if state.Spec != nil {
		spec = l.revisions.add(state.Spec, intent.Inputs.Template).spec
		l.revisions.inputs.setLastGood(ctx, spec)
	}
	l.revisions.inputs.setQuarantined(state.Quarantined)
	l.machine = core.New(core.Stored{
		Template: intent.Inputs.Template, ResourceVersions: state.ResourceVersions, Quarantined: state.Quarantined,
		HTTPResources: l.revisions.inputs.restoreDocuments(&l.revisions.template.Spec, spec, state.HTTPResources),
		Override:      state.Override, Output: intent.Output(), Canary: intent.Canary,
	})
	l.intent.inherit(intent, l.loadCheckpoint(ctx, intent))
	l.failures = 0
	l.storeProblems = inherited.Problems
	l.reporter.reportRestoreProblems(inherited.Problems)
	return true
}

func (l *loop) loadInherited(ctx context.Context) (store.Inherited, error) {
	if err := l.checkTemplateIsCurrent(ctx); err != nil {
		return store.Inherited{}, err
	}
	intent, err := l.intent.term.Intent(ctx)
	if err != nil {
		return store.Inherited{}, err
	}
	return l.store.Load(ctx, intent)
}

// checkTemplateIsCurrent returns an error if the watch has not delivered the newest template yet. The previous
// leader may already have deployed it.
func (l *loop) checkTemplateIsCurrent(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncGrace)
	defer cancel()
	stored, err := l.templateClient.Get(ctx, l.revisions.template.Name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the template: %w", err)
	}
	if affectsOutput(l.revisions.template, stored) {
		return errors.New("the watch of the template is out of date")
	}
	return nil
}

// loadCheckpoint returns the predecessor's output, or nil. Without it, the change log lacks the details of this
// term's first change.
func (l *loop) loadCheckpoint(ctx context.Context, intent fencing.Intent) *checkpoint.Output {
	if !intent.HasPlan() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadCheckpointTimeout)
	defer cancel()
	output, err := l.recovery.LoadCheckpoint(ctx, intent)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not load the previous leader's checkpoint", "err", err)
	}
	return output
}

// readServed takes the served certificates from the checkpoint. A recreated template has none, but this process may
// remember them.
func (l *loop) readServed(ctx context.Context, e core.ReadServed) core.ServedRead {
	found, err := l.recovery.Served(ctx, e.Canary)
	served := build.Served{Table: found.Table}
	if found.Checkpoint != nil {
		served.Certificates = render.CertificatesOf(found.Checkpoint)
	} else if remembered := l.certificates.Load(); remembered != nil {
		served.Certificates = *remembered
	}
	return core.ServedRead{Served: served, Err: err}
}

// startTrial records a canary in the intent and then hands it to the fleet.
func (l *loop) startTrial(ctx, renderCtx context.Context, e core.StartTrial) core.TrialStarted {
	record := e.Canary
	pod, err := l.fleet.ChooseCanaryPod(renderCtx)
	if err == nil {
		record.PlanID = e.Output.ID.PlanID
		record.PodName = pod.Name
		record.PodUID = pod.UID
		err = l.intent.syncCanary(ctx, &record)
	}
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not start a canary, will retry", "err", err)
		return core.TrialStarted{Job: e.Job, Err: err}
	}
	trial := fleet.Canary{Pod: pod, Output: e.Output.Prepared.WithSequence(e.Sequence)}
	if !record.Search && !record.WithoutProbes {
		trial.Probes = l.pods.AppendKubeletProbes(agentProbes(l.revisions.newest.spec, l.revisions.intendedSpec()))
	}
	l.fleet.StartCanary(trial)
	klog.FromContext(ctx).Info("Started a canary", "generation", record.Generation, "plan", record.PlanID, "pod", record.PodName, "search", record.Search)
	return core.TrialStarted{Job: e.Job, Canary: record}
}

// agentProbes returns the probes of a new template. Those that the previous template lacks must pass even if they
// failed before, because they describe only the new one. previous is nil if it is not known.
func agentProbes(spec, previous *v1alpha1.HAProxyTemplateConfigSpec) []api.Probe {
	probes := make([]api.Probe, len(spec.Rollout.Probes))
	for i, p := range spec.Rollout.Probes {
		probes[i] = api.Probe{
			Name: p.Name, Protocol: api.Protocol(p.Protocol), Port: p.Port, Host: p.Host, Path: p.Path, ExpectedStatus: p.ExpectedStatus,
			Required: previous != nil && !slices.Contains(previous.Rollout.Probes, p),
		}
	}
	return probes
}

func (l *loop) finishTrial(ctx, renderCtx context.Context) {
	result, ended := l.fleet.CanaryResult()
	if !ended || l.machine == nil {
		return
	}
	before := l.machine.Status()
	l.step(renderCtx, core.TrialEnded{Result: result})
	if before.CanaryPhase == core.CanaryRunning {
		l.reporter.reportCanaryResult(ctx, before.Canary, result, l.machine.Status())
	}
}

// record runs a Record effect. ctx is the term's context: a write that has begun is completed during a drain.
func (l *loop) record(ctx, renderCtx context.Context, e core.Record) core.Recorded {
	err := l.deploy(ctx, renderCtx, e)
	if err == nil {
		err = l.intent.syncCanary(ctx, e.Inputs.Canary)
		if !e.HoldsPod {
			l.fleet.EndCanary()
		}
	}
	l.reporter.health.set(componentDeploy, errorText(err))
	l.state.recordError = errorText(err)
	if err == nil {
		l.failures = 0
		l.report(ctx) // during a drain too, because the drain needs an unblocked publisher
		return core.Recorded{}
	}
	if renderCtx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Could not record the intent, so the output is not deployed")
	}
	l.retryLater()
	return core.Recorded{Err: err}
}

// deploy brings the stored inputs, the intent and the fleet up to date. The Secrets are written before the intent
// that references them, and unreferenced ones are deleted only after it.
func (l *loop) deploy(ctx, renderCtx context.Context, e core.Record) error {
	if e.Output == nil {
		return nil
	}
	l.revisions.follow(ctx, l.machine)
	spec := l.revisions.intendedSpec()
	l.revisions.inputs.setQuarantined(e.Inputs.Quarantined)
	l.revisions.inputs.documents.Accept(render.Snapshot{render.DocumentResource: {Objects: e.Inputs.HTTPResources}}.Documents())
	inputs, problems := l.store.Save(renderCtx, store.State{
		Spec:             spec,
		HTTPResources:    documentsToStore(&l.revisions.template.Spec, spec, e.Inputs.HTTPResources),
		Quarantined:      e.Inputs.Quarantined,
		ResourceVersions: e.Inputs.ResourceVersions,
		Override:         e.Inputs.Override,
	})
	l.storeProblems = problems
	if err := renderCtx.Err(); err != nil {
		return err // a canceled Save must not drop references
	}
	inputs = l.intent.withFallbacks(inputs, l.fallbacks(l.machine.Status()))
	if err := l.intent.sync(ctx, renderCtx, e, inputs, l.store.Key()); err != nil {
		return fmt.Errorf("recording the intent for plan %s: %w", e.Output.ID.PlanID, err)
	}
	l.store.Recorded()
	l.certificates.Store(new(e.Output.Ingresses.ServedCertificates))

	// The controller's own writes to Ingress status raise resourceVersions without a notification. Read the inputs
	// again to record them, or the next leader would treat those Ingresses as changed and not yet validated.
	if at := l.intent.writtenAt.Add(versionsInterval); at.After(time.Now()) || !l.intent.hasVersions(inputs.ResourceVersions) {
		l.timer.wakeAt(at)
	}
	return nil
}

// fallbacks lists the inputs whose newest revision the intended output does not use.
func (l *loop) fallbacks(status core.Status) (list []fencing.Fallback) {
	for _, held := range l.heldBack(status) {
		if held.EarlierRevision {
			list = append(list, fencing.Fallback{Input: held.Input, Reason: held.Reason})
		}
	}
	return list
}

// recoverWhileSearching starts new pods from the checkpoint while a leader that has not deployed yet finishes its
// search.
func (l *loop) recoverWhileSearching() {
	if l.intent.current != nil {
		return
	}
	if failure := l.machine.Status().Searching; failure != nil {
		l.recovery.SetRenderError(failure.Reason, failure.Message)
	}
}

// report reports the machine's state, unless its output could not be recorded. Each status write costs three
// requests, so a running round is reported only if there is a new output or a failure.
func (l *loop) report(ctx context.Context) {
	status := l.machine.Status()
	l.shareState(status)
	l.reporter.metrics.CanaryRejected.Set(gaugeValue(status.CanaryPhase == core.CanaryRejected))
	switch {
	case status.BlockedIsOutdated:
		return // a repaired generation must not inherit the error of the one before
	case status.Blocked != nil:
	case status.Output == nil || !l.intent.isCurrent(status.Output):
		return
	case status.Evaluating && status.Degraded == nil && status.Output == l.reporter.lastOutput:
		return
	}
	l.reportStatus(ctx, status)
}

// shareState passes the machine's state to the goroutine that writes the report.
func (l *loop) shareState(status core.Status) {
	s := &l.state
	s.Status = status
	s.generation = l.revisions.template.Generation
	s.recorded = l.intent.last.id
	s.watchError = strings.Join(l.revisions.inputs.watches.Problems(), "; ")
	isRecorded := status.Output != nil && l.intent.isCurrent(status.Output)
	if isRecorded {
		s.deployed = status.Output
		s.heldBack = l.heldBack(status)
	}
	if !status.NewestAccepted || s.template != l.revisions.newest.hash {
		s.template = l.revisions.newest.hash
		s.templateSequence = 0
	}
	if status.NewestAccepted && isRecorded && s.templateSequence == 0 {
		s.templateSequence = l.intent.current.Sequence
	}
	l.fleetReporter.setState(*s)
}

// heldBack lists the inputs whose newest revision the intended output does not use.
func (l *loop) heldBack(status core.Status) (list []fleetstatus.HeldInput) {
	if failure := status.TemplateFailure; failure != nil && l.revisions.policy().AllowsFallback() {
		list = append(list, fleetstatus.HeldInput{Input: fallbackTemplate, Reason: failure.Reason, EarlierRevision: true})
	}
	if spec := l.revisions.intendedSpec(); spec != nil {
		documents, _ := l.revisions.inputs.documents.Documents(spec.HTTPResources) // an error is reported as Blocked
		for _, d := range documents {
			if key := (core.Key{Resource: render.DocumentResource, Name: d.Name}); d.Restored {
				list = append(list, fleetstatus.HeldInput{Input: key.String(), Reason: string(render.ReasonInputUnavailable), EarlierRevision: true})
			}
		}
	}
	for _, e := range status.Quarantined {
		list = append(list, fleetstatus.HeldInput{Input: e.Key.String(), Reason: e.Reason, EarlierRevision: e.Accepted != nil})
	}
	return list
}

// reportStatus tells the fleet, the publisher and the operator whether there is a usable output.
func (l *loop) reportStatus(ctx context.Context, status core.Status) {
	if ctx.Err() != nil {
		return // the term is ending
	}
	blocked := status.Blocked
	l.recovery.SetBlocked(blocked != nil)
	if blocked != nil && !l.revisions.policy().PublishesWhileBlocked() {
		l.publisher.Block()
	} else {
		l.publisher.Unblock()
	}
	if blocked != nil && l.intent.current == nil {
		l.recovery.SetRenderError(blocked.Reason, blocked.Message)
	}
	if l.intent.current == nil {
		status.Output = nil
	}
	l.reporter.report(ctx, termState{
		Status: status, template: l.revisions.template, inputs: l.intent.inputs, storeProblems: l.storeProblems,
		watchProblems: l.revisions.inputs.watches.Problems(), fetchProblems: l.revisions.inputs.documents.Problems(),
	})
	if at, due := l.reporter.reportUsage(ctx, l.revisions.template, l.builder, status.Output); due {
		l.timer.wakeAt(at)
	}
}

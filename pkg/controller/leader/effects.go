package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// This file has the parts of the loop that talk to the API server and to the pods. queue.Machine asks for that work with
// an effect, such as queue.Record, and the method of the same name returns the answer.

// compare returns the routing tables that the removal check compares, all with the same current endpoints.
func (l *loop) compare(ctx context.Context, e queue.Compare) queue.Compared {
	var reference *contents.Table
	if e.Reference != nil {
		reference = l.builder.Table(ctx, l.revisions.renderer(e.Reference.Template), *e.Reference)
	}
	served, others := contents.WithEndpoints(l.endpoints, e.Served, e.Proposal, reference)
	return queue.Compared{Job: e.Job, Served: served, Proposal: others[0], Reference: others[1]}
}

// readServed returns the routing table, certificates and host owners that the fleet serves. The certificates and owners
// come from the checkpoint. A recreated template has no checkpoint, so those that this process remembers are used.
func (l *loop) readServed(ctx context.Context, e queue.ReadServed) queue.ServedRead {
	if err := l.inheritCheckpoints(ctx); err != nil {
		return queue.ServedRead{Err: err}
	}

	found, err := l.recovery.Served(ctx, e.Canary, l.checkpoints)
	if err != nil {
		return queue.ServedRead{Err: err}
	}

	served := l.served.load()
	served.Table = found.Table
	served, err = l.withOwners(ctx, served)
	if err != nil {
		return queue.ServedRead{Err: err}
	}
	return queue.ServedRead{Served: served}
}

// startCanary records a canary in the intent and then hands it to the fleet. It skips an optional canary if no pod
// serves traffic; the answer then has neither a Canary nor an error.
func (l *loop) startCanary(life lifetimes, e queue.StartCanary) queue.CanaryStarted {
	if l.skipsCanary(life.untilDrain, e) {
		return queue.CanaryStarted{Job: e.Job}
	}

	record := e.Canary
	unobserved := l.whyUnobserved(e)
	isKnownEdit := l.revisions.base != nil && record.Template != l.revisions.upgrade.to
	if e.Upgrade && !isKnownEdit {
		record.Release = l.release
	}

	pod, observes, err := l.chooseCanaryPod(life.untilDrain, e, unobserved == "")
	if err == nil {
		record.Observed = observes
		record.PlanID = e.Output.ID.PlanID
		record.PodName = pod.Name
		record.PodUID = pod.UID
		err = l.intent.syncCanary(life.untilLost, &record)
	}
	if err != nil {
		klog.FromContext(life.untilLost).V(2).Info("Could not start a canary, will retry", "err", err)
		return queue.CanaryStarted{Job: e.Job, Err: err}
	}

	canary := fleet.Canary{Pod: pod, Output: e.Output.Prepared.WithSequence(e.Sequence), Unobserved: unobserved, Earlier: record.Lockout}
	if !record.OfObjects && !record.WithoutProbes {
		canary.Probes = l.pods.AppendKubeletProbes(agentProbes(l.revisions.byHash[record.Template].spec, l.revisions.baseSpec()))
	}
	if record.Observed {
		l.observedUntil = time.Now().Add(api.ObservationTime)
	}

	l.fleet.StartCanary(canary)
	klog.FromContext(life.untilLost).Info("Started a canary", "generation", record.Generation, "plan", record.PlanID,
		"pod", record.PodName, "ofObjects", record.OfObjects)
	return queue.CanaryStarted{Job: e.Job, Canary: &record}
}

// chooseCanaryPod returns the pod for a canary, and whether it is expected to observe traffic.
func (l *loop) chooseCanaryPod(ctx context.Context, e queue.StartCanary, mayObserve bool) (pod fleet.Pod, observes bool, err error) {
	if mayObserve && e.Upgrade {
		minReady := fleet.TimeToBecomeBusy
		if l.isReturn(e) {
			minReady = 0
		}
		return l.fleet.ChooseUpgradePod(ctx, e.Canary.Lockout, minReady)
	}

	pod, err = l.fleet.ChooseCanaryPod(ctx)
	if err == nil && mayObserve {
		pod, observes = l.fleet.PreferBusyPod(ctx, pod, e.Canary.Lockout)
	}
	return pod, observes, err
}

// whyUnobserved returns why a canary must not be judged by traffic, or "" if it may be.
func (l *loop) whyUnobserved(e queue.StartCanary) string {
	wasInForce := slices.Contains(l.acceptedTemplates, e.Canary.Template)
	switch {
	case e.Canary.OfObjects:
		return "the template is unchanged"
	case e.Canary.WithoutProbes:
		return "its rejection was overridden"
	case wasInForce && l.isReturn(e):
		// The release that the fleet leaves may have lost a protection. Restoring it would look like a lockout.
		return "the fleet returns to an earlier release"
	case wasInForce && !e.Upgrade && l.revisions.base == nil:
		// Without a base template, as after a rollback of the template, the trial includes all waiting changes of Ingresses. A tenant's new
		// redirect would count against the template, and the rejection would freeze all routes.
		return "this revision has been in force before"
	case l.revisions.byHash[e.Canary.Template].spec.Rollout.IgnoreTraffic:
		return "spec.rollout.ignoreTraffic is set"
	case e.Output.Prepared.ChangesProxyProtocol(l.intent.current):
		return "it turns the PROXY protocol on or off"
	}
	return ""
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

// finishCanary reports the result of a canary that has ended, and passes it to the machine.
func (l *loop) finishCanary(life lifetimes) {
	result, ended := l.fleet.CanaryResult()
	if !ended || l.machine == nil {
		return
	}
	if running := l.machine.Report().RunningCanary; running != nil {
		l.reporter.ReportCanaryResult(life.untilLost, running, result)
	}
	l.step(life.untilDrain, queue.CanaryEnded{Result: result})
}

// record records and deploys the output, and updates the canary in the intent. Unless e.HoldsPod is set, it then releases
// the canary's pod. A write of the intent that has begun is completed during a drain.
func (l *loop) record(life lifetimes, e queue.Record) queue.Recorded {
	err := l.deploy(life, e)
	if err == nil {
		err = l.intent.syncCanary(life.untilLost, e.Canary)
		if !e.HoldsPod {
			l.fleet.EndCanary()
		}
	}

	l.reporter.Health.Set(health.ComponentDeploy, errorText(err))
	l.state.RecordError = errorText(err)
	if err == nil {
		l.failures = 0
		l.report(life.untilLost) // reporting unblocks the publisher, which a drain needs for its last checkpoint
		return queue.Recorded{}
	}
	if life.untilDrain.Err() == nil {
		klog.FromContext(life.untilLost).Error(err, "Could not record the intent, so the configuration is not deployed")
	}

	l.retryLater()
	return queue.Recorded{Err: err}
}

// deploy brings the stored inputs, the intent and the fleet up to date. The Secrets that store the inputs are written
// before the intent that references them, and unreferenced ones are deleted only after it.
func (l *loop) deploy(life lifetimes, e queue.Record) error {
	if e.Output == nil {
		return nil
	}

	l.revisions.follow(life.untilLost, l.machine)
	l.revisions.inputs.documents.Accept(e.Objects.Documents())
	mode := l.revisions.policy().Mode
	l.deltas.prepare(life.untilLost, e.Output.Prepared, mode)
	hashes := l.machine.TakeHashes()
	inputs := l.save(life.untilDrain, e, hashes)
	if err := life.untilDrain.Err(); err != nil {
		return err // save may have stopped early, and the intent would then lose its references to some inputs
	}

	checkpointInputs := l.store.KeepForCheckpoints(l.publisher.Checkpoints())
	if err := l.intent.sync(life, e, hashes, inputs, checkpointInputs, l.store.Key(), mode); err != nil {
		return fmt.Errorf("recording the intent for plan %s: %w", e.Output.ID.PlanID, err)
	}

	l.store.Recorded()
	l.served.storeRendered(e.Output)
	l.knowsServed = true
	l.checkpoints = recovery.Checkpoints{}
	l.owners = inheritedOwners{}
	return nil
}

// recoverWhileSearching starts new pods from the checkpoint while a leader that has not deployed yet searches for
// the inputs that cause a failure, or tests its built-in template.
func (l *loop) recoverWhileSearching() {
	if l.intent.current != nil {
		return
	}
	switch report := l.machine.Report(); {
	case report.Searching != nil:
		l.recovery.Activate(report.Searching.Reason, report.Searching.Message)
	case report.Upgrading && report.Blocked == nil:
		l.recovery.Activate(string(fleetstatus.ReasonProgressing), "the built-in template of release "+l.release+" is being tested")
	}
}

func (l *loop) report(ctx context.Context) { l.reportState(ctx, l.machine.Report()) }

// reportState completes the machine's report, and passes it to everything that depends on it.
func (l *loop) reportState(ctx context.Context, report queue.QueueReport) {
	isRecorded := report.Output != nil && l.intent.isCurrent(report.Output)
	l.updateState(report, isRecorded)
	l.fleetReporter.SetState(l.state)
	if isRecorded {
		l.reportContestedHosts(ctx, &report)
	}

	if report.Blocked != nil {
		l.gatewayWriter.Set(nil)
	} else if isRecorded {
		l.gatewayWriter.Set(l.gatewayStatus.advance(gatewayStatusOf(&report), l.intent.current.Sequence))
	}

	if ctx.Err() == nil && l.isConclusive(report, isRecorded) {
		l.announceResult(ctx, report.Blocked)
	}
}

// isConclusive reports whether the state is a result that is worth announcing. Intermediate states are not announced,
// because each write of the template's status costs three requests.
func (l *loop) isConclusive(report queue.QueueReport, isRecorded bool) bool {
	if report.BlockedIsOutdated {
		return false // a repaired generation must not inherit the error of the one before
	}
	if report.Blocked != nil {
		return true
	}
	// While the next batch is being tried, only a failure or a new output is worth a write.
	hasNews := cmp.Or(report.Degraded, report.TemplateFailure) != nil || report.Output != l.reporter.LastOutput()
	return isRecorded && (!report.Evaluating || hasNews)
}

// announceResult tells recovery, the publisher and the operator whether there is a usable output. blocked may be nil
// only if the term has recorded an output.
func (l *loop) announceResult(ctx context.Context, blocked *build.Failure) {
	if blocked == nil || blocked.Reason != string(fleetstatus.ReasonInputsLoading) {
		l.decided.Raise()
	}

	l.recovery.SetBlocked(blocked != nil)
	if blocked != nil && !l.revisions.policy().Mode.PublishesWhileBlocked() {
		l.publisher.Block()
	} else {
		l.publisher.Unblock()
	}

	state := l.state
	if l.intent.current == nil {
		l.recovery.Activate(blocked.Reason, blocked.Message)
		state.Output = nil
	}

	l.reporter.Report(ctx, state)
	l.usage.Set(state.Output, l.revisions.template.Generation)
}

// updateState brings l.state up to date. isRecorded means that report.Output is the confirmed intent.
func (l *loop) updateState(report queue.QueueReport, isRecorded bool) {
	s := &l.state
	s.QueueReport = report
	s.Template = l.revisions.template
	s.Generation = s.Template.Generation
	s.Library = l.revisions.libraryStatus
	s.Recorded = l.intent.last.id
	s.WatchError = strings.Join(l.revisions.inputs.watches.Problems(), "; ")
	s.StaleReferences = l.revisions.inputs.watches.StaleReferences()
	s.FetchError = strings.Join(l.revisions.inputs.documents.Problems(), "; ")
	if isRecorded {
		s.Deployed = report.Output
		s.HeldChanges = l.heldChanges(report)
	}

	// TemplateSequence identifies the first intent from the newest template. It is 0 until that intent is recorded.
	if !report.NewestAccepted || s.TemplateHash != l.revisions.newest.hash {
		s.TemplateHash = l.revisions.newest.hash
		s.TemplateSequence = 0
	}
	if report.NewestAccepted && isRecorded && s.TemplateSequence == 0 {
		s.TemplateSequence = l.intent.current.Sequence
	}
}

// heldChanges lists the inputs whose newest revision the intended output does not use.
func (l *loop) heldChanges(report queue.QueueReport) (list []fleetstatus.HeldChange) {
	if report.TemplateHeld {
		list = append(list, fleetstatus.HeldChange{Input: queue.TemplateName, Reason: report.TemplateFailure.Reason, EarlierRevision: true})
	}
	if spec := l.revisions.baseSpec(); spec != nil {
		documents, _ := l.revisions.inputs.documents.Documents(spec.HTTPResources) // an error is reported as Blocked
		for _, d := range documents {
			if d.Restored {
				key := queue.Key{Resource: render.DocumentResource, Name: d.Name}
				list = append(list, fleetstatus.HeldChange{
					Input:           key.String(),
					Reason:          string(render.ReasonInputUnavailable),
					EarlierRevision: true,
				})
			}
		}
	}

	for _, h := range report.Held {
		list = append(list, fleetstatus.HeldChange{Input: h.Key.String(), Reason: h.Reason, EarlierRevision: h.Old != nil})
	}
	return list
}

// errorText returns the text of err, or "" if it is nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

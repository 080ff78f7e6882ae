package controller

import (
	"context"
	"errors"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/canary"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/quarantine"
)

// This file connects the reconciler to the canary machine.

// withholdNewest collects the result of a running canary, and hides the newest revision from the quarantine machine
// while it may not be used. That machine then renders the last known good one.
func (r *reconciler) withholdNewest(ctx context.Context, in *quarantine.Inputs) {
	r.canary.SetRevision(canary.Revision{Hash: r.newest.hash, Strict: in.Strict, Override: in.Override})
	if result, ended := r.fleet.CanaryResult(); ended && r.canary.Phase() == canary.Running {
		r.canary.Observe(result, in.Now)
		r.reporter.reportCanaryResult(ctx, r.canary.Record(), result)
	}
	switch {
	case r.newest == r.lastGood:
	case r.canary.Phase() == canary.Rejected:
		in.Newest = quarantine.Source{Template: r.newest.hash, Failure: &quarantine.Failure{Reason: reasonCanaryFailed, Message: r.describeRejection()}}
	case !r.canary.MayRender(in.Now):
		in.Newest = quarantine.Source{Template: r.newest.hash, Pending: true}
	}
}

func (r *reconciler) describeRejection() string {
	message := r.canary.Record().Describe()
	if detail := r.canary.Detail(); detail != "" {
		message += " (" + detail + ")"
	}
	return message + ". Fix the template or its probes, or deploy it without a canary: " + v1alpha1.ForceGenerationCommand(r.template)
}

// holdForCanary reports whether a valid output of a new revision must pass a canary before it is
// deployed. If so, it starts that canary, or postpones it until a pod is available.
func (r *reconciler) holdForCanary(ctx, renderCtx context.Context, output *validOutput) bool {
	if r.canary.MayDeploy() || output.OutputID() == r.intent.source.output {
		return false
	}
	// The canary must differ from the deployed output only in the template, or a changed object could fail its probes.
	// If the last known good template renders, deploy the current objects with it first.
	blocked := r.machine.Status().Blocked
	if r.lastGood != nil && blocked == nil && (r.intent.current == nil || r.machine.ChangesObjects() && r.canary.MayWaitForObjects()) {
		r.canary.Wait(time.Now())
		return true
	}
	pod, err := r.fleet.ChooseCanaryPod(renderCtx)
	// Skip the canary if no pod serves traffic and the last known good template cannot change that. If `haproxy -c`
	// only timed out, that template may still produce an output, so keep waiting.
	if errors.Is(err, fleet.ErrNothingServed) && (r.lastGood == nil || blocked != nil && blocked.Reason != reasonCheckUnknown) {
		return false
	}
	if err == nil {
		err = r.startCanary(ctx, pod, output.Prepared)
	}
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not start a canary, will retry", "err", err)
		r.canary.Wait(time.Now())
	}
	return true
}

// startCanary records a canary in the intent and then hands it to the fleet.
func (r *reconciler) startCanary(ctx context.Context, pod fleet.Pod, output *fleet.Prepared) error {
	record := fencing.Canary{
		Template: r.newest.hash, Generation: r.template.Generation, PlanID: output.Plan.ID,
		PodName: pod.Name, PodUID: pod.UID, Since: time.Now().UTC().Truncate(time.Second),
	}
	if err := r.intent.syncCanary(ctx, &record); err != nil {
		return err
	}
	r.reservedSequence = output.Sequence + 1
	r.fleet.StartCanary(fleet.Canary{Pod: pod, Output: output, Probes: agentProbes(r.newest.spec.Rollout.Probes)})
	r.canary.Start(record)
	r.reporter.reportCanaryStart(ctx, &record)
	return nil
}

func agentProbes(probes []v1alpha1.RolloutProbe) []api.Probe {
	converted := make([]api.Probe, len(probes))
	for i, p := range probes {
		converted[i] = api.Probe{Name: p.Name, Protocol: api.Protocol(p.Protocol), Port: p.Port, Host: p.Host, Path: p.Path, ExpectedStatus: p.ExpectedStatus}
	}
	return converted
}

// settleCanary drops a canary that is no longer needed, and returns the status to report. The next
// intent write stores the change, so one write both accepts a revision and ends its canary.
func (r *reconciler) settleCanary(in *quarantine.Inputs) quarantine.Status {
	status := r.machine.Status()
	if r.lastGood == nil && in.Newest.Pending && r.canary.IsInProgress() {
		status.Blocked = nil // the failure belongs to an earlier attempt; the newest revision is valid
	}
	accepted := r.newest == r.lastGood
	r.canary.Settle(canary.Status{
		Accepted:  accepted,
		Invalid:   !accepted && (status.TemplateFailure != nil || r.machine.Template() == "" && status.Blocked != nil),
		HasOutput: r.desired != nil,
	})
	return status
}

// releaseCanaryPod stores the canary's state if no intent write has done so, and then lets the
// canary pod follow the fleet again. Call it after the desired output has been deployed.
func (r *reconciler) releaseCanaryPod(ctx context.Context) error {
	if !r.canary.HoldsPod() {
		defer r.fleet.EndCanary()
	}
	return r.intent.syncCanary(ctx, r.canary.Record())
}

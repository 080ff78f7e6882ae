package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/quarantine"
)

// Reasons of the Validated condition, in addition to those of package render.
const (
	// reasonAccepted means that Validated or InputsAccepted is True. The message of Validated
	// includes HAProxy's warnings.
	reasonAccepted = "Accepted"
	// reasonCheckFailed means that Validated is False, because `haproxy -c` rejected the output or
	// the output has an unsafe directive.
	reasonCheckFailed = "GateRefused"
	// reasonCheckUnknown means that Validated is False, because `haproxy -c` could not be run or
	// timed out.
	reasonCheckUnknown = "GateUnknown"
	// reasonWouldRemoveRoutes means that Validated is False, because the last known good inputs are
	// unknown, and leaving out the invalid objects would remove routes that are being served.
	reasonWouldRemoveRoutes = "WouldRemoveRoutes"
)

// validOutput is an output that HAProxy accepts.
type validOutput struct {
	*fleet.Prepared
	// ingresses is what the output means for the owners of Ingresses.
	ingresses ingress.Report
	// nearlyFull means that the output leaves little room for new routes.
	nearlyFull bool
	// warnings are those of the most recent `haproxy -c` run that the output relies on.
	warnings []string
}

// renderAndValidate makes one attempt. The output is nil if the result is a failure.
func (r *reconciler) renderAndValidate(ctx, renderCtx context.Context, rev *revision, attempt quarantine.Attempt) (*validOutput, quarantine.Result) {
	output, failure := r.renderWithinCapacity(renderCtx, rev, attempt)
	// Changes of servers and map rows cannot make a valid configuration invalid.
	if failure == nil && !output.inheritValidation(rev.validated, r.validated, r.desired) {
		failure = r.check(ctx, renderCtx, rev, attempt, output)
	}
	if failure != nil {
		return nil, quarantine.Result{Failure: failure}
	}
	r.validated, rev.validated = output, output

	if attempt.MustKeepRoutes {
		if failure := r.checkRoutesKept(renderCtx, output); failure != nil {
			return nil, quarantine.Result{Failure: failure}
		}
	}
	result := quarantine.Result{Unusable: map[quarantine.Key]*quarantine.Failure{}, NearlyFull: output.nearlyFull}
	for secret, message := range output.ingresses.InvalidSecrets {
		for _, key := range keysOf([]render.ObjectRef{secret}, attempt.Objects) {
			result.Unusable[key] = &quarantine.Failure{Reason: string(ingress.ReasonCertificateInvalid), Message: message}
		}
	}
	return output, result
}

// inheritValidation reports whether the result of one of the validated outputs also applies to o.
// If so, o takes its warnings.
func (o *validOutput) inheritValidation(validated ...*validOutput) bool {
	for _, base := range slices.Compact(validated) {
		if base != nil && plan.InheritsValidation(base.Plan, base.Configuration, o.Plan, o.Configuration) {
			o.warnings = base.warnings
			return true
		}
	}
	return false
}

// logUnredacted logs an error that can quote a Secret. The built-in view role can read logs, so it
// uses the verbosity at which client-go logs Secrets too. --vmodule=validate=8 enables only this.
func logUnredacted(ctx context.Context, message string) {
	klog.FromContext(ctx).V(8).Info("Rejected an output", "unredacted", message)
}

// prepare gives an output its sequence, and checks that agents can take an output of this size.
func (r *reconciler) prepare(rendered *render.Output, renderer *render.Renderer) (*fleet.Prepared, error) {
	sequence, previous := r.reservedSequence+1, r.intent.current
	if previous != nil {
		sequence = max(sequence, previous.Sequence+1)
	}
	return fleet.Prepare(rendered.Output, sequence, previous, renderer.Redactor(rendered.Output))
}

// check runs `haproxy -c` and sets the output's warnings. It returns nil if HAProxy accepts
// the output. Endpoint changes are deployed while it waits.
func (r *reconciler) check(ctx, renderCtx context.Context, rev *revision, attempt quarantine.Attempt, output *validOutput) *quarantine.Failure {
	priority := haproxycheck.NewOutput
	if attempt.Searching {
		priority = haproxycheck.Isolation
	}
	var verdict haproxycheck.Verdict
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		verdict, err = r.checker.Check(renderCtx, output.Output, priority)
	}()
	r.deployEndpointsUntil(ctx, renderCtx, done)

	redact := rev.renderer.Redactor(output.Output)
	switch {
	case err != nil:
		return &quarantine.Failure{Reason: reasonCheckUnknown, Message: err.Error(), Transient: true}
	case verdict.Outcome == haproxycheck.Valid:
		for _, warning := range verdict.Warnings {
			output.warnings = append(output.warnings, redact(warning))
		}
		r.intent.checked, rev.checked = true, true
		return nil
	case verdict.Outcome != haproxycheck.Refused:
		return &quarantine.Failure{Reason: reasonCheckUnknown, Message: "haproxy -c did not finish: " + verdict.Message, Transient: true}
	}

	logUnredacted(ctx, verdict.Message)
	summary := fmt.Sprintf("HAProxy %s rejects the configuration", verdict.Version)
	if verdict.Unsafe {
		summary = "the configuration is not safe to validate"
	}
	options := render.Options{MaxServers: r.capacity.budget.MaxServers}
	suspects := rev.renderer.Suspects(attempt.Objects, output.Output, verdict.File, verdict.Line, options)
	failure := &quarantine.Failure{
		Reason:   reasonCheckFailed,
		Message:  summary + ": " + redact(verdict.Message),
		Suspects: keysOf(suspects, attempt.Objects),
	}
	// Locating the template line needs another render, so skip it while searching for an invalid
	// input.
	if verdict.File == plan.ConfigPath && !attempt.Searching {
		if location, ok := rev.renderer.Locate(renderCtx, attempt.Objects, output.Configuration, verdict.Line, options); ok {
			failure.Message += fmt.Sprintf(" (from %s)", location)
		}
	}
	if len(suspects) == 1 && rev != r.lastGood {
		failure.Message += fmt.Sprintf(" (see %s)", suspects[0])
	}
	return failure
}

// checkRoutesKept returns a failure if deploying the output would remove a served route.
func (r *reconciler) checkRoutesKept(ctx context.Context, output *validOutput) *quarantine.Failure {
	served, err := r.fleet.Served(ctx, r.intent.canary)
	loss := routing.Lost(served.Table, routing.Of(output.Output, served.Table))
	switch {
	case err != nil:
		return &quarantine.Failure{Reason: reasonWouldRemoveRoutes, Message: "cannot tell which routes are being served: " + err.Error(), Transient: true}
	case loss.IsEmpty():
		return nil
	}
	return &quarantine.Failure{
		Reason:  reasonWouldRemoveRoutes,
		Message: "the last known good inputs are not available, and leaving out the invalid objects would remove " + loss.String(),
	}
}

// renderFailure converts an error of loading or rendering objects.
func renderFailure(err error, objects render.Snapshot) *quarantine.Failure {
	failure := &quarantine.Failure{Reason: string(render.ReasonRenderFailed), Message: err.Error(), Transient: true}
	if e, ok := errors.AsType[*render.Error](err); ok {
		failure.Reason, failure.Suspects = string(e.Reason), keysOf(e.Objects, objects)
		failure.Transient = e.Reason == render.ReasonInputUnavailable
	}
	return failure
}

// keysOf returns the keys of the referenced objects. An object has one key for each name
// under which the template watches it.
func keysOf(refs []render.ObjectRef, objects render.Snapshot) (keys []quarantine.Key) {
	for resource, kind := range objects {
		if len(kind.Objects) == 0 {
			continue
		}
		for _, ref := range refs {
			if ref.Kind == kind.Objects[0].GetKind() {
				keys = append(keys, quarantine.Key{Resource: resource, Namespace: ref.Namespace, Name: ref.Name})
			}
		}
	}
	slices.SortFunc(keys, quarantine.Key.Compare)
	return keys
}

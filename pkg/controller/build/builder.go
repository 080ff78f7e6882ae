package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Builder builds outputs. Its methods use the given renderer, so calls with the same renderer must
// not be concurrent.
type Builder struct {
	// Limit is the size limit of a stored object.
	Limit int
	// MayBeLarge means that the pods have the memory for a large fleet. Otherwise the fleet admits only as much as a
	// standard one, whatever its template asks for. It never loses what it already serves.
	MayBeLarge bool
	// StoredSize returns the size of the largest object of an output's checkpoint in bytes, or an error if the output
	// cannot be stored. A result below exactAbove may be an upper bound.
	StoredSize func(output *checkpoint.Output, exactAbove int) (int, error)
}

// Render renders an attempt if its changes fit the fleet's capacity. If the output differs from a validated one only
// in ways that cannot make it invalid, it inherits that output's Check, and needs no `haproxy -c`.
func (b Builder) Render(ctx context.Context, renderer *render.Renderer, attempt Attempt) Result {
	result := b.renderWithinCapacity(ctx, renderer, attempt)
	output := result.Output
	if output == nil {
		return result
	}

	for _, base := range slices.Compact(slices.Clone(attempt.Validated)) {
		if base == nil {
			continue
		}
		if inherit.Validation(base.Prepared.Plan, base.Prepared.Configuration, output.Prepared.Plan, output.Prepared.Configuration) {
			output.Check = base.Check
			break
		}
	}
	return result
}

// Table returns the routing table of an attempt, whether or not its output fits or is valid. It
// returns nil if the attempt cannot be rendered.
func (b Builder) Table(ctx context.Context, renderer *render.Renderer, attempt Attempt) *contents.Table {
	rendered, err := renderer.Render(ctx, attempt.Objects, attempt.options())
	if err != nil {
		return nil
	}
	return contents.Of(rendered.Output, attempt.servedTable())
}

// Judge turns the verdict of `haproxy -c` into a checked output or a failure. If HAProxy has rejected certificates, CAs or
// revocation lists that the template can do without, the result is that of another Render, and may need another check.
func (b Builder) Judge(
	ctx context.Context, renderer *render.Renderer, attempt Attempt, output *BuiltOutput, verdict check.Validation,
) Result {
	switch verdict.Outcome {
	case check.Valid:
		redact := renderer.Redactor(output.Prepared.Output)
		checked := *output
		checked.Check = &Check{Version: verdict.Version}
		for _, warning := range verdict.Warnings {
			checked.Check.Warnings = append(checked.Check.Warnings, redact(warning))
		}
		return Result{Output: &checked}
	case check.Refused:
		return b.judgeRefusal(ctx, renderer, attempt, output, verdict)
	default:
		return Result{
			Failure: &Failure{Undecided: true, Reason: ReasonCheckUnfinished, Message: "haproxy -c did not finish: " + verdict.Message},
		}
	}
}

func (b Builder) judgeRefusal(
	ctx context.Context, renderer *render.Renderer, attempt Attempt, output *BuiltOutput, verdict check.Validation,
) Result {
	redact := renderer.Redactor(output.Prepared.Output) // before another render
	logUnredacted(ctx, verdict.Message)

	// If HAProxy has rejected files that were not known to be invalid, render again without them.
	if renderer.Reject(verdict.Rejected) {
		if again := b.Render(ctx, renderer, attempt); again.Output == nil || again.Output.ID != output.ID {
			return again
		}
	}

	summary := fmt.Sprintf("HAProxy %s rejects the configuration", verdict.Version)
	if verdict.Unsafe {
		summary = "the configuration is not safe to validate"
	}

	options := attempt.options()
	suspects := renderer.Suspects(attempt.Objects, output.Prepared.Output, verdict.File, verdict.Line, options)
	failure := &Failure{
		Reason:   ReasonCheckFailed,
		Message:  summary + ": " + redact(verdict.Message),
		Suspects: KeysOf(suspects, attempt.Objects),
	}

	// Locating the template's line takes another render. Skip it while Searching, because the batch will be split and
	// this error is not reported.
	if verdict.File == plan.ConfigPath && !attempt.Searching {
		if location, ok := renderer.Locate(ctx, attempt.Objects, output.Prepared.Configuration, verdict.Line, options); ok {
			failure.Message += fmt.Sprintf(" (from %s)", location)
		}
	}
	if len(suspects) == 1 && !attempt.Searching {
		failure.Message += fmt.Sprintf(" (see %s)", suspects[0])
	}
	return Result{Failure: failure}
}

func (a Attempt) options() render.Options {
	options := render.Options{Reserved: a.Reserved}
	if a.Served != nil {
		options.Certificates = a.Served.Certificates
		options.Owners = a.Served.Owners
	}
	return options
}

// servedTable returns nil if the served table is not known.
func (a Attempt) servedTable() *contents.Table {
	if a.Served == nil {
		return nil
	}
	return a.Served.Table
}

// IsEndpointChange reports whether a change affects an object that lists the endpoints of a Service.
// Such objects change constantly, and are inputs only for templates that list servers, or in strict mode.
func IsEndpointChange(c render.ObjectChange) bool {
	kind := cmp.Or(c.New, c.Old).GetKind()
	return kind == "EndpointSlice" || kind == "Endpoints"
}

// logUnredacted logs an error that can quote a Secret. The built-in view role can read logs, so it
// uses the verbosity at which client-go logs Secrets too. --vmodule=builder=8 enables only this.
func logUnredacted(ctx context.Context, message string) {
	klog.FromContext(ctx).V(8).Info("Rejected a configuration", "unredacted", message)
}

// FailureOf converts an error of loading or rendering objects.
func FailureOf(err error, objects render.Snapshot) *Failure {
	e, ok := errors.AsType[*render.Error](err)
	if !ok {
		return &Failure{Undecided: true, Reason: string(render.ReasonRenderFailed), Message: err.Error()}
	}
	return &Failure{
		Undecided: e.Reason == render.ReasonInputUnavailable,
		Reason:    string(e.Reason),
		Message:   err.Error(),
		Suspects:  KeysOf(e.Objects, objects),
	}
}

// KeysOf returns the sorted keys of the referenced objects. An object has one key for each name under
// which the template watches it.
func KeysOf(refs []render.ObjectRef, objects render.Snapshot) (keys []render.ObjectKey) {
	for resource, kind := range objects {
		if len(kind.Objects) == 0 {
			continue
		}

		for _, ref := range refs {
			if ref.Kind == kind.Objects[0].GetKind() {
				keys = append(keys, render.ObjectKey{Resource: resource, Namespace: ref.Namespace, Name: ref.Name})
			}
		}
	}

	slices.SortFunc(keys, render.ObjectKey.Compare)
	return keys
}

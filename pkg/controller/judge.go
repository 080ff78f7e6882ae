package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/controller/httpsource"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
	"github.com/holdfast-project/holdfast/pkg/controller/render"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// Reasons of the Validated condition beside those of package render.
const (
	reasonAccepted    = "Accepted"
	reasonGateRefused = "GateRefused"
	reasonGateUnknown = "GateUnknown"
	reasonMostRefused = "MostInputsRefused"
)

// refusal is why inputs have no valid output.
type refusal struct {
	reason, message string
	// passing says that it may end without any input changing, and ofTemplate that
	// no input can be the cause.
	passing, ofTemplate bool
	// named are the changed inputs that a search suspects first.
	named []render.ObjectKey
}

// verdict is what is known of an attempt.
type verdict struct {
	refusal *refusal
	// inherited says that the output was accepted without a check of its own.
	inherited bool
	// owners is what the output says of Ingresses.
	owners ingress.Report
}

// judge renders an attempt and learns whether HAProxy accepts the output.
func (l *loop) judge(ctx context.Context, try attempt) (*fleet.Prepared, verdict) {
	output, owners, err := l.render(ctx, try.inputs)
	if err != nil {
		return nil, verdict{refusal: refusalOf(err, try)}
	}
	if l.inherits(output) {
		l.accepted = output.Output
		return output, verdict{inherited: true, owners: owners}
	}
	priority := gate.NewOutput
	if l.inputs.isSearching() {
		priority = gate.Isolation
	}
	found, err := l.gate.Check(ctx, output.Output, priority)
	message := try.inputs.Redact(found.Message)
	switch {
	case err != nil:
		return nil, verdict{refusal: &refusal{reason: reasonGateUnknown, message: err.Error(), passing: true}}
	case found.Outcome == gate.Valid:
		l.accepted, l.warnings, l.checked = output.Output, nil, true
		for _, warning := range found.Warnings {
			l.warnings = append(l.warnings, try.inputs.Redact(warning))
		}
		return output, verdict{owners: owners}
	case found.Outcome != gate.Refused:
		return nil, verdict{refusal: &refusal{reason: reasonGateUnknown, message: "HAProxy gave no verdict: " + message, passing: true}}
	}
	r := &refusal{reason: reasonGateRefused, message: fmt.Sprintf("HAProxy %s refuses the configuration: %s", found.Version, message)}
	r.named = changed(l.renderer.Suspects(try.inputs, output.Output, found.File, found.Line), try)
	if found.File == plan.ConfigPath && len(try.added) < 2 {
		if place, ok := l.renderer.Locate(ctx, try.inputs, output.Configuration, found.Line); ok {
			r.message += fmt.Sprintf(" (from %s)", place)
		}
	}
	return nil, verdict{refusal: r}
}

// inherits reports that HAProxy accepts an output because it accepted the last one.
func (l *loop) inherits(output *fleet.Prepared) bool {
	return l.accepted != nil && plan.Inherits(l.accepted.Plan, l.accepted.Configuration, output.Plan, output.Configuration)
}

// entry is an output for the intent and its history.
func (l *loop) entry(output *fleet.Prepared) fencing.Output {
	o := fencing.Output{
		PlanID: output.Plan.ID, Checksum: output.Checksum(), Backends: int32(len(output.Plan.Backends)),
		Inherits: !l.checked, Time: time.Now(), Outcomes: l.outcomes(),
	}
	for _, m := range output.Plan.Maps {
		for _, row := range m.Entries {
			if _, leads := output.Plan.Backends[row.Value]; leads {
				o.Routes++
			}
		}
	}
	return o
}

// render makes an output that agents and store would take.
func (l *loop) render(ctx context.Context, inputs render.Snapshot) (*fleet.Prepared, ingress.Report, error) {
	output, err := l.renderer.Render(ctx, inputs)
	if err != nil {
		return nil, ingress.Report{}, err
	}
	sequence := uint64(1)
	if l.current != nil {
		sequence = l.current.Sequence + 1
	}
	prepared, err := fleet.Prepare(output.Output, sequence, l.current, inputs.Redact)
	if err == nil {
		err = l.checkSize(output.Output)
	}
	if err != nil {
		return nil, ingress.Report{}, &render.Error{Reason: render.ReasonTooLarge, Err: err}
	}
	return prepared, output.Report, nil
}

// snapshot compiles the template and reads everything that it is rendered from.
func (l *loop) snapshot(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) (render.Snapshot, error) {
	if l.compiledFrom == nil || l.compiledFrom != template && !reflect.DeepEqual(l.compiledFrom.Spec, template.Spec) {
		renderer, err := render.Compile(template)
		if err != nil {
			return nil, err
		}
		l.renderer = renderer
		l.inputs.retemplate()
	}
	l.compiledFrom = template // each write of its status makes another one
	if err := httpsource.Validate(template.Spec.HTTPResources); err != nil {
		return nil, &render.Error{Reason: render.ReasonTemplateInvalid, Err: err}
	}
	objects, err := l.objects.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	documents, err := l.documents.Documents()
	if errors.Is(err, httpsource.ErrTooLarge) {
		return nil, &render.Error{Reason: render.ReasonTooLarge, Err: err}
	}
	if err != nil {
		return nil, &render.Error{Reason: render.ReasonInputUnavailable, Err: err}
	}
	return withDocuments(objects, documents), nil
}

// refusalOf is why an attempt could not be rendered, in the words of a condition.
func refusalOf(err error, try attempt) *refusal {
	r := &refusal{reason: string(render.ReasonRenderFailed), message: err.Error(), passing: true}
	if e, ok := errors.AsType[*render.Error](err); ok {
		r.reason, r.named = string(e.Reason), changed(e.Objects, try)
		r.ofTemplate = e.Reason == render.ReasonTemplateInvalid
		r.passing = e.Reason == render.ReasonInputUnavailable
	}
	return r
}

// changed are those of some objects and documents that an attempt changes.
func changed(refs []render.ObjectRef, try attempt) (named []render.ObjectKey) {
	for _, key := range try.added {
		ref := render.ObjectRef{Kind: try.changes[key].New.GetKind(), Namespace: key.Namespace, Name: key.Name}
		if slices.Contains(refs, ref) {
			named = append(named, key)
		}
	}
	return named
}

package build

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/ingress"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/capacity"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
)

// This file applies the rules of package capacity to an attempt.

// measured is the result of one render. output is nil if the render could not be measured. The output
// cannot be deployed if failure is set.
type measured struct {
	output  *Output
	failure *Failure
	// used is the size that the high-water marks apply to.
	used int
}

// renderWithinCapacity returns an output that can be stored, or a failure.
func (b Builder) renderWithinCapacity(ctx context.Context, renderer *render.Renderer, attempt Attempt) Result {
	if failure := combineRefusals(b.tooLargeAlone(attempt)); failure != nil {
		return Result{Failure: failure}
	}

	// Only new routes need the exact size of an output that fits.
	exactAbove := b.Limit.Bytes()
	if attempt.Searching || attempt.triesIngress() {
		exactAbove = b.Limit.LowestMark()
	}
	result := b.renderAndMeasure(ctx, renderer, attempt, exactAbove)
	if result.output == nil && result.failure.Reason != string(render.ReasonTooLarge) {
		return Result{Failure: result.failure}
	}
	if attempt.Served == nil && (result.failure != nil || len(b.withoutRoom(attempt, result)) > 0) {
		return Result{NeedsServed: true} // to tell growth from routes that are being served
	}

	// Refuse new routes above a mark or a namespace's limit.
	if failure := b.admitRoutes(attempt, result); failure != nil {
		return Result{Failure: failure}
	}
	if result.failure != nil {
		return Result{Failure: result.failure}
	}
	result.output.NearlyFull = b.Limit.IsNearlyFull(result.used)
	return Result{Output: result.output}
}

// renderAndMeasure renders an attempt. A size below exactAbove may be an upper bound.
func (b Builder) renderAndMeasure(ctx context.Context, renderer *render.Renderer, attempt Attempt, exactAbove int) measured {
	rendered, err := renderer.Render(ctx, attempt.Objects, attempt.options())
	if err != nil {
		if e, ok := errors.AsType[*render.Error](err); ok {
			logUnredacted(ctx, e.Unredacted())
		}
		return measured{failure: FailureOf(err, attempt.Objects)}
	}
	var previous *fleet.Prepared
	if attempt.Intended != nil {
		previous = attempt.Intended.Prepared
	}
	output := &Output{Table: routing.Of(rendered.Output, attempt.servedTable()), Ingresses: rendered.Report, Services: rendered.Services, Reserved: attempt.Reserved}
	output.Prepared, err = fleet.Prepare(rendered.Output, 0, previous, renderer.Redactor(rendered.Output))
	var stored int
	if err == nil {
		output.ID = output.Prepared.OutputID()
		stored, err = b.StoredSize(rendered.Output, exactAbove)
	}
	limit := b.Limit.Bytes()
	if stored > limit {
		err = &publish.SizeError{File: rendered.ConfigurationPath, Subject: publish.SubjectCheckpoint, Bytes: stored, Limit: limit}
	} else if e, ok := errors.AsType[*publish.SizeError](err); ok && e.Subject == publish.SubjectCheckpoint {
		stored = e.Bytes
	}
	bytes := b.outputBytes(stored, rendered.Output)
	result := measured{output: output, used: b.usedBytes(bytes, rendered.Plan)}
	if err == nil {
		return result
	}
	result.failure = &Failure{Reason: string(render.ReasonTooLarge), Message: err.Error()}
	if bytes <= limit {
		return measured{failure: result.failure} // it exceeds a limit that the size does not reflect
	}
	return result
}

// Usage returns the exact size of an output in bytes, as the high-water marks count it.
func (b Builder) Usage(output *Output) (int, error) {
	stored, err := b.StoredSize(output.Prepared.Output, 0)
	if err != nil {
		return 0, err
	}
	return b.usedBytes(b.outputBytes(stored, output.Prepared.Output), output.Prepared.Plan), nil
}

// outputBytes returns the size of an output whose checkpoint takes stored bytes. A plan that compresses
// well reaches its own limit first, so it counts in proportion to that limit.
func (b Builder) outputBytes(stored int, o *checkpoint.Output) int {
	encoded, _ := o.EncodedPlan() // fleet.Prepare reports the error
	return max(stored, b.Limit.Scale(len(encoded), api.MaxPlanBytes))
}

// usedBytes returns the size that the marks apply to, given the result of outputBytes. It also covers
// the limits on the number and total size of files.
func (b Builder) usedBytes(bytes int, p *plan.Plan) int {
	total := 0
	for _, file := range p.Files {
		total += int(file.Size)
	}
	return max(bytes, b.Limit.Scale(len(p.Files), api.MaxFiles), b.Limit.Scale(total, api.MaxApplyBytes))
}

func isIngressChange(c render.Change) bool { return c.New != nil && c.New.GetKind() == "Ingress" }

func (a Attempt) triesIngress() bool { return slices.ContainsFunc(a.Changes, isIngressChange) }

// admitRoutes returns a failure if the attempt tries Ingresses or Secrets for which there is no room.
// It never refuses objects that do not grow, so the accepted inputs always pass.
func (b Builder) admitRoutes(attempt Attempt, result measured) *Failure {
	return combineRefusals(b.withoutRoom(attempt, result))
}

// tooLargeAlone returns a failure for each changed Ingress that exceeds the limit of its namespace by itself.
func (b Builder) tooLargeAlone(attempt Attempt) map[render.ObjectKey]*Failure {
	if attempt.Intended == nil || attempt.NewTemplate {
		return nil // only a render shows which limits apply
	}
	noRoom := map[render.ObjectKey]*Failure{}
	for _, change := range attempt.Changes {
		if edit, ok := editOf(change); ok {
			if message := b.Limit.RefusalAlone(edit, attempt.Intended.Ingresses.Usage.Quota); message != "" {
				noRoom[change.Key] = &Failure{Reason: ReasonCapacityExceeded, Message: message}
			}
		}
	}
	return noRoom
}

// editOf returns false unless the change creates or updates an Ingress.
func editOf(c render.Change) (capacity.Edit, bool) {
	if isIngressChange(c) {
		if revision := typed[networkingv1.Ingress](c.New); revision != nil {
			return capacity.NewEdit(typed[networkingv1.Ingress](c.Old), revision), true
		}
	}
	return capacity.Edit{}, false
}

// combineRefusals returns one failure for all refused objects, or nil if there are none.
func combineRefusals(noRoom map[render.ObjectKey]*Failure) *Failure {
	if len(noRoom) == 0 {
		return nil
	}
	suspects := slices.SortedFunc(maps.Keys(noRoom), render.ObjectKey.Compare)
	failure := *noRoom[suspects[0]]
	failure.Suspects = suspects
	failure.NoRoom = noRoom
	return &failure
}

// withoutRoom returns the value for Failure.NoRoom.
func (b Builder) withoutRoom(attempt Attempt, result measured) map[render.ObjectKey]*Failure {
	if result.output == nil {
		return nil
	}
	noRoom := secretsWithoutRoom(attempt, result.output)
	if !attempt.triesIngress() {
		return noRoom
	}
	report := &result.output.Ingresses
	rendered := make(map[types.NamespacedName]*networkingv1.Ingress, len(report.Served))
	for _, i := range report.Served {
		rendered[types.NamespacedName{Namespace: i.Namespace, Name: i.Name}] = i
	}
	servedKeys := sync.OnceValue(attempt.servedTable().Keys)
	outputKeys := sync.OnceValue(result.output.Table.Keys)
	var keys []render.ObjectKey
	var edits []capacity.Edit
	for _, change := range attempt.Changes {
		after := rendered[types.NamespacedName{Namespace: change.Key.Namespace, Name: change.Key.Name}]
		if after == nil || !isIngressChange(change) {
			continue
		}
		// The previous leader may have served a revision that this one does not know. Refusing the
		// Ingress would remove its routes.
		if change.Old == nil && attempt.Intended == nil && capacity.MayBeServed(after, servedKeys(), outputKeys()) {
			continue
		}
		keys = append(keys, change.Key)
		edits = append(edits, capacity.NewEdit(typed[networkingv1.Ingress](change.Old), after))
	}
	for at, message := range b.Limit.Refusals(edits, &report.Usage, result.used) {
		if message != "" {
			noRoom[keys[at]] = &Failure{Reason: ReasonCapacityExceeded, Message: message}
		}
	}
	return noRoom
}

// secretsWithoutRoom returns a failure for each Secret that grows beyond the limit of its namespace.
func secretsWithoutRoom(attempt Attempt, output *Output) map[render.ObjectKey]*Failure {
	noRoom := map[render.ObjectKey]*Failure{}
	report := &output.Ingresses
	for _, change := range attempt.Changes {
		name := ingress.Object{Kind: "Secret", Namespace: change.Key.Namespace, Name: change.Key.Name}
		if report.Usage.SecretRoutes[name] == 0 || change.New == nil || change.New.GetKind() != name.Kind {
			continue
		}
		if change.Old == nil && attempt.Intended == nil {
			continue // the previous leader may have served it
		}
		accepted := 0
		// Content that some hosts keep is not replaced.
		if old := typed[corev1.Secret](change.Old); old != nil && report.KeptCertificates[name] == "" {
			accepted = ingress.CountSecretRoutes(old.Data)
		}
		if message := capacity.SecretRefusal(name, accepted, &report.Usage); message != "" {
			noRoom[change.Key] = &Failure{Reason: ReasonCapacityExceeded, Message: message}
		}
	}
	return noRoom
}

// typed converts an object. It returns nil if the object is nil or malformed.
func typed[T any](o *unstructured.Unstructured) *T {
	var out T
	if o == nil || runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &out) != nil {
		return nil
	}
	return &out
}

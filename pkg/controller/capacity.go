package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/capacity"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/quarantine"
)

// usageInterval is the minimum time between two reports of the usage. Each needs the exact size of
// an output, and may write the template's status.
const usageInterval = 15 * time.Second

// capacityState is what a reconciler remembers about the fleet's capacity.
type capacityState struct {
	limit  capacity.Limit
	budget capacity.ServerBudget
	// inheritedRoutes are the map keys that the fleet served when the term began, and inheritedErr is
	// why they are unknown. They are read only if a limit is reached before the first deployment.
	readInherited   sync.Once
	inheritedRoutes sets.Set[string]
	inheritedErr    error
	// reported is the output whose usage was reported at reportedAt.
	reported   *validOutput
	reportedAt time.Time
}

// sizedOutput is the result of one render. output and plan are nil if the render could not be
// measured. The output cannot be deployed if failure is set.
type sizedOutput struct {
	output  *validOutput
	plan    *plan.Plan
	failure *quarantine.Failure
	size    capacity.Size
}

// renderWithinCapacity renders an attempt and returns an output that can be stored, or a failure. It
// renders more than once only if it has to find a new server budget.
func (r *reconciler) renderWithinCapacity(ctx context.Context, rev *revision, attempt quarantine.Attempt) (*validOutput, *quarantine.Failure) {
	c := &r.capacity
	// An endpoint change needs the exact size only if it might not fit.
	exactAbove := c.limit.Bytes()
	if c.budget.MaxServers > 0 {
		exactAbove = 0
	} else if attempt.Searching || slices.ContainsFunc(attempt.Changes, isIngressChange) {
		exactAbove = c.limit.LowestMark()
	}
	result := r.renderAndMeasure(ctx, rev, attempt, c.budget.MaxServers, exactAbove)
	unmeasured := result.output == nil
	if unmeasured && result.failure.Reason != string(render.ReasonTooLarge) {
		return nil, result.failure
	}

	// 1. Refuse new routes above a mark or a namespace's limit.
	if failure := r.admitRoutes(ctx, attempt, result); failure != nil {
		return nil, failure
	}

	// 2. Omit servers if the admitted routes no longer fit, and restore them when there is room.
	if (unmeasured || c.budget.IsOutdated(c.limit, result.size)) && (result.failure == nil || r.mayOmitServers(rev, attempt)) {
		results := map[capacity.Size]sizedOutput{result.size: result}
		result = results[c.limit.FitServers(result.size, func(maxServers int) capacity.Size {
			next := r.renderAndMeasure(ctx, rev, attempt, maxServers, 0)
			results[next.size] = next
			return next.size
		})]
		if unmeasured && result.failure == nil {
			result.failure = r.admitRoutes(ctx, attempt, result) // step 1 had no output
		}
		if result.failure == nil {
			c.budget = capacity.BudgetFor(result.size)
			klog.FromContext(ctx).Info("Changed the server budget to fit the size limit", "servers", result.size.Servers, "omitted", result.output.ingresses.Usage.OmittedServers)
		}
	}
	if result.failure != nil {
		return nil, result.failure
	}
	if !result.size.AtMaxServers {
		c.budget = capacity.ServerBudget{}
	}
	result.output.nearlyFull = c.limit.IsNearlyFull(c.usedBytes(result.size.Bytes, result.plan))
	return result.output, nil
}

// renderAndMeasure renders an attempt with at most maxServers servers, or with all if it is 0.
func (r *reconciler) renderAndMeasure(ctx context.Context, rev *revision, attempt quarantine.Attempt, maxServers, exactAbove int) sizedOutput {
	rendered, err := rev.renderer.Render(ctx, attempt.Objects, render.Options{MaxServers: maxServers})
	if err != nil {
		if e, ok := errors.AsType[*render.Error](err); ok {
			logUnredacted(ctx, e.Unredacted())
		}
		return sizedOutput{failure: renderFailure(err, attempt.Objects)}
	}
	result := sizedOutput{
		output: &validOutput{ingresses: rendered.Report},
		plan:   rendered.Plan,
		size:   capacity.Size{Servers: rendered.Usage.Servers, AtMaxServers: rendered.Usage.AtMaxServers},
	}
	var stored int
	if result.output.Prepared, err = r.prepare(rendered, rev.renderer); err == nil {
		stored, err = r.publisher.CheckSize(rendered.Output, exactAbove)
	}
	limit := r.capacity.limit.Bytes()
	if stored > limit {
		err = &publish.SizeError{File: rendered.ConfigurationPath, Subject: publish.SubjectCheckpoint, Bytes: stored, Limit: limit}
	} else if e, ok := errors.AsType[*publish.SizeError](err); ok && e.Subject == publish.SubjectCheckpoint {
		stored = e.Bytes
	}
	result.size.Bytes = r.capacity.outputBytes(stored, rendered.Output)
	if err == nil {
		return result
	}
	result.failure = &quarantine.Failure{Reason: string(render.ReasonTooLarge), Message: err.Error()}
	if result.size.Bytes <= limit {
		return sizedOutput{failure: result.failure} // it exceeds a limit that the size does not reflect
	}
	return result
}

// outputBytes returns the size of an output whose checkpoint takes stored bytes. A plan that compresses
// well reaches its own limit first, so it counts in proportion to that limit.
func (c *capacityState) outputBytes(stored int, o *checkpoint.Output) int {
	encoded, _ := o.EncodedPlan() // fleet.Prepare reports the error
	return max(stored, c.limit.Scale(len(encoded), api.MaxPlanBytes))
}

// usedBytes returns the size that the marks apply to, given the result of outputBytes. It also covers
// the limit on files. The server budget ignores that limit, because omitting servers frees no file.
func (c *capacityState) usedBytes(bytes int, p *plan.Plan) int {
	return max(bytes, c.limit.Scale(len(p.Files), api.MaxFiles))
}

func isIngressChange(c render.Change) bool { return c.New != nil && c.New.GetKind() == "Ingress" }

// admitRoutes returns a failure if the attempt tries Ingresses for whose new routes there is no room.
// It never refuses other objects or Ingresses that do not grow, so the accepted inputs always pass.
func (r *reconciler) admitRoutes(ctx context.Context, attempt quarantine.Attempt, result sizedOutput) *quarantine.Failure {
	if result.output == nil || !slices.ContainsFunc(attempt.Changes, isIngressChange) {
		return nil
	}
	report := &result.output.ingresses
	served := make(map[types.NamespacedName]*networkingv1.Ingress, len(report.Served))
	for _, i := range report.Served {
		served[types.NamespacedName{Namespace: i.Namespace, Name: i.Name}] = i
	}
	outputRoutes := sync.OnceValue(func() sets.Set[string] { return routing.New(result.plan, nil, nil).Keys() })
	used := r.capacity.usedBytes(result.size.Bytes, result.plan)
	refused := map[quarantine.Key]*quarantine.Failure{}
	for _, change := range attempt.Changes {
		after := served[types.NamespacedName{Namespace: change.Key.Namespace, Name: change.Key.Name}]
		if after == nil || !isIngressChange(change) {
			continue
		}
		before := acceptedIngress(change)
		message := r.capacity.limit.Refusal(before, after, &report.Usage, used)
		if message != "" && (change.Old != nil || !attempt.FirstOfTerm || !r.mayBeServed(ctx, after, outputRoutes)) {
			refused[change.Key] = &quarantine.Failure{Reason: quarantine.ReasonCapacityExceeded, Message: message}
		}
	}
	if len(refused) == 0 {
		return nil
	}
	suspects := slices.SortedFunc(maps.Keys(refused), quarantine.Key.Compare)
	failure := *refused[suspects[0]]
	failure.Suspects, failure.Refused = suspects, refused
	return &failure
}

// acceptedIngress returns the accepted revision of a changed Ingress, or nil if it has none.
func acceptedIngress(change render.Change) *networkingv1.Ingress {
	var accepted networkingv1.Ingress
	if change.Old == nil || runtime.DefaultUnstructuredConverter.FromUnstructured(change.Old.Object, &accepted) != nil {
		return nil
	}
	return &accepted
}

// mayBeServed reports whether the previous leader may have served a revision of an Ingress that this
// leader does not know. Refusing such an Ingress would remove its routes.
func (r *reconciler) mayBeServed(ctx context.Context, i *networkingv1.Ingress, outputRoutes func() sets.Set[string]) bool {
	c := &r.capacity
	c.readInherited.Do(func() {
		served, err := r.fleet.Served(ctx, r.intent.canary)
		c.inheritedRoutes = served.Table.Keys()
		c.inheritedErr = err
		if err != nil {
			klog.FromContext(ctx).Error(c.inheritedErr, "Admitting all Ingresses that fit, because the served routes are unknown")
		}
	})
	if c.inheritedErr != nil {
		return true
	}
	return capacity.MayBeServed(i, c.inheritedRoutes, outputRoutes())
}

// mayOmitServers reports whether an attempt that is too large may displace servers. Only changes that
// keep admitted routes working may. Anything else is quarantined instead.
func (r *reconciler) mayOmitServers(rev *revision, attempt quarantine.Attempt) bool {
	switch {
	case attempt.FirstOfTerm && (rev == r.lastGood || r.lastGood == nil || r.template.Spec.Recovery.Strict):
		return true // the previous leader may have omitted servers
	case rev != r.lastGood:
		// Endpoints that fill the fleet must not veto a new template.
		return r.isForced() || r.desired != nil && r.desired.ingresses.Usage.AtMaxServers
	}
	return !slices.ContainsFunc(attempt.Changes, func(c render.Change) bool {
		if c.New == nil {
			return false
		}
		kind := c.New.GetKind()
		return kind != "EndpointSlice" && kind != "Service" && (c.Old == nil || kind != "Secret")
	})
}

// reportUsage reports the usage of the deployed output, and returns next or the earlier time at which
// a report is due.
func (r *reconciler) reportUsage(ctx context.Context, next requeue) requeue {
	c := &r.capacity
	if r.desired == c.reported {
		return next
	}
	if due := c.reportedAt.Add(usageInterval); due.After(time.Now()) {
		return next.before(due)
	}
	bytes, err := r.publisher.CheckSize(r.desired.Output, 0)
	if err != nil {
		klog.FromContext(ctx).Error(fmt.Errorf("measuring plan %s: %w", r.desired.Plan.ID, err), "Could not report the usage")
		return next
	}
	bytes = c.usedBytes(c.outputBytes(bytes, r.desired.Output), r.desired.Plan)
	c.reported, c.reportedAt = r.desired, time.Now()
	r.reporter.reportUsage(r.template, c.limit, bytes, &r.desired.ingresses.Usage)
	return next
}

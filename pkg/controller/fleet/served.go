package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// AppliedPlan is the plan of the output that a pod has applied.
type AppliedPlan struct {
	// ID is the plan ID in the pod's state. It differs from Plan.ID if the output is packed.
	ID   string
	Plan *plan.Plan
}

// ServedPlan returns the plan of the configured pod with the newest applied token. A pod that runs the output of canary,
// which may be nil, is the last resort. If no pod has a plan, the result is nil. That is an error only if a Ready pod
// could not be read, because that pod may be serving an output.
func (f *Fleet) ServedPlan(ctx context.Context, canary *fencing.CanaryRecord) (_ *AppliedPlan, isCanary bool, _ error) {
	pods := f.readPods(ctx)
	var trusted, canaries []*podReading
	for _, r := range pods {
		if r.state == nil {
			continue
		}

		runsCanary := canary != nil && r.pod.UID == canary.PodUID && r.state.AppliedPlanID == canary.PlanID
		if runsCanary {
			canaries = append(canaries, r)
		} else {
			trusted = append(trusted, r)
		}
	}

	if p := f.newestPlan(ctx, trusted); p != nil {
		return p, false, nil
	}
	if p := f.newestPlan(ctx, canaries); p != nil {
		return p, true, nil
	}

	for _, r := range pods {
		if r.err != nil && !r.pod.Status.NotReady {
			return nil, false, fmt.Errorf("reading the plan of pod %s: %s", r.pod.Name, DescribeError(r.err))
		}
	}
	return nil, false, nil
}

// podReading is the result of asking one pod what it serves.
type podReading struct {
	pod Pod
	// state is nil if the pod did not respond, was never configured or belongs to another template.
	state *api.State
	err   error
}

func (f *Fleet) readPods(ctx context.Context) []*podReading {
	pods, _ := f.deps.Pods()
	readings := make([]*podReading, len(pods))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, pod := range pods {
		group.Go(func() error {
			readings[i] = f.readPod(ctx, pod)
			return nil // the error is stored in the reading
		})
	}

	_ = group.Wait()
	return readings
}

func (f *Fleet) readPod(ctx context.Context, pod Pod) *podReading {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	r := &podReading{pod: pod}
	state, err := f.deps.Agents.State(ctx, f.target(pod), client.StateOptions{WithoutPlan: true})
	if c := ConflictFromError(err); c.Reason == api.ReasonWrongTemplate && c.TemplateUID != "" {
		return r // the pod belongs to a template with another name
	}

	r.err = err
	if err == nil && (state.Phase != api.PhaseBootstrap || state.AppliedPlanID != "") {
		r.state = state
	}
	return r
}

// newestPlan returns the applied plan of the pod with the newest token that still has its plan, or nil. It stores
// errors in the readings.
func (f *Fleet) newestPlan(ctx context.Context, pods []*podReading) *AppliedPlan {
	slices.SortStableFunc(pods, func(a, b *podReading) int {
		x := a.state.AppliedToken
		y := b.state.AppliedToken
		return cmp.Or(cmp.Compare(y.LeaderEpoch, x.LeaderEpoch), cmp.Compare(y.RenderSeq, x.RenderSeq))
	})
	for _, r := range pods {
		if cached := f.cachedPlan(r.state.AppliedPlanProof); cached != nil {
			return &AppliedPlan{ID: r.state.AppliedPlanID, Plan: cached}
		}

		p, err := f.fetchPlan(ctx, f.target(r.pod), r.state)
		if err == nil {
			return &AppliedPlan{ID: r.state.AppliedPlanID, Plan: p}
		}

		r.err = err
	}
	return nil
}

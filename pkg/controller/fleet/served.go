package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/routing"
)

// Served is what a leader can find out about the fleet before it has deployed anything.
type Served struct {
	// Table is nil, which is the empty table, if nothing is served.
	Table *routing.Table
	// Checkpoint is the intent's checkpoint, or else the newest verified checkpoint. It is nil if there is none.
	Checkpoint *checkpoint.Output
}

// Served returns the routing table of the configured pod with the newest applied token, or else that of the newest
// verified checkpoint. A pod that runs the trial of canary, which may be nil, is the last resort. A pod's TLS names are
// known only as far as Served.Checkpoint has the same files.
//
// It returns an error if the API server cannot be read, or if a Ready pod does not report its plan and nothing else is
// known. The caller should retry later. Served changes nothing and does not depend on Run.
func (f *Fleet) Served(ctx context.Context, canary *fencing.Canary) (Served, error) {
	// 1. Read the checkpoints and the pods' states concurrently.
	var stored storedOutputs
	var storedErr error
	var reads sync.WaitGroup
	reads.Go(func() { stored, storedErr = f.readStoredOutputs(ctx) })
	pods := f.readPods(ctx)
	reads.Wait()
	if storedErr != nil {
		return Served{}, fmt.Errorf("reading the checkpoints: %w", storedErr)
	}
	served := Served{Checkpoint: cmp.Or(stored.intended, stored.newest)}

	// 2. Take the first plan that can be read.
	var trusted, trials []*podReading
	for _, r := range pods {
		switch {
		case r.state == nil:
		case canary != nil && r.pod.UID == canary.PodUID && r.state.AppliedPlanID == canary.PlanID:
			trials = append(trials, r)
		default:
			trusted = append(trusted, r)
		}
	}
	p := f.newestPlan(ctx, trusted)
	if p == nil && stored.newest == nil {
		p = f.newestPlan(ctx, trials)
	}
	if err := ctx.Err(); err != nil {
		return Served{}, err
	}
	if p != nil {
		served.Table = routing.New(p, nil, routing.Of(served.Checkpoint, nil))
		return served, nil
	}
	if stored.newest != nil {
		served.Table = routing.Of(stored.newest, nil)
		return served, nil
	}
	for _, r := range pods {
		if r.err != nil && !r.pod.Status.NotReady {
			return Served{}, fmt.Errorf("reading the plan of pod %s: %s", r.pod.Name, describeError(r.err))
		}
	}
	return Served{}, nil
}

// podReading is the result of asking one pod what it serves.
type podReading struct {
	pod    Pod
	target client.Target
	// state is nil if the pod did not respond, was never configured or belongs to another template.
	state *api.State
	err   error
}

func (f *Fleet) readPods(ctx context.Context) []*podReading {
	pods, _ := f.deps.Pods()
	readings := make([]*podReading, len(pods))
	var group errgroup.Group
	group.SetLimit(maxReads)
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
	r := &podReading{pod: pod, target: f.target(pod)}
	options := client.StateOptions{WithoutPlan: true}
	state, err := f.deps.Agents.State(ctx, r.target, options)
	if c := conflictFromError(err); c.Reason == api.ReasonWrongTemplate && c.TemplateUID != "" {
		if c.TemplateName != "" {
			return r // the pod belongs to a template with another name
		}
		// The pod may have been configured before the template was recreated. An agent that has
		// not stored the template's name reports its state only for the old UID.
		r.target.TemplateUID = c.TemplateUID
		state, err = f.deps.Agents.State(ctx, r.target, options)
	}
	r.err = err
	if err == nil && (state.Phase != api.PhaseBootstrap || state.AppliedPlanID != "") {
		r.state = state
	}
	return r
}

// newestPlan returns the applied plan of the pod with the newest token that still has its plan, or nil. It stores
// errors in the readings.
func (f *Fleet) newestPlan(ctx context.Context, pods []*podReading) *plan.Plan {
	slices.SortStableFunc(pods, func(a, b *podReading) int {
		x := a.state.AppliedToken
		y := b.state.AppliedToken
		return cmp.Or(cmp.Compare(y.LeaderEpoch, x.LeaderEpoch), cmp.Compare(y.RenderSeq, x.RenderSeq))
	})
	for _, r := range pods {
		p, err := f.appliedPlan(ctx, r)
		if err == nil {
			return p
		}
		r.err = err
	}
	return nil
}

// appliedPlan returns the plan that a pod has applied. r.state must not be nil.
func (f *Fleet) appliedPlan(ctx context.Context, r *podReading) (*plan.Plan, error) {
	if cached := f.cachedPlan(r.state.AppliedPlanProof); cached != nil {
		return cached, nil
	}
	return f.fetchPlan(ctx, r.target, r.state)
}

// storedOutputs holds the newest checkpoint that passes verification, and the one that the intent can be recovered
// from. Either may be nil.
type storedOutputs struct{ newest, intended *checkpoint.Output }

// readStoredOutputs also considers the checkpoints of a deleted template with the same name, as long as they have
// not been garbage collected. It skips damaged checkpoints.
func (f *Fleet) readStoredOutputs(ctx context.Context) (stored storedOutputs, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	template := f.settings.Template
	ordinary, err := f.getHAProxyCfg(ctx, checkpoint.OrdinaryName(template.Name))
	if err != nil || ordinary == nil {
		return stored, err
	}
	owner := convert.ControllerOwner(&ordinary.ObjectMeta)
	template.UID = owner.UID
	pointers, _ := convert.PointersAndPods(ordinary)
	if len(pointers) == 0 || template.OwnerProblem(owner, ordinary.Namespace) != "" {
		return stored, nil
	}
	intent, err := f.deps.Term.Intent(ctx)
	if err != nil {
		return stored, err
	}
	want := intent.Output()
	children, err := f.listChildren(ctx)
	if err != nil {
		return stored, err
	}
	for i, pointer := range pointers {
		mayBeIntended := stored.intended == nil && pointer.Checksum == want.Checksum
		if !mayBeIntended && (stored.newest != nil || i >= maxCheckpoints) {
			continue
		}
		cfg, err := f.getHAProxyCfg(ctx, pointer.Name)
		if err != nil {
			return stored, err
		}
		if cfg == nil {
			continue
		}
		verdict, output := checkpoint.Verify(template, convert.Checkpoint(cfg), children, &pointer)
		if verdict.State != checkpoint.Verified || output == nil {
			continue
		}
		stored.newest = cmp.Or(stored.newest, output)
		if mayBeIntended && output.Plan.ID == want.PlanID {
			stored.intended = output
		}
	}
	return stored, nil
}

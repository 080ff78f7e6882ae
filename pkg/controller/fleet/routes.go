package fleet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// MissingRoutes returns the backends, certificates and routes that the configured pods or the
// newest verified checkpoint have and next lacks. The names are sorted and safe to show in events
// and conditions. It returns nothing for a first installation.
//
// It returns an error if a pod or the checkpoint cannot be read and neither another pod nor the checkpoint shows which
// routes are served. The caller should retry later. MissingRoutes changes nothing and does not depend on Run.
func (f *Fleet) MissingRoutes(ctx context.Context, next *plan.Plan) (missing []string, err error) {
	served, err := f.readServedPlans(ctx)
	if err != nil {
		return nil, err
	}
	return missingRoutes(served, next), nil
}

// ServedRouteKeys returns the RouteKeys of the configured pods and of the newest verified checkpoint.
// It fails in the same cases as MissingRoutes.
func (f *Fleet) ServedRouteKeys(ctx context.Context) (sets.Set[string], error) {
	served, err := f.readServedPlans(ctx)
	return RouteKeys(served...), err
}

// RouteKeys returns the keys of the map rows whose value is one of their plan's backends.
func RouteKeys(plans ...*plan.Plan) sets.Set[string] {
	keys := sets.New[string]()
	for p := range sets.New(plans...) {
		for _, m := range p.Maps {
			for _, entry := range m.Entries {
				if _, routes := p.Backends[entry.Value]; routes {
					keys.Insert(entry.Key)
				}
			}
		}
	}
	return keys
}

// readServedPlans returns the plans of the configured pods and of the newest verified checkpoint.
func (f *Fleet) readServedPlans(ctx context.Context) ([]*plan.Plan, error) {
	pods, _ := f.deps.Pods()
	// The last element of both slices is for the checkpoint.
	served, errs := make([]*plan.Plan, len(pods)+1), make([]error, len(pods)+1)
	var group errgroup.Group
	group.SetLimit(maxReads)
	group.Go(func() error {
		served[len(pods)], errs[len(pods)] = f.newestCheckpointPlan(ctx)
		return nil
	})
	for i, pod := range pods {
		group.Go(func() error {
			var err error
			if served[i], err = f.podPlan(ctx, pod); err != nil {
				errs[i] = fmt.Errorf("reading the plan of pod %s: %s", pod.Name, describeError(err))
			}
			return nil
		})
	}
	_ = group.Wait()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	served = slices.DeleteFunc(served, func(p *plan.Plan) bool { return p == nil })
	if err := cmp.Or(errs...); err != nil && len(served) == 0 {
		return nil, fmt.Errorf("cannot determine which routes are being served: %w", err)
	}
	return served, nil
}

// podPlan returns the plan that a pod has applied, or nil if the pod was never configured or
// belongs to another template.
func (f *Fleet) podPlan(ctx context.Context, pod Pod) (*plan.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*fetchTimeout)
	defer cancel()
	target, options := f.target(pod), client.StateOptions{WithoutPlan: true}
	state, err := f.deps.Agents.State(ctx, target, options)
	if c := conflictFromError(err); c.Reason == api.ReasonWrongTemplate && c.TemplateUID != "" {
		if c.TemplateName != "" {
			return nil, nil // the pod belongs to a template with another name
		}
		// The pod may have been configured before the template was recreated. An agent that has
		// not stored the template's name reports its state only for the old UID.
		target.TemplateUID = c.TemplateUID
		state, err = f.deps.Agents.State(ctx, target, options)
	}
	switch {
	case err != nil:
		return nil, err
	case state.Phase == api.PhaseBootstrap && state.AppliedPlanID == "":
		return nil, nil
	}
	if cached := f.cachedPlan(state.AppliedPlanProof); cached != nil {
		return cached, nil
	}
	return f.fetchPlan(ctx, target, state)
}

// newestCheckpointPlan returns the plan of the newest checkpoint that passes verification, or nil
// if there is no checkpoint.
//
// Checkpoints of a deleted template with the same name count too, because the plan is only compared and never
// deployed. They are being garbage collected, so a damaged one does not cause an error.
func (f *Fleet) newestCheckpointPlan(ctx context.Context) (*plan.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	template := f.settings.Template
	ordinary, err := f.getHAProxyCfg(ctx, checkpoint.OrdinaryName(template.Name))
	if err != nil || ordinary == nil {
		return nil, err
	}
	owner := convert.ControllerOwner(&ordinary.ObjectMeta)
	template.UID = owner.UID
	pointers, _ := convert.PointersAndPods(ordinary)
	if len(pointers) == 0 || template.OwnerProblem(owner, ordinary.Namespace) != "" {
		return nil, nil
	}
	children, err := f.listChildren(ctx)
	if err != nil {
		return nil, err
	}
	for _, pointer := range pointers[:min(len(pointers), maxCheckpoints)] {
		cfg, err := f.getHAProxyCfg(ctx, pointer.Name)
		if err != nil {
			return nil, err
		}
		if cfg == nil {
			continue
		}
		if verdict, output := checkpoint.Verify(template, convert.Checkpoint(cfg), children, &pointer); verdict.State == checkpoint.Verified && output != nil {
			return output.Plan, nil
		}
	}
	if template.UID != f.settings.Template.UID {
		return nil, nil
	}
	return nil, fmt.Errorf("no checkpoint listed in %s/%s passes verification", v1alpha1.KindCfg, ordinary.Name)
}

// missingRoutes returns the sorted names of everything that one of the served plans has and next
// lacks.
func missingRoutes(served []*plan.Plan, next *plan.Plan) []string {
	kept, missing, seen := routeNames(next), map[string]bool{}, map[*plan.Plan]bool{}
	for _, p := range served {
		if seen[p] {
			continue
		}
		seen[p] = true
		for name := range routeNames(p) {
			if !kept[name] {
				missing[truncateDetail(strings.Map(printable, name))] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// routeNames returns the names of a plan's backends, certificates and routes. A route is a map row
// whose value is one of the plan's backends. The keys of other rows may be credentials, so they are
// never included. Sensitive maps have no rows in a plan.
func routeNames(p *plan.Plan) map[string]bool {
	names := map[string]bool{}
	for name := range p.Backends {
		names["backend "+name] = true
	}
	for _, file := range p.Files {
		if file.Kind == plan.FileCert {
			names["certificate "+file.Path] = true
		}
	}
	for path, m := range p.Maps {
		for _, entry := range m.Entries {
			if _, routes := p.Backends[entry.Value]; routes {
				names["route "+entry.Key+" in "+path] = true
			}
		}
	}
	return names
}

func printable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return '?'
}

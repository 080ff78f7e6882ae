package fleet

import (
	"context"
	"net/netip"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/selection"
)

// Addresses holds the IP addresses that a server of an up-to-date output could have.
type Addresses struct {
	// Endpoints are the addresses of the endpoints that can take traffic.
	Endpoints sets.Set[netip.Addr]
	// Static are addresses that do not come from endpoints, such as those of Services.
	Static sets.Set[netip.Addr]
}

// compare counts the distinct endpoint addresses in the plans, and those that are no longer
// endpoints. It skips servers that have a host name or take no traffic.
func (a *Addresses) compare(plans []*plan.Plan) fencing.FrozenEndpoints {
	served := sets.New[netip.Addr]()
	for _, p := range plans {
		for name := range p.Backends {
			servers := p.Backends[name].Servers
			for i := range servers {
				address, err := netip.ParseAddr(servers[i].Address)
				if address = address.Unmap(); err == nil && !servers[i].Disabled && address.IsGlobalUnicast() && !a.Static.Has(address) {
					served.Insert(address)
				}
			}
		}
	}
	return fencing.FrozenEndpoints{Served: served.Len(), Stale: served.Difference(a.Endpoints).Len()}
}

// SetFrozen reports whether rendering is blocked, so that the proxies get no endpoint changes.
// Unlike SetRenderError, it also applies to a term that has deployed. A change triggers a rehearsal.
func (f *Fleet) SetFrozen(frozen bool) {
	if f.frozen.Swap(frozen) != frozen {
		f.podsChanged.Raise()
	}
}

// isFrozen reports whether the proxies get no endpoint changes. In addition to SetFrozen, that is the case while a new
// leader searches for an invalid input.
func (f *Fleet) isFrozen() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.frozen.Load() || f.renderErr != nil
}

// countFrozenEndpoints compares the plans that the pods run with the current endpoints, and updates the metric. It
// returns the zero value if rendering works or if the plans or the endpoints are unknown.
func (f *Fleet) countFrozenEndpoints(ctx context.Context, fleet []observation) (counts fencing.FrozenEndpoints) {
	if f.isFrozen() {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if current := f.deps.Addresses(ctx); current != nil {
			counts = current.compare(f.servedPlans(ctx, fleet))
		}
	}
	if counts.Served == 0 {
		f.metrics.StaleEndpoints.Reset()
	} else {
		f.metrics.StaleEndpoints.WithLabelValues().Set(float64(counts.Stale))
	}
	return counts
}

// servedPlans returns the distinct plans that the pods have applied, except for unreadable ones.
func (f *Fleet) servedPlans(ctx context.Context, fleet []observation) (plans []*plan.Plan) {
	seen := sets.New[string]()
	for _, o := range fleet {
		if o.state == nil || o.state.AppliedPlanID == "" || seen.Has(o.state.AppliedPlanID) {
			continue
		}
		p, err := f.appliedPlan(ctx, f.readPod(ctx, o.pod))
		if err != nil {
			klog.FromContext(ctx).V(2).Info("Could not read a pod's plan to count its stale endpoints", "pod", o.pod.Name, "err", err)
		} else if p != nil {
			plans = append(plans, p)
			seen.Insert(o.state.AppliedPlanID)
		}
	}
	return plans
}

// rehearsalRemedy returns the advice for a refused rehearsal. The remedy of a refusal assumes that rendering fails.
// While rendering works, the leader resolves many refusals by itself.
func (f *Fleet) rehearsalRemedy(refusal *selection.Refusal) string {
	if f.isFrozen() {
		return refusal.Remedy
	}
	switch refusal.Reason {
	case checkpoint.ReasonNoIntent, checkpoint.ReasonNoCheckpoint, checkpoint.ReasonIntentOutranCheckpoint, checkpoint.ReasonCheckpointUnacknowledged:
		return "The leader stores a checkpoint after a pod has applied the output. If this persists, check that a proxy pod is running, and check the template's Retained condition"
	case checkpoint.ReasonCheckpointDamaged, checkpoint.ReasonCheckpointUnknown, checkpoint.ReasonPointerUntrusted:
		return "The leader stores the checkpoint again. If this persists, check the template's Retained condition"
	case checkpoint.ReasonPodOnAnotherPlan, checkpoint.ReasonPodFilesDiffer, checkpoint.ReasonPodDisowned:
		return "The leader applies the current output to the pod. If this persists, check the template's DeploymentFailed events"
	}
	return refusal.Remedy
}

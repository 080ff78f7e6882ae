package simulation

import (
	"encoding/json"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// drainChecker checks the result of graceful stops (invariant 6).
type drainChecker struct {
	noopChecker
	w *world
	// acked holds, by process, the plans for which the process received a receipt.
	acked map[string]map[string]bool
	// refused holds, by process, the plans that a pod rejected because it had seen a later term.
	// This happens when both Leases were deleted and the epoch counter restarted. A leader then
	// raises its epoch and retries, but a drain does not wait for that.
	refused map[string]map[string]bool
	// released is the process that released the leader-election Lease. It is cleared when the
	// Lease is acquired again.
	released string
}

func (d *drainChecker) onAcknowledge(process string, m *api.Manifest) {
	addPlan(d.acked, process, m.PlanID)
}
func (d *drainChecker) onStaleEpoch(process string, m *api.Manifest) {
	addPlan(d.refused, process, m.PlanID)
}

func addPlan(plans map[string]map[string]bool, process, plan string) {
	if plans[process] == nil {
		plans[process] = map[string]bool{}
	}
	plans[process][plan] = true
}

func (d *drainChecker) onChange(c fakeapi.Change) {
	if c.Name != electionName || c.New == nil {
		return
	}
	d.released = ""
	if convert.ElectionLease(decode[coordinationv1.Lease](c.JSON)).Holder == "" {
		d.released = c.Client
	}
}

// checkStop verifies that the newest checkpoint is the one that the intent names. It is called
// after an undisturbed graceful stop, with rendering unblocked and every pod reachable. Under
// these conditions, the drain must have completed the last deployment and stored its checkpoint.
func (d *drainChecker) checkStop(p *process) {
	intent := d.w.leases.intent()
	if d.released != p.name || d.w.leases.author != p.name {
		return // p did not lead, lost its Lease, or recorded no output.
	}
	if d.refused[p.name][intent.PlanID] && !d.acked[p.name][intent.PlanID] {
		return // No pod has the output, so there is no receipt to publish.
	}
	if newest := d.w.pointers.newest(); newest.Checksum != intent.Checksum {
		d.w.violate(invariantDrain, "%s stopped gracefully, but the intent is %s (receipt received: %v) and the newest checkpoint is %s",
			p.name, intent.Checksum, d.acked[p.name][intent.PlanID], newest.Checksum)
	}
}

// expiredLease returns the leader-election Lease with a duration of zero, so that it appears
// expired. Other objects are returned unchanged.
func expiredLease(raw []byte) []byte {
	var lease coordinationv1.Lease
	if err := json.Unmarshal(raw, &lease); err != nil || lease.Name != electionName {
		return raw
	}
	lease.Spec.LeaseDurationSeconds = new(int32)
	changed, err := json.Marshal(&lease)
	if err != nil {
		return raw
	}
	return changed
}

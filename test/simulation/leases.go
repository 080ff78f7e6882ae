package simulation

import (
	"encoding/json"
	"fmt"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// recordedIntent is one version of the retained-state Lease.
type recordedIntent struct {
	intent fencing.Intent
	// held is true if the leader-election Lease had the intent's holder and epoch at the time of
	// the write.
	held bool
	// restored is true if this version came from a restore of the store.
	restored bool
	// withoutCheckpoint is true if this version is a claim, and no checkpoint could restore its output.
	withoutCheckpoint bool
	// rollback is true if this version records a pinned checkpoint.
	rollback bool
}

// leaseHistory tracks the holder of the leader-election Lease and every recorded intent, and
// checks each change to either Lease.
type leaseHistory struct {
	noopChecker
	w        *world
	election fencing.ElectionLease
	intents  []recordedIntent
	// report is the last report that a leader has stored.
	report fleetstatus.LeaderReport
	// reporter is the process that stored report, and leader the last one that wrote the leader-election Lease.
	reporter, leader string
	// author is the process that recorded the intended output under the current claim.
	author string
	// claimant is the process that made the current claim.
	claimant string
	// topEpoch is the highest epoch since the leader-election Lease was created.
	topEpoch uint64
}

func (h *leaseHistory) onChange(c fakeapi.Change) {
	if c.GVR.Resource != "leases" {
		return
	}
	lease := decode[coordinationv1.Lease](c.JSON)
	gone := c.Type == "DELETED"
	switch c.Name {
	case electionName:
		if gone {
			h.election = fencing.ElectionLease{}
			h.topEpoch = 0
			return
		}
		before := h.election.LegacyIntent
		holder := h.election.Holder
		h.leader = c.Client
		h.election = convert.ElectionLease(lease)
		if p := h.w.process(c.Client); p != nil && holder != "" && h.election.Holder == "" && !p.owns(holder) {
			h.w.violate(invariantDrain, "%s released the Lease that %s holds", c.Client, holder)
		}
		if adopted := h.intent(); before.Present && !h.election.LegacyIntent.Present && before.Value.HasPlan() &&
			adopted.Claim != "" && // Empty if the retained-state Lease has been deleted since.
			!adopted.Matches(before.Value.PlanID, before.Value.Checksum) {
			h.w.violate(invariantIntent, "%s removed the legacy intent with plan %s without adopting it; the intent is plan %q", c.Client, before.Value.PlanID, adopted.PlanID)
		}
		// A restore reuses resourceVersions, so a write from before the restore can succeed.
		// Agents reject its epoch, which fleetChecker verifies.
		if h.election.Epoch < h.topEpoch && !h.w.restored {
			h.w.violate(invariantEpochs, "the epoch of the leader-election Lease decreased from %d to %d", h.topEpoch, h.election.Epoch)
		}
		h.topEpoch = h.election.Epoch
	case reportName:
		h.reporter = c.Client
		h.report = *fleetstatus.ReportOf(lease)
	case retainedName:
		if gone {
			h.intents = append(h.intents, recordedIntent{})
			return
		}
		intent := convert.RetainedLease(lease).Intent.Value
		h.checkRecord(c.Client, intent)
		held := h.election.Holder == intent.Holder && h.election.Epoch == intent.Epoch
		withoutCheckpoint := intent.Claim != h.intent().Claim && !h.w.isRecoverable(intent)
		h.intents = append(h.intents, recordedIntent{intent: intent, held: held, withoutCheckpoint: withoutCheckpoint, rollback: isRollback(h.intent(), intent)})
	}
}

// checkRecord checks a newly stored intent against the previous one. A new claim must raise the
// epoch and preserve the recorded output. A term must not record a rejected output, or any output
// while its recovery applies are in flight.
func (h *leaseHistory) checkRecord(process string, next fencing.Intent) {
	before := h.intent()
	switch {
	case next.Claim != before.Claim:
		h.author = ""
		h.claimant = process // A new claim preserves the output that another term recorded.
	case next.PlanID != before.PlanID:
		h.author = process
	}
	adopted := h.election.LegacyIntent.Value // A legacy intent takes precedence.
	switch {
	case before.Claim == "":
	case next.Claim != before.Claim && before.HasPlan() && !next.Matches(before.PlanID, before.Checksum) &&
		!(adopted.HasPlan() && next.Matches(adopted.PlanID, adopted.Checksum)):
		h.w.violate(invariantIntent, "%s claimed the retained-state Lease with plan %q instead of preserving plan %s", process, next.PlanID, before.PlanID)
	case next.Claim != before.Claim && !adopted.HasPlan() && (next.Recorded != before.Recorded || next.Origin != before.Origin):
		h.w.violate(invariantIntent, "%s claimed the retained-state Lease without preserving the position and the origin of its output", process)
	case next.Claim != before.Claim && next.Epoch <= before.Epoch:
		h.w.violate(invariantEpochs, "%s claimed the retained-state Lease with epoch %d, but the previous claim had epoch %d", process, next.Epoch, before.Epoch)
	case next.Claim == before.Claim && next.Holder != before.Holder:
		h.w.violate(invariantIntent, "%s wrote plan %q as %s in epoch %d under the claim of %s in epoch %d",
			process, next.PlanID, next.Holder, next.Epoch, before.Holder, before.Epoch)
	case next.Epoch < before.Epoch:
		h.w.violate(invariantEpochs, "%s lowered the recorded epoch from %d to %d", process, before.Epoch, next.Epoch)
	}
	if next.Claim != before.Claim || next.PlanID == before.PlanID {
		return
	}
	if h.w.isRefused(process, next.PlanID) {
		h.w.violate(invariantRefused, "%s recorded plan %s, which HAProxy rejects", process, next.PlanID)
	}
	for _, i := range h.w.network.snapshot() {
		if i.process == process && i.isRecovery() {
			h.w.violate(invariantTerms, "%s recorded plan %s while the recovery request %q was in flight", process, next.PlanID, i.target)
		}
	}
}

// intent returns the current intent.
func (h *leaseHistory) intent() fencing.Intent {
	if len(h.intents) == 0 {
		return fencing.Intent{}
	}
	return h.intents[len(h.intents)-1].intent
}

// recordedBy reports whether the term with this epoch had the plan as its intent while it held the
// leader-election Lease.
//
// A term that raises its epoch above an agent's floor may record with the new epoch and still
// apply with the old one. Terms are therefore matched by claim.
func (h *leaseHistory) recordedBy(epoch uint64, plan string) bool {
	claims := map[string]bool{}
	for _, r := range h.intents {
		if r.intent.Epoch == epoch {
			claims[r.intent.Claim] = true
		}
	}
	for _, r := range h.intents {
		if r.held && r.intent.Epoch >= epoch && r.intent.PlanID == plan && claims[r.intent.Claim] {
			return true
		}
	}
	return false
}

// newestUntil returns the newest intent that was recorded with at most this epoch, as far as the
// term with this claim can know.
//
// An intent still counts after its Lease is deleted, because a leader may already have read it.
// If the store is restored from a backup after the claim, intents from then on are ignored.
func (h *leaseHistory) newestUntil(epoch uint64, claim string) fencing.Intent {
	var newest fencing.Intent
	claimed := false
	for _, r := range h.intents {
		if r.restored && claimed {
			break
		}
		claimed = claimed || r.intent.Claim == claim && !r.restored
		if r.intent.Epoch <= epoch && r.intent.Claim != "" {
			newest = r.intent
		}
	}
	return newest
}

// fleetChecker checks the applies that reach pods (invariants 1, 2, 5, 7 and 10).
type fleetChecker struct {
	noopChecker
	w      *world
	leases *leaseHistory
	epochs map[string]uint64
}

func (f *fleetChecker) onApply(process, pod string, m *api.Manifest) {
	if f.w.isRefused(process, m.PlanID) {
		f.w.violate(invariantRefused, "%s applied plan %s to %s, although HAProxy rejects the plan", process, m.PlanID, pod)
	}
	if m.Canary == nil && !f.leases.recordedBy(m.Token.LeaderEpoch, m.PlanID) {
		f.w.violate(invariantIntent, "%s applied plan %s to %s in epoch %d, but that term did not record it while holding the Lease",
			process, m.PlanID, pod, m.Token.LeaderEpoch)
	}
}

func (f *fleetChecker) onLoad(l load) {
	if l.token.LeaderEpoch < l.seenEpoch {
		f.w.violate(invariantTerms, "pod %s had seen epoch %d but loaded plan %s from epoch %d", l.pod, l.seenEpoch, l.plan, l.token.LeaderEpoch)
	}
	if l.token.LeaderEpoch == l.seenEpoch && l.process != l.seenFrom {
		f.w.violate(invariantTerms, "pod %s had seen epoch %d from %s but loaded plan %s from %s with the same epoch", l.pod, l.seenEpoch, l.seenFrom, l.plan, l.process)
	}
	if f.epochs == nil {
		f.epochs = map[string]uint64{}
	}
	if l.token.LeaderEpoch < f.epochs[l.pod] {
		f.w.violate(invariantEpochs, "the epoch of pod %s decreased from %d to %d", l.pod, f.epochs[l.pod], l.token.LeaderEpoch)
	}
	f.epochs[l.pod] = l.token.LeaderEpoch
	if l.token.RenderSeq != 0 {
		return
	}
	// Only recovery uses render sequence 0.
	if l.previous == api.PhaseConfigured {
		f.w.violate(invariantConfigured, "recovery loaded plan %s on pod %s, which was already configured", l.plan, l.pod)
	}
	if newest := f.leases.newestUntil(l.token.LeaderEpoch, l.term); newest.PlanID != l.plan {
		f.w.violate(invariantTerms, "recovery loaded plan %s on pod %s, but the newest intent is plan %s of epoch %d", l.plan, l.pod, newest.PlanID, newest.Epoch)
	}
}

// writeChecker checks that a successful Lease check immediately precedes every publication write
// (invariant 6) and every recovery apply (invariant 1). It also checks that deletions have
// preconditions (invariant 4).
//
// "Immediately" means in the same step as the response that completes the check, because nothing
// else moves during that step. That response is the leader-election Lease. It also reveals a term
// that has claimed the retained-state Lease, because a term raises the epoch first.
type writeChecker struct {
	noopChecker
	w *world
	// lastRead holds each process's latest read of the leader-election Lease.
	lastRead map[string]electionRead
}

// electionRead is a response with the leader-election Lease and the step in which it arrived.
type electionRead struct {
	lease fencing.ElectionLease
	step  int
}

func (c *writeChecker) onReply(request *item, body []byte) {
	if request.target != readElection {
		return
	}
	if lease := decode[coordinationv1.Lease](body); lease.Name == electionName {
		c.lastRead[request.process] = electionRead{convert.ElectionLease(lease), c.w.step()}
	}
}

func (c *writeChecker) onSend(i *item) {
	problem := c.uncheckedReason(i.process)
	if i.isRecovery() && problem != "" {
		c.w.violate(invariantTerms, "%s sent %q without checking the intent immediately before: %s", i.process, i.key, problem)
	}
	if i.class != classWrite {
		return
	}
	if strings.HasPrefix(i.target, "delete ") && (isPublication(i) || i.component == componentInputs) {
		var options metav1.DeleteOptions
		if err := json.Unmarshal(i.body, &options); err != nil || options.Preconditions == nil ||
			options.Preconditions.UID == nil || options.Preconditions.ResourceVersion == nil {
			c.w.violate(invariantCollection, "%s sent %q without UID and resourceVersion preconditions", i.process, i.target)
		}
	}
	if problem != "" && isPublication(i) {
		c.w.violate(invariantDrain, "%s sent %q without checking the Leases immediately before: %s", i.process, i.target, problem)
	}
}

// uncheckedReason returns why the process has no successful Lease check in the current step, or ""
// if it has one.
func (c *writeChecker) uncheckedReason(process string) string {
	read, ok := c.lastRead[process]
	switch p := c.w.process(process); {
	case !ok || read.step != c.w.step():
		return "it did not read the leader-election Lease in this step"
	case p != nil && !p.owns(read.lease.Holder):
		return fmt.Sprintf("the Lease is held by %q in epoch %d", read.lease.Holder, read.lease.Epoch)
	}
	return ""
}

package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// intentInput holds the data from which a DeploymentIntent is computed.
type intentInput struct {
	leadership
	// Checkpoints are the views of the template's checkpoints. If there are none, Absence tells
	// whether they are missing or unavailable.
	Checkpoints []*views.RetainedCheckpoint
	Absence     checkpoint.Presence
	// Pods is status.deployedToPods of the template's ordinary (non-checkpoint) HAProxyCfg.
	Pods []checkpoint.PodEntry
}

// Roles of the Lease from which an intent was read.
const (
	RoleElection = "LeaderElection"
	RoleRetained = "RetainedState"
)

// claimFingerprintBytes is how many bytes of a claim's SHA-256 digest the view shows. This
// distinguishes claims without revealing the token that permits writes.
const claimFingerprintBytes = 6

// view computes the DeploymentIntent.
func (in *intentInput) view() *views.DeploymentIntent {
	v := &views.DeploymentIntent{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         in.Template.Namespace,
			Name:              in.Template.Name,
			UID:               convert.IntentViewReference(in.Template.Namespace, in.Template.Name, in.Template.UID).UID,
			CreationTimestamp: metav1.NewTime(in.Template.Created),
			Labels:            in.Template.Labels,
		},
		Status: views.DeploymentIntentStatus{
			Template: views.TemplateReference{Name: in.Template.Name, UID: types.UID(in.Template.UID)},
		},
	}
	in.describe(&v.Status)
	intended := in.intendedCheckpoint()
	if intended != nil {
		v.Status.Checkpoint = intended.Name
	}
	checkpointed := in.ifLeasesKnown(in.checkpointed(intended))
	rehearsed, current := in.rehearsed(in.lastChanged())
	if current {
		v.Status.IgnoredPods = in.Leases.Retained.Rehearsal.Ignored
	}
	v.Status.Conditions = []metav1.Condition{
		in.recoverable(intended, checkpointed).condition(views.ConditionRecoverable),
		in.ifLeasesKnown(in.readable()).condition(views.ConditionReadable),
		in.ifLeasesKnown(in.fenced()).condition(views.ConditionFenced),
		checkpointed.condition(views.ConditionCheckpointed),
		in.loadable().condition(views.ConditionLoadable),
		in.ifLeasesKnown(rehearsed).condition(views.ConditionRehearsed),
		in.ifLeasesKnown(in.active()).condition(views.ConditionActive),
	}
	if fallback, recorded := in.usingLastKnownGood(); recorded {
		v.Status.Conditions = append(v.Status.Conditions, in.ifLeasesKnown(fallback).condition(views.ConditionUsingLastKnownGood))
	}
	if canary := v.Status.Canary; canary != nil {
		v.Status.Conditions = append(v.Status.Conditions, in.ifLeasesKnown(canaryPassed(canary)).condition(views.ConditionCanaryPassed))
	}
	v.Status.State, v.Status.Reason = intentState(v.Status.Conditions)
	return v
}

func (in *intentInput) describe(status *views.DeploymentIntentStatus) {
	if in.Intent.Source == fencing.SourceNone {
		return
	}
	intent := &in.Intent.Intent
	status.Source = &views.LeaseReference{Name: in.Leases.RetainedName, Role: RoleRetained}
	if in.Intent.Source == fencing.SourceElection {
		status.Source = &views.LeaseReference{Name: in.Leases.ElectionName, Role: RoleElection}
	}
	if intent.HasPlan() {
		status.Intent = &views.Intent{
			PlanID: intent.PlanID, Checksum: intent.Checksum, Holder: intent.Holder, Epoch: intent.Epoch,
		}
		if d := intent.Delta; d != nil && in.deltaProblem() == nil {
			status.Intent.ServerDelta = &views.ServerDelta{BasePlanID: d.Base.PlanID, BaseChecksum: d.Base.Checksum, ChangedServers: d.Changed}
		}
		if intent.Claim != "" {
			sum := sha256.Sum256([]byte(intent.Claim))
			status.Intent.ClaimFingerprint = hex.EncodeToString(sum[:claimFingerprintBytes])
		}
	}
	for i := range intent.History {
		status.History = append(status.History, in.historyEntry(i))
	}
	if canary := intent.Canary.OfTemplate(); canary != nil {
		status.Canary = new(canaryView(*canary, in.Template.Created))
	}
	for _, rejected := range intent.RejectedCanaries {
		if rejected.IsRejected() && len(status.RejectedCanaries) < fencing.MaxRejectedCanaries {
			status.RejectedCanaries = append(status.RejectedCanaries, canaryView(rejected, in.Template.Created))
		}
	}
	if intent.Active != nil {
		status.Active = &views.ActiveRecovery{
			Checksum: intent.Active.Checksum, Since: metav1.NewTime(intent.Active.Since.UTC().Truncate(time.Second)),
		}
	}
}

// intendedCheckpoint returns the checkpoint that recovery would use, or nil. Like recovery, it
// prefers a usable checkpoint of the intended output to the base of the server delta.
func (in *intentInput) intendedCheckpoint() *views.RetainedCheckpoint {
	exact := in.bestCheckpoint(in.Intent.Intent.Matches)
	if base := in.bestCheckpoint(in.isBase); base != nil && in.deltaProblem() == nil && (exact == nil || recoveryRank(base) > recoveryRank(exact)) {
		return base
	}
	return exact
}

// bestCheckpoint returns a checkpoint that matches, or nil. Several can match, because the same
// content gets different names when it is compressed differently. It prefers a recoverable
// checkpoint, then a promoted one.
func (in *intentInput) bestCheckpoint(matches func(planID, checksum string) bool) *views.RetainedCheckpoint {
	var best *views.RetainedCheckpoint
	for _, v := range in.Checkpoints {
		if !matches(v.Status.PlanID, v.Status.Checksum) {
			continue
		}
		if best == nil || recoveryRank(v) > recoveryRank(best) || recoveryRank(v) == recoveryRank(best) && v.Status.StoredName < best.Status.StoredName {
			best = v
		}
	}
	return best
}

// recoveryRank orders checkpoints by how likely recovery is to use them. A checkpoint that is still
// being verified ranks above a damaged one, so that the intent is not reported as unrecoverable
// before its verdict is known.
func recoveryRank(v *views.RetainedCheckpoint) int {
	switch recoverable := FindCondition(v.Status.Conditions, views.ConditionRecoverable); {
	case recoverable.Status == metav1.ConditionTrue:
		return 3
	case recoverable.Reason == string(checkpoint.ReasonVerifying):
		return 2
	case v.Status.Position != views.PositionUnpromoted:
		return 1
	}
	return 0
}

// ifLeasesKnown returns state, which was computed from the Leases. If the Leases are unavailable,
// it returns Unknown instead.
func (in *intentInput) ifLeasesKnown(state conditionState) conditionState {
	if in.Leases.Absence != checkpoint.Missing {
		return unknownFromPresence(in.Leases.Absence, "Leases", in.Template.Created)
	}
	return state
}

func (in *intentInput) readable() conditionState {
	effective := &in.Intent
	switch {
	case effective.Source == fencing.SourceNone && effective.Problem != nil:
		return conditionFalse(checkpoint.ReasonIntentUnreadable, effective.Problem.Error(), in.lastChanged())
	case effective.Disagreement != "":
		return conditionTrue(checkpoint.ReasonLeasesDisagree, effective.Disagreement, in.Template.Created)
	case effective.Problem != nil:
		return conditionTrue(checkpoint.ReasonOtherLeaseUnreadable, effective.Problem.Error(), in.Template.Created)
	case !effective.Intent.HasPlan():
		return conditionTrue(checkpoint.ReasonNoIntent, "no output was ever recorded as intent", in.Template.Created)
	}
	return conditionTrue(checkpoint.ReasonIntentRead, "the intent record is valid and belongs to the template", in.Template.Created)
}

func (in *intentInput) checkpointed(intended *views.RetainedCheckpoint) conditionState {
	switch {
	case in.Intent.Source == fencing.SourceNone && in.Intent.Problem != nil:
		return conditionUnknown(checkpoint.ReasonIntentUnreadable, in.Intent.Problem.Error(), in.lastChanged())
	case !in.Intent.Intent.HasPlan():
		return conditionFalse(checkpoint.ReasonNoIntent, "no output was ever recorded as intent", in.lastChanged())
	case intended != nil && in.isBase(intended.Status.PlanID, intended.Status.Checksum):
		return conditionTrue(checkpoint.ReasonCheckpointStored, fmt.Sprintf("checkpoint %s and the server delta give the intended output", intended.Name),
			intended.CreationTimestamp.Time)
	case intended != nil:
		return conditionTrue(checkpoint.ReasonCheckpointStored, fmt.Sprintf("checkpoint %s holds the intended output", intended.Name),
			latest(intended.CreationTimestamp.Time, in.recordedAt()))
	}
	if problem := in.deltaProblem(); problem != nil {
		return conditionFalse(problem.Reason, problem.Message, in.lastChanged())
	}
	for _, v := range in.Checkpoints {
		if v.Status.PlanID != "" || !in.namesChecksum(v.Status.Checksum) {
			continue
		}
		found := conditionUnknown(checkpoint.ReasonPlanUnreadable, fmt.Sprintf("checkpoint %s has the intended checksum, but its plan cannot be read", v.Name), in.lastChanged())
		if StateOf(v) == checkpoint.Damaged {
			found.status = metav1.ConditionFalse
		}
		return found
	}
	if len(in.Checkpoints) == 0 && in.Absence != checkpoint.Missing {
		return unknownFromPresence(in.Absence, "checkpoints", in.lastChanged())
	}
	if d := in.Intent.Intent.Delta; d != nil {
		return conditionFalse(checkpoint.ReasonDeltaBaseMissing, fmt.Sprintf("no checkpoint holds plan %.16s with checksum %.16s, the base of the server delta", d.Base.PlanID, d.Base.Checksum), in.lastChanged())
	}
	return conditionFalse(checkpoint.ReasonCheckpointMissing, fmt.Sprintf("no checkpoint holds plan %s with checksum %s. This is normal for one publish interval after a deployment. "+
		"If it persists, recovery rejects all older checkpoints until a new output is rendered and deployed",
		in.Intent.Intent.PlanID, in.Intent.Intent.Checksum), in.lastChanged())
}

// recoverable reports False if a controller has recorded that it cannot start a term or that its
// rehearsal failed. Otherwise it copies the Recoverable condition of the intended checkpoint.
func (in *intentInput) recoverable(intended *views.RetainedCheckpoint, checkpointed conditionState) conditionState {
	if refusal, refused := in.termRefusal(); refused {
		return refusal
	}
	if r, _ := in.rehearsed(in.lastChanged()); r.status == metav1.ConditionFalse {
		return conditionFalse(r.reason, "the leader cannot start replacement pods: "+r.message, r.since)
	}
	if problem := in.deltaProblem(); intended == nil && problem != nil {
		return conditionFalse(problem.Reason, problem.Message, in.lastChanged())
	}
	if intended == nil {
		return combineRequirements([]requirement{{checkpointed, checkpoint.ReasonNotCheckpointed, "there is no checkpoint to recover from"}}, "", "")
	}
	condition := meta.FindStatusCondition(intended.Status.Conditions, views.ConditionRecoverable)
	message := fmt.Sprintf("checkpoint %s: %s", intended.Name, condition.Message)
	return conditionState{condition.Status, checkpoint.Reason(condition.Reason), message, condition.LastTransitionTime.Time}
}

// loadable combines the Loadable conditions of all promoted checkpoints. It is False if any of
// them is False.
func (in *intentInput) loadable() conditionState {
	worst := conditionUnknown(checkpoint.ReasonCheckpointMissing, "no checkpoint is promoted", in.lastChanged())
	for _, v := range in.Checkpoints {
		c := meta.FindStatusCondition(v.Status.Conditions, views.ConditionLoadable)
		if v.Status.Position != views.PositionUnpromoted && (worst.reason == checkpoint.ReasonCheckpointMissing || c.Status == metav1.ConditionFalse) {
			worst = conditionState{c.Status, checkpoint.Reason(c.Reason), fmt.Sprintf("checkpoint %s: %s", v.Name, c.Message), c.LastTransitionTime.Time}
		}
	}
	return worst
}

func (in *intentInput) active() conditionState {
	active := in.Intent.Intent.Active
	switch {
	case in.leaderless():
		return conditionUnknown(checkpoint.ReasonNoLeader, "no controller leads, so none reports whether a recovery is needed", latest(in.lastChanged(), in.Leases.Expired))
	case active != nil:
		return conditionTrue(checkpoint.ReasonRecovering, fmt.Sprintf("replacement pods are started from the checkpoint with checksum %s, because no configuration can be rendered", active.Checksum), active.Since)
	case in.Leases.Election.Template.UID == in.Template.UID, in.Template.Standalone && in.Intent.Intent.Holder != "":
		return conditionFalse(checkpoint.ReasonNotActive, "the leader has not recorded an active recovery", latest(in.Template.Created, in.Leases.Acquired))
	}
	// Other controllers, such as HAPTIC, do not record whether they are recovering.
	return conditionUnknown(checkpoint.ReasonNotRecorded, "the controller does not record whether recovery is active", in.lastChanged())
}

// usingLastKnownGood describes the fallbacks of the intended output. recorded is false if the
// intent says nothing about its inputs.
func (in *intentInput) usingLastKnownGood() (state conditionState, recorded bool) {
	inputs := &in.Intent.Intent.Inputs
	if len(inputs.Fallbacks) == 0 {
		return conditionFalse(checkpoint.ReasonNewestInputs, "the intended output uses no earlier revision of an input", in.Template.Created), inputs.Template != ""
	}
	oldest := slices.MinFunc(inputs.Fallbacks, func(a, b fencing.Fallback) int { return a.Since.Compare(b.Since) })
	return conditionTrue(checkpoint.ReasonUsingLastKnownGood, inputs.DescribeFallbacks(), oldest.Since), true
}

// historyEntry converts entry i of the intent's history. Entry 0 is the newest.
func (in *intentInput) historyEntry(i int) views.HistoryEntry {
	e := &in.Intent.Intent.History[i]
	v := views.HistoryEntry{
		PlanID: e.PlanID, Checksum: e.Checksum, FirstTime: metav1.NewTime(e.First), LastTime: metav1.NewTime(e.Last),
		Epoch: e.Epoch, Routes: e.Routes, Backends: e.Backends,
	}
	switch outcome := max(e.Outcome, in.observedOutcome(e)); {
	case outcome == fencing.OutcomeRecovery:
		v.Outcome = views.OutcomeRecovery
		v.Message = e.Cause
	case outcome >= fencing.OutcomeRetained:
		v.Outcome = views.OutcomeRetained
	case outcome == fencing.OutcomeAcknowledged:
		v.Outcome = views.OutcomeAcknowledged
	case outcome == fencing.OutcomeRefused:
		v.Outcome = views.OutcomeRefused
	case i == 0 && in.Intent.Intent.Matches(e.PlanID, e.Checksum):
		v.Outcome = views.OutcomePending
	default:
		v.Outcome = views.OutcomeReplaced
	}
	return v
}

// observedOutcome derives the outcome of an output from the checkpoints and the pods' status
// entries. This is needed because the stored history records an outcome only when the next intent
// is written.
func (in *intentInput) observedOutcome(e *fencing.HistoryEntry) fencing.DeploymentOutcome {
	switch {
	case slices.ContainsFunc(in.Checkpoints, func(v *views.RetainedCheckpoint) bool {
		return v.Status.Checksum == e.Checksum && v.Status.Position != views.PositionUnpromoted
	}):
		return fencing.OutcomeRetained
	case slices.ContainsFunc(in.Pods, func(p checkpoint.PodEntry) bool { return p.Confirms(e.Checksum, e.PlanID) }):
		return fencing.OutcomeAcknowledged
	}
	return fencing.OutcomeUnknown
}

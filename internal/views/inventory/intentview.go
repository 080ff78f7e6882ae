package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// intentInput holds the data from which a DeploymentIntent is computed.
type intentInput struct {
	leadership
	// Checkpoints are the views of the template's promoted or intended checkpoints.
	Checkpoints []*views.RetainedCheckpoint
	// CheckpointsUnreadable is an Unknown verdict that says why checkpoints cannot be read, or nil if they can.
	CheckpointsUnreadable *fleetstatus.Verdict
	// Output is the ordinary HAProxyCfg, and DeltaProblem the argument of SetDeltaProblem. Either may be nil.
	Output       *OrdinaryCfg
	DeltaProblem *fleetstatus.Verdict
	// Published is the verdict about the files of the template's ordinary (non-checkpoint) HAProxyCfg.
	Published fleetstatus.Verdict
	// Now is the time of the evaluation. It is zero if that is not known.
	Now time.Time
}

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
			Generation:        in.Template.Generation,
			Labels:            in.Template.Labels,
		},
		Status: views.DeploymentIntentStatus{
			Template:      views.TemplateReference{Name: in.Template.Name, UID: types.UID(in.Template.UID)},
			IgnoreTraffic: in.Template.IgnoreTraffic,
		},
	}
	in.describeIntent(&v.Status)
	intended := in.intendedCheckpoint()
	if intended != nil {
		v.Status.Checkpoint = intended.Name
	}

	in.describeFleet(&v.Status)
	rendering := in.rendering()
	serving := in.serving()
	recoverable := in.recoverable(intended)
	rehearsed, _ := in.rehearsed(in.lastChanged())
	v.Status.Conditions = []metav1.Condition{
		newCondition(views.ConditionReady, fleetstatus.Ready(rendering, serving, in.inUse())),
		newCondition(views.ConditionRendering, rendering),
		newCondition(views.ConditionServing, serving),
		newCondition(views.ConditionRecoverable, recoverable),
		newCondition(views.ConditionRehearsed, in.ifLeasesReadable(rehearsed)),
		newCondition(views.ConditionPublished, in.Published),
	}

	// "kubectl wait" ignores a condition that is older than the object's generation, and falls back to
	// status.observedGeneration. The conditions are current even if the controller has not seen that generation.
	for i := range v.Status.Conditions {
		v.Status.Conditions[i].ObservedGeneration = v.Generation
	}

	v.Status.Ready = statusOf(v.Status.Conditions, views.ConditionReady)
	v.Status.Recoverable = statusOf(v.Status.Conditions, views.ConditionRecoverable)
	v.Status.Recovery = in.recoveryState(recoverable)
	v.Status.StartFrom = outputSources[in.startFrom(recoverable)]
	v.Status.Warnings = in.warnings(&v.Status)
	v.Status.Reason = worstReason(&v.Status)
	return v
}

// describeIntent fills in the fields that come from the stored intent: its Lease, its output, the canaries and an active recovery.
func (in *intentInput) describeIntent(status *views.DeploymentIntentStatus) {
	if in.Intent.Source == fencing.SourceNone {
		return
	}

	intent := &in.Intent.Value
	status.Source = &views.LeaseReference{Name: in.Leases.RetainedName, Role: views.LeaseRetainedState}
	if in.Intent.Source == fencing.SourceElection {
		status.Source = &views.LeaseReference{Name: in.Leases.ElectionName, Role: views.LeaseLeaderElection}
	}
	if intent.HasPlan() {
		status.Intent = &views.Intent{
			PlanID: intent.PlanID, Checksum: intent.Checksum, Holder: intent.Holder, Epoch: int64(intent.Epoch),
		}
		if intent.Claim != "" {
			sum := sha256.Sum256([]byte(intent.Claim))
			status.Intent.ClaimFingerprint = hex.EncodeToString(sum[:claimFingerprintBytes])
		}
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

// intendedCheckpoint returns a checkpoint that matches the intent, or nil. Several can match, because the same
// content gets different names when it is compressed differently. It prefers a recoverable
// checkpoint, then a promoted one.
func (in *intentInput) intendedCheckpoint() *views.RetainedCheckpoint {
	var best *views.RetainedCheckpoint
	for _, v := range in.Checkpoints {
		if !in.Intent.Value.Matches(v.Status.PlanID, v.Status.Checksum) {
			continue
		}
		if best == nil || isPreferred(v, best) {
			best = v
		}
	}
	return best
}

// isPreferred reports whether a ranks above b. The stored name breaks ties.
func isPreferred(a, b *views.RetainedCheckpoint) bool {
	if recoveryRank(a) != recoveryRank(b) {
		return recoveryRank(a) > recoveryRank(b)
	}
	return a.Status.StoredName < b.Status.StoredName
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

// ifLeasesReadable returns a verdict that was computed from the Leases, or Unknown if they cannot be read.
func (in *intentInput) ifLeasesReadable(v fleetstatus.Verdict) fleetstatus.Verdict {
	if in.Leases.Unreadable != nil {
		return in.Leases.Unreadable.At(in.Template.Created)
	}
	return v
}

// missingCheckpoint explains why no checkpoint holds the intended output.
func (in *intentInput) missingCheckpoint() fleetstatus.Verdict {
	switch {
	case in.Intent.Source == fencing.SourceNone && in.Intent.Problem != nil:
		return conditionUnknown(fleetstatus.ReasonLeaseInvalid, in.Intent.Problem.Error(), in.lastChanged())
	case !in.Intent.Value.HasPlan():
		return conditionFalse(fleetstatus.ReasonNoIntent, "no configuration was ever recorded as intent", in.lastChanged())
	}

	// A checkpoint with an unreadable plan has no plan ID. It cannot match the intent, but may still be the intended one.
	for _, v := range in.Checkpoints {
		if v.Status.PlanID != "" || v.Status.Checksum != in.Intent.Value.Checksum {
			continue
		}

		message := fmt.Sprintf("checkpoint %s has the intended checksum, but its plan cannot be read", v.Name)
		found := conditionUnknown(fleetstatus.ReasonNotVerified, message, in.lastChanged())
		if StateOf(v) == checkpoint.Damaged {
			found.Status = metav1.ConditionFalse
		}
		return found
	}

	if in.CheckpointsUnreadable != nil {
		return in.CheckpointsUnreadable.At(in.lastChanged())
	}

	const format = "the intended configuration (plan %s, checksum %s) has no checkpoint. This is normal for a few seconds after a change. " +
		"New proxies do not start from an older checkpoint by themselves"
	return fleetstatus.False(fleetstatus.ReasonNoCheckpoint, format, in.Intent.Value.PlanID, in.Intent.Value.Checksum).At(in.lastChanged())
}

// recoverable reports False if no term or no pod can start, or if the leader's rehearsal failed. Otherwise the verdict
// is that of the delta, or of the intended checkpoint.
func (in *intentInput) recoverable(intended *views.RetainedCheckpoint) fleetstatus.Verdict {
	if failure := in.electionFailure(); failure.IsFalse() {
		return failure
	}
	if obstacle, _ := in.startObstacle(); obstacle.IsFalse() {
		return obstacle
	}
	if r, _ := in.rehearsed(in.lastChanged()); r.IsFalse() {
		return conditionFalse(r.Reason, "the leader cannot start replacement pods: "+r.Message, r.Since)
	}
	if d := in.neededDelta(); d != nil {
		return in.recoverableFromDelta(d)
	}
	if intended == nil {
		missing := in.ifLeasesReadable(in.missingCheckpoint())
		hasCheckpoint := requirement{missing, fleetstatus.ReasonNoCheckpoint, "there is no checkpoint to recover from"}
		return combineRequirements([]requirement{hasCheckpoint}, "", "")
	}

	verdict := verdictOf(FindCondition(intended.Status.Conditions, views.ConditionRecoverable))
	verdict.Message = fmt.Sprintf("checkpoint %s: %s", intended.Name, verdict.Message)
	retained := FindCondition(in.Template.Conditions, v1alpha1.ConditionRetained)
	if verdict.Reason == fleetstatus.ReasonNotPromoted && retained.Status == metav1.ConditionFalse {
		verdict.Message = fmt.Sprintf("checkpoint %s is not promoted: %s", intended.Name, retained.Message)
	}
	return verdict
}

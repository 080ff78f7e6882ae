package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// checkpointInput holds the data from which a RetainedCheckpoint is computed.
type checkpointInput struct {
	*storedCheckpoint
	// Modified is when the checkpoint or one of its files was last written.
	Modified time.Time
	Verdict  checkpoint.Verification
	// StoredFiles is Verdict.Artifacts in the form that the view shows.
	StoredFiles []views.ArtifactStatus
	leadership
	// Output is the template's ordinary (non-checkpoint) HAProxyCfg, or nil.
	Output *OrdinaryCfg
	// TemplateAbsence and OutputAbsence explain why Template or Output is nil.
	TemplateAbsence, OutputAbsence checkpoint.Presence
	// Load is the input of the Loadable condition, which says whether HAPTIC would accept the checkpoint's format.
	Load loadInput
	// Now is the time of the evaluation. It is zero if that is not known.
	Now time.Time
}

// view computes the RetainedCheckpoint.
func (in *checkpointInput) view() *views.RetainedCheckpoint {
	ref := convert.CheckpointViewReference(in.Meta.Namespace, in.Meta.Name, in.Meta.UID)
	v := &views.RetainedCheckpoint{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         in.Meta.Namespace,
			Name:              ref.Name,
			UID:               ref.UID,
			CreationTimestamp: metav1.NewTime(in.Meta.Created),
			Labels:            in.labels,
		},
		Status: views.RetainedCheckpointStatus{
			StoredName:  in.Meta.Name,
			Template:    views.TemplateReference{Name: in.templateName, UID: types.UID(in.templateUID)},
			Checksum:    in.Verdict.Checksum,
			PlanID:      in.Verdict.PlanID,
			Evidence:    in.Verdict.Evidence,
			Blobs:       in.Verdict.Blobs,
			Position:    in.position(),
			Change:      in.change(),
			ReplacedAt:  in.replacedAt(),
			Pinned:      in.isPinned(),
			Routes:      int32(in.routes),
			StoredFiles: in.StoredFiles,
			Pods:        in.pods(),
		},
	}
	if sum := in.Verdict.Configuration; sum != nil {
		v.Status.Configuration = &views.ConfigurationSummary{
			Path: in.Verdict.ConfigurationPath, Size: sum.Size, SHA256: sum.FileChecksum(),
		}
	}
	if receipt := in.Verdict.Receipt; receipt != nil {
		v.Status.Receipt = &views.Receipt{
			Pod: receipt.PodName, PodUID: receipt.PodUID, RuntimeID: receipt.PodRuntimeID, Mode: views.ApplyMode(receipt.Mode),
		}
	}
	if form := in.Verdict.SetIDForm; form != 0 && !in.Load.writtenByHoldfast {
		v.Status.LoadedBy = form.Releases()
	}

	v.Status.Conditions = in.conditions()
	v.Status.Verified = statusOf(v.Status.Conditions, views.ConditionVerified)
	v.Status.Recoverable = statusOf(v.Status.Conditions, views.ConditionRecoverable)
	v.Status.State, v.Status.Reason = checkpointState(v.Status.Conditions, in.isNew())
	return v
}

// isNew reports whether the leader may still be storing the checkpoint. A creation time far in the future does not count,
// so that a wrong clock cannot hide an interrupted publication.
func (in *checkpointInput) isNew() bool {
	return !in.Now.IsZero() && in.Now.Sub(in.Meta.Created).Abs() < in.publishTimeout()
}

// conditions computes the conditions. Recoverable combines the others with further requirements, and reports the first
// one that is not met.
//
// Most True conditions do not use in.Modified as their transition time. Only the conditions that
// depend on the stored bytes do, so that repairing a file does not change the times of the others.
func (in *checkpointInput) conditions() []metav1.Condition {
	verified := in.verified()
	promoted := in.promoted()
	acknowledged := in.acknowledged()
	intended := in.intended()
	loadable := in.Load.loadable(in.Modified)
	if loadable.Status == metav1.ConditionTrue {
		loadable.Since = in.Meta.Created
	}

	recoverable := combineRequirements([]requirement{
		{in.templateExists(), fleetstatus.ReasonTemplateMissing, "the checkpoint has no template"},
		{in.notTerminating(), checkpoint.ReasonTerminating, "deletion is in progress"},
		{promoted, fleetstatus.ReasonNotPromoted, "not promoted"},
		{verified, fleetstatus.ReasonNotVerified, "not verified"},
		{acknowledged, checkpoint.ReasonReceiptMissing, "not acknowledged"},
		{intended, fleetstatus.ReasonNotIntended, "not intended"},
		{unknownAsTrue(loadable), fleetstatus.ReasonNotLoadable, "not loadable"},
		in.leaderRequirement(in.Meta.Created),
		in.startRequirement(),
		in.rehearsalRequirement(),
	}, fleetstatus.ReasonRecoverable, "replacement pods can start from this checkpoint"+in.caveats(&loadable))
	conditions := []metav1.Condition{
		newCondition(views.ConditionVerified, verified),
		newCondition(views.ConditionPromoted, promoted),
		newCondition(views.ConditionAcknowledged, acknowledged),
		newCondition(views.ConditionIntended, intended),
	}
	if !in.Load.writtenByHoldfast {
		conditions = append(conditions, newCondition(views.ConditionLoadable, loadable))
	}
	return append(conditions, newCondition(views.ConditionRecoverable, recoverable))
}

// rehearsalRequirement requires that the leader's recovery rehearsal did not fail. If no rehearsal applies, as in a
// fleet that HAPTIC manages, the requirement is met.
func (in *checkpointInput) rehearsalRequirement() requirement {
	rehearsed, isBinding := in.rehearsed(in.Modified)
	if !isBinding {
		rehearsed = conditionTrue("", "", in.Meta.Created)
	}
	return requirement{rehearsed, rehearsed.Reason, "the leader cannot start replacement pods"}
}

// startRequirement requires that neither the pods nor HAPTIC show a reason why a replacement pod would not start.
func (in *checkpointInput) startRequirement() requirement {
	obstacle, found := in.startObstacle()
	if !found {
		obstacle = conditionTrue("", "", in.Meta.Created)
	}
	return requirement{obstacle, obstacle.Reason, "replacement pods may not start"}
}

// CaveatSeparator precedes each caveat in the message of a True Recoverable condition.
const CaveatSeparator = "; but "

// caveats describes preconditions of a recovery that cannot be checked from the stored objects. It
// returns an empty string if there are none.
func (in *checkpointInput) caveats(loadable *fleetstatus.Verdict) string {
	text := ""
	if loadable.Status == metav1.ConditionUnknown {
		text = CaveatSeparator + loadable.Message
	}
	text += in.leaderCaveat()
	if len(in.Verdict.Blobs) > 0 {
		const caveat = "only while a running pod or the original source has the blobs that are not stored in Kubernetes (%d in total)"
		text += CaveatSeparator + fmt.Sprintf(caveat, len(in.Verdict.Blobs))
	}
	return text
}

// leaderCaveat returns a caveat if neither a leader nor the recovery controller would start pods, and otherwise "".
func (in *leadership) leaderCaveat() string {
	if in.Leases.Unreadable == nil && in.leaderless() && in.recoveryRehearsal() == nil {
		return CaveatSeparator + "only a leader can start pods, and no controller holds the Lease"
	}
	return ""
}

func (in *checkpointInput) position() views.Position {
	if in.Output == nil {
		return views.PositionUnpromoted
	}

	switch slices.IndexFunc(in.Output.Pointers, func(p checkpoint.Pointer) bool { return p.Name == in.Meta.Name }) {
	case -1:
		return views.PositionUnpromoted
	case 0:
		return views.PositionNewest
	case 1:
		return views.PositionPredecessor
	}
	return views.PositionRetained
}

func (in *checkpointInput) replacedAt() *metav1.Time {
	pointer := in.Output.pointerTo(in.Meta.Name, in.Meta.UID, in.Verdict.Checksum)
	// Clients could not decode a list that has a time after maxExpiry.
	if pointer == nil || pointer.ReplacedAt.Unix() <= 0 || pointer.ReplacedAt.Unix() > maxExpiry {
		return nil
	}
	return new(metav1.NewTime(pointer.ReplacedAt))
}

// change returns the text in the pointer, which anyone who may write the ordinary HAProxyCfg can choose.
func (in *checkpointInput) change() string {
	pointer := in.Output.pointerTo(in.Meta.Name, in.Meta.UID, in.Verdict.Checksum)
	if pointer == nil {
		return ""
	}
	return textutil.Printable(textutil.Truncate(withQualifiedName(pointer.Change), checkpoint.MaxChangeBytes))
}

// withQualifiedName writes the object in a pointer's change as all tables do: "httproute web/news" becomes
// "web/httproute:news". The writer of pointers does not know the kinds of the Gateway API.
func withQualifiedName(change string) string {
	for _, kind := range model.InputKinds {
		name, hasKind := strings.CutPrefix(change, strings.ToLower(kind.Name)+" ")
		namespace, rest, hasNamespace := strings.Cut(name, "/")
		if hasKind && hasNamespace {
			return model.Object{Kind: kind.Name, Namespace: namespace, Name: rest}.QualifiedName()
		}
	}
	return change
}

func (in *checkpointInput) isPinned() bool {
	if in.pin() == "" || in.Output == nil {
		return false
	}
	pointer, err := selection.ResolvePin(in.pin(), in.Output.Pointers, in.Intent.Value.Checksum)
	return err == nil && pointer.Name == in.Meta.Name
}

// pods returns the pods that report this checkpoint's checksum in the status of the ordinary
// (non-checkpoint) HAProxyCfg. They are sorted, so that the view does not depend on the order of
// the entries.
func (in *checkpointInput) pods() []views.PodReport {
	if in.Output == nil {
		return nil
	}

	var pods []views.PodReport
	for i := range in.Output.Pods {
		entry := &in.Output.Pods[i]
		if entry.Checksum == in.Verdict.Checksum {
			pods = append(pods, views.PodReport{Name: entry.PodName, UID: entry.PodUID, RunningPlanID: entry.RunningPlanID})
		}
	}

	slices.SortFunc(pods, func(a, b views.PodReport) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.UID, b.UID)) })
	return pods
}

func artifactStatuses(verdicts []checkpoint.ArtifactVerdict) []views.ArtifactStatus {
	if len(verdicts) == 0 {
		return nil
	}

	statuses := make([]views.ArtifactStatus, 0, len(verdicts))
	for i := range verdicts {
		verdict := &verdicts[i]
		status := views.ArtifactStatus{
			Family: views.FileFamily(verdict.Family.String()), Name: verdict.Name, Path: verdict.Path,
			Size: verdict.Size, Checksum: verdict.Checksum, Shared: verdict.Shared,
			Verdict: views.FileVerdict(verdict.State), Reason: string(verdict.Reason), Message: verdict.Message,
		}
		if verdict.Object != "" {
			status.Object = &views.ObjectReference{Kind: verdict.Kind, Name: verdict.Object, UID: types.UID(verdict.UID)}
		}

		statuses = append(statuses, status)
	}
	return statuses
}

func (in *checkpointInput) verified() fleetstatus.Verdict {
	verdict := &in.Verdict
	switch verdict.State {
	case checkpoint.Verified:
		return conditionTrue(verdict.Reason, "the configuration and its files match their checksums", in.Modified)
	case checkpoint.Damaged:
		return conditionFalse(verdict.Reason, verdictMessage(verdict), in.Modified)
	}
	return conditionUnknown(verdict.Reason, verdictMessage(verdict), in.Modified)
}

// verdictMessage returns the message of the first finding with the worst state. It adds the path
// of the affected file and the number of further findings with that state.
func verdictMessage(verdict *checkpoint.Verification) string {
	message := verdict.Message
	for i := range verdict.Artifacts {
		artifact := &verdict.Artifacts[i]
		if artifact.Path != "" && artifact.State == verdict.State && artifact.Message == message {
			message = fmt.Sprintf("file %s: %s", artifact.Path, message)
			break
		}
	}

	more := -1 // the message already describes one finding
	for _, f := range verdict.Findings {
		if f.State == verdict.State {
			more++
		}
	}

	switch {
	case more == 1:
		message += " (and one more finding)"
	case more > 1:
		message += " (" + textutil.AndMore(more) + " findings)"
	}
	return message
}

func (in *checkpointInput) promoted() fleetstatus.Verdict {
	switch {
	case in.Output == nil && in.OutputAbsence != checkpoint.Missing:
		return unreadable(in.OutputAbsence, "the HAProxyCfg that lists the checkpoints").At(in.Modified)
	case in.Output == nil:
		message := fmt.Sprintf("template %s has no HAProxyCfg that lists its checkpoints", in.templateName)
		return conditionFalse(checkpoint.ReasonObjectMissing, message, in.Modified)
	case in.position() == views.PositionUnpromoted:
		const message = "the controller has not finished storing the checkpoint, or is about to delete it"
		return conditionFalse(fleetstatus.ReasonNotPromoted, message, in.Modified)
	}

	purpose := "recovery"
	if in.Load.writtenByHoldfast && in.Template != nil && in.Template.Mode.KeepsHistory() {
		purpose = "rollbacks"
	}
	return conditionTrue(fleetstatus.ReasonAsExpected, "the checkpoint is complete, and kept for "+purpose, in.Meta.Created)
}

func (in *checkpointInput) acknowledged() fleetstatus.Verdict {
	switch {
	case in.Verdict.Acknowledged:
		return conditionTrue(fleetstatus.ReasonAsExpected, "pod "+in.Verdict.Receipt.PodName+" ran this configuration", in.Meta.Created)
	case in.Verdict.PlanID == "":
		return conditionUnknown(fleetstatus.ReasonNotVerified, "the plan cannot be read, so receipts cannot be checked", in.Modified)
	case in.References == nil:
		return conditionUnknown(checkpoint.ReasonUncommitted, "the controller has not finished storing the checkpoint", in.Modified)
	}
	return conditionFalse(checkpoint.ReasonReceiptMissing, "no stored receipt proves that a pod ran this configuration", in.Modified)
}

func (in *checkpointInput) intended() fleetstatus.Verdict {
	intent := &in.Intent.Value
	switch {
	case in.Leases.Unreadable != nil:
		return in.Leases.Unreadable.At(in.Modified)
	case in.Intent.Source == fencing.SourceNone && in.Intent.Problem != nil:
		return conditionUnknown(fleetstatus.ReasonLeaseInvalid, in.Intent.Problem.Error(), in.Modified)
	case !intent.HasPlan():
		return conditionFalse(fleetstatus.ReasonNoIntent, "the fleet has no intended configuration yet", in.Modified)
	case in.Verdict.PlanID == "" && in.Verdict.Checksum == intent.Checksum:
		const message = "the checksum matches the intent, but the checkpoint's plan cannot be read"
		return conditionUnknown(fleetstatus.ReasonNotVerified, message, in.Modified)
	case !intent.Matches(in.Verdict.PlanID, in.Verdict.Checksum):
		// The message does not quote the intent, so that a deployment does not change the views of older checkpoints.
		return conditionFalse(fleetstatus.ReasonNotIntended, "the fleet should run another configuration", in.Modified)
	}

	since := timeutil.Latest(in.Meta.Created, in.recordedAt())
	return conditionTrue(fleetstatus.ReasonAsExpected, "the fleet should run this configuration", since)
}

// templateExists requires the template to exist, because recovery only uses objects that are owned
// by the template's UID.
func (in *checkpointInput) templateExists() fleetstatus.Verdict {
	if in.Template == nil && in.TemplateAbsence != checkpoint.Missing {
		return unreadable(in.TemplateAbsence, "the checkpoint's template").At(in.Modified)
	}
	if in.Template == nil {
		return conditionFalse(fleetstatus.ReasonTemplateMissing, fmt.Sprintf("template %s does not exist", in.templateName), in.Modified)
	}
	return conditionTrue("", "", in.Meta.Created)
}

// notTerminating requires that neither the checkpoint nor the HAProxyCfg that holds the pointer to
// it is being deleted.
func (in *checkpointInput) notTerminating() fleetstatus.Verdict {
	switch {
	case in.Meta.Terminating:
		return conditionFalse(checkpoint.ReasonTerminating, "the checkpoint is being deleted", in.Modified)
	case in.Output != nil && in.Output.Terminating:
		return conditionFalse(checkpoint.ReasonTerminating, "the HAProxyCfg that lists the checkpoints is being deleted", in.Modified)
	}
	return conditionTrue("", "", in.Meta.Created)
}

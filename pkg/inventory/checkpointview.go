package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// checkpointInput is everything a RetainedCheckpoint is computed from.
type checkpointInput struct {
	*retainedFact
	// Modified is when the checkpoint or one of its files was last written.
	Modified time.Time
	Verdict  checkpoint.Verdict
	leadership
	// TemplateAbsence is why Template is nil, if it is.
	TemplateAbsence checkpoint.Presence
	// Output is the template's ordinary output, likewise.
	Output        *Output
	OutputAbsence checkpoint.Presence
	Load          loadInput
}

var checkpointSpace = uuid.NewSHA1(uuid.NameSpaceDNS, []byte("retainedcheckpoints."+views.GroupName))

// view computes the view of one stored checkpoint. What is true of it has been so since
// it was made, unless it follows from its bytes: a repair changes no other time.
func (in *checkpointInput) view() *views.RetainedCheckpoint {
	v := &views.RetainedCheckpoint{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         in.Meta.Namespace,
			Name:              in.Meta.Name,
			UID:               derivedUID(checkpointSpace, in.Meta.UID),
			CreationTimestamp: metav1.NewTime(in.Meta.Created),
			Labels:            in.labels,
		},
		Status: views.RetainedCheckpointStatus{
			Template:  views.TemplateReference{Name: in.templateName, UID: types.UID(in.templateUID)},
			Checksum:  in.Verdict.Checksum,
			PlanID:    in.Verdict.PlanID,
			Evidence:  in.Verdict.Evidence,
			Blobs:     in.Verdict.Blobs,
			Position:  in.position(),
			Artifacts: artifacts(in.Verdict.Artifacts),
			Pods:      in.pods(),
		},
	}
	if sum := in.Verdict.Configuration; sum != nil {
		v.Status.Configuration = &views.ConfigurationSummary{
			Path: in.Verdict.ConfigurationPath, Size: sum.Size, SHA256: sum.FileChecksum(),
		}
	}
	if receipt := in.Verdict.Receipt; receipt != nil {
		v.Status.Receipt = &views.Receipt{
			Pod: receipt.PodName, PodUID: receipt.PodUID, RuntimeID: receipt.PodRuntimeID, Mode: receipt.Mode,
		}
	}
	if form := in.Verdict.SetIDForm; form != 0 {
		v.Status.LoadedBy = form.Releases()
	}
	verified, promoted, acknowledged, intended := in.verified(), in.promoted(), in.acknowledged(), in.intended()
	loadable := in.Load.loadable(in.Modified)
	if loadable.status == metav1.ConditionTrue {
		loadable.since = in.Meta.Created
	}
	recoverable := all([]requirement{
		{in.living(), checkpoint.ReasonTemplateMissing, "recovery would not look at it"},
		{in.staying(), checkpoint.ReasonTerminating, "recovery would refuse it"},
		{promoted, checkpoint.ReasonNotPromoted, "not promoted"},
		{verified, checkpoint.ReasonNotVerified, "not verified"},
		{acknowledged, checkpoint.ReasonNotAcknowledged, "not acknowledged"},
		{intended, checkpoint.ReasonNotIntended, "not intended"},
		{loadable.orTrue(), checkpoint.ReasonNotLoadable, "not loadable"},
		{in.led(in.Meta.Created), checkpoint.ReasonNoLeader, "no controller leads"},
		in.rehearsal(),
	}, checkpoint.ReasonRecoverable, "promoted, verified, acknowledged and named by the effective intent"+in.reservations(&loadable))
	v.Status.Conditions = []metav1.Condition{
		verified.condition(views.ConditionVerified),
		promoted.condition(views.ConditionPromoted),
		acknowledged.condition(views.ConditionAcknowledged),
		intended.condition(views.ConditionIntended),
		loadable.condition(views.ConditionLoadable),
		recoverable.condition(views.ConditionRecoverable),
	}
	return v
}

// rehearsal requires the leader to find that it would start pods from the checkpoint.
// Where no leader of ours is, what is stored has to do.
func (in *checkpointInput) rehearsal() requirement {
	rehearsed := in.Leases.rehearsed(in.Modified)
	if in.Leases.Retained.Rehearsal == nil {
		rehearsed = isTrue("", "", in.Meta.Created)
	}
	return requirement{rehearsed, rehearsed.reason, "the leader would start no pod"}
}

// But stands before each of the reservations in the message of a condition that is true.
const But = "; but "

// reservations are what a recovery also depends on, and what is stored cannot tell.
func (in *checkpointInput) reservations(loadable *finding) string {
	text := ""
	if loadable.status == metav1.ConditionUnknown {
		text = But + loadable.message
	}
	if len(in.Verdict.Blobs) > 0 {
		text += fmt.Sprintf(But+"only while a living pod or their source has %d blobs that are not in Kubernetes", len(in.Verdict.Blobs))
	}
	return text
}

func derivedUID(space uuid.UUID, stored string) types.UID {
	return types.UID(uuid.NewSHA1(space, []byte(stored)).String())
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

// pods lists who reports the checksum on the ordinary output, sorted, so that
// the order in which pods wrote changes no view.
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

func artifacts(verdicts []checkpoint.ArtifactVerdict) []views.ArtifactStatus {
	if len(verdicts) == 0 {
		return nil
	}
	statuses := make([]views.ArtifactStatus, 0, len(verdicts))
	for i := range verdicts {
		verdict := &verdicts[i]
		status := views.ArtifactStatus{
			Family: verdict.Family.String(), Name: verdict.Name, Path: verdict.Path,
			Size: verdict.Size, Checksum: verdict.Checksum, Shared: verdict.Shared,
			Verdict: string(verdict.State), Reason: string(verdict.Reason), Message: verdict.Message,
		}
		if verdict.Object != "" {
			status.Object = &views.ObjectReference{Kind: verdict.Kind, Name: verdict.Object, UID: types.UID(verdict.UID)}
		}
		statuses = append(statuses, status)
	}
	return statuses
}

func (in *checkpointInput) verified() finding {
	verdict := &in.Verdict
	switch verdict.State {
	case checkpoint.Verified:
		message := fmt.Sprintf("configuration, plan and %d files are what their names and checksums say", len(verdict.Artifacts))
		return isTrue(verdict.Reason, message, in.Modified)
	case checkpoint.Damaged:
		return isFalse(verdict.Reason, summary(verdict), in.Modified)
	}
	return isUnknown(verdict.Reason, summary(verdict), in.Modified)
}

// summary is the first finding of the worst state, with the path of the file it
// is about, and how many more there are.
func summary(verdict *checkpoint.Verdict) string {
	message := verdict.Message
	for i := range verdict.Artifacts {
		artifact := &verdict.Artifacts[i]
		if artifact.Path != "" && artifact.State == verdict.State && artifact.Message == message {
			message = fmt.Sprintf("file %s: %s", artifact.Path, message)
			break
		}
	}
	more := -1
	for _, f := range verdict.Findings {
		if f.State == verdict.State {
			more++
		}
	}
	switch {
	case more == 1:
		message += " (and one more finding)"
	case more > 1:
		message += fmt.Sprintf(" (and %d more findings)", more)
	}
	return message
}

func (in *checkpointInput) promoted() finding {
	switch {
	case in.Output == nil && in.OutputAbsence != checkpoint.Missing:
		return notKnown(in.OutputAbsence, "the ordinary output, which would point at it", in.Modified)
	case in.Output == nil:
		return isFalse(checkpoint.ReasonOutputMissing, fmt.Sprintf("template %s has no ordinary output that could point at it", in.templateName), in.Modified)
	case in.position() == views.PositionUnpromoted:
		return isFalse(checkpoint.ReasonUnpromoted, "no pointer names it: its publication is in progress or was interrupted, or it awaits collection", in.Modified)
	}
	return isTrue(checkpoint.ReasonPromoted, fmt.Sprintf("the ordinary output points at it, as %s", in.position()), in.Meta.Created)
}

func (in *checkpointInput) acknowledged() finding {
	switch {
	case in.Verdict.Acknowledged:
		return isTrue(checkpoint.ReasonReceiptStored, fmt.Sprintf("pod %s ran the output", in.Verdict.Receipt.PodName), in.Meta.Created)
	case in.Verdict.PlanID == "":
		return isUnknown(checkpoint.ReasonPlanUnreadable, "without a readable plan no receipt can be compared", in.Modified)
	case in.References == nil:
		return isUnknown(checkpoint.ReasonUncommitted, "its status lacks what is written ahead of receipts", in.Modified)
	}
	return isFalse(checkpoint.ReasonReceiptMissing, "no stored receipt proves that a worker ran the output", in.Modified)
}

func (in *checkpointInput) intended() finding {
	intent := &in.Intent.Intent
	switch {
	case in.Leases.Absence != checkpoint.Missing:
		return notKnown(in.Leases.Absence, "Leases", in.Modified)
	case in.Intent.Source == fencing.SourceNone && in.Intent.Problem != nil:
		return isUnknown(checkpoint.ReasonIntentUnreadable, in.Intent.Problem.Error(), in.Modified)
	case !intent.HasPlan():
		return isFalse(checkpoint.ReasonNoIntent, "no output was recorded as intent for the template", in.Modified)
	case in.Verdict.PlanID == "" && intent.Checksum == in.Verdict.Checksum:
		return isUnknown(checkpoint.ReasonPlanUnreadable, "the intent names its checksum, but its plan cannot be read", in.Modified)
	case !intent.Names(in.Verdict.PlanID, in.Verdict.Checksum):
		return isFalse(checkpoint.ReasonIntentNamesOther, fmt.Sprintf("the intent names plan %s with checksum %s", intent.PlanID, intent.Checksum), in.Modified)
	}
	return isTrue(checkpoint.ReasonIntended, "the intent names it", latest(in.Meta.Created, in.recordedAt()))
}

// living requires the template, whose UID everything stored must be owned by.
func (in *checkpointInput) living() finding {
	if in.Template == nil && in.TemplateAbsence != checkpoint.Missing {
		return notKnown(in.TemplateAbsence, "its template", in.Modified)
	}
	if in.Template == nil {
		return isFalse(checkpoint.ReasonTemplateMissing, fmt.Sprintf("template %s does not exist", in.templateName), in.Modified)
	}
	return isTrue("", "", in.Meta.Created)
}

// staying requires that neither it nor what points at it is being deleted.
func (in *checkpointInput) staying() finding {
	switch {
	case in.Meta.Terminating:
		return isFalse(checkpoint.ReasonTerminating, "it is being deleted", in.Modified)
	case in.Output != nil && in.Output.Terminating:
		return isFalse(checkpoint.ReasonTerminating, "the ordinary output, which points at it, is being deleted", in.Modified)
	}
	return isTrue("", "", in.Meta.Created)
}

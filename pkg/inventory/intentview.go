package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// intentInput is everything a DeploymentIntent is computed from.
type intentInput struct {
	leadership
	// Checkpoints are the views of the template's checkpoints, and Absence what it means
	// that there are none.
	Checkpoints []*views.RetainedCheckpoint
	Absence     checkpoint.Presence
	// Pods are the per-pod entries of the ordinary output.
	Pods []checkpoint.PodEntry
}

// Roles of a Lease that an intent can come from.
const (
	RoleElection = "LeaderElection"
	RoleRetained = "RetainedState"
)

// claimFingerprintBytes is how much of a claim's SHA-256 is shown: enough to
// tell claims apart, too little to write with.
const claimFingerprintBytes = 6

var intentSpace = uuid.NewSHA1(uuid.NameSpaceDNS, []byte("deploymentintents."+views.GroupName))

// view computes the view of a template's intent.
func (in *intentInput) view() *views.DeploymentIntent {
	v := &views.DeploymentIntent{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         in.Template.Namespace,
			Name:              in.Template.Name,
			UID:               derivedUID(intentSpace, in.Template.UID),
			CreationTimestamp: metav1.NewTime(in.Template.Created),
			Labels:            in.Template.Labels,
		},
		Status: views.DeploymentIntentStatus{
			Template: views.TemplateReference{Name: in.Template.Name, UID: types.UID(in.Template.UID)},
		},
	}
	in.describe(&v.Status)
	named := in.named()
	if named != nil {
		v.Status.Checkpoint = named.Name
	}
	checkpointed := in.ofLeases(in.checkpointed(named))
	v.Status.Conditions = []metav1.Condition{
		in.ofLeases(in.readable()).condition(views.ConditionReadable),
		in.ofLeases(in.fenced()).condition(views.ConditionFenced),
		checkpointed.condition(views.ConditionCheckpointed),
		in.loadable().condition(views.ConditionLoadable),
		in.ofLeases(in.Leases.rehearsed(in.since())).condition(views.ConditionRehearsed),
		in.recoverable(named, checkpointed).condition(views.ConditionRecoverable),
		in.ofLeases(in.active()).condition(views.ConditionActive),
	}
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
		if intent.Claim != "" {
			sum := sha256.Sum256([]byte(intent.Claim))
			status.Intent.ClaimFingerprint = hex.EncodeToString(sum[:claimFingerprintBytes])
		}
	}
	for i := range intent.History {
		status.History = append(status.History, in.entry(i))
	}
	if intent.Active != nil {
		status.Active = &views.ActiveRecovery{
			Checksum: intent.Active.Checksum, Since: metav1.NewTime(intent.Active.Since.UTC().Truncate(time.Second)),
		}
	}
}

// named returns the checkpoint that the intent names. Of several with equal
// content (two compressors give two names) the recoverable one counts, then the
// promoted one, since that is what recovery would choose from.
func (in *intentInput) named() *views.RetainedCheckpoint {
	var best *views.RetainedCheckpoint
	for _, v := range in.Checkpoints {
		if !in.Intent.Intent.Names(v.Status.PlanID, v.Status.Checksum) {
			continue
		}
		if best == nil || rank(v) > rank(best) || rank(v) == rank(best) && v.Name < best.Name {
			best = v
		}
	}
	return best
}

func rank(v *views.RetainedCheckpoint) int {
	switch {
	case meta.IsStatusConditionTrue(v.Status.Conditions, views.ConditionRecoverable):
		return 2
	case v.Status.Position != views.PositionUnpromoted:
		return 1
	}
	return 0
}

// ofLeases is a finding that rests on the Leases, unless nothing is known of these.
func (in *intentInput) ofLeases(found finding) finding {
	if in.Leases.Absence != checkpoint.Missing {
		return notKnown(in.Leases.Absence, "Leases", in.Template.Created)
	}
	return found
}

func (in *intentInput) readable() finding {
	effective := &in.Intent
	switch {
	case effective.Source == fencing.SourceNone && effective.Problem != nil:
		return isFalse(checkpoint.ReasonIntentUnreadable, effective.Problem.Error(), in.since())
	case effective.Disagreement != "":
		return isTrue(checkpoint.ReasonLeasesDisagree, effective.Disagreement, in.Template.Created)
	case effective.Problem != nil:
		return isTrue(checkpoint.ReasonOtherUnreadable, effective.Problem.Error(), in.Template.Created)
	case !effective.Intent.HasPlan():
		return isTrue(checkpoint.ReasonNoIntent, "no output was ever recorded as intent", in.Template.Created)
	}
	return isTrue(checkpoint.ReasonIntentRead, "the record parses and belongs to the template", in.Template.Created)
}

func (in *intentInput) checkpointed(named *views.RetainedCheckpoint) finding {
	switch {
	case in.Intent.Source == fencing.SourceNone && in.Intent.Problem != nil:
		return isUnknown(checkpoint.ReasonIntentUnreadable, in.Intent.Problem.Error(), in.since())
	case !in.Intent.Intent.HasPlan():
		return isFalse(checkpoint.ReasonNoIntent, "no output was ever recorded as intent", in.since())
	case named != nil:
		return isTrue(checkpoint.ReasonStored, fmt.Sprintf("checkpoint %s holds the intended output", named.Name),
			latest(named.CreationTimestamp.Time, in.recordedAt()))
	}
	for _, v := range in.Checkpoints {
		if v.Status.PlanID != "" || v.Status.Checksum != in.Intent.Intent.Checksum {
			continue
		}
		found := isUnknown(checkpoint.ReasonPlanUnreadable, fmt.Sprintf("checkpoint %s has the intended checksum, but its plan cannot be read", v.Name), in.since())
		if StateOf(v) == checkpoint.Damaged {
			found.status = metav1.ConditionFalse
		}
		return found
	}
	if len(in.Checkpoints) == 0 && in.Absence != checkpoint.Missing {
		return notKnown(in.Absence, "checkpoints", in.since())
	}
	return isFalse(checkpoint.ReasonCheckpointMissing, fmt.Sprintf("no checkpoint holds plan %s with checksum %s. This is normal for one publish interval after a deployment. "+
		"If it lasts, recovery refuses every older checkpoint until an output renders and deploys again",
		in.Intent.Intent.PlanID, in.Intent.Intent.Checksum), in.since())
}

// recoverable is a controller's no, in its words, or what is stored of the checkpoint.
func (in *intentInput) recoverable(named *views.RetainedCheckpoint, checkpointed finding) finding {
	if refusal, refused := in.refusal(); refused {
		return refusal
	}
	if r := in.Leases.rehearsed(in.since()); r.status == metav1.ConditionFalse && in.Leases.Expired.IsZero() {
		return isFalse(r.reason, "the leader would start no pod: "+r.message, r.since)
	}
	if named == nil {
		return all([]requirement{{checkpointed, checkpoint.ReasonNotCheckpointed, "there is nothing to recover from"}}, "", "")
	}
	condition := meta.FindStatusCondition(named.Status.Conditions, views.ConditionRecoverable)
	message := fmt.Sprintf("checkpoint %s: %s", named.Name, condition.Message)
	return finding{condition.Status, checkpoint.Reason(condition.Reason), message, condition.LastTransitionTime.Time}
}

// loadable is the least favourable of the checkpoints that pointers name.
func (in *intentInput) loadable() finding {
	worst := isUnknown(checkpoint.ReasonCheckpointMissing, "no pointer names a checkpoint", in.since())
	for _, v := range in.Checkpoints {
		c := meta.FindStatusCondition(v.Status.Conditions, views.ConditionLoadable)
		if v.Status.Position != views.PositionUnpromoted && (worst.reason == checkpoint.ReasonCheckpointMissing || c.Status == metav1.ConditionFalse) {
			worst = finding{c.Status, checkpoint.Reason(c.Reason), fmt.Sprintf("checkpoint %s: %s", v.Name, c.Message), c.LastTransitionTime.Time}
		}
	}
	return worst
}

func (in *intentInput) active() finding {
	active := in.Intent.Intent.Active
	switch {
	case active != nil:
		return isTrue(checkpoint.ReasonRecovering, fmt.Sprintf("replacement pods are served from the checkpoint with checksum %s, because nothing can be rendered", active.Checksum), active.Since)
	case in.Leases.Election.Template.UID == in.Template.UID, in.Template.Standalone && in.Intent.Intent.Holder != "":
		return isFalse(checkpoint.ReasonNotActive, "the leader serves what it renders", latest(in.Template.Created, in.Leases.Acquired))
	}
	// A controller of another make stores nothing about recovery.
	return isUnknown(checkpoint.ReasonNotRecorded, "the controller does not record whether recovery is in force", in.since())
}

// entry is one of the intent's history, the newest first.
func (in *intentInput) entry(i int) views.HistoryEntry {
	e := &in.Intent.Intent.History[i]
	v := views.HistoryEntry{
		PlanID: e.PlanID, Checksum: e.Checksum, FirstTime: metav1.NewTime(e.First), LastTime: metav1.NewTime(e.Last),
		Epoch: e.Epoch, Routes: e.Routes, Backends: e.Backends,
	}
	switch outcome := max(e.Outcome, in.became(e)); {
	case outcome == fencing.OutcomeRecovery:
		v.Outcome, v.Message = views.OutcomeRecovery, e.Cause
	case outcome >= fencing.OutcomeRetained:
		v.Outcome = views.OutcomeRetained
	case outcome == fencing.OutcomeAcknowledged:
		v.Outcome = views.OutcomeAcknowledged
	case outcome == fencing.OutcomeRefused:
		v.Outcome = views.OutcomeRefused
	case i == 0 && in.Intent.Intent.Names(e.PlanID, e.Checksum):
		v.Outcome = views.OutcomePending
	default:
		v.Outcome = views.OutcomeReplaced
	}
	return v
}

// became is what checkpoints and pods tell of an output. The record says it only once
// the next one is written.
func (in *intentInput) became(e *fencing.Entry) fencing.Outcome {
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

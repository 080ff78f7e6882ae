package selection

import (
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// Cause identifies the check behind a Refusal, for code and tests. Operators see its Reason and the message.
type Cause string

// Reason returns the code that operators see. Every refusal is retried, so a cause that needs no other remedy has
// the reason Retrying.
func (c Cause) Reason() checkpoint.Reason {
	switch c {
	case CauseNoCheckpoint, CauseIntentOutranCheckpoint:
		return fleetstatus.ReasonNoCheckpoint
	case CauseStoreUnreadable, CauseIntentUnreadable:
		return fleetstatus.ReasonStoreUnreadable
	case CauseCheckpointDamaged, CausePointerUntrusted, CauseDeltaDamaged:
		return fleetstatus.ReasonCheckpointDamaged
	case CauseCheckpointUnknown:
		return fleetstatus.ReasonNotVerified
	case CauseCheckpointUnacknowledged:
		return checkpoint.ReasonReceiptMissing
	case CausePodUnverified, CausePodViolating, CausePodDisowned, CausePodWorkerUnknown, CausePodContradictory:
		return fleetstatus.ReasonPodUnverified
	case CausePodOnAnotherPlan, CausePodFilesDiffer, CausePodForeign:
		return fleetstatus.ReasonPodDiffers
	case CausePodRejected:
		return fleetstatus.ReasonLoadFailed
	case CauseReplicaFailure, CauseQuotaExceeded:
		return fleetstatus.ReasonPodsCannotStart
	case CauseNoIntent:
		return fleetstatus.ReasonNoIntent
	case CausePodUnreachable:
		return fleetstatus.ReasonPodUnreachable
	case CauseCheckFailed:
		return fleetstatus.ReasonCheckFailed
	case CauseCheckUnfinished:
		return fleetstatus.ReasonCheckUnfinished
	case CauseEndpointsUnavailable:
		return fleetstatus.ReasonEndpointsUnavailable
	default:
		return fleetstatus.ReasonRetrying
	}
}

// Causes of a refusal. A bootstrap pod is a proxy pod that has no configuration yet.
const (
	// CauseIntentUnreadable means that the Leases could not be read.
	CauseIntentUnreadable Cause = "IntentUnreadable"
	// CauseNoIntent means that no deployment was ever recorded.
	CauseNoIntent Cause = "NoIntent"
	// CauseIntentOutranCheckpoint means that no checkpoint holds the intended output. Recovery never falls back to an
	// older checkpoint.
	CauseIntentOutranCheckpoint Cause = "IntentOutranCheckpoint"
	// CauseIntentSuperseded means that the intent changed after it was checked and before a pod was started.
	CauseIntentSuperseded Cause = "IntentSuperseded"
	// CauseStoreUnreadable means that pointers, checkpoints or children could not be read.
	CauseStoreUnreadable Cause = "StoreUnreadable"
	// CauseNoCheckpoint means that the template has no promoted checkpoint.
	CauseNoCheckpoint Cause = "NoCheckpoint"
	// CausePointerUntrusted means that the HAProxyCfg that holds the pointers is being deleted or is not owned by the
	// template.
	CausePointerUntrusted Cause = "PointerUntrusted"
	// CauseSnapshotChanged means that the pointers changed while the checkpoints were being read.
	CauseSnapshotChanged Cause = "SnapshotChanged"
	// CauseCheckpointDamaged means that the stored data of the intended checkpoint was modified or is missing.
	CauseCheckpointDamaged Cause = "CheckpointDamaged"
	// CauseDeltaDamaged means that the intended output has no checkpoint, and that its delta is missing or was modified.
	CauseDeltaDamaged Cause = "DeltaDamaged"
	// CauseCheckpointUnknown means that the intended checkpoint could not be fully verified.
	CauseCheckpointUnknown Cause = "CheckpointUnknown"
	// CauseCheckpointUnacknowledged means that the intended checkpoint has no receipt, so no pod is known to have run
	// it.
	CauseCheckpointUnacknowledged Cause = "CheckpointUnacknowledged"
	// CausePodStarting means that a pod that was just discovered, or is still starting, does not respond yet. It is
	// only reported by the health endpoint.
	CausePodStarting Cause = "PodStarting"
	// CausePodUnreachable means that a pod does not respond, so its configuration is unknown.
	CausePodUnreachable Cause = "PodUnreachable"
	// CausePodUnverified means that a pod responded without having verified its files and HAProxy worker.
	CausePodUnverified Cause = "PodUnverified"
	// CausePodForeign means that a pod belongs to another template.
	CausePodForeign Cause = "PodForeign"
	// CausePodViolating means that a pod's agent reports an invariant violation.
	CausePodViolating Cause = "PodViolating"
	// CausePodDisowned means that an agent lost its state while its HAProxy worker may still be serving.
	CausePodDisowned Cause = "PodDisowned"
	// CausePodWorkerUnknown means that a pod's agent has no known HAProxy worker to prove which configuration is
	// running.
	CausePodWorkerUnknown Cause = "PodWorkerUnknown"
	// CausePodContradictory means that the phase and the plan IDs reported by a pod contradict each other.
	CausePodContradictory Cause = "PodContradictory"
	// CausePodPending means that a pod has a pending reload.
	CausePodPending Cause = "PodPending"
	// CausePodOnAnotherPlan means that a configured pod runs an output other than the checkpoint.
	CausePodOnAnotherPlan Cause = "PodOnAnotherPlan"
	// CausePodFilesDiffer means that a configured pod's files differ from the checkpoint.
	CausePodFilesDiffer Cause = "PodFilesDiffer"
	// CauseCheckFailed means that the controller's HAProxy binary rejects the checkpoint.
	CauseCheckFailed Cause = "CheckFailed"
	// CauseCheckUnfinished means that validation with the controller's HAProxy binary produced no result.
	CauseCheckUnfinished Cause = "CheckUnfinished"
	// CausePodRejected means that HAProxy in a bootstrap pod rejected the checkpoint.
	CausePodRejected Cause = "PodRejected"
	// CausePodMoved means that a new pod received a configuration just before the checkpoint was to be applied to it.
	CausePodMoved Cause = "PodMoved"
	// CausePodNotStarted means that applying the checkpoint failed for another reason, or that the result is unknown.
	CausePodNotStarted Cause = "PodNotStarted"
	// CauseEndpointsUnavailable means that the checkpoint names Services, and no sender can give their endpoints to a
	// new pod.
	CauseEndpointsUnavailable Cause = "EndpointsUnavailable"
	// CauseEpochOutranked means that a bootstrap pod has already been contacted by a leader with a higher epoch.
	CauseEpochOutranked Cause = "EpochOutranked"
	// CauseReplicaFailure means that the last attempt to create a pod was rejected.
	CauseReplicaFailure Cause = "ReplicaFailure"
	// CauseQuotaExceeded means that a ResourceQuota does not allow another pod.
	CauseQuotaExceeded Cause = "QuotaExceeded"
)

package checkpoint

// Reasons that concern the intent.
const (
	// ReasonIntentUnreadable: the Leases could not be read.
	ReasonIntentUnreadable Reason = "IntentUnreadable"
	// ReasonNoIntent: nothing was ever recorded as deployed.
	ReasonNoIntent Reason = "NoIntent"
	// ReasonIntentOutranCheckpoint: the intent names an output that no
	// checkpoint holds. An older one never becomes eligible again.
	ReasonIntentOutranCheckpoint Reason = "IntentOutranCheckpoint"
	// ReasonIntentSuperseded: the intent changed between check and start.
	ReasonIntentSuperseded Reason = "IntentSuperseded"
)

// Reasons that concern what is stored.
const (
	// ReasonStoreUnreadable: pointers, checkpoints or files could not be read.
	ReasonStoreUnreadable Reason = "StoreUnreadable"
	// ReasonNoCheckpoint: no pointer exists.
	ReasonNoCheckpoint Reason = "NoCheckpoint"
	// ReasonPointerUntrusted: the object that holds the pointers is being
	// deleted or is not the template's.
	ReasonPointerUntrusted Reason = "PointerUntrusted"
	// ReasonSnapshotChanged: the pointers changed while what they name was read.
	ReasonSnapshotChanged Reason = "SnapshotChanged"
	// ReasonCheckpointDamaged: the intended checkpoint is not what its names and
	// checksums say.
	ReasonCheckpointDamaged Reason = "CheckpointDamaged"
	// ReasonCheckpointUnknown: the intended checkpoint cannot be judged.
	ReasonCheckpointUnknown Reason = "CheckpointUnknown"
	// ReasonCheckpointUnacknowledged: no receipt proves that a worker ran it.
	ReasonCheckpointUnacknowledged Reason = "CheckpointUnacknowledged"
)

// Reasons that concern a pod of the fleet.
const (
	// ReasonPodStarting: a pod that was discovered just now, or is being started,
	// does not answer yet. It is in the health text only.
	ReasonPodStarting Reason = "PodStarting"
	// ReasonPodUnreachable: a pod does not answer, so what it runs is not known.
	ReasonPodUnreachable Reason = "PodUnreachable"
	// ReasonPodUnverified: a pod answered without having checked its files and
	// worker.
	ReasonPodUnverified Reason = "PodUnverified"
	// ReasonPodForeign: a pod belongs to another template.
	ReasonPodForeign Reason = "PodForeign"
	// ReasonPodViolating: a pod found one of its own invariants broken.
	ReasonPodViolating Reason = "PodViolating"
	// ReasonPodDisowned: an agent lost its state beside a worker that may serve.
	ReasonPodDisowned Reason = "PodDisowned"
	// ReasonPodWorkerUnknown: no worker of the pod's own proves what it runs.
	ReasonPodWorkerUnknown Reason = "PodWorkerUnknown"
	// ReasonPodContradictory: a pod's phase and its plans contradict each other.
	ReasonPodContradictory Reason = "PodContradictory"
	// ReasonPodPending: a pod has a reload to come.
	ReasonPodPending Reason = "PodPending"
	// ReasonPodOnAnotherPlan: a configured pod runs another output.
	ReasonPodOnAnotherPlan Reason = "PodOnAnotherPlan"
	// ReasonPodFilesDiffer: a configured pod's files are not the checkpoint's.
	ReasonPodFilesDiffer Reason = "PodFilesDiffer"
)

// Reasons that concern the check before dispatch, and the starts themselves.
const (
	// ReasonGateRefused: the current HAProxy binary refuses the checkpoint.
	ReasonGateRefused Reason = "GateRefused"
	// ReasonGateUnknown: the current HAProxy binary gave no verdict.
	ReasonGateUnknown Reason = "GateUnknown"
	// ReasonPodRejected: HAProxy on a bootstrap pod refused the checkpoint.
	ReasonPodRejected Reason = "PodRejected"
	// ReasonPodMoved: a bootstrap pod was none any more right before its start.
	ReasonPodMoved Reason = "PodMoved"
	// ReasonPodNotStarted: a start failed in another way, or its end is unknown.
	ReasonPodNotStarted Reason = "PodNotStarted"
	// ReasonEpochOutranked: a bootstrap pod has heard of a later epoch.
	ReasonEpochOutranked Reason = "EpochOutranked"
)

// Reasons of a rehearsal alone: recovery starts pods that there are.
const (
	// ReasonRecoverable: a replacement pod would be started.
	ReasonRecoverable Reason = "Recoverable"
	// ReasonHAProxyDiffers: it would, and pods run another HAProxy than the one that
	// outputs are checked by.
	ReasonHAProxyDiffers Reason = "HAProxyDiffers"
	// ReasonReplicaFailure: the last pod that was to be made was refused.
	ReasonReplicaFailure Reason = "ReplicaFailure"
	// ReasonQuotaExceeded: a ResourceQuota leaves no room for one more pod.
	ReasonQuotaExceeded Reason = "QuotaExceeded"
)

// Reasons of the conditions of views that are met.
const (
	ReasonPromoted       Reason = "Promoted"
	ReasonReceiptStored  Reason = "ReceiptStored"
	ReasonIntended       Reason = "Intended"
	ReasonIntentRead     Reason = "IntentRead"
	ReasonLeaderRecorded Reason = "LeaderRecorded"
	ReasonStored         Reason = "CheckpointStored"
	ReasonRecovering     Reason = "Recovering"
	// ReasonStandalone: leader election is off, so that only the record's claim fences.
	ReasonStandalone Reason = "Standalone"
	// ReasonLoadable: the HAPTIC that runs writes the same form of the set ID.
	ReasonLoadable Reason = "Loadable"
	// ReasonOwnController: Holdfast wrote the checkpoint, and loads every form.
	ReasonOwnController Reason = "OwnController"
)

// Reasons of the conditions of checkpoints that are not met.
const (
	// ReasonUnpromoted: no pointer names it.
	ReasonUnpromoted Reason = "Unpromoted"
	// ReasonOutputMissing: there is no ordinary output that could point at it.
	ReasonOutputMissing Reason = "OrdinaryOutputMissing"
	// ReasonPlanUnreadable: nothing can be compared with its plan.
	ReasonPlanUnreadable Reason = "PlanUnreadable"
	// ReasonTemplateMissing: its template does not exist.
	ReasonTemplateMissing Reason = "TemplateMissing"
	// ReasonIntentNamesOther: the intent names another output.
	ReasonIntentNamesOther Reason = "IntentNamesAnotherOutput"
	// ReasonPointerRefused: HAPTIC loads none while a pointer names a damaged or unacknowledged one.
	ReasonPointerRefused Reason = "PointerRefused"
	// ReasonFormsDiffer: pointers name checkpoints that no one release loads.
	ReasonFormsDiffer Reason = "FormsDiffer"
	// ReasonUpgraded: the HAPTIC that runs does not know the form of the set ID.
	ReasonUpgraded Reason = "WrittenByAnotherRelease"
	// ReasonReleaseUnknown: the HAPTIC that leads has written no output yet.
	ReasonReleaseUnknown Reason = "ReleaseUnknown"
	// The condition named is not met, and Recoverable is False for it.
	ReasonNotPromoted     Reason = "NotPromoted"
	ReasonNotVerified     Reason = "NotVerified"
	ReasonNotAcknowledged Reason = "NotAcknowledged"
	ReasonNotIntended     Reason = "NotIntended"
	ReasonNotLoadable     Reason = "NotLoadable"
	ReasonNotCheckpointed Reason = "NotCheckpointed"
)

// Reasons of the conditions of intents that are not met.
const (
	// ReasonLeasesDisagree: both Leases have a record, and they differ.
	ReasonLeasesDisagree Reason = "LeasesDisagree"
	// ReasonOtherUnreadable: a record that does not count cannot be read.
	ReasonOtherUnreadable Reason = "OtherLeaseUnreadable"
	// ReasonNoLeader: the leader-election Lease has no holder, or a dead one.
	ReasonNoLeader Reason = "NoLeader"
	// ReasonTermRefused: controllers run, and report that no term can begin.
	ReasonTermRefused Reason = "TermRefused"
	// ReasonOtherLeader: the leader did not write the record.
	ReasonOtherLeader Reason = "OtherLeader"
	// ReasonEpochUnknown: the epoch on the leader-election Lease cannot be read.
	ReasonEpochUnknown Reason = "EpochUnreadable"
	// ReasonNotRehearsed: no leader has recorded a rehearsal.
	ReasonNotRehearsed Reason = "NotRehearsed"
	// ReasonNotActive: the leader serves what it renders.
	ReasonNotActive Reason = "NotActive"
	// ReasonNotRecorded: the controller does not record whether recovery is in force.
	ReasonNotRecorded Reason = "NotRecorded"
)

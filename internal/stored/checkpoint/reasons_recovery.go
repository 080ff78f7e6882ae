package checkpoint

// Reasons for refusing a recovery that concern the intent.
const (
	// ReasonIntentUnreadable means that the Leases could not be read.
	ReasonIntentUnreadable Reason = "IntentUnreadable"
	// ReasonNoIntent means that no deployment was ever recorded.
	ReasonNoIntent Reason = "NoIntent"
	// ReasonIntentOutranCheckpoint means that no checkpoint holds the intended output. Recovery
	// never falls back to an older checkpoint.
	ReasonIntentOutranCheckpoint Reason = "IntentOutranCheckpoint"
	// ReasonIntentSuperseded means that the intent changed after it was checked and before a pod
	// was started.
	ReasonIntentSuperseded Reason = "IntentSuperseded"
)

// Reasons for refusing a recovery that concern the stored checkpoints.
const (
	// ReasonStoreUnreadable means that pointers, checkpoints or children could not be read.
	ReasonStoreUnreadable Reason = "StoreUnreadable"
	// ReasonNoCheckpoint means that the template has no promoted checkpoint.
	ReasonNoCheckpoint Reason = "NoCheckpoint"
	// ReasonPointerUntrusted means that the HAProxyCfg that holds the pointers is being deleted or
	// is not owned by the template.
	ReasonPointerUntrusted Reason = "PointerUntrusted"
	// ReasonSnapshotChanged means that the pointers changed while the checkpoints were being read.
	ReasonSnapshotChanged Reason = "SnapshotChanged"
	// ReasonCheckpointDamaged means that the stored data of the intended checkpoint was modified or
	// is missing.
	ReasonCheckpointDamaged Reason = "CheckpointDamaged"
	// ReasonCheckpointUnknown means that the intended checkpoint could not be fully verified.
	ReasonCheckpointUnknown Reason = "CheckpointUnknown"
	// ReasonCheckpointUnacknowledged means that the intended checkpoint has no receipt, so no pod
	// is known to have run it.
	ReasonCheckpointUnacknowledged Reason = "CheckpointUnacknowledged"
)

// Reasons for refusing a recovery that concern a proxy pod.
const (
	// ReasonPodStarting means that a pod that was just discovered, or is still starting, does not
	// respond yet. It is only reported by the health endpoint.
	ReasonPodStarting Reason = "PodStarting"
	// ReasonPodUnreachable means that a pod does not respond, so its configuration is unknown.
	ReasonPodUnreachable Reason = "PodUnreachable"
	// ReasonPodUnverified means that a pod responded without having verified its files and HAProxy
	// worker.
	ReasonPodUnverified Reason = "PodUnverified"
	// ReasonPodForeign means that a pod belongs to another template.
	ReasonPodForeign Reason = "PodForeign"
	// ReasonPodViolating means that a pod's agent reports an invariant violation.
	ReasonPodViolating Reason = "PodViolating"
	// ReasonPodDisowned means that an agent lost its state while its HAProxy worker may still be
	// serving.
	ReasonPodDisowned Reason = "PodDisowned"
	// ReasonPodWorkerUnknown means that a pod's agent has no known HAProxy worker to prove which
	// configuration is running.
	ReasonPodWorkerUnknown Reason = "PodWorkerUnknown"
	// ReasonPodContradictory means that the phase and the plan IDs reported by a pod contradict
	// each other.
	ReasonPodContradictory Reason = "PodContradictory"
	// ReasonPodPending means that a pod has a pending reload.
	ReasonPodPending Reason = "PodPending"
	// ReasonPodOnAnotherPlan means that a configured pod runs an output other than the checkpoint.
	ReasonPodOnAnotherPlan Reason = "PodOnAnotherPlan"
	// ReasonPodFilesDiffer means that a configured pod's files differ from the checkpoint.
	ReasonPodFilesDiffer Reason = "PodFilesDiffer"
)

// Reasons for refusing a recovery that arise while the checkpoint is validated or applied. A
// bootstrap pod is a proxy pod that has no configuration yet.
const (
	// ReasonCheckFailed means that the controller's HAProxy binary rejects the checkpoint.
	ReasonCheckFailed Reason = "CheckFailed"
	// ReasonCheckUnfinished means that validation with the controller's HAProxy binary produced no
	// result.
	ReasonCheckUnfinished Reason = "CheckUnfinished"
	// ReasonPodRejected means that HAProxy in a bootstrap pod rejected the checkpoint.
	ReasonPodRejected Reason = "PodRejected"
	// ReasonPodMoved means that a new pod received a configuration just before the checkpoint was
	// to be applied to it.
	ReasonPodMoved Reason = "PodMoved"
	// ReasonPodNotStarted means that applying the checkpoint failed for another reason, or that
	// the result is unknown.
	ReasonPodNotStarted Reason = "PodNotStarted"
	// ReasonEndpointsUnavailable means that the checkpoint names Services, and no sender can give their endpoints to a
	// new pod.
	ReasonEndpointsUnavailable Reason = "EndpointsUnavailable"
	// ReasonEpochOutranked means that a bootstrap pod has already been contacted by a leader with a
	// higher epoch.
	ReasonEpochOutranked Reason = "EpochOutranked"
)

// Reasons that only a rehearsal reports. A rehearsal is a dry run of recovery. Unlike an actual
// recovery, it also checks whether Kubernetes could create another pod.
const (
	// ReasonRecoverable means that a replacement pod would start.
	ReasonRecoverable Reason = "Recoverable"
	// ReasonHAProxyDiffers means that a replacement pod would start, but the pods run a different
	// HAProxy version than the one that validates outputs.
	ReasonHAProxyDiffers Reason = "HAProxyDiffers"
	// ReasonReplicaFailure means that the last attempt to create a pod was rejected.
	ReasonReplicaFailure Reason = "ReplicaFailure"
	// ReasonQuotaExceeded means that a ResourceQuota does not allow another pod.
	ReasonQuotaExceeded Reason = "QuotaExceeded"
)

// Reasons for RetainedCheckpoint and DeploymentIntent conditions that are True.
const (
	// ReasonPromoted means that a pointer names the checkpoint, so its publication is complete.
	ReasonPromoted Reason = "Promoted"
	// ReasonReceiptStored means that the checkpoint has a receipt, which proves that an HAProxy
	// worker ran it.
	ReasonReceiptStored Reason = "ReceiptStored"
	// ReasonIntended means that the checkpoint holds the intended output.
	ReasonIntended Reason = "Intended"
	// ReasonLoadable means that the running HAPTIC release uses the same set ID form as the
	// checkpoint.
	ReasonLoadable Reason = "Loadable"
	// ReasonOwnController means that Holdfast wrote the checkpoint. Holdfast loads every set ID
	// form.
	ReasonOwnController Reason = "OwnController"
)

// Reasons for RetainedCheckpoint conditions that are not True.
const (
	// ReasonUnpromoted means that no pointer names the checkpoint.
	ReasonUnpromoted Reason = "Unpromoted"
	// ReasonOrdinaryOutputMissing means that the template's ordinary (non-checkpoint) HAProxyCfg,
	// which holds the pointers, does not exist.
	ReasonOrdinaryOutputMissing Reason = "OrdinaryOutputMissing"
	// ReasonPlanUnreadable means that the checkpoint's plan cannot be decoded, so it cannot be
	// compared with receipts or the intent.
	ReasonPlanUnreadable Reason = "PlanUnreadable"
	// ReasonTemplateMissing means that the checkpoint's template does not exist.
	ReasonTemplateMissing Reason = "TemplateMissing"
	// ReasonIntentNamesAnotherOutput means that the checkpoint is not the intended output.
	ReasonIntentNamesAnotherOutput Reason = "IntentNamesAnotherOutput"
	// ReasonPointerRefused means that another promoted checkpoint is damaged or unacknowledged.
	// HAPTIC then loads no checkpoint at all.
	ReasonPointerRefused Reason = "PointerRefused"
	// ReasonFormsDiffer means that the promoted checkpoints use different set ID forms, so no
	// single HAPTIC release loads them.
	ReasonFormsDiffer Reason = "FormsDiffer"
	// ReasonWrittenByAnotherRelease means that the running HAPTIC release does not support the
	// checkpoint's set ID form.
	ReasonWrittenByAnotherRelease Reason = "WrittenByAnotherRelease"
	// ReasonReleaseUnknown means that the running HAPTIC release cannot be determined because it
	// has not written an output yet.
	ReasonReleaseUnknown Reason = "ReleaseUnknown"
	// ReasonNotPromoted means that Recoverable is not True because Promoted is not.
	ReasonNotPromoted Reason = "NotPromoted"
	// ReasonNotVerified means that Recoverable is not True because Verified is not.
	ReasonNotVerified Reason = "NotVerified"
	// ReasonNotAcknowledged means that Recoverable is not True because Acknowledged is not.
	ReasonNotAcknowledged Reason = "NotAcknowledged"
	// ReasonNotIntended means that Recoverable is not True because Intended is not.
	ReasonNotIntended Reason = "NotIntended"
	// ReasonNotLoadable means that Recoverable is not True because Loadable is not.
	ReasonNotLoadable Reason = "NotLoadable"
	// ReasonNotCheckpointed means that a DeploymentIntent is not Recoverable because no checkpoint
	// holds its output. This is normal for a few seconds after a change.
	ReasonNotCheckpointed Reason = "NotCheckpointed"
)

// Reasons for DeploymentIntent conditions that report a problem or are not True.
const (
	// ReasonLeasesDisagree means that the two Leases hold different intents.
	ReasonLeasesDisagree Reason = "LeasesDisagree"
	// ReasonOtherLeaseUnreadable means that the intent on the Lease that is not authoritative
	// cannot be parsed.
	ReasonOtherLeaseUnreadable Reason = "OtherLeaseUnreadable"
	// ReasonNoLeader means that no controller holds the leader-election Lease, or it has expired. The recovery
	// controller does not count.
	ReasonNoLeader Reason = "NoLeader"
	// ReasonTermRefused means that controllers are running, but report that they cannot become the
	// leader.
	ReasonTermRefused Reason = "TermRefused"
	// ReasonEpochUnreadable means that the epoch on the leader-election Lease cannot be read.
	ReasonEpochUnreadable Reason = "EpochUnreadable"
	// ReasonNotRehearsed means that no rehearsal is recorded for the current output and term.
	ReasonNotRehearsed Reason = "NotRehearsed"
)

// Reasons of a canary.
const (
	// ReasonCanaryFailed means that the newest template revision is rejected.
	ReasonCanaryFailed Reason = "CanaryFailed"
)

package fleetstatus

import "github.com/holdfast-project/holdfast/internal/stored/checkpoint"

// Reasons that need no action.
const (
	// ReasonAsExpected means that the condition has its normal status.
	ReasonAsExpected checkpoint.Reason = "AsExpected"
	// ReasonReady means that Rendering and Serving are True, and the template's current generation is in use.
	ReasonReady checkpoint.Reason = "Ready"
	// ReasonRecoverable means that a replacement pod would start.
	ReasonRecoverable checkpoint.Reason = "Recoverable"
	// ReasonDeltaStored means that a replacement pod would start, although the intended configuration has no checkpoint
	// yet. It would be rebuilt from an earlier checkpoint and a stored difference.
	ReasonDeltaStored checkpoint.Reason = "DeltaStored"
	// ReasonFleetRecoverable means that a checkpoint is Superseded, but the fleet is still recoverable. The intended
	// configuration has no checkpoint yet, and would be rebuilt from this one and a stored difference.
	ReasonFleetRecoverable checkpoint.Reason = "FleetRecoverable"
	// ReasonScaledToZero means that the template is Ready without proxies, because none are desired.
	ReasonScaledToZero checkpoint.Reason = "ScaledToZero"
	// ReasonProgressing means that a new leader is taking over, or that the template's current generation is still
	// being validated, tested on its canary or sent to the proxies.
	ReasonProgressing checkpoint.Reason = "Progressing"
	// ReasonNotReported means that the controller does not store the evidence for a condition. That is normal for
	// HAPTIC.
	ReasonNotReported checkpoint.Reason = "NotReported"
)

// Reasons of the Rendering, Serving and Ready conditions. Those conditions can also have the reason of the
// template's Validated condition.
const (
	// ReasonNoLeader means that no controller holds the leader-election Lease, or that the controllers cannot start a
	// term. The recovery controller does not count.
	ReasonNoLeader checkpoint.Reason = "NoLeader"
	// ReasonChangeWaiting means that the leader has been working on a change for more than 30 seconds.
	ReasonChangeWaiting checkpoint.Reason = "ChangeWaiting"
	// ReasonIntentNotRecorded means that the leader has been unable to write the retained-state Lease for more than 30
	// seconds, so it cannot deploy.
	ReasonIntentNotRecorded checkpoint.Reason = "IntentNotRecorded"
	// ReasonWatchesFailing means that the leader or the API server cannot list or watch a resource, so it does not see its changes.
	ReasonWatchesFailing checkpoint.Reason = "WatchesFailing"
	// ReasonInputUnavailable means that the leader cannot render, because it cannot load a watched resource or a critical HTTP resource.
	ReasonInputUnavailable checkpoint.Reason = "InputUnavailable"
	// ReasonInputsLoading means that the leader cannot render yet, because it has been loading its inputs for more than
	// ten seconds. Validated is False with the same reason.
	ReasonInputsLoading checkpoint.Reason = "InputsLoading"
	// ReasonReportMissing means that the leader has not written its report in the last 45 seconds.
	ReasonReportMissing checkpoint.Reason = "ReportMissing"
	// ReasonCanaryFailed means that the newest template revision is rejected.
	ReasonCanaryFailed checkpoint.Reason = "CanaryFailed"
	// ReasonPinned means that the template has a pin, so nothing is rendered. Rendering is False. Ready is True
	// while the proxies run the pinned checkpoint, although the template is untested.
	ReasonPinned checkpoint.Reason = "Pinned"
	// ReasonPinUnusable means that the pinned checkpoint is missing or damaged, or that HAProxy rejects it. The
	// proxies keep their configuration.
	ReasonPinUnusable checkpoint.Reason = "PinUnusable"
	// ReasonPinIgnored means that a template in strict mode has a pin, which takes effect when strict mode is turned off.
	ReasonPinIgnored checkpoint.Reason = "PinIgnored"
	// ReasonNoReadyProxy means that no proxy pod is Ready, so no request is served.
	ReasonNoReadyProxy checkpoint.Reason = "NoReadyProxy"
	// ReasonProxiesOverdue means that a Ready proxy has not loaded a configuration that was recorded more than 30
	// seconds ago.
	ReasonProxiesOverdue checkpoint.Reason = "ProxiesOverdue"
	// ReasonProxiesUnverified means that the leader does not know which configuration or endpoints a Ready proxy
	// has.
	ReasonProxiesUnverified checkpoint.Reason = "ProxiesUnverified"
	// ReasonEndpointsStale means that the endpoints of a Ready proxy have been unconfirmed or unapplied for more than
	// 30 seconds.
	ReasonEndpointsStale checkpoint.Reason = "EndpointsStale"
)

// Reasons of warnings.
const (
	// ReasonEndpointsLimited means that some namespaces exceed their limit on endpoints, so some of their pods get no
	// requests.
	ReasonEndpointsLimited checkpoint.Reason = "EndpointsLimited"
	// ReasonAuthRestarted means that the container auth of a proxy pod hung or exited in the last 15 minutes.
	ReasonAuthRestarted checkpoint.Reason = "AuthRestarted"
	// ReasonMostBackendsEmpty means that more than half of the backends have no endpoints, so their routes respond
	// with 503.
	ReasonMostBackendsEmpty checkpoint.Reason = "MostBackendsEmpty"
	// ReasonLeaseInvalid means that the intent or the epoch on a Lease cannot be parsed, or that the two Leases hold
	// different intents.
	ReasonLeaseInvalid checkpoint.Reason = "LeaseInvalid"
	// ReasonHAProxyDiffers means that a replacement pod would start, but the pods run a different HAProxy version than
	// the one that validates configurations.
	ReasonHAProxyDiffers checkpoint.Reason = "HAProxyDiffers"
)

// Reasons why a replacement pod would not start.
const (
	// ReasonNoIntent means that no deployment was ever recorded.
	ReasonNoIntent checkpoint.Reason = "NoIntent"
	// ReasonNoCheckpoint means that the intended configuration has neither a promoted checkpoint nor a usable stored
	// difference. This is normal for a few seconds after the first or a very large change, and after every change in
	// strict mode. Recovery never falls back to an older checkpoint.
	ReasonNoCheckpoint checkpoint.Reason = "NoCheckpoint"
	// ReasonStoreUnreadable means that the controller could not read the Leases, the checkpoints or their files, or that
	// the API server cannot read the Leases.
	ReasonStoreUnreadable checkpoint.Reason = "StoreUnreadable"
	// ReasonCheckpointDamaged means that the leader found the intended checkpoint, the HAProxyCfg that lists it, or the
	// stored difference or its base modified or deleted.
	ReasonCheckpointDamaged checkpoint.Reason = "CheckpointDamaged"
	// ReasonRetrying means that a pod or a stored object was changing, or that an attempt to start a pod did not
	// finish.
	ReasonRetrying checkpoint.Reason = "Retrying"
	// ReasonPodUnreachable means that a pod does not respond, so its configuration is unknown.
	ReasonPodUnreachable checkpoint.Reason = "PodUnreachable"
	// ReasonPodUnverified means that a pod's agent responds, but cannot prove which configuration its HAProxy runs.
	ReasonPodUnverified checkpoint.Reason = "PodUnverified"
	// ReasonPodDiffers means that a configured pod has another configuration or other files than the checkpoint, or
	// belongs to another template.
	ReasonPodDiffers checkpoint.Reason = "PodDiffers"
	// ReasonCheckFailed means that the controller's HAProxy binary rejects the checkpoint.
	ReasonCheckFailed checkpoint.Reason = "CheckFailed"
	// ReasonCheckUnfinished means that validation with the controller's HAProxy binary produced no result.
	ReasonCheckUnfinished checkpoint.Reason = "CheckUnfinished"
	// ReasonLoadFailed means that HAProxy in a new pod rejected the checkpoint.
	ReasonLoadFailed checkpoint.Reason = "LoadFailed"
	// ReasonEndpointsUnavailable means that the controllers cannot read endpoints. Backends in the named namespaces
	// keep their servers, or new pods cannot start.
	ReasonEndpointsUnavailable checkpoint.Reason = "EndpointsUnavailable"
	// ReasonPodsCannotStart means that Kubernetes cannot create, schedule or start proxy pods, for example because of
	// a ResourceQuota or a missing image.
	ReasonPodsCannotStart checkpoint.Reason = "PodsCannotStart"
)

// Reasons why a checkpoint is not known to be recoverable.
const (
	// ReasonTemplateMissing means that the checkpoint's template does not exist.
	ReasonTemplateMissing checkpoint.Reason = "TemplateMissing"
	// ReasonNotPromoted means that no pointer names the checkpoint.
	ReasonNotPromoted checkpoint.Reason = "NotPromoted"
	// ReasonNotVerified means that the checkpoint is damaged, or could not be fully verified. Its Verified condition
	// has the cause.
	ReasonNotVerified checkpoint.Reason = "NotVerified"
	// ReasonNotIntended means that the checkpoint is not the intended configuration.
	ReasonNotIntended checkpoint.Reason = "NotIntended"
	// ReasonNotLoadable means that the running HAPTIC would reject the checkpoint, because a promoted checkpoint is
	// damaged, has no receipt or was written by another release.
	ReasonNotLoadable checkpoint.Reason = "NotLoadable"
	// ReasonNotRehearsed means that no dry run of recovery is recorded for the current configuration and
	// term.
	ReasonNotRehearsed checkpoint.Reason = "NotRehearsed"
)

// Reasons that HAPTIC writes, and that the aggregated API repeats.
const (
	// ReasonConfigInvalid means that HAPTIC rejected the newest template, and continues with the previous one.
	ReasonConfigInvalid checkpoint.Reason = "ConfigInvalid"
	// ReasonLoadGateFailed means that no new HAPTIC controller can load the template.
	ReasonLoadGateFailed checkpoint.Reason = "LoadGateFailed"
	// ReasonHAProxyValidationFailed means that HAProxy rejected HAPTIC's newest configuration.
	ReasonHAProxyValidationFailed checkpoint.Reason = "HAProxyValidationFailed"
)

package checkpoint

// Reasons of the Rendering, Serving and Ready conditions. Those conditions can also have the reason of the
// template's Validated condition.
const (
	// ReasonReady means that Rendering and Serving are True, and that the template's current generation is in use.
	ReasonReady Reason = "Ready"
	// ReasonProgressing means that the template's current generation is still being validated, tested on its canary
	// or sent to the proxies.
	ReasonProgressing Reason = "Progressing"

	// ReasonRendering means that the leader deploys changes, and none has waited for more than 30 seconds.
	ReasonRendering Reason = "Rendering"
	// ReasonLeaderChanging means that a new leader is taking over, and has neither deployed an output nor failed to.
	ReasonLeaderChanging Reason = "LeaderChanging"
	// ReasonChangeWaiting means that the leader has been working on a change for more than 30 seconds.
	ReasonChangeWaiting Reason = "ChangeWaiting"
	// ReasonIntentNotRecorded means that the leader has been unable to write the retained-state Lease for more than
	// 30 seconds, so it cannot deploy.
	ReasonIntentNotRecorded Reason = "IntentNotRecorded"
	// ReasonWatchesFailing means that the leader cannot list or watch a resource, so it does not see its changes.
	ReasonWatchesFailing Reason = "WatchesFailing"
	// ReasonReportMissing means that the leader has not written its report in the last 45 seconds.
	ReasonReportMissing Reason = "ReportMissing"
	// ReasonNotReported means that the controller does not store the evidence for a verdict. That is normal for HAPTIC.
	ReasonNotReported Reason = "NotReported"

	// ReasonProxiesCurrent means that at least one proxy is Ready, and that all Ready proxies follow the intent.
	ReasonProxiesCurrent Reason = "ProxiesCurrent"
	// ReasonNoReadyProxy means that no proxy pod is Ready, so no request is served.
	ReasonNoReadyProxy Reason = "NoReadyProxy"
	// ReasonProxiesOverdue means that a Ready proxy has not loaded an output that was recorded more than 30 seconds ago.
	ReasonProxiesOverdue Reason = "ProxiesOverdue"
	// ReasonProxiesUnverified means that the leader has not been able to ask a Ready proxy what it runs.
	ReasonProxiesUnverified Reason = "ProxiesUnverified"

	// ReasonEndpointsStale means that the endpoints of a Ready proxy have been unconfirmed or unapplied for more than
	// 30 seconds.
	ReasonEndpointsStale Reason = "EndpointsStale"
	// ReasonEndpointsUnverified means that a Ready proxy has not recently told the leader how current its endpoints
	// are.
	ReasonEndpointsUnverified Reason = "EndpointsUnverified"
	// ReasonNamespacesUnreadable means that the endpoints of some namespaces cannot be read, so their backends keep
	// their servers.
	ReasonNamespacesUnreadable Reason = "NamespacesUnreadable"
	// ReasonNamespacesLimited means that some namespaces exceed their limit on endpoints, so some of their pods get no
	// requests.
	ReasonNamespacesLimited Reason = "NamespacesLimited"

	// ReasonPodsCannotStart means that Kubernetes cannot start the newest proxy pods, for example because an image
	// or a Secret is missing.
	ReasonPodsCannotStart Reason = "PodsCannotStart"
	// ReasonAuthRestarted means that the container auth of a proxy pod hung or exited in the last 15 minutes.
	ReasonAuthRestarted Reason = "AuthRestarted"
	// ReasonMostBackendsEmpty means that more than half of the backends have no endpoints, so their routes respond
	// with 503.
	ReasonMostBackendsEmpty Reason = "MostBackendsEmpty"
	// ReasonScaledToZero means that the template is Ready without proxies, because none are desired.
	ReasonScaledToZero Reason = "ScaledToZero"

	// ReasonConfigInvalid means that HAPTIC rejected the newest template, and continues with the previous one.
	ReasonConfigInvalid Reason = "ConfigInvalid"
	// ReasonLoadGateFailed means that no new HAPTIC controller can load the template.
	ReasonLoadGateFailed Reason = "LoadGateFailed"
	// ReasonHAProxyValidationFailed means that HAProxy rejected HAPTIC's newest output.
	ReasonHAProxyValidationFailed Reason = "HAProxyValidationFailed"
)

package served

// Reasons that only a ServedRoute has.
const (
	// ReasonFleetBlocked means that the fleet deploys no changes at all, so edits and deletions wait.
	ReasonFleetBlocked = "FleetBlocked"
	// ReasonPinned means that the operator has paused or rolled back the fleet, so edits and deletions wait.
	ReasonPinned = "Pinned"
	// ReasonFleetUnknown means that a fleet that may serve the object has no readable checkpoint, or may not report on its namespace.
	ReasonFleetUnknown = "FleetUnknown"
	// ReasonClassNotFound means that the Ingress has no existing IngressClass.
	ReasonClassNotFound = "ClassNotFound"
	// ReasonNamespaceNotWatched means that no fleet of the object's class watches its namespace.
	ReasonNamespaceNotWatched = "NamespaceNotWatched"
	// ReasonNoEndpoints means that a Service of the object, or that of its auth-url, has no ready endpoints.
	ReasonNoEndpoints = "NoEndpoints"
	// ReasonConnectionFailed means that proxies cannot reach the ready pods of a Service of the object, or the server of its auth-url.
	ReasonConnectionFailed = "ConnectionFailed"
	// ReasonApplicationFailing means that all recent requests to a Service or to the server of auth-url got 5xx or no response.
	// It does not change the state.
	ReasonApplicationFailing = "ApplicationFailing"
	// ReasonBackendTLSFailed means that the TLS handshake with the pods of a Service fails, which has a BackendTLSPolicy or whose Ingress has proxy-ssl annotations.
	ReasonBackendTLSFailed = "BackendTLSFailed"
	// ReasonNoCertificate means that the HTTPS listener of a route has no certificate for one of its hosts.
	ReasonNoCertificate = "NoCertificate"
	// ReasonCertificateUnread means that the expiry of a certificate is unknown, because its Secret was not read.
	ReasonCertificateUnread = "CertificateUnread"
	// ReasonRefusedBySnippet means that a snippet responds to all requests of a path with an error, as for maintenance.
	ReasonRefusedBySnippet = "RefusedBySnippet"
	// ReasonAccessChanging means that a change of access is not yet verified for all proxies.
	ReasonAccessChanging = "AccessChanging"
	// ReasonAccessNotComputed means that the routes of the namespace take too long to evaluate.
	ReasonAccessNotComputed = "AccessNotComputed"
	// ReasonLibraryModified means that access is unknown, because the fleet has a custom template instead of spec.ingress.
	ReasonLibraryModified = "LibraryModified"
)

package v1alpha1

// Texts by which clients recognize the API server's Warning headers, which have no machine-readable code.
// Clients of other releases depend on them, so they must not change.
const (
	// NotServedWarning follows the name of a requested namespace that the server is not configured for.
	NotServedWarning = "is not served by holdfast-apiserver"
	// CoverageWarning begins the warning that a request across all namespaces covers only the configured ones.
	CoverageWarning = "holdfast-apiserver serves only these namespaces"
	// OmittedWarning begins the warning that a response omits namespaces that the server cannot read.
	OmittedWarning = "holdfast-apiserver cannot read these namespaces"
	// UnlistedFleetsWarning begins the warning that some fleets serve routes, but may not report on any.
	UnlistedFleetsWarning = "holdfast-apiserver ignores the routes of the fleets in these namespaces, which are not in --route-fleets"
	// UnwatchedWarning begins the warning that the ServedRoutes of new objects may be missing.
	UnwatchedWarning = "holdfast-apiserver cannot watch"
	// VerifyingWarning begins the warning that some checkpoints have no verdict yet.
	VerifyingWarning = "holdfast-apiserver is still verifying checkpoints"
)

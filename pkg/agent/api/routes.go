package api

import "time"

// Version is the API version an agent reports and a client expects.
const Version = 1

// IdentityVersion is the only value of a manifest's identity_version that is
// accepted: plans and files are identified by digest and proof together.
const IdentityVersion = 1

// PlanSchemaVersion is the plan schema an agent stores. The agent does not look
// into a plan, so this only guards against a future one that it must read.
const PlanSchemaVersion = 1

// Routes of the agent. Health routes need no client certificate, the rest
// needs the controller's; RouteDrain exists on the local socket alone.
const (
	RouteHealth = "/healthz"
	RouteReady  = "/readyz"
	RouteState  = "/v1/state"
	RouteApply  = "/v1/apply"
	RouteEpoch  = "/v1/epoch"
	RouteDrain  = "/drain"
)

// Query parameters of RouteState.
const (
	// QueryVerify set to 1 hashes the files and asks the worker again first.
	QueryVerify = "verify"
	// QueryPlan set to 0 leaves the plan blob out of the answer.
	QueryPlan = "plan"
)

// QueryReloadInterval of RouteApply is the least time in milliseconds since the
// last reload; a reload that comes sooner is scheduled. It says how to apply an
// output, not what it is, so that it is no part of the manifest.
const QueryReloadInterval = "min_reload_interval_ms"

// Headers that address a request. An address can be taken over by another pod
// between discovery and connection, so the network address alone proves nothing.
const (
	HeaderPodUID      = "Holdfast-Pod-Uid"
	HeaderTemplateUID = "Holdfast-Template-Uid"
)

// HeaderTerm holds the claim of the term that sends an apply or an announcement. Two
// terms have one epoch when both Leases were deleted, and this tells them apart.
const HeaderTerm = "Holdfast-Term"

// DNS names in certificates that tell the two roles apart.
const (
	ControllerName = "controller.holdfast.internal"
	AgentName      = "agent.holdfast.internal"
)

// Parts of an apply. The manifest comes first, then at most one plan; every
// other part is a file whose filename parameter is its path in the manifest.
const (
	PartManifest = "manifest"
	PartPlan     = "plan"
	PartFile     = "file"
)

// Limits of the contract. Each bounds what one request can make the other side
// hold; reaching one is a refusal that names it.
const (
	// MaxApplyBytes bounds the body of one apply.
	MaxApplyBytes = 64 << 20
	// MaxManifestBytes bounds the manifest part: MaxFiles entries with paths of
	// MaxPathBytes fit twice.
	MaxManifestBytes = 4 << 20
	// MaxPlanBytes bounds the plan blob.
	MaxPlanBytes = 8 << 20
	// MaxFiles bounds the files of one plan.
	MaxFiles = 4096
	// MaxPathBytes bounds one path.
	MaxPathBytes = 255
	// MaxEpochBytes bounds the body of an announcement.
	MaxEpochBytes = 4 << 10
	// MaxAnswerBytes bounds what a client reads of one answer: a state with its
	// plan in base64 and MaxFiles entries.
	MaxAnswerBytes = 24 << 20
	// MaxMessageBytes bounds the text of an error, HAProxy's own included.
	MaxMessageBytes = 8 << 10
	// MaxEpochJump is how far an epoch may lie above everything this pod has
	// seen, once it has seen one. A damaged counter would otherwise lock out every
	// later leader.
	MaxEpochJump = 1_000_000
	// MaxReloadInterval is the longest that an agent puts a reload off.
	MaxReloadInterval = time.Minute
)

package api

import "time"

// Version is the API version that the agent reports and the client expects.
const Version = 1

// IdentityVersion is the only accepted value of a manifest's identity_version. In this version,
// plans and files are identified by both a digest and a proof.
const IdentityVersion = 1

// PlanSchemaVersion is the plan schema version that the agent accepts. The agent stores plans
// without parsing them, so this only guards against a future schema that it would have to parse.
const PlanSchemaVersion = 1

// Routes of the agent. RouteHealth and RouteReady need no client certificate. The /v1 routes need
// the controller's certificate. RouteDrain is served only on the pod-local Unix socket.
const (
	RouteHealth = "/healthz"
	RouteReady  = "/readyz"
	RouteState  = "/v1/state"
	RouteApply  = "/v1/apply"
	RouteEpoch  = "/v1/epoch"
	RouteDrain  = "/drain"
	// RouteEndpoints is a WebSocket that carries the messages of package stream. It needs HeaderPodUID, but no term.
	RouteEndpoints = "/v1/endpoints"
)

// Query parameters of RouteState.
const (
	// QueryVerify=1 makes the agent hash its files and compare the worker with them before
	// responding.
	QueryVerify = "verify"
	// QuerySpread makes the agent verify in small steps, between which it accepts applies. The value is the time that
	// the steps are spread over, in milliseconds and at most MaxSpread. The agent responds early if it finds drift.
	QuerySpread = "spread_ms"
	// QueryMaxAge lets the agent rely on a verification that found no drift and ended at most this many milliseconds
	// ago. If there is none, the agent verifies in steps.
	QueryMaxAge = "max_age_ms"
	// QueryPlan=0 omits the encoded plan from the response.
	QueryPlan = "plan"
)

// MaxSpread limits QuerySpread, and so the time for which a connection is silent.
const MaxSpread = 30 * time.Second

// MaxVerificationAge limits QueryMaxAge.
const MaxVerificationAge = 24 * time.Hour

// QueryReloadInterval is a query parameter of RouteApply: the minimum time between reloads, in
// milliseconds. An earlier reload is scheduled for later. It is not in the manifest because it
// does not describe the output.
const QueryReloadInterval = "min_reload_interval_ms"

// Headers that name the intended recipient of a request. The network address is not enough,
// because another pod can take it over between discovery and connection.
const (
	HeaderPodUID      = "Holdfast-Pod-Uid"
	HeaderTemplateUID = "Holdfast-Template-Uid"
)

// HeaderTemplateName carries the name of the sender's template. It lets a template that was deleted
// and recreated take over the pod.
const HeaderTemplateName = "Holdfast-Template-Name"

// HeaderTerm carries the claim of the term that sends an apply or an announcement. It
// distinguishes two terms with the same epoch, which can occur after both Leases were deleted.
const HeaderTerm = "Holdfast-Term"

// DNS names that identify the controller and agent roles in TLS certificates.
const (
	ControllerName = "controller.holdfast.internal"
	AgentName      = "agent.holdfast.internal"
)

// Form field names of a multipart apply request. The manifest comes first, followed by the plan
// and the files. A file part's filename parameter is its path in the manifest.
const (
	PartManifest = "manifest"
	PartPlan     = "plan"
	PartFile     = "file"
)

// API limits. They bound the resources that one request or response can consume. Exceeding a limit
// is an error that names the limit, unless noted otherwise.
const (
	// MaxManifestBytes limits the manifest part. It has room for plan.LargeFiles entries and
	// runtimeops.MaxOperations operations with the longest names.
	MaxManifestBytes = 28 << 20
	// MaxTemplateNameBytes limits HeaderTemplateName. It is the Kubernetes limit for object names.
	MaxTemplateNameBytes = 253
	// MaxEpochBytes limits the body of an epoch announcement.
	MaxEpochBytes = 4 << 10
	// MaxResponseBytes limits the response that a client reads. It fits a State with a
	// base64-encoded plan and plan.LargeFiles entries.
	MaxResponseBytes = 96 << 20
	// MaxMessageBytes limits error messages, including HAProxy's. Longer messages are truncated.
	MaxMessageBytes = 8 << 10
	// MaxEpochJump is how far an epoch may exceed a pod's nonzero epoch floor. Without this limit,
	// a corrupt counter could lock out every later leader.
	MaxEpochJump = 1_000_000
	// MaxReloadInterval caps the minimum interval between reloads. A request for a longer interval
	// is reduced to this value.
	MaxReloadInterval = time.Minute
)

package model

// Defaults are the operator's settings for all routes. Templates read the fields.
type Defaults struct {
	// Revision changes with the default annotations, their locks and their exemptions. It is empty if there are none.
	Revision string
	// Route is not a real route, and matches no request. Its Access and Traffic hold the values of the default
	// annotations, such as the networks of a default allowlist-source-range. They are written to the maps once, and all
	// routes share those rows.
	Route Route
	// ClientMode is the ClientPolicy.Mode of the default client certificates, or empty.
	ClientMode string `json:",omitempty"`
	// BufferBody makes requests wait for their body, unless their route has Traffic.StreamBody.
	BufferBody bool
	// AllowHTTP turns off the redirect to HTTPS for the hosts that ask for TLS.
	AllowHTTP bool
	// RedirectsRoutes extends that redirect to the routes of the Gateway API that serve a host with both schemes.
	RedirectsRoutes                 bool `json:",omitempty"`
	RequestHeaders, ResponseHeaders DefaultHeaders
	// LocksIdentity means that no header edit may change the headers that the authentication server has set.
	// LocksBalancing means that affinity and hashing must not see the header edits.
	LocksIdentity, LocksBalancing bool
}

// DefaultHeaders are changes to the request headers or the response headers of all routes. For example, the setting
// {X-Env: prod, X-Debug: ""} removes both headers, and then adds "X-Env: prod".
type DefaultHeaders struct {
	// Remove names the headers that are deleted first. It includes the names in Add, so that a default replaces a
	// header instead of adding a second value.
	Remove []string
	Add    []Header
	// Locked makes these changes win over a route's own. Without it, an Ingress that sets X-Env overrides the default.
	Locked bool
}

// AppliedDefaults says how the fleet's default protections apply to a route.
type AppliedDefaults struct {
	// Allow refuses the clients outside the default allow list, and Deny those on the default deny list. Both apply in
	// addition to the route's own checks. For example, with Allow and an allow list of its own, a client must be on both.
	Allow, Deny bool `json:",omitempty"`
	// AuthFirst enforces authentication before the route's redirects, instead of after them. For example, a client without
	// the password gets 401 instead of a permanent-redirect. It is set if the route inherits the default authentication,
	// and the operator has locked an authentication method or the allow list.
	AuthFirst bool      `json:",omitempty"`
	Exempt    Exemption `json:",omitempty"`
}

// Exemption is the reason why a route skips the default protections.
type Exemption string

// A route is exempt if it answers one ACME challenge, or if the operator lists its path.
const (
	ExemptChallenge Exemption = "Challenge"
	ExemptPath      Exemption = "Path"
)

package model

// Defaults are the operator's settings for all routes. Templates read the fields.
type Defaults struct {
	// Revision changes with the default annotations, their locks and their exemptions. It is empty if there are none.
	Revision string
	// Route holds the values of the default annotations. All routes share its rows.
	Route Route
	// BufferBody makes requests wait for their body, unless their route has Traffic.StreamBody.
	BufferBody bool
	// AllowHTTP turns off the redirect to HTTPS for the hosts that ask for TLS.
	AllowHTTP                       bool
	RequestHeaders, ResponseHeaders DefaultHeaders
}

// DefaultHeaders are changes to the headers of all routes. Remove includes the names in Add.
type DefaultHeaders struct {
	Remove []string
	Add    []Header
	Locked bool
}

// AppliedDefaults says how the fleet's default protections apply to a route.
type AppliedDefaults struct {
	// Allow and Deny add the default source lists to all other checks.
	Allow, Deny bool `json:",omitempty"`
	// AuthFirst requires authentication even for the responses that the proxy generates.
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

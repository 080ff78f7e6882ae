package model

import (
	"net/netip"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Access decides which clients may use a route. The zero value admits all.
type Access struct {
	Sources        *Sources        `json:",omitempty"`
	Authentication *Authentication `json:",omitempty"`
	ClientPolicy   *ClientPolicy   `json:",omitempty"`
	Limits         *RateLimits     `json:",omitempty"`
	Guard          *Guard          `json:",omitempty"`
	Siblings       *Siblings       `json:",omitempty"`
	Defaults       AppliedDefaults `json:",omitzero"`
	// ForgedHeaders are removed from requests, because an authentication server sets them on another route to the same
	// Service. They are sorted and in lower case, with dashes for all punctuation.
	ForgedHeaders []string `json:",omitempty"`
	// Revision is a digest of the object's protections. It is part of the keys of their rows, so that a request never sees a
	// mixture of old and new rows.
	Revision string `json:"-"`
}

// Sources has sorted lists of client networks. An empty Allow admits all clients that are not in Deny.
type Sources struct {
	Allow, Deny []netip.Prefix `json:",omitempty"`
}

// AllNetworks covers every client.
var AllNetworks = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// Authentication holds the checks that holdfast-auth runs for a route.
type Authentication struct {
	Policy policy.Policy
	// AlwaysSetCookie passes the authentication server's cookies on with error responses too.
	AlwaysSetCookie bool `json:",omitempty"`
}

// ClientPolicy is how a host treats client certificates.
type ClientPolicy struct {
	From Origin
	// CA identifies the trusted certificates. It is empty if the policy cannot be enforced, which closes the host.
	CA string `json:"-"`
	// Mode is on, optional or optional_no_ca.
	Mode string
	// Subject is a PCRE expression that the client's subject must match.
	Subject, ErrorPage string `json:",omitempty"`
	PassCertificate    bool   `json:",omitempty"`
}

// MaxRateLimit keeps the arithmetic of the built-in template's rules within 64 bits.
const MaxRateLimit = 1_000_000_000

// DefaultBurstMultiplier equals the default of limit-burst-multiplier in ingress-nginx.
const DefaultBurstMultiplier = 5

// RateLimits apply to each client address. Zero means no limit, or the default multiplier.
type RateLimits struct {
	PerSecond, PerMinute, Connections, BurstMultiplier int64          `json:",omitempty"`
	Exempt                                             []netip.Prefix `json:",omitempty"`
}

// Guard rejects the requests whose path a server could read differently than HAProxy does, such as /x/..;/admin.
type Guard struct {
	// LiteralSegments is the number of leading segments that must be spelled literally.
	LiteralSegments int `json:",omitempty"`
	// LiteralSeparators rejects encoded slashes and path parameters.
	LiteralSeparators bool `json:",omitempty"`
	// MatchCase keeps the route case-sensitive on a site with expressions.
	MatchCase bool `json:",omitempty"`
	// Optional is true if no served revision of an object asks for the guard. A template without guards may then still render.
	Optional bool `json:",omitempty"`
}

// Siblings makes a route refuse the requests for the paths that other routes protect. See ProtectedPath.
type Siblings struct {
	// Lists has the IDs of one or two lists of protected paths: that of the route's own host, and that of broader ones.
	Lists []string
	// SpelledBytes is the length of the longest protected path to which the route is an exception.
	SpelledBytes int
	// Checks identifies the protections of the route. It is an exception to the paths that have the same.
	Checks string
	// Rewritten means that the lists are compared with the path that the Service receives.
	Rewritten bool `json:",omitempty"`
}

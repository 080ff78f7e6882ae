package rows

import (
	"crypto/sha256"
	"encoding/hex"
)

// AuthOutcome says how an authentication server has handled one request. holdfast-auth passes it to HAProxy, which logs
// it for the agent.
type AuthOutcome string

// Values of AuthOutcome.
const (
	// AuthAnswered means that the server has accepted or denied the request.
	AuthAnswered AuthOutcome = "answered"
	// AuthFailed means that the server was reached, but has sent no usable response.
	AuthFailed AuthOutcome = "failed"
	// AuthUnreachable means that no connection was established, so the content of the request has played no part.
	AuthUnreachable AuthOutcome = "unreachable"
)

// AuthServer returns the name under which proxies report the failures of the route's authentication server. Like the name
// of a backend, it starts with the namespace, but no backend has it.
//
// Each Ingress has its own name, even if several use one server. Otherwise a tenant could get another's site reported, by
// calling their common server with the wrong scheme.
func (r Route) AuthServer() string {
	const digestBytes = 8
	digest := sha256.Sum256([]byte(r.ID)) // A request keeps the ID when a canary Ingress takes it.
	return r.Namespace + "_auth-url." + hex.EncodeToString(digest[:digestBytes])
}

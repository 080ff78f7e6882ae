// Package api defines the HTTP API between the controller and the agent that runs next to HAProxy
// in every proxy pod: routes, headers, JSON types, limits and errors. The client and the server
// share only this package. It does no I/O, reads no clock and starts no goroutines.
//
// The JSON field names follow version 1 of HAPTIC's agent API. Fields that Holdfast does not use,
// such as inventories, are omitted. A manifest that contains one is rejected rather than partially
// applied.
//
// Holdfast adds the pod UID and template UID headers on every request under /v1, epoch
// announcements, pod phases, and proofs. A digest is a fast hash (xxHash64) for which collisions
// can be constructed. A proof is the SHA-256 of the same content. The agent checks both.
package api

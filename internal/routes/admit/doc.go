// Package admit decides between competitors: which revision of an object counts, which namespace owns a host,
// which object gets a path, and which changes there is room for.
//
// # Who owns a host
//
// A host or wildcard belongs to one namespace, which serves it either with Ingresses or with routes. The first of these
// rules that applies decides. docs/reference/hosts.md has the same list for users.
//
//  1. The operator assigns the host, in Options.HostOwners (assignedOwner).
//  2. The host's own HTTPS or TLS listener refuses the routes of some namespaces (isRefused).
//  3. The owner in the served output keeps the host while it names it (keepOwners). If that output is outdated, the host
//     may have moved since (unmovedHosts).
//  4. No namespace gains a name that overlaps one of another namespace, unless the wildcard is a catch-all (overlapping).
//  5. An object that was refused the host because of another namespace stays refused (earlierObstacle), unless that
//     namespace had already deleted its objects (awaitsDeparture).
//  6. The namespace of the oldest object that names the host gains it (recordOldest).
//  7. A host that no object names belongs to the owner of its wildcard (ownerByWildcard).
//
// Guests have paths on a host without owning it, and the rules 4 and 5 do not apply to them (isGuest).
//
// A rule that has only ACME challenges does not name its host, unless it had no paths before. challenges.go admits it once
// the owners are known.
//
// An alias owns nothing. serveraliases.go gives it a name that these rules have left free, or to its namespace.
//
// # Hosts of the Gateway API
//
// Suppose that shop owns a.x.org, and staging has a route for *.x.org. That route must get no requests for a.x.org.
// Those requests are therefore looked up in a copy of the wildcard's table that has only the routes of shop and of the
// Gateway's namespace. All hosts whose owners have no route in that table share one copy.
//
// Suppose that someone deletes the Gateway by mistake, while an Ingress in staging also names a.x.org. The route in
// shop still names the host, so shop keeps it, and its requests get 404.
//
// A ListenerSet outside its Gateway's namespace declares a rule without paths for each listener, and the routes that
// attach through it claim hosts for its namespace. Owners are decided without those listeners. Only then does
// tenantlisteners.go serve the ones whose namespace owns the hostname, so nothing more is stored.
//
// For the limits that users notice, see docs/reference/limits.md#the-gateway-api.
package admit

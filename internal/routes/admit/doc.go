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
// Limitations:
//
//   - While its Gateway is missing, any namespace's route without hostnames keeps Ingresses from the hosts that are
//     stored as "gateway:".
//   - A tenant's listener does not isolate a host from the routes that name it on the Gateway's listeners. Those of the
//     host's owner and of the Gateway's namespace keep working.
//   - If a host has its own entry in tenants.hostOwners, a rule must name that host. Its owner's wildcard does not
//     serve it.
//   - If neither a route nor its listener has a hostname, the route replaces the fleet's default backend for both HTTP
//     and HTTPS. If two namespaces have such routes, their paths are ordered as on a shared host.
//   - A new leader reads the owners from the checkpoint before it deploys a change. While that read fails, changes
//     wait.
package admit

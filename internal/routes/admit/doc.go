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
//  3. The owner in the served output keeps the host while it names it (keepOwners).
//  4. No namespace gains a name that overlaps one of another namespace, unless the wildcard is a catch-all (overlapping).
//  5. An object that was refused the host because of another namespace stays refused (earlierObstacle).
//  6. The namespace of the oldest object that names the host gains it (recordOldest).
//  7. A host that no object names belongs to the owner of its wildcard (ownerByWildcard).
//
// Guests have paths on a host without owning it, and the rules 4 and 5 do not apply to them (isGuest).
package admit

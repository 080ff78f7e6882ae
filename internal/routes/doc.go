// Package routes decides what a fleet serves for the Ingresses, Gateways and routes of a cluster. Decider.Decide calls the
// stages in order, package model has the data that they share, and docs/reference/templating.md describes the rules.
//
// An object never affects a host that another namespace owns, unless the operator shares it. An exact host does take
// its requests from another namespace's wildcard. A protection that cannot be enforced closes its routes, and so does
// one whose object is not served. Equal objects produce an equal Result in any order.
//
// This group holds everything that decides routes, and is pure. It may import pkg/apis, stored,
// haproxy/syntax, util, and the pure packages of endpoints. It does not import inspect, render or proxy.
//
// # Capacity of routes
//
// Suppose that a route has 16 hostnames, and its ListenerSet matches one. All 16 count once the set is deleted, and a
// deletion is never held. They therefore count from the start.
//
// A route with more than 8,192 combinations of listener, hostname, match and backend is closed, to bound the work of
// parsing it. It opens if it loses enough listeners, so it counts with as many as it could serve, and is usually held
// too.
//
// If a route uses another namespace's Service through a ReferenceGrant, the endpoints count toward the limit of the
// Service's namespace.
//
// # Terms
//
//   - A site is a host name or a wildcard, together with its routes.
//   - A draft is a route that an object declares, before it is admitted.
//   - The rank of an Ingress is its position among those of its fleet, oldest first.
//   - A pending revision waits in the queue or is held. It can reserve hosts and close paths, but serves nothing.
//   - A served revision is withdrawn if its routes are closed, because a held edit removes a path, changes a protection
//     or moves the Ingress out of the fleet.
//   - A shadow stands for a protected regular expression that is not served, or for a host-wide protection. It closes
//     overlapping routes of the namespace's other Ingresses. For example, that of /api/v[12] closes /api/v1.
//   - An annotation is waived if haproxy-haptic.org/ignore-annotations lists it on the same object. It then counts as
//     absent.
//   - A prefix is widened if it also matches within a segment, so that /app matches /apple.
//   - An outcome is the state and the problems of one path, TLS name or other field.
package routes

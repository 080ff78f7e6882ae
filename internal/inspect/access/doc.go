// Package access computes who can reach each host and path of an output, and what another output weakens. It reads only
// map rows, and assumes the rules of the shipped built-in template. The package is pure.
//
// The change log, diff -f and rollback use the same comparison. It compares by host and scheme, so it also covers a
// host that moves from an Ingress to an HTTPRoute. A backend with the weight 0 already counts as exposing its Service.
// Routes for which HAProxy sends a redirect or a fixed response do not count as exposing one.
//
// Regular expressions are never run. Two of them are assumed to overlap if their literal prefixes do, as with
// /api/[0-9]+ and /api/[a-z]+. An edit that removed no protection can therefore count as a weakening. If an unprotected
// route for /a.* could get the requests for a protected /admin, /admin is Public.
//
// Suppose that a tenant deletes the protected path /admin, and later adds it or /admin/users without a password. To
// record that loss, the leader remembers the protections of about 100 removed or closed paths per namespace, and of
// about 1,000 in total. The intent passes those of about 100 objects on to the next leader, and only the hosts of a few
// hundred more. See Memory.
//
// The comparison has a work limit for each namespace, and another for all namespaces together. If five namespaces
// exceed their own limits in one output, the leader may skip other namespaces too.
//
// docs/reference/limits.md#access-and-its-records lists the weakenings that get no record.
package access

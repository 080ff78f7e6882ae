// Package apiserver implements the aggregated API server for the group
// retained.haproxy-haptic.org.
//
// Authentication and authorization are delegated to the cluster. Only the health endpoints allow
// anonymous access. Authorization decisions are cached for ten seconds, and an open watch is not
// authorized again.
//
// Discovery is served immediately after startup, because many clients fail if discovery fails for
// any group. Requests for views wait until the watches have synced. Checkpoints that have no
// verdict yet are then shown as Unknown with the reason Verifying. A standby replica is not ready
// before it has all verdicts.
//
// The server also answers the admission webhook for Ingresses (see package webhook).
//
// Views are computed in memory. The server writes only the objects that select the active replica
// (see package active) and the change log (see package recorder).
//
// This group holds the I/O around the views: watches, caches and the writer of the change log. It may import views,
// changelog, inspect, stored, routes, the API packages and util, but no code that renders or deploys.
package apiserver

// Package gateway is the front end for the Gateway API. A Graph merges the listeners of a fleet's Gateways and attaches
// routes to them. Both the declarations for the later stages and the status are derived from it.
//
// It fails closed: a field that it does not know or implement closes the listeners or the rule that it concerns.
// docs/design/gateway-api.md explains the rules. The package is pure.
//
// Listeners are merged in the order of the setting gateways, and then oldest first.
//
// # Limitations
//
//   - An HTTPRoute and a GRPCRoute can share a hostname, although the specification says to accept only the older.
//   - With a locked default authentication, a filter that only redirects to HTTPS responds with 308, so that no
//     password is sent over HTTP.
//   - If $host in auth-url leads to different Services for the hostnames of a route, the route's wildcard hostname
//     responds with 403 for the hosts that other routes name.
//   - A Gateway with spec.addresses loses its routes when the fleet gets a different address.
//   - A GatewayClass with a parametersRef is not Accepted, but its Gateways are served. No class has the condition
//     SupportedVersion.
//   - A ReferenceGrant outside watch.namespaces is reported as missing.
package gateway

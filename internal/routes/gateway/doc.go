// Package gateway is the front end for the Gateway API. A Graph merges the listeners of a fleet's Gateways and attaches
// routes to them. Both the declarations for the later stages and the status are derived from it.
//
// It fails closed: a field that it does not know or implement closes the listeners or the rule that it concerns.
// docs/design/gateway-api.md explains the rules. The package is pure.
//
// Listeners are merged in the order of the setting gateways, and then oldest first.
//
// For the limits that users notice, see docs/reference/limits.md#the-gateway-api.
package gateway

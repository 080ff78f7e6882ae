// Package gateway runs the Gateway API's conformance suite and examples in a development cluster. The suite's code and
// timeouts are unchanged. State these conditions with a result:
//
//   - A fleet has one address, and the suite needs five. Five fleets therefore share the GatewayClass, and
//     testdata/fleets.yaml divides the Gateways among them.
//   - The tests run serially, because they take turns with those addresses.
//   - The cluster has no images, so the suite's containers get a command and POD_IP. Its CoreDNS only sleeps.
//
// It is a separate Go module, so that Holdfast does not depend on the suite. Run it with make gateway-conformance.
// Each test starts an empty cluster.
package gateway

// Package neighbors tests Holdfast beside the programs that many clusters have: cert-manager, with
// Pebble as its ACME server, Prometheus and Flagger. It installs the chart and the demo's
// applications in a development cluster. Run it with make test-neighbors.
//
// The tests stand in for the load balancer and for the Prometheus operator's target discovery.
package neighbors

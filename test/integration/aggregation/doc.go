// Package aggregation tests holdfast-apiserver behind a real kube-apiserver aggregator. The binary
// runs as a process in a development cluster's network, and is registered with the objects in
// manifests/.
//
// The tests reproduce publicly reported failures of other aggregated API servers. They stop the
// server, freeze it, partition it from the cluster and replace its certificates. They also cover
// installation, uninstallation, and every output format of kubectl.
//
// All tests share one cluster and one APIService, so they run sequentially. Because the server
// does not run in a pod, the tests emulate its probes with the settings from manifests/.
// test/integration/demo tests the real pod.
//
// Run the tests with "make test-integration SUITE=aggregation". They need the binaries in HOLDFAST_BIN and start their
// own cluster.
package aggregation

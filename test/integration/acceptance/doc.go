// Package acceptance contains the acceptance tests of ADR-0033, under the names that the decision
// record gives them.
//
// The tests use real components: the manifests in manifests/base, the controller and agent
// binaries, HAProxy, kube-apiserver and etcd. Each test has its own namespace, template and fleet,
// so the tests can run in parallel. A run ends with a table of timings.
//
// Run them with "make test-integration SUITE=acceptance". The test binary starts a development cluster and then
// re-executes itself inside the cluster's network, where pod addresses are reachable.
//
// The tests run in the default mode, or with spec.recovery.strict if you add TESTFLAGS=-strict.
// In both modes they block rendering with a critical HTTP resource that has "retain: false".
//
// Further tests cover behavior that ADR-0033 mentions without naming a test: every kind of render
// failure under load, every reason for which recovery refuses to start pods, an outage without a
// leader change, and a lost node.
//
// The development cluster has one node and does not use images. A lost node is simulated by a Node
// object that has pods but no kubelet, and timings do not include image pulls.
package acceptance

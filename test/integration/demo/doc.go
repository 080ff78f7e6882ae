// Package demo tests the whole product with real components: etcd, kube-apiserver, the
// controllers, the API server, the agents, HAProxy and kubectl. It starts the demo as a user
// would, and then performs an operator's tasks on it.
//
// The tests share one demo and run sequentially, so each test must leave the fleet as it found it.
// Tests of installation and of coexistence with HAPTIC start their own cluster. Set HOLDFAST_BIN
// to the directory that contains the binaries.
package demo

// Package brokensites breaks sites, sends real requests, and compares their results with the ServedRoutes.
//
// It runs a complete controller, two proxy pods with HAProxy, the agent and holdfast-auth, and the feeds and the storage of
// the aggregated API server. Only kube-apiserver is a fake. Everything listens on loopback addresses, and time is real.
//
// TestGenerated prints its seed. The seed chooses the faults, but not their timing:
//
//	go test ./test/controller/brokensites -run TestGenerated -v -seed 7 -rounds 20 -timeout 1h
package brokensites

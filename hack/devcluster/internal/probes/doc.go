// Package probes runs container probes at their configured intervals and reports when a success or
// failure threshold is reached.
//
// Tally counts results and does no I/O. Prober executes a probe, using the kubelet's HTTP, TCP and
// gRPC implementations. There is one Worker per probe and container run.
package probes

// Package controlplane runs upstream etcd, kube-apiserver, kube-controller-manager controllers and
// kubectl. All of them are linked into this binary, and each runs in its own process.
//
// Authentication, authorization, admission and API aggregation work as in a production cluster.
// Durability and redundancy are traded for speed: etcd does not fsync, and each component has one
// replica and no leader election.
package controlplane

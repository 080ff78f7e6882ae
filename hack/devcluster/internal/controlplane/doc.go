// Package controlplane runs upstream etcd, kube-apiserver, kube-controller-manager controllers and
// kubectl. Each runs in its own process. All of them are linked into this binary, unless it has the
// build tag "prebuilt". Then only etcd is, and the others are programs in this binary's directory.
//
// Authentication, authorization, admission and API aggregation work as in a production cluster.
// Durability and redundancy are traded for speed: etcd does not fsync, and each component has one
// replica and no leader election.
package controlplane

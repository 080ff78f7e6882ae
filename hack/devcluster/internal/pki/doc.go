// Package pki generates the keys, certificates and kubeconfigs of a development cluster.
//
// As in a real cluster, there are three CAs, so a certificate for one purpose is never accepted
// for another: the cluster CA (servers and users), the front proxy CA (the aggregation layer) and
// the etcd CA. All credentials are generated at startup and are never rotated.
package pki

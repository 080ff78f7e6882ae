// Package inside implements the init process (PID 1) of the cluster's Linux namespaces. It sets up
// mounts and networking, starts the components, reaps orphans, runs commands for "devcluster exec"
// and forwards connections from the host to kube-apiserver.
//
// The process never outlives the supervisor, which holds the other end of a pipe (the lifeline).
// When that pipe closes for any reason, this process exits and the kernel kills everything else in
// the PID namespace.
//
// etcd, kube-apiserver and kube-controller-manager are restarted when they exit. If the node
// exits, the cluster shuts down.
package inside

// Package supervisor implements the only cluster process that stays in the host's namespaces. It
// generates the certificates, creates the cluster's namespaces, forwards a port on 127.0.0.1 to
// kube-apiserver and checks that the cluster is ready.
//
// The supervisor holds the state directory's lock while it runs. When it exits, even on SIGKILL,
// all other cluster processes are killed. Only files remain, and the next up or down deletes them.
package supervisor

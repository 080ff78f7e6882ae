// Package node implements the cluster's only node. It registers the Node object, runs pods as
// local processes and serves the kubelet API for logs, exec and port-forward.
//
// Node registration, heartbeats and the kubelet HTTP routes come from virtual-kubelet. Its
// PodController is not used, because tests of draining and pod replacement would be affected by
// three of its behaviors:
//
//   - It tracks pods by name, so it confuses a pod with a replacement of the same name.
//   - It deletes the Pod object when the grace period expires, even if the processes are still
//     running.
//   - It overwrites the whole pod status, which drops conditions set by other clients.
//
// The ConfigMap and Secret watches, token requests, volume writer and probes come from the
// kubelet.
//
// There is no kube-scheduler. The node binds every unscheduled pod to itself, using the
// scheduler's credentials. Images are ignored: a container must specify a command, which is looked
// up on this machine. activeDeadlineSeconds, ephemeral containers, resource limits, capabilities
// and multiple nodes are not supported.
package node

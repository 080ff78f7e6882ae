// Package netns isolates a development cluster in new network, mount, PID, UTS and IPC namespaces.
// It adds a user namespace if the caller lacks the privileges to create the others without one.
//
// The PID namespace guarantees cleanup. When its init process exits, the kernel kills all other
// processes in it, and the mounts, sockets and addresses disappear with the namespaces. The host's
// configuration is never changed.
package netns

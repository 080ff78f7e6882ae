// Package process runs containers as local processes. Each has its own mount, PID, UTS and IPC
// namespaces and shares the cluster's network namespace.
//
// A container's command is PID 1 of its namespace, so killing it kills all of the container's
// processes. There are no cgroups, so resource limits are not enforced. Capabilities, seccomp and
// SELinux settings are not applied.
package process

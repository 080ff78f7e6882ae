// Package state manages a development cluster's state directory: its layout, locking and removal.
//
// A marker file identifies a state directory, and a directory that has other content but no marker
// is never deleted. Whether a cluster is running is determined by a file lock, which the kernel
// releases when its holder exits, and never by a stored PID. The package starts no processes and
// does not depend on Kubernetes.
package state

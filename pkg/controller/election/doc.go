// Package election runs leader election, fences the leader's writes, and releases leadership only
// after the leader's work has stopped.
//
// It carries out the decisions of internal/stored/fencing. The client-go leader elector holds the
// leader-election Lease. Each term then claims an epoch on that Lease and claims the
// retained-state Lease, and checks its operations against both. The term's context is canceled as
// soon as any read or write by the elector shows an unexpected holder, transition count, Lease UID
// or epoch.
//
// A check is only valid at the moment it is made. Requests that a paused process sends later must
// be rejected by the receiver: the API server checks the resourceVersion, and agents check the
// epoch.
package election

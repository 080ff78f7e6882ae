// Package recoveryonly is the recovery controller, the work of a process that runs with --recovery-only.
//
// While no controller leads, it rehearses recovery, and leads short terms to start new pods from the checkpoint.
// It also applies the template's pin, but it never renders.
// Package recovery decides whether a checkpoint may be used, as it does for a leader.
//
//   - It starts new proxies if no controller has led for 10 seconds. It acquires the leader-election Lease, starts the
//     waiting pods under the usual conditions, and releases the Lease. Rendering stays False with the reason NoLeader.
//     It skips the 10 seconds if the last leader has exited and no controller's container is running. If the holder is
//     not known to have exited, it first waits until it has seen the Lease unchanged for one lease duration, which is
//     15 seconds by default.
//   - It applies the pin in the same way, if the intent or a reachable pod differs from the pinned checkpoint.
package recoveryonly

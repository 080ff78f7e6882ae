// Package recoveryonly is the recovery controller, the work of a process that runs with --recovery-only.
//
// While no controller leads, it rehearses recovery, and leads short terms to start new pods from the checkpoint.
// It also applies the template's pin, but it never renders.
// Package recovery decides whether a checkpoint may be used, as it does for a leader.
package recoveryonly

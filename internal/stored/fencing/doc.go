// Package fencing decides which leadership term may act on a template's fleet. It is pure: it
// takes Leases as values and returns either the value to write or an error that explains why the
// term must not act. It does not read the clock, send requests or retry. Package
// pkg/controller/election carries out its decisions.
//
// Two Leases are involved (ADR-0033):
//
//   - The leader-election Lease. The client-go leader elector writes the holder, and each term
//     adds its epoch once.
//   - The retained-state Lease. It stores the intent: the output that the fleet should run, and
//     the epoch and claim of the term that may change it.
//
// HAPTIC 0.5 and 0.6 stored the intent on the leader-election Lease. This package calls such a
// record a legacy intent.
//
// A floor is an epoch that another term has already used, as recorded in a Lease or reported by an
// agent. A term must raise its own epoch above every floor.
//
// A Lease only proves leadership at the time it was read, not at the time of a later side effect.
// Agents therefore reject old epochs themselves, and the API server rejects stale writes by
// resourceVersion.
//
// A writer of the Lease can take the stored inputs away from the next leader by damaging the signature, and can restore
// an earlier signed intent until the key is rotated. Removing the signature, or editing the unsigned formerReleases,
// keeps a canary from waiting for traffic. The delta and the position are signed too, so a restored intent starts no
// pod while a reachable pod has applied a later one. A rollback or a revert is therefore also applied to pods that
// never got the undone change.
package fencing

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
package fencing

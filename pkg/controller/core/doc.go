// Package core decides what a fleet runs. It is a pure state machine: Machine.Step takes an event
// and returns effects as data. It performs no I/O, reads no clock and starts no goroutines. The loop
// in package controller runs the effects, and passes their results back as events.
//
// One round runs at a time, on a fixed snapshot of the inputs. Changes that arrive meanwhile wait for
// the next round. Streamed endpoints never pass through this package.
//
// # Three outputs
//
//   - The proven output is the newest one for which a pod has returned a receipt. Only its inputs are
//     last known good.
//   - The intended output is recorded in the intent and sent to the pods. Usually it is the proven one.
//   - A candidate is being rendered, checked, compared by the gate, or tried on one pod.
//
// # Three outcomes
//
// Every step that judges an output ends in a build.Outcome. Valid leads to the next step. Invalid
// blames what has changed. Undecided is retried with backoff, is reported after 30 seconds, and
// blames no input. It has two limits: an object whose check keeps timing out is held while the other
// changes are deployed, and a template whose canary gives no result three times is not tried again.
//
// # Files
//
//	machine.go    the state, Step, and the choice of the next effect
//	events.go     the events and effects
//	candidate.go  the steps of a candidate: render, check, gate, trial, accept
//	plan.go       which changes and retries the next round tries
//	round.go      the search for the input that is at fault; search.go bisects
//	gate.go       whether an output may lose what is served
//	canary.go     the trial of a new template on one pod
//	pods.go       receipts, and outputs that pods reject
//	retry.go      the backoff of everything that has failed
//	policy.go     strict mode and the override
//	status.go     what the loop stores and reports
//
// # Blame
//
//  1. A round first tries the newest template with all objects that are not quarantined.
//  2. If that fails and the template is new, the template is at fault. The machine continues with the
//     previous one, or is blocked in strict mode. It retries the template when objects change.
//  3. Otherwise it searches the objects that changed. The search starts at the objects that the error
//     names and then bisects. Of two changed objects that conflict, the one created later is at fault.
//  4. If the changed objects do not explain the failure, it searches the unchanged ones. The gate
//     refuses a result that loses what they serve, unless a deletion in their own namespace broke them.
//  5. A quarantined object keeps its last accepted revision, or is omitted if it has none. A deleted
//     object is never quarantined. An object is retried when it or the template changes. Unless pods
//     rejected it, it is also retried with backoff after other inputs change.
//  6. Valid objects for which there is no room are quarantined too. There can be thousands, so they
//     are quarantined in groups and retried together, soon after any deletion.
package core

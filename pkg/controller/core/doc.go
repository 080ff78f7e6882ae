// Package core decides what a fleet runs. It is a merge queue, whose rules are in docs/concepts/queue.md.
//
// It is a pure state machine: Machine.Step takes an event and returns effects as data. It performs no I/O, reads no
// clock and starts no goroutines. The leader's loop runs the effects, and passes their results back.
//
// A proposal is the base plus a batch of changes, and the output that is rendered from them.
//
//	machine.go     the state, Step, and recording
//	events.go      the events and effects
//	changes.go     the differences between the base and the cluster; hold.go schedules their retries
//	queue.go       which batch is next; split.go divides one that has failed
//	evaluation.go  the steps of a batch: render, check, gate (gate.go), canary (canary.go)
//	verdict.go     merging and holding
//	fallback.go    what is tried when the base itself fails
//	unlisted.go    namespaces that did not fit into the stored inputs
//	pods.go        receipts, and outputs that pods reject
//	policy.go      strict mode and the override
//	report.go      the source of all conditions, events and metrics
package core

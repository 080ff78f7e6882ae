// Package core decides what a fleet runs. It is a merge queue, whose rules are in docs/concepts/queue.md.
//
// It is a pure state machine: Machine.Step takes an event and returns effects as data. It performs no I/O, reads no
// clock and starts no goroutines. The loop in package controller runs the effects, and passes their results back.
//
//	machine.go     the state, Step, and recording
//	events.go      the events and effects
//	changes.go     the differences between the base and the cluster; hold.go schedules their retries
//	queue.go       which batch is next; split.go divides one that has failed
//	evaluation.go  the steps of a batch: render, check, gate (gate.go), one pod (canary.go)
//	verdict.go     merging and holding
//	fallback.go    what is tried when the base itself fails
//	pods.go        receipts, and outputs that pods reject
//	policy.go      strict mode and the override
//	report.go      the source of all conditions, events and metrics
package core

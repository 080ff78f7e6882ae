// Package queue decides what a fleet runs. It is a merge queue, whose rules are in docs/design/queue.md.
//
// It is a pure state machine: Machine.Step takes an event and returns effects as data. It performs no I/O, reads no
// clock and starts no goroutines. The leader's loop runs the effects, and passes their results back.
// The files use these terms:
//
//   - The base is the last set of inputs that passed. It becomes proven when a pod has loaded its output.
//   - A change is a difference between the base and the cluster. It is held if it has failed.
//   - A proposal is the base plus a batch of changes, and the output that is rendered from them.
//   - A stub stands for a revision of which the previous leader stored only the hash, such as that of a Secret.
//   - An object is unverified if it differs from its stub in the base, so that its edit cannot be reverted.
//
// Each file has one subject:
//
//	machine.go     the state, Step, and recording
//	events.go      the events and effects
//	changes.go     the differences between the base and the cluster; hold.go schedules their retries
//	queue.go       which batch is next; split.go divides one that has failed
//	evaluation.go  the steps of a batch: render, check, gate (gate.go), canary (canary.go)
//	verdict.go     merging and holding
//	fallback.go    what is tried when the base itself fails
//	upgrade.go     a base that another Ingress library has rendered
//	unlisted.go    namespaces that did not fit into the stored inputs
//	pods.go        receipts, and outputs that pods reject
//	policy.go      the operator's settings, and the override
//	report.go      the source of all conditions, events and metrics
package queue

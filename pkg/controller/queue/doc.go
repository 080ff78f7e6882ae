// Package queue decides what a fleet runs. It is a merge queue, whose rules are in docs/design/queue.md.
//
// It is a pure state machine: Machine.Step takes an event and returns effects as data. It performs no I/O, reads no
// clock and starts no goroutines. The leader's loop runs the effects, and passes their results back.
// The files use these terms:
//
//   - The base is the last set of inputs that passed. It becomes the last known good set (proven, in the code) when a
//     pod has loaded its output.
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
//	evaluation.go  the steps of a batch: render, haproxy -c, removal check (gate.go), canary (canary.go)
//	verdict.go     merging and holding
//	fallback.go    what is tried when the base itself fails
//	upgrade.go     a base that another built-in template has rendered
//	resume.go      the first proposal after a rollback
//	unlisted.go    namespaces that did not fit into the stored inputs
//	pods.go        receipts, and outputs that pods reject
//	policy.go      the operator's settings, and the override
//	report.go      the source of all conditions, events and metrics
//
// # When the controllers restart
//
// If a new leader is forbidden to read the stored inputs, which can happen while kube-apiserver starts, it retries.
// After 30 seconds, it also tries the newest template without them. A rollback does not wait for the stored inputs.
//
// A new leader may find incomplete state. docs/reference/limits.md#when-the-last-known-good-versions-are-lost has the
// effects for users, to which these rules add:
//
//   - If the earlier size of a Secret or ConfigMap is unknown, its namespace can exceed its limit. That is so if it
//     has changed since the pinned checkpoint, or while no controller leads. It is then left out only if the data of
//     the namespace's Secrets and ConfigMaps alone exceeds the limit.
//   - If the intent's delta is lost, a new leader reads the owners of hosts from the newest checkpoint. A host that is
//     not in it goes to the oldest Ingress or route, and is reported if it is contested.
//
// # Upgrades
//
// A revision of a template with spec.ingress is the user's spec, the digest of its expansion, and the controller's
// version and commit. A base from another release is outdated, and is replaced by one of two trial templates: the
// newest spec, or else the base's spec with the new built-in template. A trial template is first tried without the waiting
// changes, except those of a namespace that has deleted an Ingress or a Secret. The fallbacks follow, with the second
// trial template as the base's template.
//
//   - Until a trial template passes, changes wait, and new proxies start from the checkpoint. A canary that has no pod,
//     or whose pod is deleted, is repeated. After three minutes, Rendering becomes False.
//   - A rejected edit stays rejected after an upgrade, unless the built-in template that tested it may have been the cause. Any
//     other rejection, and any override, applies to one revision.
//   - A return to one of the last five releases does not wait for a busy proxy. If that release has deployed the spec
//     before, its canary runs only the probes.
//   - A stored revision with an unknown field is never rendered, because the field may be a protection.
//
// For the limits that users notice, see docs/reference/limits.md#during-an-upgrade.
package queue

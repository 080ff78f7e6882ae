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
// A new leader may find incomplete state, with these effects:
//
//   - Without stored inputs, a second fault blocks a new leader, for example a failing template or a served object that
//     is invalid. Deleting the template or the Leases loses the stored inputs, and also prevents recovery. The inputs
//     are not stored if a ResourceQuota lacks room for about 40 Secrets.
//   - If all stored inputs are lost, an object that has outgrown its namespace's limit is held, and loses its
//     routes. The same holds for a Secret. The gate blocks the leader instead if you have lowered the limit below
//     the number of served routes, or if edits within their namespaces' limits overfill the fleet. Revert the edit
//     that the status names, or use the override.
//   - An object of which only a hash is stored can block a new leader if its check hangs, if pods reject it, or if the
//     error does not name it.
//   - If the earlier size of a Secret or ConfigMap is unknown, its namespace can exceed its limit. That is so if it
//     has changed since the pinned checkpoint, or while no controller leads. It is then left out only if the data of
//     the namespace's Secrets and ConfigMaps alone exceeds the limit.
//   - A route, ListenerSet or policy of a very large namespace needs room like a new one if it changes while no
//     controller leads. A full fleet can therefore leave it out, even if it has not grown.
//   - If the intent's delta is lost, a new leader reads the owners of hosts from the newest checkpoint. A host that is
//     not in it goes to the oldest Ingress or route, and is reported if it is contested.
//   - Changes wait until a new leader can read the checkpoints.
//   - A new leader deploys an edit that would break a path if the earlier revision is lost, or if only its hash was
//     stored.
//
// # Upgrades
//
// A revision of a template with spec.ingress is the user's spec, the digest of its expansion, and the controller's
// version and commit. A base from another release is outdated, and is replaced by one of two trial templates: the
// newest spec, or else the base's spec with the new library. A trial template is first tried without the waiting
// changes, except those of a namespace that has deleted an Ingress or a Secret. The fallbacks follow, with the second
// trial template as the base's template.
//
//   - Until a trial template passes, changes wait, and new proxies start from the checkpoint. A canary that has no pod,
//     or whose pod is deleted, is repeated. After three minutes, Rendering becomes False.
//   - A rejected edit stays rejected after an upgrade, unless the library that tested it may have been the cause. Any
//     other rejection, and any override, applies to one revision.
//   - A return to one of the last five releases does not wait for a busy proxy. If that release has deployed the spec
//     before, its canary runs only the probes.
//   - A stored revision with an unknown field is never rendered, because the field may be a protection.
//   - Builds outside a Git checkout have no commit. Give each its own VERSION, or a change of only Go code gets no
//     canary.
//   - Installing a harmful release for the second time counts as a return, so its canary does not wait for a busy
//     proxy.
//   - A rollback while the controllers may not read Secrets forgets the former templates, the inputs of all
//     checkpoints and the used override. Remove the override annotation before you resume.
//   - If you roll back an edit of the template, upgrade and resume, the newest spec is the only trial template. A
//     rejection names the release, even if the edit is the cause.
//   - Changes of Secrets, deletions of Ingresses, and the edits in a namespace that deletes one are part of a library's
//     canary. If they make the pod refuse most of its traffic, a correct library is rejected, and needs the override.
//   - If no proxy can start from the checkpoint and none serves traffic, a new library waits for a minute, and is then
//     deployed without a canary.
//   - If both trial templates are refused, the status offers the override for the newest spec. To force only the
//     library, revert the edit first.
package queue

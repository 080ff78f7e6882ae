// Package simulation runs the production controllers against a fake API server and simulated
// agents. It injects faults in a seeded random order, in virtual time, and checks that the
// invariants below always hold.
//
// The controllers are the real code, including client-go's leader election, clientsets and
// informers. Their environment is simulated: the API server (package fakeapi), the agents,
// HAProxy's configuration check, and the network. Every request, response and watch event waits on
// the network until the simulation delivers or drops it. docs/design/checkpoints.md defines output,
// receipt, pointer, term, epoch and claim.
//
// # Schedules, traces and scenarios
//
// A schedule is one random run. It has a safety phase with faults, followed by a liveness phase
// without them.
//
// The Go scheduler is not deterministic, even under testing/synctest. The simulation therefore
// waits until all goroutines are blocked and then makes exactly one decision: it releases one
// waiting network item, advances the clock, or injects a fault. The recorded decisions form a
// trace, which usually replays the run.
//
// Three things can still vary between two decisions: which of several ready channels a select chooses, the order of
// goroutines that wake at the same virtual time, and the order of iteration over a map. They can change which request
// a controller sends next, or which goroutine draws which jitter. The liveness phase is not recorded, and follows from the
// seed. TestReplay therefore makes up to ten attempts, and TestSeeds_RepeatTheirDecisions counts the seeds that repeat.
//
// One schedule in three starts in strict mode. One in four has tenants: watched objects that
// change, conflict and depend on each other, and an EndpointSlice. Some tenants pass HAProxy's check
// but cannot be loaded, some make the check time out, and some are dormant until an object in another
// namespace is deleted. A quarter of these schedules also have an Ingress whose certificate is renewed.
// One schedule in five sets and removes pins, and -pins selects those. Three in eleven use spec.ingress with a
// stand-in for the built-in template, and change the release of some or all controllers. In four of thirteen, the
// controllers have pods that report their exits, sometimes late or falsely. Three in seventeen of those without tenants
// edit and delete a Gateway, an HTTPRoute and a ReferenceGrant, and -gateways selects those.
//
// A scenario is a handwritten sequence of steps in testdata. It runs under the same checks.
//
//	go test ./test/simulation -run TestSchedules -schedules 200
//	go test ./test/simulation -run TestSchedules -schedules 200 -tenants
//	go test ./test/simulation -run TestReplay -replay FILE
//	go test ./test/simulation -run TestScenarios
//
// # Invariants
//
// These rules must hold at all times, whatever faults occur. A violation names the rule by its
// number.
//
//  1. A replaced leader cannot configure a pod, and recovery never starts a pod with an outdated
//     configuration. Once a pod has seen an epoch, it loads nothing from a lower epoch, or from
//     another controller with the same epoch. Recovery loads only the output that the newest
//     intent names, only immediately after checking the Leases, and only if all configured pods
//     run that output. Outside strict mode, it may ignore a pod that is unreachable and has been
//     not Ready for 10 s, and a pod that got its output before the intent was recorded.
//     A controller records no new intent while its recovery applies are in flight.
//  2. A leader records what it deploys before it deploys it. An output reaches a pod only if the
//     sending term had it as the intent while it held the leader-election Lease. A new leader
//     preserves the recorded output, and no controller writes under another term's claim.
//  3. Every checkpoint in the pointer list is usable. For as long as it is listed, it has all its
//     files, passes verification and carries a pod's receipt.
//  4. Garbage collection deletes only garbage. No controller deletes a file that a stored
//     checkpoint references, and every deletion has UID and resourceVersion preconditions.
//  5. Recovery starts only bootstrap pods. It never changes a pod that already has a
//     configuration.
//  6. Leadership is handed over cleanly. After an undisturbed graceful stop, the newest checkpoint
//     is the one that the intent names. A controller publishes only immediately after seeing that
//     it holds the leader-election Lease, and never releases a Lease that another controller
//     holds.
//  7. Epochs never decrease, on the Leases or on a pod. Each new claim has a higher epoch than the
//     claim that it replaces.
//  8. A leader change or controller restart alone never changes what is served. No pod goes back
//     to an older revision of the template, of an object or of the endpoints.
//  9. Every route, TLS name or last server that a pod loses is explained. The explanations are a
//     valid edit or a deletion; the deletion of a Secret in the route's own namespace; an invalid
//     change of an object whose last known good content a new leader does not have; a new template that
//     removes no more than the removal check allows; and an override that has not been used before. The
//     checker reads the files that the pod receives, and shares no code with the removal check.
//  10. An output that HAProxy's configuration check rejects is never recorded as the intent or sent
//     to a pod.
//  11. The search for an invalid input ends. After a single fault in one namespace, the changes of
//     another arrive within 30 s, plus three timeouts if a check hangs.
//  12. A new template becomes the intent only after a pod has passed its canary, except in strict
//     mode or if no Ready pod has a configuration. A canary goes only to the pod that the intent
//     names for it, and a claim preserves that record. A rejected template is not tried again without
//     the override. Rule 2 does not apply to the canary's own output. Its pod may go back to the
//     intent, and recovery may ignore that pod.
//
// Rule 13 is about the rules of the built-in template, which the simulation does not use. These rules are reported by name:
//
//   - streams: endpoint changes reach every pod, also while rendering is blocked or only the recovery
//     controller runs. Package streams simulates the faults of that path.
//   - library: a new built-in template reaches no second pod without a canary, with the exceptions of rule 12. While a harmful
//     one is rejected, new pods start, and the previous release repairs the fleet.
//   - stored inputs: the Secrets with the last known good inputs and the delta exist before an intent references
//     them and for as long as it does, and a claim preserves the references. Once a leader has reported
//     the deletion of a Secret, no new output has its certificate.
//   - grants: a pod that has obeyed the revocation of a ReferenceGrant never reaches that Service again, except after a
//     rollback. Once faults stop, a leader that is not blocked deploys every revocation, even if its edit is held.
//   - pin: a term records a checkpoint only if a pin has named it since the term's claim, and then without
//     a base. A pinned term renders nothing, and deploys only the output that its intent names. After
//     a rollback, rules 8 and 9 may start from the pinned output, which needs no canary. Once faults stop,
//     every pod runs the pinned checkpoint, or the leader reports why it is unusable. Resuming holds a typo in the
//     Ingress, and never returns to an edit that the rollback has undone. The schedules with an Ingress test that at their end.
//   - latch: while rendering is blocked in strict mode, a controller publishes no output or checkpoint.
//   - retention: a promotion never drops the checkpoint that the intent names, the parent of its delta, or the checkpoint
//     that was newest before. An output that is rendered again while a promotion is in flight counts as a new one, and
//     gets its checkpoint after its next receipt.
//   - recovery: outside strict mode, a new pod starts after all controllers crash at any step of a change, unless no pod
//     can load the intended output. Every second schedule tests that. After other faults, a blocked leader must start
//     new pods if the checkpoint or the delta is intact, HAProxy accepts it, no pod is ahead, and the store was not restored.
//   - retained: once faults stop, an intent that its leader has deployed becomes recoverable, unless
//     strict mode has blocked publication. The Retained condition does not stay True for an intent
//     that is not recoverable, in any mode and whichever term recorded it.
//   - liveness: within ten virtual minutes after the last fault, a controller leads, every pod
//     runs the intent, and the newest checkpoint and the stored inputs are intact. Every change is
//     merged, unless it fails on top of the intended inputs and is reported as held. The leader may be
//     blocked only if an input in the cluster is faulty, and the intended inputs are lost, no longer
//     valid, or forbidden by strict mode. It must then report that, and every bootstrap pod is
//     recovered or an Event explains why not. A repair of the inputs ends the outage without a
//     restart. If the removal check charges deletions to the repaired template, the simulation uses the override.
//   - rehearsal: the leader's prediction of whether recovery would work is correct. One schedule
//     in three tests it by breaking rendering, replacing all controllers and adding a pod. That
//     pod must be recovered if, and only if, the prediction was True. An unreachable pod makes
//     it False exactly if the pod is Ready or the mode is strict. For an output without a checkpoint, the prediction
//     may be wrong about whether a pod can load it.
//   - verdict: the DeploymentIntent is not Ready while no proxy is Ready, or if a Ready proxy has
//     lacked the current template or an endpoint change for 90 s. Serving is never False while a
//     healthy fleet replaces its proxies and its leader under endpoint churn.
//
// # Limitations
//
// All processes share one clock. A clock that jumps ahead is simulated by showing that process an
// expired Lease. Pausing a process stops only its network traffic; its timers keep running.
// Pods are not compared with their earlier outputs after a restore of the store, which takes all
// inputs back, and the verdict is not checked either. The template has no HTTP resources, and is never recreated.
// The CRDs of the Gateway API are never deleted, and rule 9 does not cover its routes.
//
// # Exceptions
//
// A stopping controller writes the final checkpoint (rule 6) only if a pod confirms the configuration before the
// shutdown times out. Rule 8 does not hold for a non-critical HTTP resource that is neither stored nor reachable, or
// for a held object whose last known good revision does not fit into the store. Rule 12 does not apply if the new template
// renders the intended output, or if no Ready pod has a configuration. Rule 13 does not hold while a check or a canary
// hangs, or while the leader is blocked. If the recovery controller applies a rollback, the intended checkpoint is not
// the newest one in the list (rule 6).
package simulation

// Package fleet manages the proxy pods during one leadership term.
//
// It has two modes. Deployment keeps every pod on the output that the term recorded last. Recovery
// starts bootstrap pods (pods that have never received an output) from a checkpoint while
// rendering fails. Recovery stops permanently before the term records an output of its own.
//
// # Deployment
//
// Each pod receives the latest deployed output and never an older one afterwards. A pod that
// already runs the output is not changed. Every report comes from the pod itself: a receipt means
// that the HAProxy worker was observed running the output, not just that a request succeeded. Each
// pod has its own goroutine, so a slow or unreachable pod does not delay the others.
//
// # Canary
//
// A canary applies an output that is not the intent to one pod, with probes. It produces no receipt.
// The other pods keep receiving deployments, and the canary pod rejoins them when the canary ends.
//
// # Recovery
//
// A pod receives a checkpoint only if all of the following were true immediately before:
//
//   - The term holds both Leases, and the recorded intent matches the checkpoint.
//   - The checkpoint was read from the API server, passes full verification, and has a receipt.
//   - Every configured pod reports that it runs exactly that plan with exactly its files.
//     Outside strict mode, pods that serve no traffic or run the output of a canary are ignored.
//   - The controller's current HAProxy binary accepts the output.
//   - The pod has never received an output.
//
// Otherwise recovery is refused with one of a fixed set of reasons. The refusal names the pod or
// object, the expected and actual state, and a remedy. Recovery never sends an output to a
// configured pod.
//
// # Rehearsal
//
// A rehearsal is a dry run of recovery. It makes the same decision before an outage, starts no
// pod, and reports anything that would block recovery.
//
// # Limitations
//
// This package does not record intents or repair stored objects. On the retained-state Lease it
// only updates the active recovery and the latest rehearsal, and it asks the term to raise its
// epoch when necessary. A pod that rejects an output keeps its previous one until the next output
// or drift check. Recovered endpoints, routes and certificates are as old as the checkpoint. There
// is no override if the intent is newer than every checkpoint.
package fleet

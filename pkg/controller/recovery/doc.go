// Package recovery decides whether bootstrap pods (pods that have never received an output) may start
// from a checkpoint while rendering fails. It stops permanently before the term records an output.
//
// A pod receives a checkpoint only if all of the following were true immediately before:
//
//   - The term holds both Leases, and the recorded intent matches the checkpoint.
//   - The checkpoint was read from the API server, passes full verification, and has a receipt.
//     Outside strict mode, an output without a checkpoint is rebuilt from such a checkpoint and the intent's signed delta.
//   - Every configured pod reports that it runs exactly that plan with exactly its files.
//     Outside strict mode, pods that serve no traffic, are behind the intent or run the output of a canary are ignored.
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
// A recovery waits for a rehearsal that is checking the same checkpoint, for up to 30 seconds if "haproxy -c" hangs.
//
// For the limits that users notice, see docs/reference/limits.md#what-recovery-cannot-do.
package recovery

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
// # Limitations
//
// Recovery repairs no stored objects. Recovered routes and certificates are as old as the checkpoint.
// There is no override if the intent is newer than every checkpoint and has no delta.
//
//   - A recovery waits for a rehearsal that is checking the same checkpoint, for up to 30 seconds if "haproxy -c"
//     hangs.
//   - A delta can hold an output that no pod can load, if the leader crashes before it reverts that output. Recoverable
//     stays True until a pod has rejected the output and its checkpoint is overdue. In that case, roll back to an
//     earlier checkpoint.
//   - Without the signing key, a delta is unusable, and a pod that is behind blocks recovery. Only the rehearsal
//     detects this, because the aggregated API server and verify do not check the intent's signature.
//   - If the leader crashes, its delta can remain until a controller renders again. Any private keys in the delta
//     remain stored with it.
//   - A wrong podSelector is accepted when the template is created, and the default is accepted even if the proxies
//     have other labels. No proxy then gets a configuration. Remove the selector, relabel the pods, or recreate the
//     template.
package recovery

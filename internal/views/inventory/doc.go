// Package inventory verifies the stored recovery objects of a namespace and computes
// RetainedCheckpoint and DeploymentIntent views from them. The API server fills it from watches,
// and the kubectl plugin from files or lists, so both report the same results.
//
// The package is pure: it has no clock, goroutines or logging. It keeps a few KiB of metadata and
// digests per object and never keeps file content. When an object changes, only the views that
// depend on it are evaluated again. Renewing a Lease changes no view.
//
// An unavailable object is not necessarily a missing one. RBAC may forbid reading it, a watch may
// not have delivered it yet, or a backup may omit it. Such objects lead to the status Unknown, not
// to a damaged checkpoint. The caller tells these cases apart with an AbsenceFunc.
//
// Times come from the stored objects where those have one. A transition whose cause has no timestamp
// gets the time that the caller passed to SetTime.
//
// The package does not contact agents, so pods may still reject a checkpoint that it reports as
// Recoverable.
//
// # Transitional states
//
// A new checkpoint is Pending until it is promoted and verified, for at most the publish interval plus ten seconds.
// That state does not affect its conditions, which the alerts use. A damaged or unreadable checkpoint is never Pending.
//
// Suppose that the leader prunes a checkpoint, and the server sees the deletion of a file before that of the
// checkpoint. If the checkpoint was never promoted, the server reports damage only after it has confirmed that the
// checkpoint still exists. A promoted checkpoint becomes Damaged without that check, so it can show that state briefly
// if the watch of HAProxyCfgs lags far behind.
//
// While the intended output is stored only as a delta, Recoverable is True with the reason DeltaStored. The aggregated
// API server verifies only the parent. If the output still has no checkpoint after 20 seconds (by default), the
// checkpoint is overdue, and Recoverable is Unknown until a rehearsal has rebuilt the output. "kubectl retained verify"
// also rebuilds the output, if you have permission to read Secrets.
package inventory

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
package inventory

// Package source reads the input of the kubectl-retained plugin into a Report: from the aggregated API, or by verifying
// the stored objects of a cluster, a backup or an export.
//
// Guarantees:
//   - Views and verdicts match those of the aggregated API for the same objects, because both use
//     internal/views/inventory.
//   - Views, verdicts and notices never contain file content. Only an export with Secrets contains keys.
//   - Input size is limited, and malformed input never causes a panic.
//   - Incomplete input (a partial backup, stripped UIDs, missing RBAC permissions) is reported as
//     Unknown, never as damage.
//
// Limitations:
//   - The whole input is held in memory.
//   - Condition timestamps come from managedFields, which kubectl omits by default. Without them,
//     creation timestamps are used.
//
// If the aggregated API is down or does not serve the namespace, the plugin computes its results from the stored
// objects, with the user's permissions. Without access to Secrets, Recoverable is then at best Unknown for a fleet
// with certificates. The status names no failing sites, the commands for the change log fail, and an export has no
// attestation.
//
// Without -n, and in the context's namespace default, commands that only read use the only fleet, if the user may
// list the fleets of all namespaces.
package source

// Package cli reads the input of the kubectl-retained plugin into a Report: from the aggregated API, or by verifying
// the stored objects of a cluster, a backup or an export. The packages below it implement the commands.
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
//   - Agents are not contacted. Recovery can still reject a verified checkpoint if the pods run a
//     different output.
//   - Condition timestamps come from managedFields, which kubectl omits by default. Without them,
//     creation timestamps are used.
//
// This group may import views, stored, routes, inspect, haproxy, changelog, package endpoints, the
// Ingress library, the API packages, the embedded CRD and util, but no code that deploys. Only package dryrun may import the renderer, so
// that the other commands work whatever a template does.
package cli

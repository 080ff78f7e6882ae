// Package cli implements the kubectl-retained plugin. It verifies checkpoints without the
// aggregated API server, either in a live cluster or in files written by kubectl or a backup tool.
//
// Guarantees:
//   - Views and verdicts match those of the aggregated API for the same objects, because both use
//     internal/views/inventory.
//   - Reports never contain file content. Only Report.FileContent, Diff and exports return
//     content, and only an export with Secrets contains keys.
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
package cli

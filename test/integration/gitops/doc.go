// Package gitops tests the settings in docs/tasks/gitops.md in a development cluster. It syncs the full overlay with
// the library that Flux uses, and runs the documented health check with the Lua interpreter that Argo CD uses.
//
// It is a separate Go module, so that Holdfast depends on neither. Run it with make test-integration SUITE=gitops.
package gitops

// Package e2e tests a real development cluster. The tests are skipped unless DEVCLUSTER_BIN points
// to a built binary. They must pass both as root and as an unprivileged user.
package e2e

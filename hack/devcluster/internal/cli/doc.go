// Package cli implements the devcluster commands up, down, status, env, exec and kubectl. It also
// has the hidden commands that the binary uses to start its own subprocesses.
package cli

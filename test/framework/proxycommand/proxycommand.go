// Package proxycommand starts HAProxy through the same shell script as the proxy's container.
package proxycommand

import "strings"

const (
	shippedRunDir = "/var/lib/holdfast/run"
	script        = `if test -p /var/lib/holdfast/run/traffic.fifo; then
  exec 9<>/var/lib/holdfast/run/traffic.fifo
  export HOLDFAST_TRAFFIC_FD=9
fi
if test -e /var/lib/holdfast/run/holdfast-logs && /var/lib/holdfast/run/holdfast-logs --help >/dev/null; then
  exec /var/lib/holdfast/run/holdfast-logs "$0" "$@"
fi
exec "$0" "$@"
`
)

// Wrap returns a command that opens the agent's pipe in runDir, if there is one, and then becomes the given command.
// If holdfast-logs is installed there, the command runs as its child.
func Wrap(runDir string, command ...string) []string {
	return append([]string{"/bin/sh", "-c", strings.ReplaceAll(script, shippedRunDir, runDir)}, command...)
}

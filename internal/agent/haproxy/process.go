package haproxy

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// valueFlags are the HAProxy options that take the next argument as their value.
var valueFlags = []string{"-f", "-S", "-p", "-L", "-C", "-n", "-N", "-m", "-x"}

// listFlags are the HAProxy options that are followed by a list of files or PIDs.
var listFlags = []string{"--", "-sf", "-st"}

// MasterPeerPID returns the master's PID in the agent's PID namespace, or zero if it is not
// visible. It is visible from another container only if the pod shares its process namespace.
func (c *Client) MasterPeerPID(ctx context.Context) int64 {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", c.MasterSocket)
	if err != nil {
		return 0
	}
	defer conn.Close()
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0
	}
	return peerPID(raw)
}

// StartFlags returns the master's command-line options, or nil if its process is not visible.
func StartFlags(master int64) []string {
	process, err := procfs.NewProc(int(master))
	if err != nil {
		return nil
	}
	arguments, err := process.CmdLine()
	if err != nil || len(arguments) == 0 {
		return nil
	}
	return parseFlags(arguments)
}

// parseFlags returns the options in an HAProxy command line, without their values, files and PIDs.
func parseFlags(arguments []string) []string {
	flags := []string{}
	for i := 1; i < len(arguments); i++ {
		argument := arguments[i]
		switch {
		case slices.Contains(valueFlags, argument):
			i++
		case strings.HasPrefix(argument, "-") && !slices.Contains(listFlags, argument) && !slices.Contains(flags, argument):
			flags = append(flags, argument)
		}
	}
	return flags
}

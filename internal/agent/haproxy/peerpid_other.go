//go:build !linux

package haproxy

import "syscall"

// peerPID always returns zero (unknown), because SO_PEERCRED is specific to Linux.
func peerPID(syscall.RawConn) int64 { return 0 }

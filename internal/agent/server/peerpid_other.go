//go:build !linux

package server

import "syscall"

// peerPID always returns zero (unknown), because SO_PEERCRED is specific to Linux.
func peerPID(syscall.RawConn) int64 { return 0 }

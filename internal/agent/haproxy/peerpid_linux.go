package haproxy

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// peerPID returns the PID of the process at the other end of a Unix socket, or zero
// if it is unknown.
func peerPID(conn syscall.RawConn) int64 {
	var peer *unix.Ucred
	err := conn.Control(func(fd uintptr) { peer, _ = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err != nil || peer == nil {
		return 0
	}
	return int64(peer.Pid)
}

package logrelay

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether a process may still write to a file. Linux grants no lease while one has it open or mapped.
func hasWriter(file *os.File) bool {
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return true
	}

	_, _ = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // Closing the file also ends the lease.
	return false
}

// allocate makes a tmpfs allocate the pages of a mapping now. HAProxy would crash if the volume were full when it first
// needs one. Kernels before 5.14 refuse the call.
func allocate(memory []byte) { _ = unix.Madvise(memory, unix.MADV_POPULATE_READ) }

// endWithParent matters outside a container, where HAProxy would outlive a killed relay.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} }

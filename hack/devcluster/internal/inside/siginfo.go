package inside

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// exitedPID extracts si_pid from the result of waitid. The field starts the siginfo union, which
// follows three 32-bit words and is pointer-aligned.
func exitedPID(info *unix.Siginfo) int {
	const header = 3 * 4
	align := unsafe.Sizeof(uintptr(0))
	offset := (uintptr(header) + align - 1) / align * align
	return int(*(*int32)(unsafe.Add(unsafe.Pointer(info), offset)))
}

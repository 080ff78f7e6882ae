package simulation

import (
	"runtime"
	"syscall"
)

// A schedule allocates tens of megabytes of short-lived objects, and touching them misses the TLB
// all the time. Many kernels use huge pages only on request, and the Go runtime does not ask.
// So reserve the address range that the heap will grow into, ask for huge pages, and free it.
func init() {
	const heapBytes = 512 << 20
	// The advice only affects speed, and a kernel without huge pages rejects it.
	_ = syscall.Madvise(make([]byte, heapBytes), syscall.MADV_HUGEPAGE)
	runtime.GC()
}

package traffic

import "golang.org/x/sys/unix"

// pipeBytes is the most that Linux allows without privileges by default. It holds about 10,000 lines.
const pipeBytes = 1 << 20

func enlargePipe(fd int) error {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, pipeBytes)
	return err
}

package logrelay

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// A follower polls every busyInterval, until it has found no line for idleAfter.
	busyInterval = 50 * time.Millisecond
	idleInterval = 200 * time.Millisecond
	idleAfter    = 10 * time.Second
	// batchBytes is how much one worker's ring yields before the next one's turn.
	batchBytes = 64 << 10
	// atomicWriteBytes is the most that a pipe takes in one piece. HAProxy also writes to both destinations itself.
	atomicWriteBytes = 4096
)

// follower copies one log of all workers to its destination. It waits for as long as that is full.
type follower struct {
	// path is the backing-file of the ring.
	path        string
	destination int

	// rings are in the order in which their workers started.
	rings  []*ringFile
	buffer []byte
	// lastError keeps a lasting failure from being logged at each poll.
	lastError string
}

// run copies lines until stop is closed, and then copies the remaining ones.
func (f *follower) run(stop <-chan struct{}) {
	f.buffer = make([]byte, 2*batchBytes)
	lastLine := time.Now()
	for {
		if f.poll() {
			lastLine = time.Now()
		}

		interval := busyInterval
		if time.Since(lastLine) > idleAfter {
			interval = idleInterval
		}

		// Polling at multiples of the interval lets all followers share one wakeup.
		delay := interval - time.Duration(time.Now().UnixNano())%interval
		select {
		case <-stop:
			f.poll()
			return
		case <-time.After(delay):
		}
	}
}

// poll copies the waiting lines, and reports whether there were any.
func (f *follower) poll() (found bool) {
	for more := true; more; {
		f.claimNew()

		more = false
		f.rings = slices.DeleteFunc(f.rings, func(r *ringFile) bool {
			copied, finished := f.copyBatch(r)
			found = found || copied > 0
			more = more || copied >= batchBytes
			return finished
		})
	}
	return found
}

// claimNew adds the rings of new workers. A starting worker renames its predecessor's file, if that is still there.
func (f *follower) claimNew() {
	for _, path := range []string{f.path + ".bak", f.path} {
		r, err := claim(path)
		if err != nil {
			f.report(err)
		} else if r != nil {
			f.rings = append(f.rings, r)
		}
	}
}

// copyBatch returns the number of bytes that it has read. It closes a ring that will yield no more lines.
func (f *follower) copyBatch(r *ringFile) (copied int, finished bool) {
	hasExited := r.isAbandoned() // before the read, which then includes the last line
	lines, err := r.read(f.buffer, batchBytes)
	isUnreadable := err != nil && !errors.Is(err, errOverwritten)
	if err == nil {
		err = writeLines(f.destination, lines)
	}

	if err != nil {
		f.report(err)
	} else if len(lines) > 0 {
		f.lastError = ""
	}

	finished = isUnreadable || hasExited && len(lines) < batchBytes
	if finished {
		r.close()
	}
	return len(lines), finished
}

func (f *follower) report(err error) {
	if err.Error() != f.lastError {
		f.lastError = err.Error()
		log.Printf("Lost lines of the %s log: %v", filepath.Base(f.path), err)
	}
}

// writeLines writes whole lines in each call, so that no other writer can split one.
func writeLines(fd int, lines []byte) error {
	for len(lines) > 0 {
		end := bytes.LastIndexByte(lines[:min(len(lines), atomicWriteBytes)], '\n') + 1
		if end == 0 {
			end = bytes.IndexByte(lines, '\n') + 1
		}

		written, err := unix.Write(fd, lines[:end])
		switch {
		case err == nil:
			lines = lines[written:]
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			// HAProxy makes the standard output non-blocking. The next write reports any error.
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, -1) //nolint:gosec // A descriptor is a C int.
		default:
			return fmt.Errorf("writing: %w", err)
		}
	}
	return nil
}

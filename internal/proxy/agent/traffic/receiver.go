package traffic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
)

const (
	// batchDelay is the time for which lines accumulate between two reads.
	batchDelay = 20 * time.Millisecond
	// batchBytes is the size of one read. After a full read, the next one is not delayed.
	batchBytes = 32 << 10
)

// CreatePipe creates the named pipe in dir, unless it exists. HAProxy uses the pipe only if it exists when HAProxy starts.
func CreatePipe(dir string) error {
	err := unix.Mkfifo(filepath.Join(dir, logrelay.PipeName), 0o600)
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("creating the pipe for traffic metrics: %w", err)
	}
	return nil
}

// Receive counts the log lines that HAProxy's workers write to the pipe in dir, until ctx ends.
// Whoever can open dir can send lines.
func (m *Metrics) Receive(ctx context.Context, dir string) error {
	if err := CreatePipe(dir); err != nil {
		return err
	}

	// os.OpenFile would use Go's poller, which wakes a thread for every line, even while no goroutine reads.
	// With O_RDWR, the pipe stays open while HAProxy restarts.
	fd, err := unix.Open(filepath.Join(dir, logrelay.PipeName), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening the pipe for traffic metrics: %w", err)
	}

	pipe := os.NewFile(uintptr(fd), logrelay.PipeName)
	defer pipe.Close()
	if err := enlargePipe(fd); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to enlarge the pipe, traffic metrics may be incomplete under load")
	}

	defer context.AfterFunc(ctx, func() { interruptRead(pipe) })()
	return m.readBatches(ctx, pipe)
}

// interruptRead ends a blocking read, which Close does not. It ignores errors, because no read waits for a closed or full pipe.
func interruptRead(pipe *os.File) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return
	}

	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetNonblock(int(fd), true)
		_, _ = unix.Write(int(fd), []byte("\n"))
	})
}

// readBatches counts the complete lines of a stream until the stream or ctx ends. It skips lines that are too long.
func (m *Metrics) readBatches(ctx context.Context, stream io.Reader) error {
	buffer := make([]byte, batchBytes)
	incomplete := 0 // the length of the unfinished line at the start of buffer
	for {
		n, err := stream.Read(buffer[incomplete:])
		batch := buffer[:incomplete+n]
		end := bytes.LastIndexByte(batch, '\n') + 1
		counts := m.record(string(batch[:end]))
		m.History.Add(counts)

		// Of a line that is too long, keep just enough that it stays too long.
		incomplete = copy(buffer[:maxLineBytes+1], batch[end:])
		switch {
		case ctx.Err() != nil || errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("reading traffic metrics: %w", err)
		case len(batch) < len(buffer):
			time.Sleep(batchDelay)
		}
	}
}

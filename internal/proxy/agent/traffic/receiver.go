package traffic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"
)

const (
	// datagramSockets is the number of sockets over which a stopping worker spreads its lines. By
	// default, Linux queues only 11 datagrams per socket. The Ingress library has the same number.
	datagramSockets = 24
	// maxStreams leaves room for reloads. Each worker has one connection, which it closes when it stops.
	maxStreams = 16
	// batchDelay is the time for which lines accumulate between two reads.
	batchDelay = 20 * time.Millisecond
	// batchBytes is the size of one read. After a full read, the next one is not delayed.
	batchBytes = 32 << 10
)

// Receive counts the log lines that HAProxy sends to the sockets in dir, until ctx ends. A running worker
// uses the stream socket. A stopping worker closes that connection, and uses the datagram sockets.
// Whoever can open dir can send lines.
func (m *Metrics) Receive(ctx context.Context, dir string) error {
	group, running := errgroup.WithContext(ctx)
	for i := range datagramSockets {
		group.Go(func() error {
			return m.receiveDatagrams(running, filepath.Join(dir, fmt.Sprintf("traffic-%d.sock", i+1)))
		})
	}

	group.Go(func() error { return m.receiveStreams(running, filepath.Join(dir, "traffic.sock")) })
	if err := group.Wait(); ctx.Err() == nil {
		return fmt.Errorf("receiving traffic metrics: %w", err)
	}
	return nil
}

func (m *Metrics) receiveDatagrams(ctx context.Context, socket string) error {
	_ = os.Remove(socket) // If a stale socket remains, listening fails.
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}

	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	buffer := make([]byte, maxLineBytes)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return err
		}

		m.record(string(buffer[:n]))
	}
}

func (m *Metrics) receiveStreams(ctx context.Context, socket string) error {
	_ = os.Remove(socket) // If a stale socket remains, listening fails.
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	var readers errgroup.Group
	readers.SetLimit(maxStreams)
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			cancel()
			return errors.Join(err, readers.Wait())
		}

		readers.Go(func() error {
			if err := m.receiveStream(ctx, conn); err != nil {
				klog.FromContext(ctx).Error(err, "Failed to read traffic metrics, HAProxy will reconnect")
			}
			return nil
		})
	}
}

func (m *Metrics) receiveStream(ctx context.Context, conn *net.UnixConn) error {
	file, err := withoutPoller(conn)
	if err != nil {
		return err
	}

	defer file.Close()
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}

	defer context.AfterFunc(ctx, func() {
		// Unlike Close, this ends a blocking read. It fails only if the connection has ended.
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	})()
	return m.readBatches(file)
}

// withoutPoller closes conn and returns its socket as a blocking file. Go's network poller would
// wake a thread for every line that arrives, even while no goroutine reads.
func withoutPoller(conn *net.UnixConn) (*os.File, error) {
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}

	var duplicate int
	var dupErr error
	err = raw.Control(func(fd uintptr) { duplicate, dupErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(err, dupErr); err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(duplicate, false); err != nil {
		return nil, errors.Join(err, unix.Close(duplicate))
	}
	return os.NewFile(uintptr(duplicate), "traffic"), nil
}

// readBatches counts the complete lines of a stream until it ends.
func (m *Metrics) readBatches(stream io.Reader) error {
	buffer := make([]byte, batchBytes)
	incomplete := 0 // the length of the unfinished line at the start of buffer
	for incomplete <= maxLineBytes {
		n, err := stream.Read(buffer[incomplete:])
		batch := buffer[:incomplete+n]
		end := bytes.LastIndexByte(batch, '\n') + 1
		counts := m.record(string(batch[:end]))
		m.History.Add(counts)
		incomplete = copy(buffer, batch[end:])
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case len(batch) < len(buffer):
			time.Sleep(batchDelay)
		}
	}
	return fmt.Errorf("a line is longer than %d bytes", maxLineBytes)
}

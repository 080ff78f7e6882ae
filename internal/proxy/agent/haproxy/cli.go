package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// MaxResponseBytes limits a CLI response that is read into memory. It is enough for a startup log
// with thousands of warnings.
const MaxResponseBytes = 4 << 20

// CommandTimeout limits one CLI command, which HAProxy serves from memory. A state request may have to wait for
// another one, so twice this time must be below the client's timeout.
const CommandTimeout = 3 * time.Second

// errNotSent means that connecting to the socket failed, so HAProxy never received the command.
var errNotSent = errors.New("command was not sent")

const (
	// maxCLIConnsPerProcess limits the open CLI connections to one HAProxy process,
	// including connections whose caller has given up. A comparison needs four in
	// parallel. The master accepts ten clients, so a hung worker cannot use them all.
	maxCLIConnsPerProcess = 4

	// maxCLIConnLifetime limits how long one CLI connection stays open. It is far
	// above every caller's timeout, so only a hung HAProxy reaches it, not a slow one.
	maxCLIConnLifetime = 10 * time.Minute

	// ShutdownTimeout is how long a stopping agent waits for unfinished responses.
	// Added to the time for open requests, it fits Kubernetes' default grace period of 30s.
	ShutdownTimeout = 10 * time.Second
)

var (
	// errCLIBusy means that a command was not sent because earlier commands to the
	// same process have not finished. Unlike errNotSent, it implies that HAProxy exists.
	errCLIBusy = errors.New("too many unfinished HAProxy commands")

	// errCLIShutdown means that a command was not sent because the agent is stopping.
	errCLIShutdown = errors.New("agent is shutting down")
)

// CLI sends commands to HAProxy's CLI sockets and reads every response to its
// end. Some HAProxy releases crash on a later command if a client disconnects in the middle
// of a response.
//
// Each connection is served by a goroutine that outlives the caller if necessary.
// Under overload, new commands wait; an open connection is never closed to make room.
//
// The zero value is ready to use. Call Shutdown before the process exits.
type CLI struct {
	// connLifetime overrides maxCLIConnLifetime in tests.
	connLifetime time.Duration

	mu sync.Mutex
	// conns holds the open connections and those that are being dialed.
	conns map[*cliConn]struct{}
	// released is closed and replaced whenever an entry leaves conns.
	released chan struct{}
	stopping bool
}

// cliConn is one entry in CLI.conns.
type cliConn struct {
	target cliTarget
	// abortCtx is canceled to close the connection even if the response is unfinished.
	abortCtx context.Context
	abort    context.CancelFunc
	// done is closed once the connection is closed.
	done chan struct{}
}

// cliTarget identifies the HAProxy process that executes a command.
type cliTarget struct {
	socket string
	// worker is the "@!PID" prefix of a command that the master forwards, or empty.
	worker string
	// isInfo gives "show info" connections of its own, so that reading the memory usage does not wait for slow
	// commands. Together, they stay below the ten clients that a worker's socket accepts.
	isInfo bool
}

func targetOf(socket, command string) cliTarget {
	if prefix, _, _ := strings.Cut(command, " "); strings.HasPrefix(prefix, "@") {
		return cliTarget{socket: socket, worker: prefix}
	}
	return cliTarget{socket: socket, isInfo: command == "show info"}
}

// Query sends one command and returns the response. A response larger than
// MaxResponseBytes is an error, and so is a broken connection.
func (c *CLI) Query(ctx context.Context, socket, command string) (string, error) {
	var response []byte
	err := c.Stream(ctx, socket, command, func(r io.Reader) (err error) {
		response, err = bounded.ReadAll(r, MaxResponseBytes)
		return err
	})
	return string(response), err
}

// Stream sends one command and passes the response to read, which may stop at any
// point. The rest of the response is discarded. Stream returns when the response has
// ended or ctx is done; in the latter case, discarding continues in the background.
func (c *CLI) Stream(ctx context.Context, socket, command string, read func(io.Reader) error) error {
	name, _, _ := strings.Cut(command, "\n") // The payload may be a private key.
	entry, err := c.acquire(ctx, targetOf(socket, command))
	if err != nil {
		return fmt.Errorf("sending %q: %w", name, err)
	}

	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		c.release(entry)
		return fmt.Errorf("%w: %w", errNotSent, err)
	}

	// The caller reads from a pipe, which can be interrupted without touching conn.
	response, pipe := io.Pipe()
	go func() {
		defer c.release(entry)
		if err := c.exchange(entry.abortCtx, conn.(*net.UnixConn), command, pipe); err != nil {
			// The command is not logged because its arguments may be confidential.
			klog.FromContext(ctx).Error(err, "Closed an HAProxy CLI connection before the end of the response",
				"socket", socket, "worker", entry.target.worker)
		}
	}()

	// Report an I/O timeout, not ctx.Err(). The HTTP API maps context errors to "busy",
	// which the controller retries at once, adding load to an HAProxy that is already slow.
	defer context.AfterFunc(ctx, func() { pipe.CloseWithError(os.ErrDeadlineExceeded) })()

	err = read(response)
	response.Close()
	select {
	case <-entry.done:
	case <-ctx.Done():
	}

	if err != nil {
		return fmt.Errorf("reading response to %q: %w", name, err)
	}
	return nil
}

// exchange sends the command, copies the response to pipe until the pipe is closed,
// discards the rest, and closes conn. I/O errors are reported through the pipe. It
// returns an error only if it gave up on the response, because the connection's
// lifetime expired or abortCtx was canceled.
func (c *CLI) exchange(abortCtx context.Context, conn *net.UnixConn, command string, pipe *io.PipeWriter) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(cmp.Or(c.connLifetime, maxCLIConnLifetime))) // Fails only on a closed connection.
	defer context.AfterFunc(abortCtx, func() {
		pipe.CloseWithError(errCLIShutdown)
		conn.Close()
	})()

	_, err := io.WriteString(conn, command+"\n")

	// The master keeps the connection open until the client closes its write side.
	if err = cmp.Or(err, conn.CloseWrite()); err != nil {
		err = fmt.Errorf("sending command: %w", err)
	} else {
		_, err = io.Copy(pipe, conn)
	}

	pipe.CloseWithError(err)
	if err == nil {
		return nil
	}

	// The caller has stopped reading, or I/O has failed. Let HAProxy finish its response anyway.
	switch _, err := io.Copy(io.Discard, conn); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return err
	case errors.Is(err, net.ErrClosed):
		return errCLIShutdown
	}
	return nil
}

// acquire waits until another connection to target is allowed, and registers it.
func (c *CLI) acquire(ctx context.Context, target cliTarget) (*cliConn, error) {
	for {
		entry, released, err := c.tryAcquire(target)
		if entry != nil || err != nil {
			return entry, err
		}

		select {
		case <-released:
		case <-ctx.Done():
			return nil, errCLIBusy
		}
	}
}

// tryAcquire registers a connection to target. At the limit, it instead returns a
// channel that is closed when it is worth trying again.
func (c *CLI) tryAcquire(target cliTarget) (*cliConn, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping {
		return nil, nil, errCLIShutdown
	}
	if c.conns == nil {
		c.conns = map[*cliConn]struct{}{}
		c.released = make(chan struct{})
	}

	open := 0
	for entry := range c.conns {
		if entry.target == target {
			open++
		}
	}

	if open >= maxCLIConnsPerProcess {
		return nil, c.released, nil
	}

	entry := &cliConn{target: target, done: make(chan struct{})}
	entry.abortCtx, entry.abort = context.WithCancel(context.Background())
	c.conns[entry] = struct{}{}
	return entry, nil, nil
}

func (c *CLI) release(entry *cliConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, entry)
	entry.abort()
	close(entry.done)
	close(c.released)
	c.released = make(chan struct{})
}

// Shutdown rejects new commands and waits for unfinished responses. After timeout it
// closes the remaining connections. It returns when all connections are closed.
func (c *CLI) Shutdown(timeout time.Duration) {
	c.mu.Lock()
	c.stopping = true
	open := slices.Collect(maps.Keys(c.conns))
	c.mu.Unlock()

	timer := time.AfterFunc(timeout, func() {
		for _, entry := range open {
			entry.abort()
		}
	})
	defer timer.Stop()
	for _, entry := range open {
		<-entry.done
	}
}

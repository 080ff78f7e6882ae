package haproxy

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// largeResponse exceeds MaxResponseBytes and any socket buffer, so writing it
// succeeds only if the client reads it.
var largeResponse = strings.Repeat("row\n", MaxResponseBytes/2)

// fakeCLI is a CLI socket on which the test decides when and how to respond.
type fakeCLI struct {
	t        *testing.T
	socket   string
	listener *net.UnixListener
}

// shortTempDir returns a directory whose path is short enough for Unix sockets.
func shortTempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "hf")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func newFakeCLI(t *testing.T) *fakeCLI {
	t.Helper()
	socket := filepath.Join(shortTempDir(t), "s")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: socket})
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	must(t, listener.SetDeadline(time.Now().Add(waitLimit)))
	return &fakeCLI{t: t, socket: socket, listener: listener}
}

// accept waits for the next client and reads its command.
func (f *fakeCLI) accept() net.Conn {
	f.t.Helper()
	conn, err := f.listener.Accept()
	must(f.t, err)
	f.t.Cleanup(func() { conn.Close() })
	must(f.t, conn.SetDeadline(time.Now().Add(waitLimit)))
	_, err = io.ReadAll(conn)
	must(f.t, err)
	return conn
}

// respond sends a large response and fails the test if the client disconnects early.
func (f *fakeCLI) respond(conn net.Conn) {
	f.t.Helper()
	defer conn.Close()
	if n, err := io.WriteString(conn, largeResponse); err != nil {
		f.t.Errorf("client disconnected after %d of %d bytes: %v", n, len(largeResponse), err)
	}
}

// abandon sends a command and cancels it. It returns the server's end of the connection.
func (f *fakeCLI) abandon(c *CLI, command string) net.Conn {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	result := f.startQuery(ctx, c, command)
	conn := f.accept()
	cancel()
	if err := waitForCall(f.t, result); err == nil {
		f.t.Error("canceled command succeeded")
	}
	return conn
}

func (f *fakeCLI) startQuery(ctx context.Context, c *CLI, command string) <-chan error {
	return startCall(func() error {
		_, err := c.Query(ctx, f.socket, command)
		return err
	})
}

func startCall(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	return result
}

func waitForCall(t *testing.T, result <-chan error) error {
	t.Helper()
	select {
	case err := <-result:
		return err
	case <-time.After(waitLimit):
		t.Fatalf("call did not return within %s", waitLimit)
		return nil
	}
}

func TestCLIClient_DrainsResponseWhenReaderStops(t *testing.T) {
	t.Parallel()
	errMismatch := errors.New("first row differs")
	tests := []struct {
		name string
		read func(io.Reader) error
		want error
	}{
		{name: "reader does not read", read: func(io.Reader) error { return nil }},
		{name: "reader stops at the first difference", want: errMismatch, read: func(r io.Reader) error {
			_, err := io.ReadFull(r, make([]byte, 4))
			return errors.Join(err, errMismatch)
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			fake := newFakeCLI(t)
			result := startCall(func() error { return new(CLI).Stream(t.Context(), fake.socket, "show servers state", tc.read) })
			fake.respond(fake.accept())
			if err := waitForCall(t, result); !errors.Is(err, tc.want) {
				t.Errorf("stream() = %v, want %v", err, tc.want)
			}
		})
	}
}

func TestCLIClient_DrainsOversizedResponse(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	result := fake.startQuery(t.Context(), &CLI{}, "show sess")
	fake.respond(fake.accept())
	if err := waitForCall(t, result); err == nil {
		t.Error("query() accepted a response above the size limit")
	}
}

// In every case the caller has to return before the server finishes its response.
func TestCLIClient_DrainsResponseAfterContextEnds(t *testing.T) {
	t.Parallel()
	t.Run("canceled before the response", func(t *testing.T) {
		fake := newFakeCLI(t)
		fake.respond(fake.abandon(&CLI{}, "show servers state"))
	})
	t.Run("timed out during the response", func(t *testing.T) {
		fake := newFakeCLI(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		result := fake.startQuery(ctx, &CLI{}, "show servers state")
		conn := fake.accept()
		_, err := io.WriteString(conn, "row\n")
		must(t, err)
		if err := waitForCall(t, result); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("query() = %v, want a timeout", err)
		}
		fake.respond(conn)
	})
	t.Run("canceled after the reader stopped", func(t *testing.T) {
		fake := newFakeCLI(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		must(t, new(CLI).Stream(ctx, fake.socket, "show servers state", func(io.Reader) error {
			cancel()
			return nil
		}))
		fake.respond(fake.accept())
	})
}

// The agent opens only a few connections to a worker, and slow commands can occupy all of them. "show info" must not wait
// for those, because the agent uses it to keep HAProxy below its memory limit.
func TestCLIClient_InfoDoesNotWaitForOtherCommands(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	c := &CLI{}
	for range maxCLIConnsPerProcess {
		defer fake.respond(fake.abandon(c, "show servers state"))
	}

	result := fake.startQuery(t.Context(), c, "show info")
	fake.accept().Close()
	must(t, waitForCall(t, result))
}

func TestCLIClient_ConnectionLimitDelaysNewCommands(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	c := &CLI{}
	var abandoned []net.Conn
	for range maxCLIConnsPerProcess {
		abandoned = append(abandoned, fake.abandon(c, "@!7 show info"))
	}

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Query(ctx, fake.socket, "@!7 show info"); !errors.Is(err, errCLIBusy) {
		t.Fatalf("query() at the limit = %v, want %v", err, errCLIBusy)
	}

	// The hung worker does not block commands to the master.
	result := fake.startQuery(t.Context(), c, "show proc")
	fake.accept().Close()
	must(t, waitForCall(t, result))

	// No connection was closed to make room, and a waiting command proceeds once one ends.
	result = fake.startQuery(t.Context(), c, "@!7 show info")
	for _, conn := range abandoned {
		fake.respond(conn)
	}
	fake.accept().Close()
	must(t, waitForCall(t, result))
}

// Reporting a busy master as absent would end the preStop hook while HAProxy still serves.
func TestObserve_MasterAtConnectionLimitIsSilent(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	h := &Client{MasterSocket: fake.socket}
	for range maxCLIConnsPerProcess {
		fake.abandon(&h.CLI, "show proc")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if got, err := h.Observe(ctx); got.Master != api.MasterUnresponsive {
		t.Errorf("master status = %s (%v), want %s", got.Master, err, api.MasterUnresponsive)
	}
}

func TestCLIClient_ClosesHungConnectionAfterLifetime(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	c := &CLI{connLifetime: 500 * time.Millisecond}
	conn := fake.abandon(c, "show info")
	must(t, waitForCall(t, startCall(func() error { c.Shutdown(time.Hour); return nil })))
	if _, err := io.WriteString(conn, largeResponse); err == nil {
		t.Error("connection is still open after its lifetime")
	}
}

func TestCLIClient_ShutdownClosesHungConnectionAfterTimeout(t *testing.T) {
	t.Parallel()
	fake := newFakeCLI(t)
	c := &CLI{}
	conn := fake.abandon(c, "show info")
	must(t, waitForCall(t, startCall(func() error { c.Shutdown(time.Millisecond); return nil })))
	if _, err := io.WriteString(conn, largeResponse); err == nil {
		t.Error("connection is still open after shutdown")
	}
	if _, err := c.Query(t.Context(), fake.socket, "show info"); !errors.Is(err, errCLIShutdown) {
		t.Errorf("query() after shutdown = %v, want %v", err, errCLIShutdown)
	}
}

// waitLimit only keeps a broken test from hanging.
const waitLimit = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

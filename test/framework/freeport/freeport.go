// Package freeport reserves TCP ports for the processes that a test starts.
//
// Listening on port 0 and closing the listener reserves nothing: the kernel may return that port again. HAProxy then
// binds it twice without an error, because it uses SO_REUSEPORT, and each listener gets half of the connections.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

// The ports are below Linux's ephemeral range, so that no outgoing connection takes one.
const (
	firstPort = 20000
	portCount = 12000
)

// Each process tries the ports in order from a random offset, so it does not soon reuse a released port.
var (
	offset = rand.IntN(portCount)
	tried  atomic.Int32
)

// Reserve returns a port on which nothing listens at 127.0.0.1. No other call returns it until the test ends, even in
// another process. It fails the test if all ports are taken.
func Reserve(t testing.TB) int {
	t.Helper()
	for range portCount {
		port := firstPort + (offset+int(tried.Add(1)))%portCount
		// The abstract socket is a lock between test processes. The kernel releases it if its process dies.
		lock, err := net.Listen("unix", fmt.Sprint("@holdfast-test-port-", port))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			t.Fatalf("locking port %d: %v", port, err)
		}
		t.Cleanup(func() { lock.Close() })
		if !hasListener(port) {
			return port
		}
	}
	t.Fatalf("all ports from %d to %d are reserved or in use", firstPort, firstPort+portCount-1)
	return 0
}

// hasListener dials the port. It does not try to listen, because a concurrent fork could inherit that listener and keep
// the port open.
func hasListener(port int) bool {
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// Package portcheck finds the addresses that accept no TCP connections.
//
// It drives its sockets itself, instead of using net.Dialer, for two reasons. Thousands of checks need no goroutines.
// And the kernel completes each handshake, so a stalled process does not mistake its own delay for a timeout.
package portcheck

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"
)

const (
	// An address fails only if all of its attempts do, so that one lost packet is not enough.
	attempts       = 2
	attemptTimeout = 300 * time.Millisecond
	// At most burst attempts start every pollInterval.
	burst        = 256
	pollInterval = 5 * time.Millisecond
)

// check is the current attempt to connect to one address.
type check struct {
	address  netip.AddrPort
	failures int
	socket   int
	deadline time.Time
}

// Failing connects to each address, and returns those that refuse the connection, or do not respond within 600 ms. It
// sends no data. An address that cannot be checked, for example without a free descriptor or after ctx has ended, passes.
func Failing(ctx context.Context, addresses []netip.AddrPort) sets.Set[netip.AddrPort] {
	r := round{failing: sets.New[netip.AddrPort]()}
	for _, at := range addresses {
		r.waiting = append(r.waiting, check{address: at})
	}

	for ctx.Err() == nil {
		r.startWaiting()
		r.finishOpen()
		if len(r.waiting)+len(r.open) == 0 {
			break
		}

		time.Sleep(pollInterval)
	}

	for _, c := range r.open {
		_ = unix.Close(c.socket) // Nothing was written.
	}
	return r.failing
}

// round is the state of one call of Failing.
type round struct {
	waiting, open []check
	failing       sets.Set[netip.AddrPort]
}

func (r *round) startWaiting() {
	starting := r.waiting[:min(len(r.waiting), burst)]
	r.waiting = r.waiting[len(starting):]
	for _, c := range starting {
		socket, err := connect(c.address)
		switch {
		case err == nil:
			c.socket = socket
			c.deadline = time.Now().Add(attemptTimeout)
			r.open = append(r.open, c)
		case errors.Is(err, unix.ECONNREFUSED), errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH):
			r.fail(c)
		}
	}
}

// finishOpen closes the sockets that have connected, failed or timed out.
func (r *round) finishOpen() {
	states := make([]unix.PollFd, len(r.open))
	for i, c := range r.open {
		states[i] = unix.PollFd{Fd: int32(c.socket), Events: unix.POLLOUT}
	}

	// The time is read first, so that a socket times out only if it was still connecting after its deadline.
	now := time.Now()
	if _, err := unix.Poll(states, 0); errors.Is(err, unix.EINTR) {
		return
	} else if err != nil {
		for i := range states {
			states[i].Revents = unix.POLLOUT // These addresses cannot be checked.
		}
	}

	checks := r.open
	r.open = r.open[:0] // filtered in place
	for i, c := range checks {
		isConnecting := states[i].Revents == 0
		if isConnecting && now.Before(c.deadline) {
			r.open = append(r.open, c)
			continue
		}

		_ = unix.Close(c.socket) // Nothing was written.
		if isConnecting || states[i].Revents&unix.POLLERR != 0 {
			r.fail(c)
		}
	}
}

func (r *round) fail(c check) {
	c.failures++
	if c.failures < attempts {
		r.waiting = append(r.waiting, c)
	} else {
		r.failing.Insert(c.address)
	}
}

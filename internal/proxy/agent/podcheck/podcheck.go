// Package podcheck finds out whether pods speak the protocol of their backend.
//
// HAProxy's log cannot tell that. A reset looks the same whether a sidecar resets every connection, or a visitor has found a
// path that crashes its handler. A check sends nothing that a visitor has chosen, so no visitor can change its result.
//
// It sends "OPTIONS *" or the preface of HTTP/2. Servers usually answer those themselves, without calling the application.
package podcheck

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/portcheck"
)

const (
	// maxPods bounds the pods of one check, and checkTimeout its duration.
	maxPods      = 5
	checkTimeout = 10 * time.Second

	connectTimeout  = time.Second
	responseTimeout = 3 * time.Second
	// idleTime is how long a pod gets to close a connection on which nothing is sent.
	idleTime = 500 * time.Millisecond

	// http2Preface ends with an empty SETTINGS frame. A server's first frame has that type too.
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	// replyBytes is the length of the header of an HTTP/2 frame. statusBytes is that of "HTTP/1.1 200".
	replyBytes, statusBytes = 9, 12
)

// Protocol is how HAProxy talks to the pods of a backend.
type Protocol struct{ TLS, HTTP2 bool }

// Result is the outcome of a check.
type Result int

// Values of Result.
const (
	// NoFault means that a pod speaks the protocol, or that the check proves nothing.
	NoFault Result = iota
	// Silent means that a pod accepts connections, but does not respond in time.
	Silent
	// Refuses means that no pod accepts connections.
	Refuses
	// Resets means that the pods close connections without a response.
	Resets
	// WrongProtocol means that the pods speak another protocol.
	WrongProtocol
)

// IsUnreachable reports whether no request can succeed.
func (r Result) IsUnreachable() bool { return r == Refuses || r == Resets || r == WrongProtocol }

// Check tries the pods in turn, until it finds one that is not unreachable. It returns the result of the last one.
func Check(ctx context.Context, pods []netip.AddrPort, protocol Protocol) Result {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	result := NoFault
	for _, pod := range pods[:min(len(pods), maxPods)] {
		result = checkPod(ctx, pod, protocol)
		if ctx.Err() != nil {
			return NoFault
		}
		if !result.IsUnreachable() {
			break
		}
	}
	return result
}

func checkPod(ctx context.Context, pod netip.AddrPort, protocol Protocol) Result {
	result, isBadRequest := greet(ctx, pod, protocol)
	if isBadRequest && !protocol.TLS && speaks(ctx, pod, Protocol{TLS: true}) {
		return WrongProtocol // Go and nginx respond with 400 to plain HTTP on a port for HTTPS.
	}
	if result != Resets {
		return result
	}

	// A server may close the connection instead of responding to the wrong version of HTTP.
	if speaks(ctx, pod, Protocol{TLS: protocol.TLS, HTTP2: !protocol.HTTP2}) {
		return WrongProtocol
	}

	// A healthy pod may refuse a TLS client that does not send one of its server names. The check knows none of them.
	if protocol.TLS && !closesAtOnce(ctx, pod) {
		return NoFault
	}
	return Resets
}

// speaks reports whether a pod sends a valid reply.
func speaks(ctx context.Context, pod netip.AddrPort, protocol Protocol) bool {
	conn, err := connect(ctx, pod, responseTimeout)
	if err != nil {
		return false
	}
	defer conn.Close()

	reply, _ := exchange(conn, pod, protocol)
	return isValid(reply, protocol)
}

// greet sends the first message of a protocol, and judges the reply. isBadRequest means that the reply has the status 400.
func greet(ctx context.Context, pod netip.AddrPort, protocol Protocol) (_ Result, isBadRequest bool) {
	conn, err := connect(ctx, pod, responseTimeout)
	if err != nil {
		return judgeConnectError(ctx, pod, err), false
	}
	defer conn.Close()

	reply, err := exchange(conn, pod, protocol)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case isValid(reply, protocol):
		return NoFault, !protocol.HTTP2 && strings.HasSuffix(reply, " 400")
	case reply != "" || isNotTLS:
		return WrongProtocol, false
	case errors.Is(err, os.ErrDeadlineExceeded):
		return Silent, false
	}
	return Resets, false
}

// judgeConnectError asks portcheck for a second opinion, because the agent itself may be stalled or out of file descriptors.
func judgeConnectError(ctx context.Context, pod netip.AddrPort, err error) Result {
	switch {
	case errors.Is(err, syscall.ECONNRESET):
		return Resets
	case portcheck.Failing(ctx, []netip.AddrPort{pod}).Has(pod):
		return Refuses
	}
	return NoFault
}

// closesAtOnce reports whether a pod closes a connection before it has received anything.
func closesAtOnce(ctx context.Context, pod netip.AddrPort) bool {
	conn, err := connect(ctx, pod, idleTime)
	if err != nil {
		return errors.Is(err, syscall.ECONNRESET)
	}
	defer conn.Close()

	_, err = conn.Read(make([]byte, 1))
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// connect returns a connection whose reads and writes fail after timeout.
func connect(ctx context.Context, pod netip.AddrPort, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", pod.String())
	if err != nil {
		return nil, err
	}

	_ = conn.SetDeadline(time.Now().Add(timeout)) // It fails only if the connection is closed.
	return conn, nil
}

// exchange sends the first message of a protocol, and returns the start of the reply. An error may have cut that short.
func exchange(conn net.Conn, pod netip.AddrPort, protocol Protocol) (reply string, _ error) {
	greeting := "OPTIONS * HTTP/1.1\r\nHost: " + pod.String() + "\r\nUser-Agent: holdfast-agent\r\nConnection: close\r\n\r\n"
	name := "http/1.1"
	buffer := make([]byte, statusBytes)
	if protocol.HTTP2 {
		greeting = http2Preface
		name = "h2"
		buffer = buffer[:replyBytes]
	}
	if protocol.TLS {
		//nolint:gosec // The check sends nothing secret, and HAProxy's log shows whether the certificate is trusted.
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{name}})
	}

	if _, err := io.WriteString(conn, greeting); err != nil {
		return "", err
	}

	n, err := io.ReadFull(conn, buffer)
	return string(buffer[:n]), err
}

// isValid reports whether a reply starts as the protocol demands.
func isValid(reply string, protocol Protocol) bool {
	if !protocol.HTTP2 {
		return strings.HasPrefix(reply, "HTTP/1.")
	}

	const settings = 4
	return len(reply) == replyBytes && reply[0] == 0 && reply[3] == settings
}

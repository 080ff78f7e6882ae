package server

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

const (
	// probeTimeout limits one attempt. All attempts of a probe together get twice as long.
	probeTimeout = time.Second
	// A probe is retried so that one lost request does not decide a canary. If its attempts fail
	// immediately, the probe fails after 750ms.
	probeAttempts   = 4
	probeRetryDelay = 250 * time.Millisecond
	// maxProbeResponseBytes limits the response headers. The body is never read.
	maxProbeResponseBytes = 64 << 10
)

// probeClient sends probes to one IP address. It uses plain connections instead of an HTTP client, so
// that no name resolution, proxy or redirect can lead a probe elsewhere.
//
// If HAProxy's setting grace exceeds three seconds, the previous worker can answer a probe, and so hide a harmful change.
type probeClient struct {
	ip      netip.Addr
	timeout time.Duration // limits one attempt
}

// runTimeout is the longest time that run takes.
func (p probeClient) runTimeout() time.Duration { return 2 * p.timeout }

// run sends the probes concurrently and returns one error for each, which is nil if it passed. The
// errors contain nothing from a response except its status code.
func (p probeClient) run(ctx context.Context, probes []api.Probe) []error {
	ctx, cancel := context.WithTimeout(ctx, p.runTimeout())
	defer cancel()
	errs := make([]error, len(probes))
	var wg sync.WaitGroup
	for i, probe := range probes {
		wg.Go(func() {
			for attempt := 1; ; attempt++ {
				errs[i] = p.attempt(ctx, probe)
				if errs[i] == nil || attempt == probeAttempts || backoff.Sleep(ctx, probeRetryDelay) != nil {
					return
				}
			}
		})
	}

	wg.Wait()
	return errs
}

func (p probeClient) attempt(ctx context.Context, probe api.Probe) error {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	address := netip.AddrPortFrom(p.ip, uint16(probe.Port))
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, address)
	if err != nil {
		return probeError(fmt.Sprintf("connection to :%d", probe.Port), err)
	}

	defer conn.Close()
	if probe.Protocol == api.ProtocolTCP {
		return nil
	}

	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return probeError(fmt.Sprintf("connection to :%d", probe.Port), err)
	}

	var stream io.ReadWriter = conn
	if probe.Protocol == api.ProtocolHTTPS {
		// The peer is this pod and the request holds no secret, so any certificate is acceptable.
		secure := tls.Client(conn, &tls.Config{ServerName: probe.Host, InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
		if err := secure.HandshakeContext(ctx); err != nil {
			return probeError(fmt.Sprintf("TLS handshake with :%d", probe.Port), err)
		}

		stream = secure
	}

	path := cmp.Or(probe.Path, "/")
	request := fmt.Sprintf("GET :%d%s", probe.Port, path)
	status, err := getStatus(stream, cmp.Or(probe.Host, address.String()), path)
	switch want := int(probe.ExpectedStatus); {
	case err != nil:
		return probeError(request, err)
	case want == 0 && status >= http.StatusBadRequest:
		return fmt.Errorf("%s responded with %d, want 200 to 399", request, status)
	case want != 0 && status != want:
		return fmt.Errorf("%s responded with %d, want %d", request, status, want)
	}
	return nil
}

// getStatus sends a GET request and returns the status code of the final response. Manifest
// validation ensures that host and path contain no whitespace or control characters.
func getStatus(stream io.ReadWriter, host, path string) (int, error) {
	const request = "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: holdfast-probe\r\nConnection: close\r\n\r\n"
	if _, err := fmt.Fprintf(stream, request, path, host); err != nil {
		return 0, err
	}

	reader := bufio.NewReader(io.LimitReader(stream, maxProbeResponseBytes))
	for {
		// The body is not closed, because that would read it. The caller closes the connection.
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return 0, err
		}
		if response.StatusCode >= http.StatusOK {
			return response.StatusCode, nil
		}
	}
}

// probeError describes err in fixed words, because errors from parsers quote the response.
func probeError(action string, err error) error {
	reason := "failed"
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		reason = "was refused"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		reason = "timed out"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		reason = "ended without a complete response"
	}
	return fmt.Errorf("%s %s", action, reason)
}

//go:build integration

package neighbors

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

// memberIP is the only address on the tests' allow lists.
const memberIP = "127.0.0.2"

// visitor sends HTTPS requests, each on a new connection.
type visitor struct {
	proxies []string
	roots   *x509.CertPool
	// A member has the allowed address and the password.
	member bool
}

func pool(pem []byte) *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return roots
}

// expect returns an error unless every proxy has a trusted certificate and responds with the status.
func (v visitor) expect(ctx context.Context, host string, status int) error {
	for _, proxy := range v.proxies {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(proxy, "8443"), nil)
		if err != nil {
			return err
		}
		request.Host = host
		var dialer net.Dialer
		if v.member {
			dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(memberIP)}
			request.SetBasicAuth("ann", "secret")
		}
		client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{
			DialContext: dialer.DialContext, DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: host, RootCAs: v.roots},
		}}
		response, err := client.Do(request)
		if err != nil {
			return fmt.Errorf("%s: %w", host, err)
		}
		response.Body.Close()
		if response.StatusCode != status {
			return fmt.Errorf("%s through %s: status %d, want %d", host, proxy, response.StatusCode, status)
		}
	}
	return nil
}

// keepExpecting repeats expect until the test ends. One error fails the test.
func (v visitor) keepExpecting(t *testing.T, host string, status int) {
	ctx := t.Context()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx.Err() == nil {
			if err := v.expect(ctx, host, status); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}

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

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// memberIP is the only address on the tests' allow lists.
const memberIP = "127.0.0.2"

// visitor sends requests, each on a new connection.
type visitor struct {
	proxies []string
	roots   *x509.CertPool
	cookies http.CookieJar // optional
	// A member has the allowed address and the password.
	member bool
	// plain selects HTTP instead of HTTPS.
	plain bool
}

func pool(pem []byte) *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return roots
}

// get sends one request through a proxy. The body of the response is closed.
func (v visitor) get(ctx context.Context, proxy, host string) (*http.Response, error) {
	url := "https://" + net.JoinHostPort(proxy, "8443")
	if v.plain {
		url = "http://" + net.JoinHostPort(proxy, "8080")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Host = host
	var dialer net.Dialer
	if v.member {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(memberIP)}
		request.SetBasicAuth("ann", "secret")
	}
	client := http.Client{Timeout: 30 * time.Second, Jar: v.cookies, Transport: &http.Transport{
		DialContext: dialer.DialContext, DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: host, RootCAs: v.roots},
	}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	response.Body.Close()
	return response, nil
}

// expect returns an error unless every proxy has a trusted certificate and responds with the status.
func (v visitor) expect(ctx context.Context, host string, status int) error {
	for _, proxy := range v.proxies {
		response, err := v.get(ctx, proxy, host)
		if err != nil {
			return err
		}
		if response.StatusCode != status {
			return fmt.Errorf("%s through %s: status %d, want %d", host, proxy, response.StatusCode, status)
		}
	}
	return nil
}

// awaitAndKeep waits for a status, which must then stay until the test ends.
func (v visitor) awaitAndKeep(t *testing.T, host string, status int) {
	t.Helper()
	owncluster.Eventually(t, fmt.Sprint(host, " responds with ", status), *waitLimit, func(ctx context.Context) error {
		return v.expect(ctx, host, status)
	})
	v.keepExpecting(t, host, status)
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

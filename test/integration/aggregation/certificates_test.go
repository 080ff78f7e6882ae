//go:build integration

package aggregation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// reloadTimeout is how soon the server must present a renewed certificate.
	reloadTimeout = 10 * time.Second
	// pollInterval is the delay between the requests of a poller.
	pollInterval = 100 * time.Millisecond
)

// servingSerial opens a connection and returns the serial number of the server's certificate. It
// verifies the certificate against bundle unless bundle is nil.
func servingSerial(ctx context.Context, bundle *x509.CertPool) (int64, error) {
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: bundle == nil, RootCAs: bundle, ServerName: servingName, MinVersion: tls.VersionTLS13}}
	connection, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(serverAddress, serverPort))
	if err != nil {
		return 0, err
	}
	defer connection.Close()
	return connection.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.Int64(), nil
}

func presentsSerial(serial int64) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		got, err := servingSerial(ctx, nil)
		if err == nil && got != serial {
			err = fmt.Errorf("the certificate has serial number %d, want %d", got, serial)
		}
		return err
	}
}

// poller sends a request through the aggregator every pollInterval. Each time it also performs a
// TLS handshake directly with the server, using the APIService's CA bundle.
type poller struct {
	requests atomic.Int64
	failures []error
	stop     func()
}

func (s *server) startPoller(t *testing.T) *poller {
	t.Helper()
	client := aggregator(t, owncluster.Config(t))
	ctx, cancel := context.WithCancel(t.Context())
	a := &poller{}
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(pollInterval)
		defer ticker.Stop()
		for {
			got, err := client.get(ctx, checkpointsPath)
			if err == nil && got.Status != http.StatusOK {
				err = fmt.Errorf("%d %.300s", got.Status, got.Body)
			}
			_, direct := servingSerial(ctx, s.bundle.Load())
			if ctx.Err() != nil {
				return
			}
			if err := errors.Join(err, direct); err != nil {
				a.failures = append(a.failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
			}
			a.requests.Add(1)
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		}
	})
	a.stop = func() { cancel(); running.Wait() }
	t.Cleanup(a.stop)
	return a
}

// awaitRequests waits until count more requests have completed.
func (a *poller) awaitRequests(t *testing.T, count int64) {
	t.Helper()
	before := a.requests.Load()
	eventually(t, "more requests have completed", settleTimeout, func(context.Context) error {
		if now := a.requests.Load(); now < before+count {
			return fmt.Errorf("%d of %d", now-before, count)
		}
		return nil
	})
}

// stopAndCheck stops the poller, prints its counts, and fails the test if any request failed.
func (a *poller) stopAndCheck(t *testing.T, when string) {
	t.Helper()
	a.stop()
	fmt.Printf("%s: %d requests, %d failed\n", when, a.requests.Load(), len(a.failures))
	if len(a.failures) > 0 {
		t.Errorf("failed requests:\n%v", errors.Join(a.failures...))
	}
}

// TestServingCertificate_ReloadsWithoutRestart swaps the certificate files as the kubelet does for
// a mounted Secret. The server must present the new certificate and keep open watches running.
//
// See kubernetes/kubernetes#66448.
func TestServingCertificate_ReloadsWithoutRestart(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	watch := openWatch(t)
	process := s.process.Pid
	var slowest time.Duration
	for serial := int64(2); serial <= 4; serial++ {
		s.certs.set(servingKeyPair(s.ca, serial))
		slowest = max(slowest, eventually(t, "the renewed certificate is presented", reloadTimeout, presentsSerial(serial)))
	}
	if !s.running() || s.process.Pid != process {
		t.Error("the process was restarted")
	}
	select {
	case err := <-watch:
		t.Errorf("the open watch ended: %v", err)
	default:
	}
	fmt.Printf("certificate reload: three renewals, the slowest took %.2f s\n", slowest.Seconds())
}

// openWatch opens a watch through the aggregator. The channel receives a value when the watch
// ends.
func openWatch(t *testing.T) <-chan error {
	t.Helper()
	client := aggregator(t, owncluster.Config(t))
	ctx, cancel := context.WithCancel(t.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, client.host+checkpointsPath+"?watch=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal("opening a watch: ", response, err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, response.Body)
		ended <- errors.Join(err, response.Body.Close())
	}()
	t.Cleanup(cancel)
	return ended
}

// TestCARotation_FailsNoRequest rotates to a new CA in the order given in docs/tasks/customize.md: the
// bundle contains both CAs before the server presents a certificate from the new one.
func TestCARotation_FailsNoRequest(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	old := s.ca
	next := certificates.NewAuthority(t, "second")
	poll := s.startPoller(t)
	const each = 10
	poll.awaitRequests(t, each)
	s.setCABundle(append(append([]byte{}, old.PEM...), next.PEM...))
	poll.awaitRequests(t, each)
	s.ca = next
	s.certs.set(servingKeyPair(next, 2))
	eventually(t, "a certificate from the new CA is presented", reloadTimeout, presentsSerial(2))
	poll.awaitRequests(t, each)
	s.setCABundle(next.PEM)
	poll.awaitRequests(t, each)
	if err := available(t, "True")(t.Context()); err != nil {
		t.Error(err)
	}
	poll.stopAndCheck(t, "CA rotation")
}

// TestCARenewal_FailsNoRequest simulates cert-manager, which replaces the bundle when it renews
// the CA but reissues the server's certificate only weeks later. This works because the manifests
// make the CA keep its private key.
func TestCARenewal_FailsNoRequest(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	renewed := s.ca.Renew()
	poll := s.startPoller(t)
	const each = 10
	poll.awaitRequests(t, each)
	s.setCABundle(renewed.PEM)
	poll.awaitRequests(t, each)
	s.ca = renewed
	s.certs.set(servingKeyPair(renewed, 2))
	eventually(t, "a certificate from the renewed CA is presented", reloadTimeout, presentsSerial(2))
	poll.awaitRequests(t, each)
	poll.stopAndCheck(t, "CA renewal")
}

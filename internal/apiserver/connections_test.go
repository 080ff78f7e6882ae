package apiserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

const (
	// maxBuffered is the config subresource's memory limit for all responses together.
	maxBuffered = 128 << 20
	largeFile   = 15 << 20
)

// Clients request a large file without reading it, until the server responds with 429. Once one
// of their requests times out, another client must be served.
func TestConfigSubresource_LimitsMemoryOfSlowReaders(t *testing.T) {
	t.Parallel()
	s := startServer(t, "127.0.0.1:0")
	content := strings.Repeat("a b\n", largeFile/4)
	view := newCheckpoint("x", metav1.ConditionTrue)
	view.Status.StoredFiles[0].Size = ptr.To[int64](largeFile)
	view.Status.StoredFiles[0].Checksum = checkpoint.FileChecksum([]byte(content))
	s.views.Checkpoints.Set(view)
	s.feed.texts = map[string]string{"HAProxyMapFile/hosts": content, "HAProxyCfg/x": "global\n"}

	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	try := func(query string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.config.Host+checkpointsPath+"/x/config?path=maps/hosts.map"+query, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set(userHeader, "tester")
		response, err := transport.RoundTrip(req)
		if err == nil {
			t.Cleanup(func() { _ = response.Body.Close() })
		}
		return response, err
	}
	ask := func() *http.Response {
		response, err := try("")
		if err != nil {
			t.Fatal(err)
		}
		return response
	}

	// These requests have the server's default timeout, so they outlast the test.
	held := 0
	first := ask()
	response := first
	for ; response.StatusCode == http.StatusOK && held <= maxBuffered; response = ask() {
		held += largeFile
	}
	if held == 0 || held > maxBuffered {
		t.Errorf("responses held %d bytes, want more than 0 and at most %d", held, maxBuffered)
	}
	if response.StatusCode != http.StatusTooManyRequests || response.Header.Get("Retry-After") == "" {
		t.Errorf("request over the limit: code %d, headers %v, want 429 with Retry-After", response.StatusCode, response.Header)
	}

	// Replace one client with another whose request expires. On a slow machine, it may expire
	// before the response starts.
	_ = first.Body.Close()
	s.eventually("a request with a short timeout is admitted", func() bool {
		response, err := try("&timeout=2s")
		return err != nil || response.StatusCode != http.StatusTooManyRequests
	})
	s.eventually("a client that reads is served", func() bool {
		response := ask()
		body, err := io.ReadAll(response.Body)
		return response.StatusCode == http.StatusOK && err == nil && string(body) == content
	})
}

// Exceeding the limit closes the oldest anonymous connection. It must not disconnect an
// authenticated client or block a new one.
func TestListener_LimitsAnonymousConnections(t *testing.T) {
	t.Parallel()
	s := startServer(t, "127.0.0.1:0")
	dials := 0
	known := &http.Client{Transport: userTransport{"tester", &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials++
			return (&net.Dialer{}).DialContext(ctx, network, address)
		},
	}}}
	get := func() {
		t.Helper()
		response, err := known.Get(s.config.Host + checkpointsPath)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("code %d, error %v", response.StatusCode, err)
		}
	}
	get()
	var anonymous []net.Conn
	for range maxUnauthenticatedConns + 50 {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(s.config.Host, "https://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		anonymous = append(anonymous, conn)
	}
	if err := anonymous[0].SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := anonymous[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest connection is still open: %v", err)
	}
	if get(); dials != 1 {
		t.Errorf("the authenticated client connected %d times, want 1", dials)
	}
	s.awaitLive()
}

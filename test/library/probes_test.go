package library

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"
)

// HAProxy accepts HTTP/2 on every port by default, and keeps such connections open after a
// response.
func TestIngressLibrary_IdleHTTP2ConnectionsDoNotBlockProbes(t *testing.T) {
	p := startSmallProxy(t, "") // 20 connections are reserved for probes
	status := filepath.Join(filepath.Dir(p.web), "8404.sock")
	for range 25 {
		client := &http.Transport{Protocols: new(http.Protocols), DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialSocket(ctx, status)
		}}
		client.Protocols.SetUnencryptedHTTP2(true)
		defer client.CloseIdleConnections()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://pod/healthz", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if response, err := client.RoundTrip(request); err == nil {
			_ = response.Body.Close()
		}
	}
	if got, _ := (ingressProxy{web: status}).get(t, "http://pod/ready"); got != "ready" {
		t.Errorf("readiness response = %q, want \"ready\"", got)
	}
}

package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The worker of the second reload replaces the Unix sockets before it fails.
func TestReload_FailuresLeaveUnixSocketsServing(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	socket := filepath.Join(p.layout.Run(), "web.sock")
	withSocket := func(body string) string { return p.config(body) + "    bind unix@" + socket + "\n" }
	p.mustLoad(output{api.ConfigPath: withSocket("before")})
	visitor := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}

	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	// The agent is not told the pod's IP, so only HAProxy finds out that the port is in use.
	unbindable := output{api.ConfigPath: withSocket("after") + fmt.Sprintf("    bind \"${POD_IP}:%d\"\n", held.Addr().(*net.TCPAddr).Port)}
	for failures := 1; failures <= 2; failures++ {
		if result := p.apply(unbindable); result.Mode != api.OutcomeRejected {
			t.Fatalf("apply outcome %s, want a rejection", result.Mode)
		}

		response, err := visitor.Get("http://web/")
		if err != nil {
			t.Fatalf("after %d failed reloads: %v", failures, err)
		}

		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if state := p.state(true); string(body) != "before" || state.Phase != api.PhaseConfigured {
			t.Errorf("after %d failed reloads, the socket serves %q in phase %s", failures, body, state.Phase)
		}
	}
}

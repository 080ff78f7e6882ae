package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runWithFakeMaster runs an agent until ctx ends. It returns the master's socket and the result of Run.
func runWithFakeMaster(ctx context.Context, t *testing.T) (net.Listener, <-chan error) {
	t.Helper()
	dir, err := os.MkdirTemp("", "hf") // short enough for Unix sockets
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	config := Config{
		Dir: filepath.Join(dir, "d"), CertDir: filepath.Join(dir, "tls"), PodName: "edge-0", PodUID: testPodUID,
		ListenAddress: "127.0.0.1:0", HealthAddress: "127.0.0.1:0", MaxOldWorkers: 1, Registry: prometheus.NewRegistry(),
	}
	must(t, os.Mkdir(config.Dir, 0o700))
	must(t, Initialize(t.Context(), config.Dir, nil))
	issueSecret(t, newTestCA(t), config.CertDir, api.AgentName)
	server, err := New(config)
	must(t, err)
	master, err := net.Listen("unix", server.agent.layout.MasterSocket())
	must(t, err)
	result := make(chan error, 1)
	go func() {
		defer master.Close()
		result <- server.Run(ctx)
	}()
	return master, result
}

func TestRun_WaitsForUnfinishedCLIResponse(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	master, result := runWithFakeMaster(ctx, t)
	conn, err := master.Accept()
	must(t, err)
	_, err = io.ReadAll(conn)
	must(t, err)
	cancel()
	select {
	case err := <-result:
		t.Fatalf("Run() returned %v while HAProxy was still responding", err)
	case <-time.After(200 * time.Millisecond):
	}
	// The response exceeds any socket buffer, so writing it succeeds only if the agent reads it.
	_, err = io.WriteString(conn, strings.Repeat("row\n", 2<<20))
	must(t, err)
	must(t, conn.Close())
	must(t, <-result)
}

func TestOldWorkers_FailedObservationDefersReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	dir, err := os.MkdirTemp("", "hf") // short enough for Unix sockets
	must(t, err)
	defer os.RemoveAll(dir)
	master, err := net.Listen("unix", filepath.Join(dir, "master"))
	must(t, err)
	defer master.Close()
	go func() {
		for conn, err := master.Accept(); err == nil; conn, err = master.Accept() {
			_, _ = io.ReadAll(conn)
			conn.Close()
		}
	}()
	a := &agent{config: Config{MaxOldWorkers: 1}, haproxy: &haproxy.Client{MasterSocket: master.Addr().String()}, lastStoppedPID: 7, lastStoppedAt: time.Now()}
	seen := haproxy.Observation{Master: api.MasterResponsive, ProcessTable: haproxy.ProcessTable{Old: []haproxy.OldWorker{{PID: 7}}}}
	if a.makeRoomForReload(t.Context(), seen) {
		t.Error("a reload may run although the master has stopped listing its workers")
	}
}

func TestRun_RejectsOldHAProxy(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	master, result := runWithFakeMaster(ctx, t)
	responses := map[string]string{
		"show proc\n":     "#<PID> <type> <reloads>\n1 master 0 [failed: 0]\n# workers\n7 worker 0\n\n",
		"@!7 show info\n": "Version: 3.2.26-1\nPid: 7\nStart_time_sec: 1\n\n",
	}
	for {
		conn, err := master.Accept()
		if err != nil {
			break
		}
		command, _ := io.ReadAll(conn)
		fmt.Fprint(conn, responses[string(command)])
		conn.Close()
	}
	const want = "HAProxy 3.2.26-1 is not supported; use an image with HAProxy 3.4 or later in the proxy pod"
	if err := <-result; err == nil || err.Error() != want {
		t.Errorf("Run() = %v, want %q", err, want)
	}
}

package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// testGracefulStop stops the image's HAProxy as a container runtime does, with the
// image's stop signal, and expects the request in flight to complete.
func testGracefulStop(t *testing.T, root string, config v1.Config) {
	signals := map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "SIGUSR1": syscall.SIGUSR1}
	arrived := make(chan struct{})
	respond := make(chan struct{})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		close(arrived)
		select {
		case <-respond:
			_, _ = io.WriteString(w, "done")
		case <-r.Context().Done():
		}
	}))
	defer backend.Close()

	// Reserve a free port for HAProxy.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	_ = listener.Close()
	text := fmt.Sprintf("global\n maxconn 10\ndefaults\n mode http\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n"+
		"listen l\n bind %s\n server s %s\n", address, backend.Listener.Addr())
	if err := os.WriteFile(filepath.Join(root, "stop.cfg"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}

	// The proxy's container starts HAProxy through a shell.
	config.Entrypoint = []string{"sh", "-c", `exec "$0" "$@"`, "haproxy"}
	haproxy := entrypoint(t, root, config, "-W", "-f", "/stop.cfg")
	haproxy.SysProcAttr.Setpgid = true
	log, err := haproxy.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := haproxy.Start(); err != nil {
		t.Fatal(err)
	}
	kill := func() { _ = syscall.Kill(-haproxy.Process.Pid, syscall.SIGKILL) }
	watchdog := time.AfterFunc(time.Minute, kill)
	defer func() {
		watchdog.Stop()
		kill()
		_ = haproxy.Wait()
	}()
	lines := bufio.NewScanner(log)
	awaitLog := func(text string) {
		t.Helper()
		for lines.Scan() {
			t.Log(lines.Text())
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		t.Fatalf("HAProxy exited without logging %q", text)
	}
	awaitLog("Loading success")

	result := make(chan error, 1)
	go func() {
		response, err := http.Get("http://" + address)
		if err == nil {
			_, err = io.ReadAll(response.Body)
			_ = response.Body.Close()
			if response.StatusCode != http.StatusOK {
				err = fmt.Errorf("status %s", response.Status)
			}
		}
		result <- err
	}()
	select {
	case <-arrived:
	case err := <-result:
		t.Fatalf("the request did not reach the backend: %v", err)
	}

	if err := haproxy.Process.Signal(signals[cmp.Or(config.StopSignal, "SIGTERM")]); err != nil {
		t.Fatal(err)
	}
	// The worker logs this line only in a soft stop.
	awaitLog("Proxy l stopped")
	close(respond)
	if err := <-result; err != nil {
		t.Errorf("the request in flight was cut: %v", err)
	}
}

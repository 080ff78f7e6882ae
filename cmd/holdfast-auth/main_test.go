package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/auth/server"
)

func TestAlive_NeedsResponse(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	alive := func(ctx context.Context) error {
		command := newCommand()
		command.SetArgs([]string{"alive", "--socket", socket})
		return command.ExecuteContext(ctx)
	}
	// The kernel also accepts connections for a process that is frozen.
	listener, err := server.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if alive(short) == nil {
		t.Error("a server that does not respond is alive")
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { server.New("").Serve(t.Context(), listener) })
	if err := alive(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestRun_OutlivesHAProxy(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	if err := os.WriteFile(socket, nil, 0o600); err != nil { // left by a process that was killed
		t.Fatal(err)
	}
	terminated, cancel := context.WithCancel(t.Context())
	cancel()
	done := make(chan error, 1)
	go func() { done <- run(terminated, dir, socket) }()
	for connections := 0; connections < 3; {
		select {
		case err := <-done:
			t.Fatalf("run() = %v before HAProxy exited", err)
		case <-time.After(drainPollInterval):
		}
		if connection, err := net.Dial("unix", socket); err == nil {
			connection.Close()
			connections++
		}
	}
	if err := os.WriteFile(filepath.Join(dir, api.DrainedFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

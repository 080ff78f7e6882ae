package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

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

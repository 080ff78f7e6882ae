package owncluster

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// Bounds of the pause between two checks. Within them it is three times what the last one
// took: a check that starts kubectl would else take a processor from what it waits for.
const (
	minPause = 50 * time.Millisecond
	maxPause = time.Second
)

// Poll checks until check passes, and else returns its last complaint. That of a call
// which ran into the end of the wait tells nothing.
func Poll(ctx context.Context, what string, limit time.Duration, check func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		began := time.Now()
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: not within %s: %w", what, limit, last)
		case <-time.After(min(max(3*time.Since(began), minPause), maxPause)):
		}
	}
}

// Eventually is Poll for a test, and says how long it took.
func Eventually(t testing.TB, what string, limit time.Duration, check func(ctx context.Context) error) time.Duration {
	t.Helper()
	began := time.Now()
	if err := Poll(t.Context(), what, limit, check); err != nil {
		t.Fatal(err)
	}
	took := time.Since(began)
	t.Logf("%s: after %.1f s", what, took.Seconds())
	return took
}

// Output runs a command and returns what it printed. An error holds what it complained of.
func Output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, stderr.String())
	}
	return stdout.String(), nil
}

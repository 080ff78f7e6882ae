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

// Limits for the delay between two checks. The delay is three times the duration of the last
// check, so that an expensive check, such as running kubectl, does not take the CPU from the
// process that it waits for.
const (
	minPollDelay = 50 * time.Millisecond
	maxPollDelay = time.Second
)

// checkGrace is how long after a poll's limit a check that hangs is canceled.
const checkGrace = 30 * time.Second

// Poll calls check until it returns nil. It returns the last error once a check that began after
// limit has failed, so the time that the check itself takes on a busy machine does not count. It
// prefers an error from before ctx was done, because that says more than a canceled call.
func Poll(ctx context.Context, what string, limit time.Duration, check func(ctx context.Context) error) error {
	deadline := time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(checkGrace))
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
		if began.After(deadline) {
			cancel()
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: timed out after %s: %w", what, limit, last)
		case <-time.After(min(max(3*time.Since(began), minPollDelay), maxPollDelay)):
		}
	}
}

// Eventually is like Poll but fails the test on timeout. It logs and returns the elapsed time.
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

// Output runs a command and returns its standard output. On failure, the error includes its
// standard error.
func Output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, stderr.String())
	}
	return stdout.String(), nil
}

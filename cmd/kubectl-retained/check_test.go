package main

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestCheck_RetriesErrorsUntilTimeout(t *testing.T) {
	refused := errors.New("connection refused")
	for _, tc := range []struct {
		name    string
		timeout time.Duration
		want    error
		calls   int
	}{
		{"without --wait", 0, refused, 1},
		{"error outlasts the timeout", 3 * time.Second, refused, 2},
		{"transient error", time.Minute, nil, 4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, calls := &options{exitCode: new(int)}, 0
				o.Out, o.ErrOut = io.Discard, io.Discard
				err := o.runChecks(t.Context(), func(context.Context) ([]string, error) {
					if calls++; calls <= 3 {
						return nil, refused
					}
					return nil, nil
				}, tc.timeout)
				if !errors.Is(err, tc.want) || calls != tc.calls || *o.exitCode != 0 {
					t.Errorf("runChecks() = %v with exit code %d after %d calls, want %v after %d", err, *o.exitCode, calls, tc.want, tc.calls)
				}
			})
		})
	}
}

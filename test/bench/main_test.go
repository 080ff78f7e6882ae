package main

import (
	"context"
	"errors"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestRun_FailsUnlessEverythingWasMeasuredAndMet(t *testing.T) {
	tests := []struct {
		name        string
		value       float64
		err         error
		interrupted bool
		// wantErr is a part of the error, or "" for success.
		wantErr string
	}{
		{name: "target met", value: 1},
		{name: "target missed", value: 2, wantErr: "target latency value 2s bound <=1s MISS"},
		{name: "result is not a number", value: math.NaN(), wantErr: "MISS"},
		{name: "request failed", value: 1, err: errors.New("connection refused"), wantErr: "connection refused"},
		{name: "interrupted", value: 1, interrupted: true, wantErr: "canceled"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			benchmarks["test"] = benchmark{local: true, measure: func(_ context.Context, _ *cluster, _ settings, r *report) error {
				r.add(target{name: "latency", value: tc.value, bound: 1, unit: "s", relation: ceiling})
				if tc.interrupted {
					cancel()
				}
				return tc.err
			}}
			defer delete(benchmarks, "test")

			err := run(ctx, settings{only: "test"}, &report{})
			if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("run() = %v, want %q", err, tc.wantErr)
			}
		})
	}
}

func TestRun_FailsWithoutBenchmark(t *testing.T) {
	if err := run(t.Context(), settings{}, &report{}); err == nil {
		t.Error("run() succeeded, although it measured nothing")
	}
}

func TestCommands_FailIfNoRowIsSelected(t *testing.T) {
	s := settings{commands: commandSettings{rows: regexp.MustCompile("^plain: typo")}}
	if err := measureCommands(t.Context(), nil, s, &report{}); err == nil || !strings.Contains(err.Error(), "matches no row") {
		t.Errorf("measureCommands() = %v, want an error about the selection", err)
	}
}

func TestProduct_WithoutProcessesHasNoCost(t *testing.T) {
	if _, err := os.Stat("/proc/self"); err != nil {
		t.Skip("the benchmarks need /proc")
	}

	absent := product{name: "absent", processes: []string{"no-such-program"}}
	if used, err := absent.cpuDuring(func() error { return nil }); err == nil {
		t.Errorf("cpuDuring() = %+v, want an error", used)
	}
	if err := (&trial{product: absent}).recordPeaks(memoryPeaks{}); err == nil {
		t.Error("recordPeaks() accepted a peak of zero")
	}
}

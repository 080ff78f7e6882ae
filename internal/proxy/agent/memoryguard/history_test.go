package memoryguard

import (
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestUpdatePeaks_ForgetsPeakBeforeReload(t *testing.T) {
	guard := New(nil, 2<<30, prometheus.NewRegistry())
	guard.updatePeaks([]haproxy.WorkerInfo{{PID: 2, PoolBytes: 900}})
	guard.updatePeaks([]haproxy.WorkerInfo{{PID: 2, PoolBytes: 50}})

	if got := guard.updatePeaks([]haproxy.WorkerInfo{{PID: 3, PoolBytes: 100}, {PID: 2, PoolBytes: 1}}); got != 150 {
		t.Errorf("the workers occupy %d bytes, want 150", got)
	}
}

func TestTrimOldWorkers(t *testing.T) {
	tests := []struct {
		name                      string
		oldMiB                    []int64
		response                  string
		wantCommands, wantPeakMiB int64
	}{
		{"no old worker", []int64{0}, "done", 0, 0},
		{"unknown peak", []int64{1, 1}, "done", 1, 1},
		{"little was freed", []int64{900, 870}, "done", 1, 900},
		{"much was freed", []int64{900, 870, 840, 840}, "done", 2, 840},
		{"refused", []int64{900, 1}, "Unknown ACL identifier.\n\ndone", 4, 900},
		{"connection closed", []int64{900, 1}, "", 4, 900},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var commands atomic.Int64
			guard := New(nil, 2<<30, prometheus.NewRegistry())
			for _, old := range tc.oldMiB {
				guard.haproxy = serveCLI(t, poolsMiB{current: 1, old: old}.responses())
				if _, err := guard.check(t.Context()); err != nil {
					t.Fatal(err)
				}

				guard.haproxy = serveCLIFunc(t, func(string) string {
					commands.Add(1)
					return tc.response
				})
				if _, err := guard.trimOldWorkers(t.Context()); err != nil {
					t.Fatal(err)
				}
			}

			if got := commands.Load(); got != tc.wantCommands {
				t.Errorf("sent %d commands, want %d", got, tc.wantCommands)
			}
			if got := guard.historyOf(2).peak >> 20; got != tc.wantPeakMiB {
				t.Errorf("the old worker counts with %d MiB, want %d", got, tc.wantPeakMiB)
			}
		})
	}
}

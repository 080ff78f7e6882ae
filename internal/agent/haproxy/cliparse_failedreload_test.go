package haproxy

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tablesAfterFailedReload holds each version's "show proc" rows after one successful and one
// failed reload. Worker 9557 is serving, and the older worker 9267 still has a session.
var tablesAfterFailedReload = map[string]string{
	"3.4.7-1": "# workers\n# old workers\n9557 worker 1 0d00h00m07s VERSION\n9267 worker 2 0d00h00m11s VERSION\n",
}

// HAProxy lists the serving worker under "# old workers" after a failed reload.
func TestParseProcesses_FindsWorkerAfterFailedReload(t *testing.T) {
	const head = "#<PID> <type> <reloads> <uptime> <version>\n9256 master 2 [failed: 1] 0d00h00m11s VERSION\n"
	for version, rows := range tablesAfterFailedReload {
		t.Run(version, func(t *testing.T) {
			got, err := parseProcesses(strings.ReplaceAll(head+rows+"\n", "VERSION", version))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]OldWorker{{PID: 9267, Reloads: 2}}, got.Old); got.Worker != 9557 || diff != "" {
				t.Errorf("current worker = %d, want 9557; old workers (-want +got):\n%s", got.Worker, diff)
			}
			for _, stopping := range []int64{0, 1} { // 1 means that the pod is terminating.
				if got.inferredWorkerWasReplaced(WorkerInfo{PID: 9557, Stopping: stopping}) {
					t.Errorf("serving worker is reported as replaced (stopping: %d)", stopping)
				}
			}
		})
	}
}

// A worker that a successful reload told to stop keeps serving its connections. It must not count
// as current if its successor dies.
func TestParseProcesses_ReplacedWorkerIsNotCurrent(t *testing.T) {
	got, err := parseProcesses("#<PID> <type> <reloads>\n9256 master 1 [failed: 0]\n# workers\n# old workers\n9267 worker 1\n\n")
	if err != nil {
		t.Fatal(err)
	}
	if !got.inferredWorkerWasReplaced(WorkerInfo{PID: 9267, Stopping: 1}) {
		t.Error("stopping worker is reported as current")
	}
	if got.inferredWorkerWasReplaced(WorkerInfo{PID: 9267}) {
		t.Error("worker that still serves during a reload is reported as replaced")
	}
}

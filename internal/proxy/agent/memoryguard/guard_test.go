package memoryguard

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestChooseStreams(t *testing.T) {
	// streams counts streams by backend. Each holds 2 MiB, and those of "slow" 3 MiB. They are stalled, unless the key
	// ends with "+" for progressing ones or "?" for new ones.
	type streams map[string]int
	tests := []struct {
		name           string
		usedMiB        int64
		backlogs, want streams
	}{
		{"no backlogs", 900, nil, streams{}},
		{"backlogs are not the cause", 900, streams{"a": 127}, streams{}},
		{"down to a quarter", 800, streams{"a": 390}, streams{"a": 144}},
		{"a backend with few streams is spared", 800, streams{"a": 380, "slow": 5}, streams{"a": 144}},
		{"even if the target is out of reach", 1000, streams{"a": 200, "slow": 2}, streams{"a": 136}},
		{"two backends end up equal", 800, streams{"a": 200, "b": 180}, streams{"a": 82, "b": 62}},
		{"a tenant's backends count together", 800, streams{"a_x": 140, "a_y": 140, "b_x": 110}, streams{"a_x": 72, "a_y": 72}},
		{"a tenant's small backend is spared", 800, streams{"a_x": 380, "a_y": 5}, streams{"a_x": 144}},
		{"progressing and new streams fit", 1150, streams{"a+": 300, "b?": 270}, streams{}},
		{"the queue of a working application fits", 1150, streams{"a+": 10, "a": 560}, streams{}},
		{"only stalled streams end while the others fit", 1150, streams{"a+": 380, "b": 190}, streams{"b": 126}},
		{"stalled, then new, then progressing", 1198, streams{"a+": 510, "b?": 40, "c": 40}, streams{"a+": 7, "b?": 40, "c": 40}},
		{"a small tenant keeps even stalled streams", 1198, streams{"a+": 560, "b": 30}, streams{"a+": 87}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var backlogs []haproxy.Backlog
			for backend, count := range tc.backlogs {
				for i := range count {
					b := haproxy.Backlog{ID: fmt.Sprint(backend, " ", i), Backend: strings.TrimRight(backend, "+?"), Bytes: 2 << 20}
					if !strings.HasSuffix(backend, "?") {
						b.Age = time.Minute
					}
					if b.Backend == backend {
						b.Waiting = stallTime
					}
					if backend == "slow" {
						b.Bytes = 3 << 20
					}
					backlogs = append(backlogs, b)
				}
			}
			got := streams{}
			for _, b := range chooseStreams(backlogs, tc.usedMiB<<20, 2<<30) {
				got[strings.Fields(b.name)[0]]++
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ended streams (-want +got):\n%s", diff)
			}
		})
	}
}

func TestChooseServers(t *testing.T) {
	type kind int
	const (
		hanging kind = iota
		reading
		overHTTP1
		onOneConnection
	)
	type server struct {
		backend, name     string
		sessions, blocked int
		kind              kind
	}
	tests := []struct {
		name        string
		occupiedMiB int64
		servers     []server
		want        []string
	}{
		{"too few uploads are blocked", 1100, []server{{"a", "a1", 2000, 85, hanging}}, nil},
		{"working pods are spared", 1100, []server{{"a", "a1", 600, 600, hanging}, {"a", "a2", 900, 0, hanging}, {"b", "b1", 2000, 3, hanging}}, []string{"a1"}},
		{"the tenant with the most comes first", 1100, []server{{"a_x", "a1", 90, 90, hanging}, {"a_y", "a2", 80, 80, hanging}, {"a_z", "a3", 70, 70, hanging}, {"b", "b1", 99, 99, hanging}}, []string{"a1", "a2"}},
		{"HTTP/1.1 uploads hold nothing", 1900, []server{{"a", "a1", 90, 90, hanging}, {"b", "b1", 900, 900, overHTTP1}}, []string{"a1"}},
		{"streams share their connection's buffers", 1900, []server{{"a", "a1", 90, 90, hanging}, {"b", "b1", 99, 99, onOneConnection}}, []string{"a1"}},
		{"a forecast ends no progressing server", 1350, []server{{"a", "a1", 90, 90, hanging}, {"b", "b1", 300, 300, reading}}, []string{"a1"}},
		{"a few new uploads are not blamed for a forecast", 1350, []server{{"a", "a1", 30, 30, hanging}, {"b", "b1", 350, 350, reading}}, nil},
		{"nor for the limit", 1600, []server{{"a", "a1", 30, 30, hanging}, {"b", "b1", 500, 500, reading}}, []string{"b1"}},
		{"the limit comes before progress", 1600, []server{{"a", "a1", 9, 9, hanging}, {"b", "b1", 500, 500, reading}}, []string{"b1"}},
		{"and before small tenants", 1100, []server{{"a", "a1", 21, 21, hanging}, {"b", "b1", 20, 20, hanging}, {"c", "c1", 19, 19, hanging}, {"d", "d1", 18, 18, hanging}, {"e", "e1", 17, 17, hanging}}, []string{"a1", "b1", "c1"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var sessions []haproxy.Session
			var backlogs []haproxy.Backlog
			for _, s := range tc.servers {
				for i := range s.sessions {
					id := fmt.Sprint(s.name, i)
					session := haproxy.Session{ID: id, Connection: id, Backend: s.backend, Server: s.name, Blocked: i < s.blocked, HTTP1: s.kind == overHTTP1}
					switch s.kind {
					case onOneConnection:
						session.Connection = s.name
					case reading:
						backlogs = append(backlogs, haproxy.Backlog{ID: id, Backend: s.backend, Bytes: connectionBytes, Age: time.Minute})
					}
					sessions = append(sessions, session)
				}
			}
			var got []string
			for _, s := range chooseServers(blockedServers(sessions, backlogs), tc.occupiedMiB<<20, 2<<30) {
				got = append(got, s.name)
			}
			if !slices.Equal(tc.want, got) {
				t.Errorf("chose %v, want %v", got, tc.want)
			}
		})
	}
}

func TestTrend_NeedsLastResort(t *testing.T) {
	tests := []struct {
		name string
		// mebibytes has one reading for each half of a second.
		mebibytes []int64
		want      bool
	}{
		{"a burst below half of the limit", []int64{0, 500, 1000}, false},
		{"a burst above it", []int64{300, 700, 1100}, true},
		{"a burst that has ended", []int64{300, 1100, 1100, 1100}, false},
		{"a second burst", []int64{1400, 500, 1100}, true},
		{"slow growth", []int64{1050, 1120, 1190}, false},
		{"above the ceiling", []int64{1700, 1600}, true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var readings trend
			for i, used := range tc.mebibytes {
				readings = readings.add(reading{at: time.UnixMilli(int64(500 * i)), bytes: used << 20})
			}
			if got := readings.needsLastResort(2 << 30); got != tc.want {
				t.Errorf("needsLastResort() = %t, want %t", got, tc.want)
			}
		})
	}
}

// The Guard has chosen the uploads 0x1 and 0x2 of one tenant. Then another tenant's upload gets the ID 0x2.
func TestEndInWorker_SparesReusedID(t *testing.T) {
	const worker = 3
	const backlog = "%s:\n  backend=%s \n      .rxbuf.c=80 .t=1@0xc+0/1000 \n  scb=0xd state=EST\n"
	tests := []struct {
		name, reusedAfter string
		byLastResort      bool
	}{
		{"before its check", "show sess 0x1", false},
		{"while another stream is ended", "shutdown session 0x1", false},
		{"after its check, because of the last resort", "show sess 0x2", true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			guard := New(nil, 2<<30, prometheus.NewRegistry())
			if tc.byLastResort {
				guard.servers = []holder{{backend: "stalled", name: "pod", bytes: 1 << 30}}
			}

			var mu sync.Mutex
			var ended []string
			backends := map[string]string{"0x1": "stalled", "0x2": "stalled"}
			guard.haproxy = serveCLIFunc(t, func(line string) (response string) {
				commands, isForwarded := strings.CutPrefix(line, fmt.Sprintf("@@!%d ", worker))
				if !isForwarded {
					return "" // the last resort
				}

				mu.Lock()
				defer mu.Unlock()
				for command := range strings.SplitSeq(commands, ";") {
					id := strings.Fields(command)[2]
					if strings.HasPrefix(command, "show") {
						response += fmt.Sprintf(backlog, id, backends[id])
					} else {
						ended = append(ended, backends[id])
					}

					if command == tc.reusedAfter {
						if err := guard.endServers(t.Context(), worker, 2<<30); err != nil {
							t.Error(err)
						}
						backends["0x2"] = "bystander"
					}
				}
				return response
			})

			chosen := []holder{{backend: "stalled", name: "0x1"}, {backend: "stalled", name: "0x2"}}
			if err := guard.endInWorker(t.Context(), worker, chosen); err != nil {
				t.Fatal(err)
			}

			mu.Lock()
			defer mu.Unlock()
			if diff := cmp.Diff([]string{"stalled"}, ended); diff != "" {
				t.Errorf("backends of the ended streams (-want +got):\n%s", diff)
			}
		})
	}
}

// The master can lose a command for a worker that is still starting. If the Guard sent one, it would see no usage until
// the command timed out. In each case, a command that is not listed fails the test.
func TestCheck_ReadsTheWorkerThatAcceptsClients(t *testing.T) {
	const processes = "#<PID> <type> <reloads>\n1 master 2 [failed: 0]\n# workers\n4 worker 0\n# old workers\n3 worker 1\n2 worker 2\n"
	info := func(pid int) string { return fmt.Sprintf("Pid: %d\nStart_time_sec: 1\n", pid) }

	tests := []struct {
		name              string
		lacksWorkerSocket bool
		responses         map[string]string
		wantPIDs          []int64
	}{
		{
			name:      "the new worker is starting",
			responses: map[string]string{"show proc": processes, "show info": info(3), "@!2 show info": info(2)},
			wantPIDs:  []int64{3, 2},
		},
		{
			name:      "the new worker has started",
			responses: map[string]string{"show proc": processes, "show info": info(4), "@!2 show info": info(2), "@!3 show info": info(3)},
			wantPIDs:  []int64{4, 2, 3},
		},
		{
			name:              "a failed reload has closed the worker socket",
			lacksWorkerSocket: true,
			responses:         map[string]string{"show proc": processes, "@1 show info": info(4), "@!2 show info": info(2), "@!3 show info": info(3)},
			wantPIDs:          []int64{4, 2, 3},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			client := serveCLI(t, tc.responses)
			if tc.lacksWorkerSocket {
				client.WorkerSocket = "missing.sock"
			}

			guard := New(client, 2<<30, prometheus.NewRegistry())
			if _, err := guard.check(t.Context()); err != nil {
				t.Fatal(err)
			}

			var pids []int64
			for _, worker := range guard.workers {
				pids = append(pids, worker.PID)
			}
			if diff := cmp.Diff(tc.wantPIDs, pids); diff != "" {
				t.Errorf("measured workers (-want +got):\n%s", diff)
			}
		})
	}
}

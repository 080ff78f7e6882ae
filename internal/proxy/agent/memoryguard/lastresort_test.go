package memoryguard

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestFindBlockedServers(t *testing.T) {
	tests := []struct {
		name string
		// checks has the result of each check before the listing.
		checks      []poolsMiB
		wantListing bool
	}{
		{"idle", []poolsMiB{{current: 200}}, false},
		{"busy", []poolsMiB{{current: 300}}, true},
		{"both workers count", []poolsMiB{{current: 200, old: 100}}, true},
		{"current worker reuses its memory", []poolsMiB{{current: 900}, {current: 100}}, false},
		{"old worker keeps its memory", []poolsMiB{{current: 1, old: 900}, {current: 100, old: 1}}, true},
		{"old worker has exited", []poolsMiB{{current: 1, old: 900}, {current: 100}}, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			guard := New(nil, 2<<30, prometheus.NewRegistry())
			for _, pools := range tc.checks {
				guard.haproxy = serveCLI(t, pools.responses())
				if _, err := guard.check(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := guard.findBlockedServers(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := len(guard.servers) > 0; got != tc.wantListing {
				t.Errorf("listed the blocked server = %t, want %t", got, tc.wantListing)
			}
		})
	}
}

// poolsMiB is the memory usage of HAProxy's workers. If old is zero, there is no old worker.
type poolsMiB struct{ current, old int64 }

// responses returns the response to each command, for an HAProxy with one blocked upload.
func (p poolsMiB) responses() map[string]string {
	const info = "Pid: %d\nStart_time_sec: 1\nPoolUsed_bytes: %d\n"
	processes := "#<PID> <type> <reloads>\n1 master 1 [failed: 0]\n# workers\n3 worker 0\n"
	if p.old > 0 {
		processes += "# old workers\n2 worker 1\n"
	}
	return map[string]string{
		"show proc":          processes,
		"@!2 show info":      fmt.Sprintf(info, 2, p.old<<20),
		"show info":          fmt.Sprintf(info, 3, p.current<<20),
		"show sess show-uri": "0x1: fe=https be=shop srv=pod scf=[8,1h,fd=8,rex=,wex=] scb=[8,1h,fd=9,rex=,wex=59s]\n",
	}
}

// serveCLI returns the client of a fake HAProxy. A command that is not in responses fails the test.
func serveCLI(t *testing.T, responses map[string]string) *haproxy.Client {
	t.Helper()
	return serveCLIFunc(t, func(command string) string {
		response, isKnown := responses[command]
		if !isKnown {
			t.Errorf("unexpected command %q", command)
		}
		return response
	})
}

// serveCLIFunc is like serveCLI, but calls respond for each command, in a goroutine of its own.
func serveCLIFunc(t *testing.T, respond func(command string) string) *haproxy.Client {
	t.Helper()
	t.Chdir(t.TempDir()) // An absolute path could be too long for a socket.
	const socket = "cli.sock"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		server.Wait()
	})
	server.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			server.Go(func() {
				defer conn.Close()
				command, err := io.ReadAll(conn)
				if err != nil {
					t.Error(err)
				}
				fmt.Fprintln(conn, respond(strings.TrimSpace(string(command))))
			})
		}
	})
	return &haproxy.Client{MasterSocket: socket, WorkerSocket: socket}
}

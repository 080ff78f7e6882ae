package memoryguard

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestChoose(t *testing.T) {
	// streams counts streams by backend. Each holds 2 MiB, and those of "slow" 3 MiB.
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
		{"even if the target is out of reach", 1000, streams{"a": 200, "slow": 2}, streams{"a": 139}},
		{"two backends end up equal", 800, streams{"a": 200, "b": 180}, streams{"a": 82, "b": 62}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var backlogs []haproxy.Backlog
			for backend, count := range tc.backlogs {
				for i := range count {
					b := haproxy.Backlog{ID: fmt.Sprint(backend, i), Backend: backend, Bytes: 2 << 20}
					if backend == "slow" {
						b.Bytes = 3 << 20
					}
					backlogs = append(backlogs, b)
				}
			}
			got := streams{}
			for _, b := range choose(backlogs, tc.usedMiB<<20, 2<<30) {
				got[b.Backend]++
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ended streams (-want +got):\n%s", diff)
			}
		})
	}
}

func TestChooseServers(t *testing.T) {
	tests := []struct {
		name    string
		servers []server
		want    []string
	}{
		{"too few uploads are blocked", []server{{"a", "a1", 2000, 85}}, nil},
		{"working pods are spared", []server{{"a", "a1", 600, 600}, {"a", "a2", 900, 0}, {"b", "b1", 2000, 3}}, []string{"a1"}},
		{"the backend with the most comes first", []server{{"a", "a1", 90, 90}, {"a", "a2", 80, 80}, {"a", "a3", 70, 70}, {"b", "b1", 99, 99}}, []string{"a1", "a2"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var sessions []haproxy.Session
			for _, s := range tc.servers {
				for i := range s.sessions {
					sessions = append(sessions, haproxy.Session{Backend: s.backend, Server: s.name, Blocked: i < s.blocked})
				}
			}
			var got []string
			for _, s := range chooseServers(sessions, 2<<30) {
				got = append(got, s.name)
			}
			if !slices.Equal(tc.want, got) {
				t.Errorf("chose %v, want %v", got, tc.want)
			}
		})
	}
}

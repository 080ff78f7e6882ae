package memoryguard

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// server counts the sessions of one of HAProxy's servers.
type server struct {
	backend, name     string
	sessions, blocked int
}

// findStalledServers prepares the last resort. It looks only at the current worker, because old ones get no new clients.
func (g *Guard) findStalledServers(ctx context.Context) (delay time.Duration, err error) {
	var sessions []haproxy.Session
	delay = busyInterval
	if used, _ := g.usage(); used > g.limit.watchAbove() {
		sessions, err = haproxy.ListSessions(ctx, &g.haproxy.CLI, g.haproxy.WorkerSocket, "")
		delay = 2 * busyInterval
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stalled = chooseServers(sessions, g.limit)
	return delay, err
}

// endStalledServers ends all sessions of the servers that findStalledServers has found.
func (g *Guard) endStalledServers(ctx context.Context) error {
	g.mu.Lock()
	stalled := g.stalled
	g.stalled = nil
	g.mu.Unlock()
	for _, s := range stalled {
		klog.FromContext(ctx).Info("Ending all requests of a stalled server because HAProxy is running out of memory", "backend", s.backend, "server", s.name, "requests", s.sessions)
		if _, err := g.haproxy.CLI.Query(ctx, g.haproxy.WorkerSocket, "shutdown sessions server "+s.backend+"/"+s.name); err != nil {
			return err
		}
		g.ended.Add(float64(s.sessions))
	}
	return nil
}

// chooseServers returns servers that have half of the blocked uploads, beginning with the backend that has the most. It
// returns none if there are too few such uploads to be the cause: fewer than 86 with a limit of 2 GiB.
func chooseServers(sessions []haproxy.Session, l limit) []server {
	servers := map[[2]string]server{}
	byBackend := map[string]int{}
	total := 0
	for _, session := range sessions {
		key := [2]string{session.Backend, session.Server}
		s := cmp.Or(servers[key], server{backend: session.Backend, name: session.Server})
		s.sessions++
		if session.Blocked && !session.Routing {
			s.blocked++
			byBackend[s.backend]++
			total++
		}
		servers[key] = s
	}
	if int64(total)*uploadBytes < l.minBacklog() {
		return nil
	}
	mostBlockedFirst := func(a, b server) int {
		return cmp.Or(cmp.Compare(byBackend[b.backend], byBackend[a.backend]), cmp.Compare(b.blocked, a.blocked))
	}
	var chosen []server
	remaining := total
	for _, s := range slices.SortedFunc(maps.Values(servers), mostBlockedFirst) {
		if s.blocked > 0 && remaining > total/2 {
			chosen = append(chosen, s)
			remaining -= s.blocked
		}
	}
	return chosen
}

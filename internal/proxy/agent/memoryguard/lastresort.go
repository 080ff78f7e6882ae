package memoryguard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// findBlockedServers prepares the last resort. It looks only at the current worker, because old ones get no new clients.
// It lists sessions whenever memory is short, even if the cause is an old worker that has not returned its freed memory.
func (g *Guard) findBlockedServers(ctx context.Context) (delay time.Duration, err error) {
	g.mu.Lock()
	occupied := g.occupied
	isRunning := len(g.workers) > 0
	g.mu.Unlock()

	var sessions []haproxy.Session
	delay = busyInterval
	if isRunning && occupied > g.limit.watchAbove() {
		sessions, err = g.haproxy.SessionsWithVersions(ctx)
		delay = 2 * busyInterval
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.servers = blockedServers(sessions, g.backlogs)
	if occupied > g.limit.endStalledAbove() || sumBytes(g.servers) > g.limit.smallTenantBytes() {
		delay = busyInterval // An outdated list would delay the last resort.
	}
	return delay, err
}

// endServers ends all sessions of the servers that chooseServers returns. It has no time to ask HAProxy anything first.
func (g *Guard) endServers(ctx context.Context, currentWorker, occupied int64) error {
	g.mu.Lock()
	chosen := chooseServers(g.servers, occupied, g.limit)
	if len(chosen) > 0 {
		g.servers = nil
	}

	g.mu.Unlock()
	for batch := range slices.Chunk(chosen, serverBatchSize) {
		var names []string
		requests := 0
		for _, s := range batch {
			names = append(names, s.backend+"/"+s.name)
			requests += s.sessions
		}

		klog.FromContext(ctx).Info("Ending all requests of servers because HAProxy is running out of memory", "servers", names,
			"requests", requests, "usedBytes", occupied)
		g.editHistory(currentWorker, func(h *history) { h.lastResortAt = time.Now() })
		if err := g.haproxy.EndServerSessions(ctx, names...); err != nil {
			return err
		}

		g.ended.Add(float64(requests))
	}
	return nil
}

// blockedServers estimates what the uploads of each server hold. An upload that was progressing in backlogs counts with
// its measured size. Any other blocked HTTP/2 upload counts with its share of a full connection.
func blockedServers(sessions []haproxy.Session, backlogs []haproxy.Backlog) []holder {
	type key struct{ backend, name string }
	measured := map[key]int64{}
	for _, b := range backlogs {
		if progressOf(b) == progressing {
			measured[key{b.Backend, b.ID}] = b.Bytes
		}
	}

	perConnection := map[string]int64{}
	for _, session := range sessions {
		if buffersUpload(session) {
			perConnection[session.Connection]++
		}
	}

	servers := map[key]holder{}
	progressingBytes := map[key]int64{}
	for _, session := range sessions {
		k := key{session.Backend, session.Server}
		s := cmp.Or(servers[k], holder{backend: session.Backend, name: session.Server, progress: unproven})
		s.sessions++
		if buffersUpload(session) {
			bytes := measured[key{session.Backend, session.ID}]
			progressingBytes[k] += bytes
			s.bytes += cmp.Or(bytes, connectionBytes/perConnection[session.Connection])
		}

		servers[k] = s
	}

	var blocked []holder
	for k, s := range servers {
		if progressingBytes[k] > s.bytes/2 {
			s.progress = progressing
		}
		if s.bytes > 0 {
			blocked = append(blocked, s)
		}
	}
	return blocked
}

// buffersUpload reports whether a session can fill receive buffers. HAProxy just stops reading a blocked HTTP/1 upload.
func buffersUpload(s haproxy.Session) bool { return s.Blocked && !s.Routing && !s.HTTP1 }

// chooseServers returns servers that hold up to half of the blocked uploads. A forecast is no reason to end a progressing
// server, because the uploads that cause the growth may not have been listed yet.
func chooseServers(servers []holder, occupied int64, l limit) []holder {
	large, small := rank(ignoreMinorStalls(servers, l), l)
	chosen := firstToFree(slices.Concat(large, small), sumBytes(servers)/2, l)
	for i, s := range chosen {
		if s.progress == progressing && occupied <= l.ceiling() {
			return chosen[:i]
		}
		occupied -= s.bytes
	}
	return chosen
}

// ignoreMinorStalls marks every server as progressing if the servers without progress hold too little memory to explain
// the usage. Without this rule, one tenant's few new uploads would be ended before another tenant's gigabyte.
func ignoreMinorStalls(servers []holder, l limit) []holder {
	cleared := slices.Clone(servers)
	var suspectBytes int64
	for i, s := range servers {
		if s.progress != progressing {
			suspectBytes += s.bytes
		}

		cleared[i].progress = progressing
	}

	if suspectBytes < l.minBacklog() {
		return cleared
	}
	return servers
}

// forecastTime is about how long the last resort takes in a busy HAProxy.
const forecastTime = time.Second

// trend has the readings of the last forecastTime and the one before them, oldest first.
type trend []reading

type reading struct {
	at    time.Time
	bytes int64
}

func (t trend) add(r reading) trend {
	for len(t) > 1 && r.at.Sub(t[1].at) >= forecastTime {
		t = t[1:]
	}
	return append(t, r)
}

// needsLastResort reports whether the usage would exceed the ceiling if its recent growth were repeated.
func (t trend) needsLastResort(l limit) bool {
	latest := t[len(t)-1].bytes
	lowest := slices.MinFunc(t, func(a, b reading) int { return cmp.Compare(a.bytes, b.bytes) }).bytes
	forecast := latest + (latest - lowest)
	return latest > l.lastResortAbove() && forecast > l.ceiling()
}

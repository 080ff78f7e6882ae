package streamed

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

const (
	// maxDeletions limits the deletions of one turn, because each briefly stops all of HAProxy's threads. A turn that
	// adds more servers than this may delete as many as it adds, so that removed servers cannot accumulate.
	maxDeletions = 16
	// maxDeleteDelay is the longest time between attempts to delete one server. The delay grows with its age.
	maxDeleteDelay = time.Minute
)

// drainingServer is a removed server that gets no new requests, and cannot be deleted until its open ones end.
type drainingServer struct {
	since, nextAttempt time.Time
	// excess means that the server is beyond its namespace's share of MaxDraining. If the next attempt cannot delete
	// it, its connections are closed.
	excess bool
}

// deleteRemoved tries to delete up to limit of a backend's removed servers that are due.
// HAProxy refuses to delete a server that has requests. Such a server stays in b.draining for a later attempt.
func (w *worker) deleteRemoved(ctx context.Context, conn *haproxy.Conn, b *backend, removed []string, limit int) error {
	now := time.Now()

	// 1. Forget the servers that are gone or wanted again, and find those that are due.
	draining := map[string]*drainingServer{}
	var due []string
	for _, name := range removed {
		s := b.draining[name]
		if s != nil {
			draining[name] = s
		}
		if s == nil || !now.Before(s.nextAttempt) {
			due = append(due, name)
		}
	}

	b.draining = draining
	if len(due) > limit {
		due = due[:limit]
		w.queue.push(b)
	}

	// 2. Delete each one, or schedule its next attempt.
	for _, name := range due {
		server := b.name + "/" + name
		responses, err := conn.Run("del server " + server)
		if err != nil {
			return err
		}
		if strings.Contains(responses[0], "Server deleted.") {
			delete(draining, name)
			continue
		}

		s := draining[name]
		if s == nil {
			s = &drainingServer{since: now}
			draining[name] = s
		}

		s.nextAttempt = now.Add(min(max(now.Sub(s.since)/4, tickInterval/2), maxDeleteDelay))
		if !s.excess {
			continue
		}

		s.nextAttempt = now.Add(tickInterval / 2)
		klog.FromContext(ctx).Info("Closing the connections of a removed server because too many are draining", "server", server,
			"limit", w.config.MaxDraining)
		if _, err := conn.Run("shutdown sessions server " + server); err != nil {
			return err
		}
	}
	return nil
}

// limitDraining marks the oldest draining servers of the namespaces that exceed their fair share of the limit.
func (w *worker) limitDraining() {
	byNamespace := map[string][]*drainingServer{}
	for b := range w.active {
		for _, s := range b.draining {
			byNamespace[b.reference.Namespace] = append(byNamespace[b.reference.Namespace], s)
		}
	}

	lists := slices.Collect(maps.Values(byNamespace))
	demands := make([]int, len(lists))
	for i, list := range lists {
		demands[i] = len(list)
	}

	for i, quota := range endpoints.Quotas(demands, w.config.MaxDraining) {
		slices.SortFunc(lists[i], func(a, b *drainingServer) int { return b.since.Compare(a.since) }) // newest first
		for rank, s := range lists[i] {
			s.excess = rank >= quota
			if s.excess {
				s.nextAttempt = time.Time{}
			}
		}
	}
}

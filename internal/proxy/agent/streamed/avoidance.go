package streamed

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// Kubernetes lists the pods of a lost node as Ready for most of a minute. HAProxy's "observe layer4" would avoid them,
// but it also marks the last server down. The Updater therefore reads HAProxy's counters of failed connection attempts,
// and lowers weights itself:
//
//  1. The traffic metrics see a retried request (NoteRetry), which queues its backend (suspect).
//  2. When the Updater next processes the backend, it reads the counters and finds the servers that keep failing (count).
//  3. Those get the weight 0 (apply), until avoidTime has passed (expire).
const (
	// maxFailures is the number of failed attempts after which a server gets no new sessions for avoidTime.
	maxFailures = 3
	avoidTime   = 10 * time.Second
	// countInterval is the minimum time between two reads of a backend's counters.
	countInterval = 250 * time.Millisecond
	// maxRetried limits the queued reports of NoteRetry. Dropping further ones is safe, because a server that keeps
	// failing is reported again.
	maxRetried = 256
)

// avoidance decides which of a backend's servers are avoided.
type avoidance struct {
	// suspected means that the Updater reads the counters when it next processes the backend.
	suspected bool
	countedAt time.Time
	// counted has each server's total failures when it was last avoided. until says when each avoided server returns.
	counted map[netip.AddrPort]int
	until   map[netip.AddrPort]time.Time
}

// count starts avoiding each server that has maxFailures new failures, and reports whether there was one. failures has
// HAProxy's running totals by server name.
func (a *avoidance) count(ready []netip.AddrPort, failures map[string]int, now time.Time) (reached bool) {
	counted := make(map[netip.AddrPort]int, len(ready))
	until := map[netip.AddrPort]time.Time{}
	for _, at := range ready {
		total := failures[endpoints.ServerName(at)]
		counted[at] = min(a.counted[at], total) // A server that is added again starts at zero.
		if end, avoided := a.until[at]; avoided {
			until[at] = end
		}
		if total-counted[at] >= maxFailures {
			counted[at] = total
			until[at] = now.Add(avoidTime)
			reached = true
		}
	}
	if len(until) == len(ready) {
		clear(until) // All servers fail, so avoid none. Otherwise the first to return would get all requests.
	}
	*a = avoidance{countedAt: now, counted: counted, until: until}
	return reached
}

// expire reports whether an avoidance has ended.
func (a *avoidance) expire(now time.Time) bool {
	before := len(a.until)
	maps.DeleteFunc(a.until, func(_ netip.AddrPort, end time.Time) bool { return !now.Before(end) })
	return len(a.until) < before
}

// apply treats the avoided addresses like terminating ones, unless no ready address would remain. It avoids at most half of
// them, rounded up, so that an overloaded application does not lose one server after another.
func (a *avoidance) apply(answer endpoints.Answer) endpoints.Answer {
	if len(a.until) == 0 {
		return answer
	}
	result := endpoints.Answer{State: answer.State, NoneReady: answer.NoneReady, Terminating: slices.Clone(answer.Terminating)}
	allowed := (len(answer.Ready) + 1) / 2
	for _, at := range answer.Ready {
		if _, avoided := a.until[at]; avoided && allowed > 0 {
			allowed--
			result.Terminating = append(result.Terminating, at)
		} else {
			result.Ready = append(result.Ready, at)
		}
	}
	if len(result.Ready) == 0 {
		return answer
	}
	return result
}

// NoteRetry reports that a request to a backend needed more than one attempt. It never blocks.
func (u *Updater) NoteRetry(backend string) {
	select {
	case u.retried <- strings.Clone(backend):
	default:
	}
}

// suspect queues a read of a backend's counters, and reports whether it did. It skips a backend that has no second
// ready server to use instead, or whose counters were read within countInterval.
func (u *Updater) suspect(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	b := u.worker.byName[name]
	if b == nil || len(b.want.Ready) < 2 || time.Since(b.avoidance.countedAt) < countInterval {
		return false
	}
	b.avoidance.suspected = true
	u.worker.queue.push(b)
	return true
}

func (w *worker) countFailures(ctx context.Context, conn *haproxy.Conn, b *backend) error {
	if !b.avoidance.suspected {
		return nil
	}
	failures, err := conn.FailedAttempts(b.name)
	if err != nil {
		return err
	}
	if b.avoidance.count(b.want.Ready, failures, time.Now()) {
		klog.FromContext(ctx).V(2).Info("Servers fail to accept connections", "backend", b.name, "avoided", len(b.avoidance.until))
		w.markChanged(b)
	}
	return nil
}

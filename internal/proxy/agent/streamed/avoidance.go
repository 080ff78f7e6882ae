package streamed

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Kubernetes lists the pods of a lost node as Ready for most of a minute. HAProxy's "observe layer4" would avoid them,
// but it also marks the last server down. The Updater therefore reads HAProxy's counters of failed connection attempts,
// and lowers weights itself:
//
//  1. The traffic metrics see a retried request (NoteOutcomes), which queues its backend (observe).
//  2. When the Updater next processes the backend, it reads the counters and finds the servers that keep failing (count).
//  3. Those get the weight 0 (apply), until avoidTime has passed (expire).
//
// Servers that accept connections but fail the requests are avoided in the same way. See outliers.
const (
	// maxFailures is the number of failed attempts after which a server gets no new sessions for avoidTime.
	maxFailures = 3
	avoidTime   = 10 * time.Second
	// countInterval is the minimum time between two reads of a backend's counters.
	countInterval = 250 * time.Millisecond
	// maxOutcomeBatches limits the queue of NoteOutcomes. Dropping further batches is safe, because a server that keeps
	// failing is reported again.
	maxOutcomeBatches = 128
)

// avoidance decides which of a backend's servers are avoided.
type avoidance struct {
	// suspected means that the Updater reads the counters when it next processes the backend.
	suspected bool
	countedAt time.Time
	// counted has each server's total failures when it was last avoided. until says when each unreachable server returns.
	counted map[netip.AddrPort]int
	until   map[netip.AddrPort]time.Time

	outliers outliers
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

	*a = avoidance{countedAt: now, counted: counted, until: until, outliers: a.outliers}
	return reached
}

// expire reports whether an avoidance has ended.
func (a *avoidance) expire(now time.Time) bool {
	before := a.len()
	maps.DeleteFunc(a.until, func(_ netip.AddrPort, end time.Time) bool { return !now.Before(end) })
	a.outliers.expire(now)
	return a.len() < before
}

func (a *avoidance) len() int {
	if a.outliers.isAvoided {
		return len(a.until) + 1
	}
	return len(a.until)
}

// avoided returns the ready servers that get no new sessions. An overloaded application must not lose one server after
// another, so unreachable servers make up at most half, rounded up, and the outlier is added only up to half, rounded down.
// For example, among three pods, it avoids two unreachable ones, or one outlier if none is unreachable.
func (a *avoidance) avoided(ready []netip.AddrPort) map[netip.AddrPort]bool {
	if a.len() == 0 || len(ready) < 2 {
		return nil
	}

	avoided := map[netip.AddrPort]bool{}
	for _, at := range ready {
		if _, isUnreachable := a.until[at]; isUnreachable && len(avoided) < (len(ready)+1)/2 {
			avoided[at] = true
		}
	}

	for _, at := range ready {
		if a.outliers.avoids(endpoints.ServerName(at)) && len(avoided) < len(ready)/2 {
			avoided[at] = true
		}
	}
	return avoided
}

// apply treats the avoided addresses like terminating ones, unless no ready address would remain.
func (a *avoidance) apply(answer endpoints.Answer) endpoints.Answer {
	avoided := a.avoided(answer.Ready)
	if len(avoided) == 0 {
		return answer
	}

	failing, ready := sliceutil.Partition(answer.Ready, func(at netip.AddrPort) bool { return avoided[at] })
	if len(ready) == 0 {
		return answer
	}

	terminating := slices.Concat(answer.Terminating, failing)
	return endpoints.Answer{State: answer.State, NoneReady: answer.NoneReady, Ready: ready, Terminating: terminating}
}

// NoteOutcomes reports how requests have ended, in order. It keeps the slice, and never blocks.
func (u *Updater) NoteOutcomes(outcomes []traffic.Outcome) {
	select {
	case u.outcomes <- outcomes:
	default:
	}
}

// Avoided returns the number of avoided pods of each Service that has any. The caller must not modify the map.
func (u *Updater) Avoided() map[types.NamespacedName]int { return u.report.Load().avoided }

// observe queues the backends whose outlier has changed, or whose counters must be read. It reports whether there are any.
func (u *Updater) observe(ctx context.Context, outcomes []traffic.Outcome) (queued bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	for _, outcome := range outcomes {
		b := u.worker.byName[outcome.Backend]
		if b == nil || len(b.want.Ready) < 2 {
			continue // There is no other server to use instead.
		}
		if outcome.Retried && now.Sub(b.avoidance.countedAt) >= countInterval {
			b.avoidance.suspected = true
			u.worker.queue.push(b)
			queued = true
		}

		// With a hash, one failing key would move from pod to pod, and take the other keys of each pod along.
		detectsOutliers := IsServerName(outcome.Server) && !strings.Contains(b.reference.Settings, "hash-key")
		if detectsOutliers && b.avoidance.outliers.observe(outcome, now) {
			if b.avoidance.outliers.isAvoided {
				klog.FromContext(ctx).Info("Avoiding a server whose requests fail", "backend", b.name, "server", outcome.Server)
			} else {
				klog.FromContext(ctx).Info("Suspending outlier detection because a second server fails", "backend", b.name,
					"server", outcome.Server)
			}

			u.worker.markChanged(b)
			queued = true
		}
	}
	return queued
}

// avoidedPods counts the avoided pods by Service. If a Service has several backends, the highest count applies.
func (w *worker) avoidedPods() map[types.NamespacedName]int {
	counts := map[types.NamespacedName]int{}
	for b := range w.active {
		if count := len(b.disabled()) + len(b.avoidance.avoided(b.usable().Ready)); count > 0 {
			service := types.NamespacedName{Namespace: b.reference.Namespace, Name: b.reference.Service}
			counts[service] = max(counts[service], count)
		}
	}
	return counts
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

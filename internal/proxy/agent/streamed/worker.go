package streamed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// The limits of one turn (see reconcile). Replacing a server takes three commands: two to add the new one, and one to
// disable the old one.
const (
	maxReplacements = 42
	maxCommands     = 3 * maxReplacements
)

// worker is the state of one HAProxy worker. It is discarded when another worker starts.
//
// A backend passes through these steps:
//
//  1. markChanged adds it to unapplied and to the queue, because its wanted servers have changed.
//  2. reconcile gives it a turn, and queues it again while commands remain.
//  3. finish removes it from unapplied and awaited, once HAProxy has those servers.
//
// If a backend differs without being in unapplied, someone else has changed it. That is drift.
type worker struct {
	config *Config
	id     haproxy.WorkerID
	nonce  string
	output *ParsedOutput
	index
	queue *queue
	// unapplied has the time of the oldest change that each backend lacks.
	unapplied map[*backend]time.Time
	// awaited holds the backends for which Updater.Sync waits.
	awaited map[*backend]bool
	// active has every backend that is not backend.isQuiet, so that a tick need not visit the others.
	active map[*backend]bool
	// down has the addresses that have failed their last check. The next worker inherits it, and it is never modified.
	down sets.Set[netip.AddrPort]
	// drift describes a change by someone else, until Updater.Audit returns it.
	drift string
}

func newWorker(config *Config, info haproxy.WorkerInfo) *worker {
	return &worker{
		config: config, id: haproxy.WorkerID{PID: info.PID, Start: info.StartTime}, nonce: info.Description,
		queue: newQueue(), unapplied: map[*backend]time.Time{}, awaited: map[*backend]bool{}, active: map[*backend]bool{},
	}
}

// start sets the output of a new worker, and queues the backends whose servers differ from the answers. actual holds
// the servers that HAProxy reports, by backend.
func (w *worker) start(o *ParsedOutput, answers map[endpoints.Key]endpoints.Answer, actual map[string][]haproxy.Server) {
	w.output = o
	w.index = newIndex(o, answers, nil)
	w.setDown(w.down)
	for _, backends := range w.byNamespace {
		divideLimit(backends) // sets the wanted servers of each backend
	}

	for name, b := range w.byName {
		w.active[b] = true
		b.exists = len(actual[name]) > 0
		commands, removed := b.commands(actual[name])
		if len(commands) > 0 {
			w.markChanged(b)
			w.awaited[b] = true
		}
		if len(removed) > 0 {
			w.queue.push(b)
		}
	}
}

// switchTo changes the output of a running worker. A backend that no longer names a Service port keeps its servers.
func (w *worker) switchTo(o *ParsedOutput, answers map[endpoints.Key]endpoints.Answer) {
	previous := w.byName
	w.output = o
	w.index = newIndex(o, answers, previous)
	w.setDown(w.down)
	maps.DeleteFunc(w.unapplied, func(b *backend, _ time.Time) bool { return !w.has(b) })
	maps.DeleteFunc(w.active, func(b *backend, _ bool) bool { return !w.has(b) })
	maps.DeleteFunc(w.awaited, func(b *backend, _ bool) bool { return !w.has(b) })
	for _, backends := range w.byNamespace {
		w.markChanged(divideLimit(backends)...)
	}

	for name, b := range w.byName {
		if previous[name] != b {
			w.markChanged(b)
			w.awaited[b] = true
		}
	}
}

// setAnswers queues the backends that are affected by the changed keys.
func (w *worker) setAnswers(keys []endpoints.Key, answers map[endpoints.Key]endpoints.Answer) {
	namespaces := map[string]bool{}
	for _, key := range keys {
		for _, b := range w.byKey[key] {
			b.answer = answers[key]
			namespaces[key.Namespace] = true
		}
	}
	for namespace := range namespaces {
		changed := divideLimit(w.byNamespace[namespace])
		w.markChanged(changed...)
		if slices.ContainsFunc(changed, func(b *backend) bool { return usesHTTP2(b.reference) }) {
			w.checked = nil
		}
	}
}

// has reports whether b still belongs to the worker's output. switchTo removes and replaces backends.
func (w *worker) has(b *backend) bool { return w.byName[b.name] == b }

// readyPods returns the ready endpoints of the named backend.
func (w *worker) readyPods(name string) []netip.AddrPort {
	if b := w.byName[name]; b != nil && !b.want.NoneReady {
		return b.want.Ready
	}
	return nil
}

// queueDue queues the backends that have a retry due, or a server that was avoided after failures and may be used again.
func (w *worker) queueDue(now time.Time) {
	stillActive := map[*backend]bool{} // a new map, because iterating takes time in proportion to the largest past size
	for b := range w.active {
		if b.avoidance.expire(now) {
			w.markChanged(b)
		}
		if b.isDue(now) {
			w.queue.push(b)
		}
		if !b.isQuiet() {
			stillActive[b] = true
		}
	}

	w.active = stillActive
}

// limitedNamespaces returns the namespaces that exceed their limit on servers.
func (w *worker) limitedNamespaces() (limited []string) {
	for b := range w.active {
		if b.want.Omitted > 0 {
			limited = append(limited, b.reference.Namespace)
		}
	}

	slices.Sort(limited)
	return slices.Compact(limited)
}

func (w *worker) markChanged(backends ...*backend) {
	for _, b := range backends {
		if w.unapplied[b].IsZero() {
			w.unapplied[b] = time.Now()
		}

		w.active[b] = true
		w.queue.push(b)
	}
}

// reconcile gives a backend one turn: it reads its servers, sends a bounded number of commands, and reads the result
// back. It queues the backend again if work remains. An error means that the connection has failed.
func (w *worker) reconcile(ctx context.Context, conn *haproxy.Conn, b *backend) error {
	w.active[b] = true
	actual, err := conn.Servers(b.name)
	switch {
	// Someone else has deleted the backend. Repeated rejections lead to a reload, which brings it back.
	case errors.Is(err, haproxy.ErrNoBackend) && b.exists:
		w.noteDifference(b)
		w.reject(ctx, b, err)
		return nil
	// The worker never had the backend, so there is nothing to update.
	case errors.Is(err, haproxy.ErrNoBackend):
		w.finish(b)
		return nil
	case err != nil:
		return err
	}

	b.exists = true
	b.avoidance.outliers.retain(b.want.Ready)
	if err := w.countFailures(ctx, conn, b); err != nil {
		return err
	}

	before := len(actual[b.name])
	commands, removed := b.commands(actual[b.name])
	if len(commands) > 0 {
		w.noteDifference(b)
		first := commands[0]
		responses, err := conn.Run(commands[:min(len(commands), maxCommands)]...)
		if err != nil {
			return err
		}

		actual, err = conn.Servers(b.name)
		if err != nil {
			return err
		}

		commands, removed = b.commands(actual[b.name])
		// If the first command is still needed, the worker has rejected it.
		if len(commands) > 0 && commands[0] == first {
			w.reject(ctx, b, fmt.Errorf("%q had no effect: %.200s", first, strings.TrimSpace(responses[0])))
			return nil
		}
	}
	if len(commands) > 0 {
		w.queue.push(b)
	} else {
		w.finish(b)
	}

	added := len(actual[b.name]) - before
	return w.deleteRemoved(ctx, conn, b, removed, max(added, maxDeletions))
}

// noteDifference records drift if a backend differs although no change is waiting.
func (w *worker) noteDifference(b *backend) {
	if w.unapplied[b].IsZero() {
		w.drift = fmt.Sprintf("backend %s: servers differ from the endpoints of %s", b.name, b.reference.Key)
		w.unapplied[b] = time.Now()
	}
}

func (w *worker) finish(b *backend) {
	b.rejections = 0
	delete(w.unapplied, b)
	delete(w.awaited, b)
}

// reject counts a failed turn. The next tick queues the backend again.
func (w *worker) reject(ctx context.Context, b *backend, err error) {
	if b.rejections == 0 {
		klog.FromContext(ctx).Error(err, "Failed to update the servers of a backend, will retry", "backend", b.name)
	}
	b.rejections++
}

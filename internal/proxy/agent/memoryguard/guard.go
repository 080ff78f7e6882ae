// Package memoryguard keeps HAProxy below its memory limit, by ending the HTTP/2 streams that buffer the most data.
//
// For example, if an application stops reading, each HTTP/2 upload to it can hold 3 MiB. HAProxy has no limit for the
// sum, and the kernel would kill it, with the requests of all tenants.
//
// The Guard ends such streams one by one. A busy HAProxy needs seconds for that, and a burst of uploads can be faster. As
// a last resort, the Guard therefore ends all requests of the pods that have stopped reading, with one command for each pod.
package memoryguard

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

const (
	idleInterval = time.Second
	busyInterval = 250 * time.Millisecond
	// batchSize is the number of streams that one command checks or ends.
	batchSize = 64
	// stepTimeout limits one attempt to list or to end streams.
	stepTimeout = 15 * time.Second
	// uploadBytes is what one stalled upload can hold with the default buffer size.
	uploadBytes = 3 << 20
)

// limit is the memory limit of HAProxy's container, in bytes. The thresholds apply to the workers' pools, and leave room
// for their configurations, for TLS and for socket buffers. The examples assume 2 GiB.
type limit int64

// watchAbove is the usage above which the Guard uses busyInterval: 256 MiB.
func (l limit) watchAbove() int64 { return int64(l) / 8 }

// actAbove is the usage above which the Guard ends streams: 768 MiB.
func (l limit) actAbove() int64 { return int64(l) / 8 * 3 }

// lastResortAbove is the usage above which the Guard ends all requests of stalled pods: 1,024 MiB.
func (l limit) lastResortAbove() int64 { return int64(l) / 2 }

// target is the usage at which the Guard stops ending streams: 512 MiB.
func (l limit) target() int64 { return int64(l) / 4 }

// minBacklog is the least that backlogs must hold together to be the cause of the usage: 256 MiB.
func (l limit) minBacklog() int64 { return int64(l) / 8 }

// Guard watches all workers of one HAProxy. It takes no lock, so it also works during an apply.
type Guard struct {
	haproxy *haproxy.Client
	limit   limit
	ended   prometheus.Counter
	// peaks has the highest usage of each worker, by PID. Only check uses it.
	peaks map[int64]int64

	// workers is the result of the last check. stalled is that of the last findStalledServers, until it is used.
	mu      sync.Mutex
	workers []haproxy.WorkerInfo
	stalled []server
}

// New returns a Guard for a container with the given memory limit. If that is zero, the Guard does nothing.
func New(client *haproxy.Client, limitBytes int64, reg prometheus.Registerer) *Guard {
	return &Guard{haproxy: client, limit: limit(limitBytes), ended: promauto.With(reg).NewCounter(prometheus.CounterOpts{
		Namespace: "holdfast", Subsystem: "agent", Name: "ended_streams_total",
		Help: "Number of requests and streams that the agent ended to keep HAProxy below its memory limit.",
	})}
}

// Run guards the memory until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	if g.limit == 0 {
		return
	}
	// Listing sessions is slow exactly when memory grows fast, so the checks must not wait for it.
	var listings sync.WaitGroup
	defer listings.Wait()
	listings.Go(func() { repeat(ctx, g.findStalledServers) })
	listings.Go(func() { repeat(ctx, g.endBacklogs) })
	repeat(ctx, g.check)
}

// repeat calls step until ctx ends. A step returns the delay before the next one.
func repeat(ctx context.Context, step func(context.Context) (time.Duration, error)) {
	for delay := idleInterval; backoff.Sleep(ctx, delay) == nil; {
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		var err error
		delay, err = step(stepCtx)
		cancel()
		if err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Failed to guard HAProxy's memory, will retry")
		}
	}
}

// check reads the usage, and applies the last resort.
func (g *Guard) check(ctx context.Context) (time.Duration, error) {
	workers, err := g.haproxy.Workers(ctx)
	g.mu.Lock()
	g.workers = workers
	g.mu.Unlock()
	if err != nil {
		klog.FromContext(ctx).V(4).Info("Could not read HAProxy's memory usage", "err", err) // This is normal during a reload.
		return busyInterval, nil
	}
	peaks := map[int64]int64{}
	for _, w := range workers {
		peaks[w.PID] = max(w.PoolBytes, g.peaks[w.PID])
	}
	g.peaks = peaks
	// A worker rarely returns freed memory to the kernel. The current one reuses it, but an old one counts with its peak.
	occupied := workers[0].PoolBytes
	for _, old := range workers[1:] {
		occupied += peaks[old.PID]
	}
	switch {
	case occupied > g.limit.lastResortAbove():
		return busyInterval, g.endStalledServers(ctx)
	case occupied > g.limit.watchAbove():
		return busyInterval, nil
	}
	return idleInterval, nil
}

// usage returns the result of the last check, and the sum of the workers' pools.
func (g *Guard) usage() (used int64, workers []haproxy.WorkerInfo) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range g.workers {
		used += w.PoolBytes
	}
	return used, g.workers
}

// endBacklogs lists the streams of all workers, and ends those that choose returns.
func (g *Guard) endBacklogs(ctx context.Context) (time.Duration, error) {
	used, workers := g.usage()
	if used <= g.limit.actAbove() {
		return busyInterval, nil
	}
	var backlogs []haproxy.Backlog
	var errs []error
	for _, w := range workers {
		found, err := g.haproxy.Backlogs(ctx, w.PID, "all")
		errs = append(errs, err)
		backlogs = append(backlogs, found...)
	}
	used, _ = g.usage() // The listing can take seconds.
	chosen := choose(backlogs, used, g.limit)
	if len(chosen) == 0 {
		return idleInterval, errors.Join(errs...) // The listing is costly.
	}
	klog.FromContext(ctx).Info("Ending streams because HAProxy is short of memory", "streams", len(chosen), "backend", chosen[0].Backend, "usedBytes", used)
	byWorker := map[int64][]string{}
	for _, b := range chosen {
		byWorker[b.Worker] = append(byWorker[b.Worker], b.ID)
	}
	for pid, ids := range byWorker {
		errs = append(errs, g.endInWorker(ctx, pid, ids))
	}
	return busyInterval, errors.Join(errs...)
}

// choose returns the streams to end. Each one is the largest of the backend that still holds the most. So a tenant's
// single upload to a slow application continues, although it buffers as much as each of another tenant's 600 stalled ones.
func choose(backlogs []haproxy.Backlog, used int64, l limit) []haproxy.Backlog {
	sorted := slices.SortedFunc(slices.Values(backlogs), func(a, b haproxy.Backlog) int { return cmp.Compare(a.Bytes, b.Bytes) })
	var total int64
	byBackend := map[string]int64{}
	// held says how much a stream's backend holds once its larger streams have ended.
	held := map[haproxy.Backlog]int64{}
	for _, b := range sorted {
		total += b.Bytes
		byBackend[b.Backend] += b.Bytes
		held[b] = byBackend[b.Backend]
	}
	if total < l.minBacklog() {
		return nil
	}
	slices.SortStableFunc(sorted, func(a, b haproxy.Backlog) int { return cmp.Compare(held[b], held[a]) })
	for i, b := range sorted {
		// If other requests use most of the memory, ending the last backlogs would not reach the target either.
		if used <= l.target() || total <= l.minBacklog()/2 {
			return sorted[:i]
		}
		used -= b.Bytes
		total -= b.Bytes
	}
	return sorted
}

// endInWorker checks each stream again just before it ends it, because HAProxy gives the ID of a finished stream to the next one.
func (g *Guard) endInWorker(ctx context.Context, pid int64, ids []string) error {
	for batch := range slices.Chunk(ids, batchSize) {
		backlogs, err := g.haproxy.Backlogs(ctx, pid, batch...)
		if err != nil {
			return err
		}
		var confirmed []string
		for _, b := range backlogs {
			confirmed = append(confirmed, b.ID)
		}
		if len(confirmed) == 0 {
			continue
		}
		if err := g.haproxy.EndSessions(ctx, pid, confirmed...); err != nil {
			return err
		}
		g.ended.Add(float64(len(confirmed)))
	}
	return nil
}

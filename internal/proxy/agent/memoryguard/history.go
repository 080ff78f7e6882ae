package memoryguard

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// history is what the Guard remembers about a worker.
type history struct {
	// peak is the highest usage of an old worker since it last returned memory. For the current worker, it is the latest usage.
	peak          int64
	trimRequested bool
	lastResortAt  time.Time
}

// updatePeaks records the workers' usage, and returns the memory that they occupy.
//
// The current worker reuses the memory that it frees, and returns the rest to the kernel when a reload replaces it.
// Memory that it frees later stays occupied until trimOldWorkers reclaims it.
func (g *Guard) updatePeaks(workers []haproxy.WorkerInfo) (occupied int64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	histories := map[int64]history{}
	for i, w := range workers {
		h := g.histories[w.PID]
		isCurrent := i == 0
		if isCurrent || w.PoolBytes > h.peak {
			h.peak = w.PoolBytes
		}

		histories[w.PID] = h
		occupied += h.peak
	}

	g.histories = histories
	g.occupied = occupied
	return occupied
}

// trimOldWorkers makes old workers return the memory that they have freed. It asks each of them at least once, because
// the Guard may have missed a peak, for example while the agent restarted.
func (g *Guard) trimOldWorkers(ctx context.Context) (time.Duration, error) {
	_, workers := g.usage()
	if len(workers) == 0 {
		return busyInterval, nil
	}

	delay := busyInterval
	for _, old := range workers[1:] {
		before := g.historyOf(old.PID)
		if before.trimRequested && before.peak-old.PoolBytes <= g.limit.trimAbove() {
			continue
		}

		err := g.haproxy.TrimMemory(ctx, old.PID)
		g.editHistory(old.PID, func(h *history) { h.trimRequested = true })
		if err != nil {
			if !before.trimRequested {
				klog.FromContext(ctx).Info("Could not make an old worker return its free memory", "worker", old.PID, "err", err)
			}

			delay = idleInterval
			continue
		}

		g.editHistory(old.PID, func(h *history) { h.peak = old.PoolBytes })
	}
	return delay, nil
}

func (g *Guard) editHistory(pid int64, edit func(*history)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.histories[pid]
	edit(&h)
	g.histories[pid] = h
}

func (g *Guard) historyOf(pid int64) history {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.histories[pid]
}

package fleet

import (
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// eventOldWorkerClosed means that an agent closed the connections of an old HAProxy worker to make room for a reload.
const eventOldWorkerClosed = "OldWorkerClosed"

// noteOldWorkers reports the last old worker that a pod's agent has closed. The caller must hold f.mu.
func (f *Fleet) noteOldWorkers(m *member, state *api.State) {
	last := state.LastEviction
	if last == nil {
		return
	}

	// Report each eviction once. The previous leader's drift checks have found those from long before the pod's discovery.
	reportedInThisTerm := !last.At.After(m.evictedAt)
	reportedByPreviousLeader := m.discoveredAt.Sub(last.At) > f.settings.DriftInterval
	if reportedInThisTerm || reportedByPreviousLeader {
		return
	}

	m.evictedAt = last.At
	const format = "At %s, pod %s reached its limit on old HAProxy workers, and closed one that had %d open requests or tunnels; " +
		"reload less often, or raise the agent's --max-old-workers"
	f.deps.Sink.Event(eventOldWorkerClosed, fmt.Sprintf(format, last.At.UTC().Format(time.RFC3339), m.pod.Name, last.Sessions))
}

// hasManyOldWorkers reports whether a pod has reached half of its limit on workers that finish their connections after a reload.
func hasManyOldWorkers(s *api.State) bool {
	return s.OldWorkers != nil && 2*s.OldWorkers.Count >= s.OldWorkers.Limit
}

// predictOldWorker adds the worker that a reload has replaced to the pod's predicted state. That worker may
// have exited, so a high count discards the prediction, and the next apply reads the real state.
func (w *podWorker) predictOldWorker() {
	if old := w.predictedState.OldWorkers; old != nil {
		w.predictedState.OldWorkers = &api.OldWorkers{Count: old.Count + 1, Limit: old.Limit}
	}
	if hasManyOldWorkers(w.predictedState) {
		w.predictedState = nil
	}
}

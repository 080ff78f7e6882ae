package fleet

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// eventDrift means that an agent found its HAProxy worker or its files modified. The leader repairs the pod.
const eventDrift = "DriftDetected"

// driftReportedFor is how long a finding stays in the report after its repair. It only has to outlast a restart of the
// API server.
const driftReportedFor = 15 * time.Minute

// noteDrift reports the last drift that a pod's agent has found, unless it was already reported, and notes its repair.
// The caller must hold f.mu.
func (f *Fleet) noteDrift(m *member, state *api.State) {
	last := state.LastDrift
	if last == nil {
		return
	}

	repaired := state.InvariantViolation == "" && state.Phase != api.PhaseDisowned
	foundAt := last.At.UTC().Truncate(time.Second)

	// An agent keeps its last drift indefinitely. A new leader must not report an old, repaired drift again.
	outdated := repaired && m.driftFoundAt.IsZero() && m.discoveredAt.Sub(foundAt) > driftReportedFor
	if foundAt.After(m.driftFoundAt) && !outdated {
		m.driftFoundAt = foundAt
		finding := fleetstatus.Drift{
			Pod:    m.pod.Name,
			PodUID: m.pod.UID,
			Reason: TruncateDetail(last.Invariant),
			Detail: TruncateDetail(last.Detail),
			Found:  foundAt,
		}
		excess := max(0, len(f.drift)+1-fleetstatus.MaxListed)
		f.drift = append(f.drift[excess:], finding)
		const format = "At %s, pod %s differed from its configuration (%s): %s"
		f.deps.Sink.Event(eventDrift, fmt.Sprintf(format, foundAt.Format(time.RFC3339), finding.Pod, finding.Reason, finding.Detail))
	}
	if repaired && !foundAt.Before(m.driftFoundAt) {
		f.endDrift(m.pod.UID)
	}
}

// endDrift notes that a pod matches its output again, or is gone. The caller must hold f.mu.
func (f *Fleet) endDrift(podUID string) {
	for i := range f.drift {
		if d := &f.drift[i]; d.PodUID == podUID && d.Repaired.IsZero() {
			d.Repaired = time.Now().UTC().Truncate(time.Second)
		}
	}
}

// Drift returns the recent findings, oldest first.
func (f *Fleet) Drift() []fleetstatus.Drift {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.drift {
		if f.members[d.PodUID] == nil {
			f.endDrift(d.PodUID)
		}
	}

	f.drift = slices.DeleteFunc(f.drift, func(d fleetstatus.Drift) bool {
		return !d.Repaired.IsZero() && time.Since(d.Repaired) > driftReportedFor
	})
	return slices.Clone(f.drift)
}

package recorder

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/apiserver/teamhistory"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
)

// stalledAfter is how far a log must be behind its fleet to count as stalled. A healthy log is behind by contentTimeout and streamLag.
const stalledAfter = 2 * time.Minute

// TeamLogs returns the logs of the fleets whose namespaces are accepted by include. Unlike Check, it sends no request, so
// that tenants cannot use up the recorder's rate limit.
func (r *Recorder) TeamLogs(include func(fleetNamespace string) bool) ([]teamhistory.Log, error) {
	r.mu.Lock()
	err := r.loadErr
	r.mu.Unlock()
	if err != nil {
		return nil, err
	}

	var logs []teamhistory.Log
	problems := r.store.Problems()
	for _, fleet := range r.store.Fleets() {
		if !include(fleet.Namespace) || fleet.NamespaceUID != r.mirror.uidOf(fleet.Namespace) {
			continue
		}

		name := types.NamespacedName{Namespace: fleet.Namespace, Name: fleet.Template}
		logs = append(logs, teamhistory.Log{
			Fleet:        name,
			Records:      r.store.Snapshot(fleet),
			IsDamaged:    slices.ContainsFunc(problems, func(p record.Problem) bool { return p.Fleet == fleet }),
			StalledSince: r.stalledSince(name),
		})
	}
	return logs, nil
}

// stalledSince returns the time up to which a stalled log is complete, or zero. Such a log gets its Gap record only when it recovers.
func (r *Recorder) stalledSince(fleet types.NamespacedName) time.Time {
	r.mu.Lock()
	in := r.inboxes[fleet]
	r.mu.Unlock()
	if in == nil {
		return time.Time{}
	}

	until, known := r.recordedUntil.get(in.template.UID)
	if !known || time.Since(until) < stalledAfter {
		return time.Time{}
	}
	return until
}

package recorder

import (
	"time"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// checkpointGaps decides the Gap records for checkpoints that could not be compared with the recorded content. Such a
// checkpoint may be the only evidence of a change. A series of failed reads gets one record.
type checkpointGaps struct {
	// checkpoint names the checkpoint whose read failed at since. It is empty unless a record is pending.
	checkpoint string
	since      time.Time
	// failing stays true until a read succeeds, and prevents further records.
	failing bool
}

func (g *checkpointGaps) hasPendingRecord() bool { return g.checkpoint != "" }

// observe takes the result of a read.
// It ignores a failure for a reported output, whose Deployed record says itself that it lacks content.
func (g *checkpointGaps) observe(now time.Time, r *contentRequest, err error) {
	isReported := r.deployment != nil
	switch {
	case err == nil && r.checkpoint.Name == g.checkpoint:
		*g = checkpointGaps{} // the retry succeeded before the record was due, so nothing was missed
	case err == nil:
		g.failing = false
	case !isReported && !g.failing && !g.hasPendingRecord():
		*g = checkpointGaps{checkpoint: r.checkpoint.Name, since: now, failing: true}
	}
}

// takeDue returns the pending record once the read has had time for a retry.
func (g *checkpointGaps) takeDue(now time.Time) []views.Change {
	if !g.hasPendingRecord() || now.Sub(g.since) < minGap {
		return nil
	}
	g.checkpoint = ""
	return []views.Change{newGap(gapCheckpointUnread, g.since, now)}
}

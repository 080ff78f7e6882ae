package recorder

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// contentRequest asks for the content of a checkpoint.
type contentRequest struct {
	checkpoint *views.RetainedCheckpoint
	// deployment needs the content. It is nil if the checkpoint is read to detect an unreported change,
	// which shows as a shape other than knownShape.
	deployment *deployment
	knownShape string
	// matchesIntent means that the fleet must run this checkpoint, so it never counts as superseded. For example, after
	// a restore of etcd, the intent can name an earlier output.
	matchesIntent bool
}

// nextRequest returns the next checkpoint to read, or nil. Pass the result of the read to setContent.
func (d *deployments) nextRequest(o *inventory.Observation) *contentRequest {
	if request := d.requestMissingContent(o); request != nil {
		return request
	}
	return d.requestNewCheckpoint(o)
}

// requestMissingContent returns a request for the oldest deployment that lacks content and has a checkpoint, or nil.
func (d *deployments) requestMissingContent(o *inventory.Observation) *contentRequest {
	for _, dep := range d.tracked {
		tooLateForContent := dep.written && dep != d.current
		if dep.checkpointRead || tooLateForContent {
			continue
		}

		for _, c := range o.Checkpoints {
			if dep.hasOutput(c.Status.Checksum) {
				return &contentRequest{checkpoint: c, deployment: dep}
			}
		}
	}
	return nil
}

// requestNewCheckpoint returns a request for the newest checkpoint, or nil if there is no new one. Every new checkpoint
// is examined, because HAPTIC reports no changes, and a compromised controller can omit one.
func (d *deployments) requestNewCheckpoint(o *inventory.Observation) *contentRequest {
	if len(o.Checkpoints) == 0 {
		return nil
	}

	newest := o.Checkpoints[len(o.Checkpoints)-1]
	if newest.Status.Position != views.PositionNewest {
		return nil
	}

	matchesIntent := newest.Name == o.Status.Checkpoint
	if last := d.newestRead; last != nil {
		// Removing a pointer makes an older checkpoint the newest one, but does not deploy it.
		olderAndNotIntended := newest.CreationTimestamp.Before(&last.CreationTimestamp) && !matchesIntent
		if last.Name == newest.Name || olderAndNotIntended {
			return nil
		}
	}
	return &contentRequest{checkpoint: newest, knownShape: d.newestShape(), matchesIntent: matchesIntent}
}

// newestShape returns the shape of the newest content, whether it is written or still waiting.
func (d *deployments) newestShape() string {
	for _, dep := range slices.Backward(d.tracked) {
		if dep.checkpointRead && !dep.written {
			return dep.shape
		}
	}
	return d.writtenShape
}

// setContent attaches the content that was read for a request to a deployment. If none has asked for it, it is
// dropped if it has the known shape or is superseded. content has no files if it has the known shape, or is too large.
func (d *deployments) setContent(now time.Time, request *contentRequest, content *record.Content) {
	// Call isSuperseded before setting newestRead, because it recognizes a start by that field being nil.
	superseded := !request.matchesIntent && d.isSuperseded(now, request.checkpoint)
	if request.checkpoint.Status.Position == views.PositionNewest {
		d.newestRead = request.checkpoint
	}

	showsNothingNew := content.Shape == request.knownShape || superseded
	if request.deployment == nil && showsNothingNew {
		return
	}

	dep := d.assignCheckpoint(now, request, content.Checksum)
	dep.shape = content.Shape
	if content.Files == nil {
		dep.change.NoContent = "the configuration exceeds the size limit for content"
		return
	}

	dep.content = content
	d.limitWaitingContent()
}

// isSuperseded reports whether a checkpoint belongs to an output before the current one. Its record would follow that
// of the current output, and so claim that the fleet had returned to it.
func (d *deployments) isSuperseded(now time.Time, c *views.RetainedCheckpoint) bool {
	switch {
	case d.current == nil || d.current.hasOutput(c.Status.Checksum):
		return false
	case isRollback(d.current.change.Reported) && !c.CreationTimestamp.After(d.current.change.Time.Time):
		// The recovery controller does not reorder the pointers, so the checkpoint that it has replaced stays the newest.
		return true
	case d.newestRead == nil && !d.current.checkpointRead:
		// A recorder that has just started does not know all checksums of the earlier outputs. It therefore assumes that
		// a checkpoint belongs to one of them, unless it was created at least publishLag after the current output.
		return c.CreationTimestamp.Sub(d.current.change.Time.Time) < publishLag
	}

	// An earlier output's checkpoint may simply have been published late. After publishLag, it counts as a real return.
	return slices.ContainsFunc(d.tracked, func(dep *deployment) bool {
		return dep.hasOutput(c.Status.Checksum) && now.Sub(dep.replacedAt) < publishLag
	})
}

// assignCheckpoint returns the deployment whose record gets the content of a request, with checkpointRead set. That is the
// request's own deployment if its record is not written yet, and otherwise a new one.
func (d *deployments) assignCheckpoint(now time.Time, request *contentRequest, checksum string) *deployment {
	dep := request.deployment
	if dep == nil {
		// Without earlier content to compare with (see writtenShape), the checkpoint is no evidence of an unreported change.
		lacksEarlierContent := request.knownShape == "" && d.current != nil
		if lacksEarlierContent {
			return d.addUnreported(now, reasonContentAdded, checksum)
		}
		return d.addUnreported(now, reasonNotReported, checksum)
	}

	dep.checkpointRead = true

	// If the checkpoint arrived before its history entry, it has a pending NotReported record. Withdraw that.
	d.tracked = slices.DeleteFunc(d.tracked, func(other *deployment) bool {
		return !other.written && other.change.Reason == reasonNotReported && other.hasOutput(checksum)
	})
	if dep.written {
		return d.addUnreported(now, reasonContentAdded, dep.change.Checksum)
	}
	return dep
}

// addUnreported adds a deployment for a record that has no history entry of its own.
func (d *deployments) addUnreported(now time.Time, reason, checksum string) *deployment {
	dep := &deployment{change: newChange(views.ChangeDeployed, now, reason, summaries[reason]), checkpointRead: true}
	dep.change.Checksum = checksum
	d.tracked = append(d.tracked, dep)
	return dep
}

// limitWaitingContent bounds the memory by dropping the oldest content if too much is waiting.
func (d *deployments) limitWaitingContent() {
	holding := slices.DeleteFunc(slices.Clone(d.tracked), func(other *deployment) bool { return other.content == nil })
	if len(holding) > maxUnwrittenContent {
		holding[0].content = nil
		holding[0].change.NoContent = tooMuchContent
	}
}

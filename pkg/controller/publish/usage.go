package publish

import "github.com/holdfast-project/holdfast/internal/stored/checkpoint"

// MaxCheckpointBytes is the size limit of a checkpoint's HAProxyCfg, and of each file that is not in a Secret.
// These objects grow with the routes, so it determines the capacity of a fleet.
const MaxCheckpointBytes = maxObjectBytes

// SubjectCheckpoint is SizeError.Subject for an output that exceeds MaxCheckpointBytes.
const SubjectCheckpoint = "checkpoint object"

// CheckSize returns the stored size of a checkpoint's largest object in bytes, not counting Secrets, or an error
// if the output cannot be stored. Call it before the output becomes the intent. The error is a
// *SizeError, or explains why the output could not be restored from its stored form.
//
// To save CPU time, it returns an upper estimate based on the last encoded output if that estimate is
// at most exactAbove and well below the limit.
func (p *Publisher) CheckSize(o *checkpoint.Output, exactAbove int) (int, error) {
	o = o.Stored()
	if last := p.lastEncoded.Load(); last != nil && last.output != o {
		if estimate := last.estimateMaxSize(o); estimate <= min(exactAbove, safeObjectBytes) {
			return estimate, checkpoint.CheckPublishable(o)
		}
	}

	e, err := p.encodeCached(o)
	if err != nil {
		return 0, err
	}
	return e.capacityBytes, nil
}

package publish

import "github.com/holdfast-project/holdfast/internal/checkpoint"

// MaxCheckpointBytes is the size limit of a checkpoint's HAProxyCfg. That object grows with every
// route, server and certificate, so it determines the capacity of a fleet.
const MaxCheckpointBytes = maxObjectBytes

// SubjectCheckpoint is SizeError.Subject for an output that exceeds MaxCheckpointBytes.
const SubjectCheckpoint = "checkpoint object"

// CheckpointBytes returns the stored size of the HAProxyCfg of an output's checkpoint, or the error of CheckSize. To
// save CPU time, it may return an upper estimate instead if that estimate is at most exactAbove.
func (p *Publisher) CheckpointBytes(o *checkpoint.Output, exactAbove int) (int, error) {
	if last := p.lastEncoded.Load(); last != nil && last.output != o {
		if estimate := last.estimateMaxSize(o); estimate <= exactAbove {
			return estimate, nil
		}
	}
	e, err := p.encodeCached(o)
	if err != nil {
		return 0, err
	}
	return e.checkpointBytes, nil
}

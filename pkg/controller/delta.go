package controller

import (
	"bytes"
	"slices"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// deltaInputs is everything that the server delta of an output depends on.
type deltaInputs struct {
	output *fleet.Prepared
	// newest is the newest checkpoint that this term promoted, or nil.
	newest *checkpoint.Base
	deltaSettings
}

// deltaSettings says whether and how server deltas are recorded.
type deltaSettings struct {
	disabled bool
	// key signs the delta. It is nil if it could not be read or stored.
	key []byte
}

func (in deltaInputs) equal(other deltaInputs) bool {
	return in.output == other.output && in.newest == other.newest && in.disabled == other.disabled && bytes.Equal(in.key, other.key)
}

// recoverySource says how a successor would restore an output.
type recoverySource struct {
	output checkpoint.OutputID
	// base is the checkpoint that the output is restored from. If no checkpoint can restore the output, it is the last
	// base that was usable, because the inputs may change back. It may be nil.
	base *checkpoint.Base
	// delta is nil if base holds the output itself, or if no checkpoint can restore the output.
	delta *checkpoint.ServerDelta
}

// chooseSource returns the recovery source for in.output. It prefers the newest checkpoint to the
// base of previous, the source in the current intent. If the output is unchanged and no other
// source can be computed, it keeps previous, which may be inherited from an earlier leader.
func chooseSource(templateUID string, in deltaInputs, previous recoverySource) recoverySource {
	id := in.output.OutputID()
	if in.disabled {
		return recoverySource{output: id}
	}
	for _, base := range slices.Compact([]*checkpoint.Base{in.newest, previous.base}) {
		switch {
		case base == nil:
		case base.ID == id:
			return recoverySource{output: id, base: base}
		case in.key != nil:
			if delta, err := base.Delta(in.output.Output, in.output.Digests(), templateUID, in.key); err == nil {
				return recoverySource{output: id, base: base, delta: delta}
			}
		}
	}
	if previous.output == id {
		return previous
	}
	return recoverySource{output: id, base: previous.base}
}

package fencing

import (
	"crypto/hmac"
	"encoding/json"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

const (
	// checkpointInputsVersion separates the signature of CheckpointInputs from other uses of the key.
	checkpointInputsVersion = "holdfast-checkpoint-inputs-v1"
	// maxCheckpointInputsBytes bounds the list, because every intent write repeats it. An entry has about 220 bytes, and
	// 100 more for each HTTP resource.
	maxCheckpointInputsBytes = 12 << 10
	// maxAwaitingReceipt bounds the entries of outputs that no pod has loaded yet.
	maxAwaitingReceipt = 8
)

// CheckpointInputs says what each checkpoint was rendered from, so that a leader can continue from there after a rollback.
// It has its own signature, because the fields that the intent's signature covers are frozen.
type CheckpointInputs struct {
	Outputs OutputInputsList `json:"outputs,omitempty"`
	// HMAC authenticates Outputs, together with the intent's UID.
	HMAC string `json:"hmac,omitempty"`
}

// OutputInputs references the inputs of one output, as the fields of the same names in InputRefs do.
type OutputInputs struct {
	Output checkpoint.OutputID `json:"output"`
	// Template only identifies the revision. Its content is not kept for an earlier output.
	Template      string            `json:"template,omitempty"`
	HTTPResources map[string]string `json:"httpResources,omitempty"`
	Index         string            `json:"index"`
}

// OutputInputsList is sorted newest first. Its methods do not modify it.
type OutputInputsList []OutputInputs

// Of returns the entry of an output, or nil.
func (l OutputInputsList) Of(output checkpoint.OutputID) *OutputInputs {
	if at := slices.IndexFunc(l, func(e OutputInputs) bool { return e.Output == output }); at >= 0 {
		return &l[at]
	}
	return nil
}

// With returns a list that begins with newest, and has no other entry of its output.
func (l OutputInputsList) With(newest OutputInputs) OutputInputsList {
	others := slices.DeleteFunc(slices.Clone(l), func(e OutputInputs) bool { return e.Output == newest.Output })
	return slices.Insert(others, 0, newest)
}

// Pruned returns the entries of the outputs that have a checkpoint, and of the later outputs, which may still get one.
// It drops the oldest entries that exceed maxCheckpointInputsBytes.
func (l OutputInputsList) Pruned(hasCheckpoint func(checksum string) bool) (kept OutputInputsList) {
	size := 0
	isSuperseded := false
	for at, e := range l {
		if hasCheckpoint(e.Output.Checksum) {
			isSuperseded = true
		} else if isSuperseded || at >= maxAwaitingReceipt {
			continue
		}

		raw, _ := json.Marshal(e) // strings always encode
		size += len(raw)
		if size > maxCheckpointInputsBytes {
			break
		}

		kept = append(kept, e)
	}
	return kept
}

// PinnedInputs returns the references of the checkpoint to which a rollback has returned. It returns nil if no rollback
// has recorded the intent, or if the inputs of that checkpoint are not stored.
//
// The result has a Template only if that revision was still in force before the rollback. Objects that were created
// later may rely on a protection of a later revision, so an earlier one must not render them.
func (i Intent) PinnedInputs() *InputRefs {
	e := i.CheckpointInputs.Outputs.Of(i.Output())
	former := i.Inputs.FormerTemplates
	isRollback := i.Inputs.Release == "" && len(former) > 0
	if e == nil || !isRollback {
		return nil
	}

	refs := &InputRefs{HTTPResources: e.HTTPResources, Index: e.Index, Override: i.Inputs.Override}
	if e.Template == former[0] {
		refs.Template = e.Template
	}
	return refs
}

func (i Intent) hasCheckpointInputsSignedWith(key []byte) bool {
	return len(key) > 0 && hmac.Equal([]byte(i.CheckpointInputs.HMAC), []byte(computeHMAC(key, i.checkpointInputsContent())))
}

// checkpointInputsContent returns the bytes that CheckpointInputs.HMAC covers. They omit the intended output, because each
// entry stays true whatever the fleet runs.
func (i Intent) checkpointInputsContent() []byte {
	raw, _ := json.Marshal([]any{checkpointInputsVersion, i.UID, i.CheckpointInputs.Outputs}) // strings always encode
	return raw
}

func (s *Signer) trustsCheckpointInputs(i Intent) bool {
	return i.hasCheckpointInputsSignedWith(s.Key) || s.trustedCheckpointInputs.has(i.checkpointInputsContent())
}

func (s *Signer) signCheckpointInputs(i *Intent) {
	content := i.checkpointInputsContent()
	s.trustedCheckpointInputs.add(content)
	i.CheckpointInputs.HMAC = ""
	if s.Key != nil && len(i.CheckpointInputs.Outputs) > 0 {
		i.CheckpointInputs.HMAC = computeHMAC(s.Key, content)
	}
}

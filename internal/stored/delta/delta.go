// Package delta encodes an output as its difference from a checkpoint, the parent. It is pure.
//
// A delta is small enough to be stored before its output is deployed, so new pods can start while that output has no
// checkpoint. It can contain private keys, and no error quotes it.
//
// A delta is not a checkpoint. It does not appear as a RetainedCheckpoint, cannot be pinned, and does not prove that a
// pod has run the output. The leader deletes it five seconds after it has promoted the output's own checkpoint. A delta
// that cannot be stored never holds a change. A rebuilt output starts a pod only if it has the intent's plan ID and
// checksum.
//
// # Format
//
// A delta consists of these fields, each preceded by its length as an unsigned varint:
//
//  1. The text holdfast-delta-v1, and the path of the configuration.
//  2. The differences from the parent's stored form: of the JSON list of files, of the plan, and of the configuration.
//  3. For each listed file, the difference from the parent's file with the same runtime path.
//  4. A digest of the changed secret files, so that readers of the intent cannot guess their edits from delta.
//
// No byte of the parent is used twice, so the result is never larger than the parent and the delta together.
//
// # Limitations
//
//   - A ResourceQuota that refuses only the delta drops no earlier checkpoint, so that change has no delta. A delta can
//     also take the last Secret that its checkpoint needs.
//   - A successor takes the owners of hosts from a rebuilt output, but the kept certificates from the newest
//     checkpoint.
//   - The first change of a recreated template can have an unusable delta. If someone removes origin, the leader
//     restores it only with its next write.
package delta

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

const (
	// MaxBytes limits a delta before compression.
	MaxBytes = 1 << 20
	version  = "holdfast-delta-v1"
)

var (
	// ErrTooLarge means that a delta exceeds MaxBytes.
	ErrTooLarge    = errors.New("the stored difference exceeds 1 MiB")
	errMalformed   = errors.New("the stored difference is malformed or has another parent")
	errOtherOutput = errors.New("the stored difference does not yield the intended configuration")
)

// manifest has the parts of a stored output that are neither its plan nor the content of a file.
type manifest struct {
	Artifacts []checkpoint.Descriptor           `json:"artifacts"`
	Backends  map[string]checkpoint.BackendText `json:"backends,omitempty"`
}

// texts is the stored form of an output, as the byte strings that a delta compares.
type texts struct {
	manifest, plan, configuration []byte
	files                         map[string][]byte
}

func textsOf(o *checkpoint.Output) (t texts, err error) {
	o = o.Stored()
	t = texts{configuration: o.Configuration, files: make(map[string][]byte, len(o.Artifacts))}
	for _, a := range o.Artifacts {
		t.files[a.RuntimePath] = a.Content
	}

	t.manifest, err = json.Marshal(manifest{Artifacts: o.Descriptors(), Backends: o.Backends})
	if err != nil {
		return t, fmt.Errorf("encoding the list of files: %w", err)
	}

	t.plan, err = o.EncodedPlan()
	return t, err
}

// Encode returns the delta from the stored form of parent to that of output.
func Encode(parent, output *checkpoint.Output) ([]byte, error) {
	from, err := textsOf(parent)
	if err != nil {
		return nil, err
	}

	to, err := textsOf(output)
	if err != nil {
		return nil, err
	}

	encoded := appendField(nil, []byte(version))
	encoded = appendField(encoded, []byte(output.ConfigurationPath))
	encoded = appendField(encoded, bytediff.Diff(from.manifest, to.manifest))
	encoded = appendField(encoded, bytediff.Diff(from.plan, to.plan))
	encoded = appendField(encoded, bytediff.Diff(from.configuration, to.configuration))

	// Readers of the intent see the delta's hash. Without a salt, they could guess a small edit of a secret file.
	salt := sha256.New()
	_, _ = salt.Write([]byte(version)) // writes to a hash never fail
	for _, a := range output.Stored().Artifacts {
		if len(encoded) > MaxBytes {
			break
		}

		edits := bytediff.Diff(from.files[a.RuntimePath], a.Content)
		encoded = appendField(encoded, edits)
		if len(edits) > 0 && a.Family.IsSecret() {
			_, _ = salt.Write(a.Content)
		}
	}

	encoded = appendField(encoded, salt.Sum(nil))
	if len(encoded) > MaxBytes {
		return nil, ErrTooLarge
	}
	return encoded, nil
}

func appendField(encoded, field []byte) []byte {
	return append(binary.AppendUvarint(encoded, uint64(len(field))), field...)
}

// Rebuild applies a delta to its parent, and returns the output as pods run it. It fails unless the result has the
// identity want. That identity covers only the seals of secret files, so the caller must also verify the delta's hash.
func Rebuild(parent *checkpoint.Output, encoded []byte, want checkpoint.OutputID) (*checkpoint.Output, error) {
	stored, err := decode(parent, encoded)
	if err != nil {
		return nil, err
	}
	if checkpoint.CheckPublishable(stored) != nil || stored.ID() != want {
		return nil, errOtherOutput
	}

	output, err := pack.Unpack(stored)
	if err != nil {
		return nil, errOtherOutput
	}
	return output, nil
}

// decode returns the stored form that an untrusted delta describes. It uses each byte of the parent at most once, so
// the result is never larger than the parent and the delta together.
func decode(parent *checkpoint.Output, encoded []byte) (*checkpoint.Output, error) {
	if len(encoded) > MaxBytes {
		return nil, ErrTooLarge
	}

	from, err := textsOf(parent)
	if err != nil {
		return nil, err
	}

	r := reader{rest: encoded}
	if string(r.next()) != version {
		return nil, errMalformed
	}

	o := &checkpoint.Output{ConfigurationPath: string(r.next())}
	m, _, err := plan.ReadJSON[manifest](r.applyNext(from.manifest))
	if err != nil || len(m.Artifacts) > checkpoint.MaxFiles {
		return nil, errMalformed
	}

	o.Backends = m.Backends
	o.PlanJSON = r.applyNext(from.plan)
	decoded, err := plan.Decode(o.PlanJSON)
	if err != nil {
		return nil, errMalformed
	}

	o.Plan = decoded.Plan
	o.Configuration = r.applyNext(from.configuration)
	for _, d := range m.Artifacts {
		o.Artifacts = append(o.Artifacts, checkpoint.Artifact{Descriptor: d, Content: r.applyNext(from.files[d.RuntimePath])})
		delete(from.files, d.RuntimePath)
	}

	r.next() // the salt
	if r.failed || len(r.rest) > 0 {
		return nil, errMalformed
	}
	return o, nil
}

// reader reads the fields of a delta. Once failed is set, its results mean nothing.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) next() []byte {
	length, size := binary.Uvarint(r.rest)
	if size <= 0 || length > uint64(len(r.rest)-size) {
		r.failed = true
		return nil
	}
	field := r.rest[size:][:length]
	r.rest = r.rest[size+len(field):]
	return field
}

// applyNext applies the next field to base. An unchanged result shares the memory of base.
func (r *reader) applyNext(base []byte) []byte {
	edits := r.next()
	if len(edits) == 0 && base != nil {
		return base
	}
	result, err := bytediff.Apply(base, edits)
	r.failed = r.failed || err != nil
	return result
}

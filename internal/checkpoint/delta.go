package checkpoint

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// MaxDeltaBytes limits ServerDelta.Servers, because every write of the intent repeats it.
const MaxDeltaBytes = 8 << 10

// deltaVersion is the first field that a delta's digest covers.
const deltaVersion = "holdfast-server-delta-v1"

// OutputID identifies an output by its plan ID and content checksum.
type OutputID struct {
	PlanID   string `json:"planID"`
	Checksum string `json:"checksum"`
}

// ID returns the output's identity. It hashes all content.
func (o *Output) ID() OutputID { return OutputID{PlanID: o.Plan.ID, Checksum: o.Checksum()} }

// Digests are the hashes of one output. They are computed together and passed along, because hashing
// a large output is expensive.
type Digests struct {
	ID OutputID
	// Configuration and Plan hold the size and hashes of haproxy.cfg and of the plan's JSON.
	Configuration, Plan Sum
}

// Digests hashes all content of the output once. It fails only if the plan cannot be encoded.
func (o *Output) Digests() (Digests, error) {
	planJSON, err := o.EncodedPlan()
	if err != nil {
		return Digests{}, err
	}
	hasher := newContentHasher(o.Configuration)
	configuration := Sum{Size: int64(len(o.Configuration)), SHA256: hasher.digest(), PlanDigest: plan.Digest(o.Configuration)}
	return Digests{ID: OutputID{PlanID: o.Plan.ID, Checksum: hasher.checksumWith(o.Artifacts)}, Configuration: configuration, Plan: NewSum(planJSON)}, nil
}

// ServerDelta describes the intended output as a checkpoint plus changes of its servers. It is
// stored in the intent, so recovery does not need a checkpoint of every endpoint change. See
// docs/design/stored-format.md for the stored format.
type ServerDelta struct {
	// Base identifies the checkpoint that the changes apply to.
	Base OutputID `json:"base"`
	// Servers holds the changes, compressed with DEFLATE and encoded as base64. It has at most
	// MaxDeltaBytes bytes.
	Servers string `json:"servers"`
	// Changed is the number of servers that were added, modified or removed. It is 0 if only
	// their order differs.
	Changed int32 `json:"changed"`
	// Evidence is the SHA-256 evidence of the intended output.
	Evidence string `json:"evidence"`
	// Digest is a SHA-256 over the fields above and the DeltaTarget. Any reader can check it.
	Digest string `json:"digest"`
	// HMAC authenticates Digest with a key that is stored in a Secret, so that permission to write
	// a Lease is not enough to redirect traffic.
	HMAC string `json:"hmac"`
}

// DeltaTarget identifies the intent that a delta belongs to.
type DeltaTarget struct {
	TemplateUID string
	Output      OutputID
}

// DeltaError explains why a delta must not be used. It never contains a server's address.
type DeltaError struct {
	Reason  Reason
	Message string
}

func (e *DeltaError) Error() string { return e.Message }

func deltaErrorf(reason Reason, format string, args ...any) *DeltaError {
	return &DeltaError{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// ErrNoDelta means that two outputs differ in more than their servers.
var ErrNoDelta = errors.New("the outputs differ in more than their servers")

// Base is the output of a promoted checkpoint, from which deltas are computed. It is safe for
// concurrent use.
type Base struct {
	ID     OutputID
	output *Output
	editor *Editor
	// artifactEvidence caches the part of the evidence that all deltas of this base share.
	artifactEvidence func() evidenceEncoder
}

// NewBase returns the base for a checkpoint's output, which must not be modified afterwards. id
// must equal o.ID().
func NewBase(o *Output, id OutputID) *Base {
	return &Base{ID: id, output: o, editor: NewEditor(o), artifactEvidence: sync.OnceValue(func() evidenceEncoder {
		return encodeArtifactEvidence(artifactSums(o.Artifacts))
	})}
}

// Output returns the checkpoint's output, which the caller must not modify.
func (b *Base) Output() *Output { return b.output }

// Delta returns the signed delta that turns the base into the output next. The caller must pass
// the result of next.Digests as digests. Delta rebuilds next from the changes and compares the bytes,
// so it never returns a delta that Apply would reject. The error is ErrNoDelta, or wraps ErrTooLarge.
func (b *Base) Delta(next *Output, digests Digests, templateUID string, key []byte) (*ServerDelta, error) {
	changes, changed, ok := diffServers(b.output, next)
	if !ok {
		return nil, ErrNoDelta
	}
	servers, err := encodeChanges(deltaDocument{Base: b.ID, Backends: changes})
	if err != nil {
		return nil, err
	}
	planJSON, err := next.EncodedPlan()
	if err != nil {
		return nil, ErrNoDelta
	}
	rebuilt, err := b.applyChanges(changes)
	if err != nil || !bytes.Equal(rebuilt.Configuration, next.Configuration) || !bytes.Equal(rebuilt.PlanJSON, planJSON) {
		return nil, ErrNoDelta
	}
	d := &ServerDelta{Base: b.ID, Servers: servers, Changed: changed, Evidence: b.evidence(digests)}
	d.Digest = d.ComputeDigest(DeltaTarget{TemplateUID: templateUID, Output: digests.ID})
	d.HMAC = d.computeHMAC(key)
	return d, nil
}

// Apply rebuilds the intended output. It fails unless the plan ID, checksum and evidence of the
// result are those that the intent records, so no other output can result. It does not check the
// HMAC: call Authenticate before starting a pod. The result shares memory with the base.
func (b *Base) Apply(d *ServerDelta, target DeltaTarget) (*Output, *DeltaError) {
	document, problem := d.decode(target)
	if problem != nil {
		return nil, problem
	}
	if d.Base != b.ID {
		return nil, baseMismatch(d.Base, b.ID)
	}
	var digests Digests
	rebuilt, err := b.applyChanges(document.Backends)
	if err == nil {
		digests, err = rebuilt.Digests()
	}
	if err != nil {
		return nil, deltaErrorf(ReasonDeltaOutputMismatch, "the server delta does not apply to its base: %v", err)
	}
	if id := digests.ID; id != target.Output {
		return nil, deltaErrorf(ReasonDeltaOutputMismatch, "the base and the server delta give plan %s with checksum %s, but the intent names plan %s with checksum %s",
			id.PlanID, id.Checksum, target.Output.PlanID, target.Output.Checksum)
	}
	if evidence := b.evidence(digests); evidence != d.Evidence {
		return nil, deltaErrorf(ReasonDeltaOutputMismatch, "the base and the server delta give evidence %s, which is not the recorded evidence", evidence)
	}
	return rebuilt, nil
}

// evidence returns the evidence digest (see Evidence) of an output that has the base's artifacts.
func (b *Base) evidence(output Digests) string {
	return hashEvidence(output.Configuration, output.Plan, b.artifactEvidence())
}

// Check runs the checks that need neither the base's content nor the key. It returns nil if the
// delta is within its limits, can be decoded, belongs to its base and matches its digest.
func (d *ServerDelta) Check(target DeltaTarget) *DeltaError {
	_, problem := d.decode(target)
	return problem
}

func (d *ServerDelta) decode(target DeltaTarget) (*deltaDocument, *DeltaError) {
	document, err := decodeChanges(d.Servers)
	switch {
	case errors.Is(err, ErrTooLarge):
		return nil, deltaErrorf(ReasonDeltaTooLarge, "the server delta is too large: %v", err)
	case err != nil:
		return nil, deltaErrorf(ReasonDeltaUnreadable, "the server delta cannot be decoded: %v", err)
	case document.Base != d.Base:
		return nil, baseMismatch(document.Base, d.Base)
	case d.Digest != d.ComputeDigest(target):
		return nil, deltaErrorf(ReasonDeltaModified, "the server delta does not match its digest, so it was modified or belongs to another intent")
	}
	return document, nil
}

func baseMismatch(want, got OutputID) *DeltaError {
	return deltaErrorf(ReasonDeltaBaseMismatch, "the server delta was computed for plan %.16q with checksum %.16q, but is paired with plan %.16q with checksum %.16q",
		want.PlanID, want.Checksum, got.PlanID, got.Checksum)
}

// Authenticate returns nil if the delta's digest was signed with one of the keys. An empty key
// authenticates nothing. The digest itself is checked by Check and Apply.
func (d *ServerDelta) Authenticate(keys ...[]byte) *DeltaError {
	problem := deltaErrorf(ReasonDeltaKeyUnavailable, "the Secret with the key that authenticates the server delta is missing or invalid")
	for _, key := range keys {
		if len(key) == 0 {
			continue
		}
		if hmac.Equal([]byte(d.HMAC), []byte(d.computeHMAC(key))) {
			return nil
		}
		problem = deltaErrorf(ReasonDeltaForged, "the server delta was not signed with the fleet's key")
	}
	return problem
}

// SignedWith returns a copy of the delta that is signed with key.
func (d *ServerDelta) SignedWith(key []byte) *ServerDelta {
	signed := *d
	signed.HMAC = d.computeHMAC(key)
	return &signed
}

// ComputeDigest returns the value that Digest must have.
func (d *ServerDelta) ComputeDigest(target DeltaTarget) string {
	var f evidenceEncoder
	for _, field := range []string{
		deltaVersion, target.TemplateUID, target.Output.PlanID, target.Output.Checksum, d.Base.PlanID, d.Base.Checksum, d.Servers, d.Evidence,
	} {
		f.text(field)
	}
	f.number(uint64(uint32(d.Changed)))
	return FileChecksum(f)
}

func (d *ServerDelta) computeHMAC(key []byte) string {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte(d.Digest)) // writes to a hash never fail
	return hex.EncodeToString(mac.Sum(nil))
}

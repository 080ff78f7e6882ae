package api

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// Token orders applies: the term's epoch, then the render within the term.
type Token struct {
	LeaderEpoch uint64 `json:"leader_epoch"`
	RenderSeq   uint64 `json:"render_seq"`
}

// IsZero reports that nothing was ever applied.
func (t Token) IsZero() bool { return t == Token{} }

// Before reports that t was issued before other.
func (t Token) Before(other Token) bool {
	if t.LeaderEpoch != other.LeaderEpoch {
		return t.LeaderEpoch < other.LeaderEpoch
	}
	return t.RenderSeq < other.RenderSeq
}

// ConfigPath is where the configuration itself sits among a plan's files.
const ConfigPath = "haproxy.cfg"

// File declares one file of a plan. The path is relative to the set's directory.
type File struct {
	Path string `json:"path"`
	FileState
	Kind           string `json:"kind"` // one of plan's
	ReloadOnChange bool   `json:"reload_on_change"`
}

// Mode is what an apply asks for.
type Mode string

const (
	// ModeAuto does nothing when the pod already has exactly this output, changes
	// the worker in place where Manifest.InPlaceOps allows it and that turns out
	// to be enough, and reloads otherwise.
	ModeAuto Mode = "auto"
	// ModeReload reloads even then.
	ModeReload Mode = "reload"
)

// Manifest declares one output completely. Files whose bytes the agent already
// holds need not be sent with it.
type Manifest struct {
	IdentityVersion   int    `json:"identity_version"`
	PlanID            string `json:"plan_id"`
	PlanProof         string `json:"plan_proof"`
	PlanSchemaVersion int    `json:"plan_schema_version"`
	Token             Token  `json:"token"`

	// The pod must be exactly here, or the apply is a conflict. All three are
	// compared always: an empty plan and a zero token expect a pod without one.
	ExpectedPrevPlanID    string `json:"expected_prev_plan_id"`
	ExpectedPrevPlanProof string `json:"expected_prev_plan_proof"`
	ExpectedPrevToken     Token  `json:"expected_prev_token"`
	// ExpectedPhase, when set, must be the pod's phase. Recovery sets it to
	// PhaseBootstrap: a pod that lost its state expects the same plan and token
	// as one that never had any.
	ExpectedPhase Phase `json:"expected_phase,omitempty"`

	Files []File `json:"files"`
	Mode  Mode   `json:"mode"`

	// InPlaceOps says that Ops, perhaps none, bring a worker of the expected
	// previous plan to this one. Whatever comes in between, the agent reloads.
	InPlaceOps bool             `json:"in_place_ops,omitempty"`
	Ops        []plan.Operation `json:"ops,omitempty"`
}

// Announcement is the body of RouteEpoch: a term tells its epoch before it acts.
type Announcement struct {
	LeaderEpoch uint64 `json:"leader_epoch"`
}

// Floor answers an announcement: no apply of an earlier epoch is accepted now.
type Floor struct {
	Floor uint64 `json:"floor"`
}

// proofPrefix starts every proof.
const proofPrefix = "sha256:"

// Identify computes digest and proof of one content in one pass.
func Identify(content io.Reader) (FileState, error) {
	fast, full := xxhash.New(), sha256.New()
	size, err := io.Copy(io.MultiWriter(fast, full), content)
	return FileState{
		Digest: fmt.Sprintf("%016x", fast.Sum64()),
		Proof:  fmt.Sprintf("%s%x", proofPrefix, full.Sum(nil)),
		Size:   size,
	}, err
}

// PlanProof is the proof of a plan blob.
func PlanProof(blob []byte) string {
	return fmt.Sprintf("%s%x", proofPrefix, sha256.Sum256(blob))
}

// Declare completes a file's entry in a manifest with the identity of its content.
func Declare(file File, content []byte) File {
	file.FileState, _ = Identify(bytes.NewReader(content)) // from memory, which never fails
	return file
}

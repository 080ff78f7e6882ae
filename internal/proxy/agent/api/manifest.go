package api

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Token orders applies, first by the leader's epoch and then by the render sequence number within
// that term.
type Token struct {
	LeaderEpoch uint64 `json:"leader_epoch"`
	RenderSeq   uint64 `json:"render_seq"`
}

// IsZero reports whether t is the zero token, which means that nothing has been applied.
func (t Token) IsZero() bool { return t == Token{} }

// Before reports whether t was issued before other.
func (t Token) Before(other Token) bool {
	if t.LeaderEpoch != other.LeaderEpoch {
		return t.LeaderEpoch < other.LeaderEpoch
	}
	return t.RenderSeq < other.RenderSeq
}

// ConfigPath is the path of the main HAProxy configuration among an output's files.
const ConfigPath = plan.ConfigPath

// File declares one file of an output. The path is relative to the directory of the file set.
type File struct {
	Path string `json:"path"`
	FileState
	Kind           string `json:"kind"` // one of the plan.File* constants
	ReloadOnChange bool   `json:"reload_on_change"`
}

// Mode selects how the agent applies an output.
type Mode string

const (
	// ModeAuto does nothing if the pod already runs this output. Otherwise it updates the worker
	// in place if Manifest.InPlaceOps allows it and that succeeds, and reloads if not.
	ModeAuto Mode = "auto"
	// ModeReload always reloads.
	ModeReload Mode = "reload"
)

// Manifest declares all files of one output. The request can omit the content of files that the
// agent already has.
type Manifest struct {
	IdentityVersion   int    `json:"identity_version"`
	PlanID            string `json:"plan_id"`
	PlanProof         string `json:"plan_proof"`
	PlanSchemaVersion int    `json:"plan_schema_version"`
	Token             Token  `json:"token"`

	// The pod's applied plan and token must equal these fields, or the apply is a conflict. All
	// three are always compared: zero values expect a pod without a plan.
	ExpectedPrevPlanID    string `json:"expected_prev_plan_id"`
	ExpectedPrevPlanProof string `json:"expected_prev_plan_proof"`
	ExpectedPrevToken     Token  `json:"expected_prev_token"`
	// ExpectedPhase, if set, must equal the pod's phase. Recovery sets it to PhaseBootstrap,
	// because the plan and token alone cannot distinguish a new pod from one that lost its state.
	ExpectedPhase Phase `json:"expected_phase,omitempty"`

	Files []File `json:"files"`
	// FileEdits replaces Files in a request that is encoded as a Patch. Its base is the expected previous plan.
	FileEdits *FileEdits `json:"file_edits,omitempty"`
	Mode      Mode       `json:"mode"`

	// InPlaceOps means that Ops, which may be empty, update a worker from the expected previous
	// plan to this plan. If anything goes wrong, the agent reloads instead.
	InPlaceOps bool                   `json:"in_place_ops,omitempty"`
	Ops        []runtimeops.Operation `json:"ops,omitempty"`

	// Canary, if set, makes the apply depend on probes.
	Canary *Canary `json:"canary,omitempty"`
}

// PlanRef identifies a plan. The ID is a fast hash that can collide; the proof is a SHA-256.
type PlanRef struct {
	ID    string `json:"id"`
	Proof string `json:"proof"`
}

// PlanRef returns the identity of the manifest's plan.
func (m *Manifest) PlanRef() PlanRef { return PlanRef{ID: m.PlanID, Proof: m.PlanProof} }

// Announcement is the request body of RouteEpoch. A new leader announces its epoch before it
// changes any pod.
type Announcement struct {
	LeaderEpoch uint64 `json:"leader_epoch"`
}

// Floor is the response to an Announcement. From now on, the agent rejects applies with a lower
// epoch.
type Floor struct {
	Floor uint64 `json:"floor"`
}

const proofPrefix = "sha256:"

// Identify computes the digest, proof and size of content in one pass. It returns any read error.
func Identify(content io.Reader) (FileState, error) {
	fast := xxhash.New()
	full := sha256.New()
	size, err := io.Copy(io.MultiWriter(fast, full), content)
	return FileState{
		Digest: fmt.Sprintf("%016x", fast.Sum64()),
		Proof:  fmt.Sprintf("%s%x", proofPrefix, full.Sum(nil)),
		Size:   size,
	}, err
}

// PlanProof returns the proof (SHA-256) of an encoded plan.
func PlanProof(blob []byte) string {
	return fmt.Sprintf("%s%x", proofPrefix, sha256.Sum256(blob))
}

// Declare returns file with the digest, proof and size of content filled in.
func Declare(file File, content []byte) File {
	file.FileState, _ = Identify(bytes.NewReader(content)) // Reading from memory cannot fail.
	return file
}

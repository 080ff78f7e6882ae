package fleet

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// errTooLarge means that the output exceeds the limits of the agent API.
var errTooLarge = errors.New("the configuration is too large for an agent")

// Prepared is an output that has been encoded and validated for sending to agents. All pods share
// its bytes, which must not be modified.
type Prepared struct {
	*checkpoint.Output
	// Sequence numbers the renders of a term, starting at 1. A checkpoint has sequence 0, so every
	// render of the term supersedes it.
	Sequence uint64
	// Replaces is the position of the other output that this one has replaced as the intent, or zero. Set it only on a
	// copy from WithSequence.
	Replaces fencing.Position

	digests   checkpoint.Digests
	redact    func(string) string
	blob      []byte // the encoded plan
	planProof string // the SHA-256 checksum of blob
	files     []api.File
	states    map[string]api.FileState
	parts     map[string][]byte // the content of each file, by path
	// namesServices means that some backends get their servers from endpoint streams.
	namesServices bool
	// operations and patches cache the runtime operations and the file differences from earlier plans to this output.
	operations *perBase[operations]
	patches    *perBase[*api.Patch]
}

// Prepare encodes an output and validates it against the agent API, so that an output that no
// agent would accept is rejected before it becomes the intent. The result has sequence 0.
//
// If before is not nil, its digests are reused for unchanged files. redact removes secrets from
// messages that quote the output. If it is nil, messages are not redacted.
func Prepare(output *checkpoint.Output, before *Prepared, redact func(string) string) (*Prepared, error) {
	// Send the canonical JSON as is. The proof then depends only on the plan, so upgrading the
	// controller does not reload the fleet.
	blob, err := output.EncodedPlan()
	if err != nil {
		return nil, fmt.Errorf("encoding the plan: %w", err)
	}
	if len(blob) > plan.LargePlanBytes {
		return nil, fmt.Errorf("%w: its plan has %d bytes, the limit is %d", errTooLarge, len(blob), plan.LargePlanBytes)
	}
	if redact == nil {
		redact = func(text string) string { return text }
	}

	digests, err := output.Digests()
	if err != nil {
		return nil, fmt.Errorf("hashing the configuration: %w", err)
	}

	o := &Prepared{
		Output:        output,
		digests:       digests,
		redact:        redact,
		blob:          blob,
		planProof:     digests.Plan.FileChecksum(),
		files:         make([]api.File, 0, len(output.Plan.Files)),
		states:        make(map[string]api.FileState, len(output.Plan.Files)),
		parts:         make(map[string][]byte, len(output.Plan.Files)),
		namesServices: endpoints.HasReferences(output.Configuration),
		operations:    &perBase[operations]{},
		patches:       &perBase[*api.Patch]{},
	}
	o.parts[api.ConfigPath] = output.Configuration
	for _, a := range output.Artifacts {
		o.parts[a.RuntimePath] = a.Content
	}

	for _, f := range output.Plan.Files {
		declared := api.File{Path: f.Path, Kind: f.Kind, ReloadOnChange: f.ReloadOnChange, FileState: o.fileState(f.Path, before)}
		// The plan identifies a sealed file by its seal instead of its digest, so only the size is compared.
		wrongDigest := f.Seal == "" && declared.Digest != f.Digest
		if wrongDigest || declared.Size != f.Size {
			return nil, fmt.Errorf("the content of %s does not match the digest or size in the plan", f.Path)
		}

		o.files = append(o.files, declared)
		o.states[f.Path] = declared.FileState
	}

	// Validate a manifest with a placeholder state and token. Only the fields derived from the
	// output matter here.
	m := o.newRequest(&api.State{}, api.Token{LeaderEpoch: 1}).Manifest
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", errTooLarge, err)
	}
	return o, nil
}

// WithSequence returns a copy of o with another sequence. The copy shares o's bytes.
func (o *Prepared) WithSequence(sequence uint64) *Prepared {
	renumbered := *o
	renumbered.Sequence = sequence
	return &renumbered
}

// missedReplaced reports whether a pod's token is older than the output that o has replaced. For example, output 5 is
// rolled back before it reaches a pod that runs output 4. The pod still needs a newer token: if someone replayed the
// intent of output 5, the pod would count as behind, and would not block its recovery.
func (o *Prepared) missedReplaced(state *api.State) bool {
	return state.AppliedToken.Before(api.Token{LeaderEpoch: o.Replaces.Epoch, RenderSeq: o.Replaces.Sequence})
}

// fileState returns the digests of one of o's files. It hashes the file only if its digests are not
// known from o.digests or from before, which may be nil.
func (o *Prepared) fileState(path string, before *Prepared) api.FileState {
	content := o.parts[path]
	if sum := o.digests.Configuration; path == api.ConfigPath && bytes.Equal(content, o.Configuration) {
		return api.FileState{Digest: sum.PlanDigest, Proof: sum.FileChecksum(), Size: sum.Size}
	}
	if before != nil {
		if known, ok := before.states[path]; ok && bytes.Equal(before.parts[path], content) {
			return known
		}
	}
	return api.Declare(api.File{}, content).FileState
}

// Checksum returns the output's checksum without hashing its content again.
func (o *Prepared) Checksum() string { return o.digests.ID.Checksum }

// OutputID returns the output's identity without hashing its content again.
func (o *Prepared) OutputID() checkpoint.OutputID { return o.digests.ID }

// newRequest builds the apply request that moves a pod from its current state to this output.
func (o *Prepared) newRequest(current *api.State, token api.Token) client.ApplyRequest {
	return client.ApplyRequest{
		Manifest: api.Manifest{
			IdentityVersion:       api.IdentityVersion,
			PlanID:                o.PlanID(),
			PlanProof:             o.planProof,
			PlanSchemaVersion:     api.PlanSchemaVersion,
			Token:                 token,
			ExpectedPrevPlanID:    current.AppliedPlanID,
			ExpectedPrevPlanProof: current.AppliedPlanProof,
			ExpectedPrevToken:     current.AppliedToken,
			Files:                 o.files,
			Mode:                  api.ModeAuto,
		},
		Plan:  o.blob,
		Parts: o.parts,
		Held:  current.Files,
	}
}

// patchFor returns the patch from previous to o. previous is the output that was last sent to the pod, or nil.
// The result is nil if the pod needs the whole output.
func (o *Prepared) patchFor(current *api.State, previous *Prepared) *api.Patch {
	if previous == nil || !current.AppliedPlanStored || current.AppliedPlanProof != previous.planProof {
		return nil
	}
	return o.patchFrom(previous)
}

func (o *Prepared) patchFrom(previous *Prepared) *api.Patch {
	return o.patches.get(previous.planProof, func() *api.Patch { return api.NewPatch(previous.content(), o.content()) })
}

// PrepareFrom computes in advance what a pod that runs previous will be sent.
func (o *Prepared) PrepareFrom(previous *Prepared) {
	o.patchFrom(previous)
	o.operationsFrom(previous.Plan, previous.planProof)
}

func (o *Prepared) content() api.Content {
	return api.Content{Plan: o.blob, Files: o.files, Parts: o.parts}
}

// runsOn reports whether a verified state shows that the pod runs exactly this output.
func (o *Prepared) runsOn(s *api.State) bool {
	reliable := s.Verified && ownsConfiguredWorker(s) && s.HAProxy.HasWorker()
	return reliable && o.PlanIdentity().RunsOn(s) && o.fileDifference(s.Files) == ""
}

// ownsConfiguredWorker reports whether the pod is configured, and its agent knows what the HAProxy worker runs.
func ownsConfiguredWorker(s *api.State) bool {
	return s.Phase == api.PhaseConfigured && s.WorkerStatus == api.WorkerOwned
}

// PlanIdentity recognizes an output's plan in the state of a pod, without keeping the output in memory.
type PlanIdentity struct{ id, proof string }

// PlanIdentity returns the identity of the output's plan.
func (o *Prepared) PlanIdentity() PlanIdentity {
	return PlanIdentity{id: o.PlanID(), proof: o.planProof}
}

// RunsOn reports whether a pod has applied the plan, and its HAProxy worker runs it.
func (p PlanIdentity) RunsOn(s *api.State) bool { return p.difference(s) == "" }

// difference describes how a configured pod's plans differ from this plan. It returns
// "" if they match.
func (p PlanIdentity) difference(s *api.State) string {
	differ := func(what, expected, found string) string {
		return fmt.Sprintf("%s: expected %q, found %q", what, expected, found)
	}
	switch {
	case s.AppliedPlanID != p.id:
		return differ("applied plan", p.id, s.AppliedPlanID)
	case s.AppliedPlanProof != p.proof:
		return differ("proof of the applied plan", p.proof, s.AppliedPlanProof)
	case !workerRunsPlan(s, p.id, p.proof):
		return differ("running plan", p.id, cmp.Or(s.WorkerOpsPlanID, s.RunningPlanID))
	}
	return ""
}

// workerRunsPlan reports whether the HAProxy worker runs the given plan, either because it loaded
// the plan and has not changed since, or because runtime operations brought it there.
func workerRunsPlan(s *api.State, id, proof string) bool {
	if s.WorkerOpsPlanID != "" {
		return s.WorkerOpsPlanID == id && s.WorkerOpsPlanProof == proof && s.RunningPlanID != ""
	}
	return s.RunningPlanID == id && s.RunningPlanProof == proof
}

// fileDifference describes the first file, in path order, that differs between the pod and this
// output. It returns "" if all files match.
func (o *Prepared) fileDifference(podFiles map[string]api.FileState) string {
	if maps.Equal(o.states, podFiles) {
		return ""
	}

	paths := slices.Concat(slices.Collect(maps.Keys(o.states)), slices.Collect(maps.Keys(podFiles)))
	slices.Sort(paths)
	for _, path := range paths {
		want, expected := o.states[path]
		have, present := podFiles[path]
		switch {
		case !expected:
			return fmt.Sprintf("unexpected file %q (%d bytes)", path, have.Size)
		case !present:
			return fmt.Sprintf("file %q is missing, expected digest %s (%d bytes)", path, want.Digest, want.Size)
		case want != have:
			return fmt.Sprintf("file %q: expected digest %s (%d bytes), found %s (%d bytes)",
				path, want.Digest, want.Size, have.Digest, have.Size)
		}
	}
	return ""
}

// redactError redacts text, which describes an error of applying the output. Only a response of the
// agent can quote the output.
func (o *Prepared) redactError(err error, text string) string {
	if _, ok := errors.AsType[*client.NoResponseError](err); ok {
		return text
	}
	return o.redact(text)
}

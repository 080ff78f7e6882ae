package checkpoint

import (
	"cmp"
	"path"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// BackendText holds the lines of a backend that the plan JSON omits. Nil and empty slices are
// encoded differently in the payload.
type BackendText struct {
	Body     []string `json:"body"`
	Comments []string `json:"comments"`
}

// Output is one rendered configuration with its plan and auxiliary files.
type Output struct {
	// ConfigurationPath is the path of the configuration on disk. No digest covers it.
	ConfigurationPath string
	Configuration     []byte
	Plan              *plan.Plan
	// PlanJSON optionally caches the canonical encoding of Plan, which is expensive to compute for
	// thousands of backends.
	PlanJSON []byte
	// Backends has exactly one entry per backend in the plan.
	Backends map[string]BackendText
	// Artifacts must be in canonical order. See SortArtifacts.
	Artifacts []Artifact
	// Packed is the form in which the output is stored, or nil if it is stored as it is. See package pack.
	Packed *Output
}

// NewArtifact returns an unsealed artifact whose changes need no reload. file is relative to the configuration, so an
// output has the same bytes wherever a pod stores it.
func NewArtifact(family Family, file string, content []byte) Artifact {
	d := Descriptor{Family: family, Name: path.Base(file), Path: file, RuntimePath: file}
	if family == Map {
		d.Name = file
	}
	return Artifact{Descriptor: d, Content: content}
}

// Stored returns the form in which the output is stored. Its plan ID and checksum identify the output in intents,
// manifests, receipts and pointers.
func (o *Output) Stored() *Output { return cmp.Or(o.Packed, o) }

// IsLarge reports whether the output belongs to a large fleet.
func (o *Output) IsLarge() bool { return o.Packed != nil && o.Packed.Plan.IsChunked() }

// PlanID returns the plan ID of the stored form. It differs from Plan.ID if the output is packed.
func (o *Output) PlanID() string { return o.Stored().Plan.ID }

// PlanFiles returns the plan's entries for the configuration and the artifacts, in that order.
func (o *Output) PlanFiles() []plan.File {
	files := make([]plan.File, 0, 1+len(o.Artifacts))
	files = append(files, plan.File{
		Path:   plan.ConfigPath,
		Kind:   plan.FileConfig,
		Digest: plan.Digest(o.Configuration),
		Size:   int64(len(o.Configuration)),
	})
	for i := range o.Artifacts {
		a := &o.Artifacts[i]
		file := plan.File{
			Path:           a.RuntimePath,
			Kind:           a.Family.FileKind(),
			ReloadOnChange: a.ReloadOnChange,
			Size:           int64(len(a.Content)),
			Seal:           a.Seal,
		}
		if a.Seal == "" {
			file.Digest = plan.Digest(a.Content)
		}

		files = append(files, file)
	}
	return files
}

// EncodedPlan returns the canonical JSON encoding of the plan.
func (o *Output) EncodedPlan() ([]byte, error) {
	if o.PlanJSON != nil {
		return o.PlanJSON, nil
	}
	return o.Plan.Marshal()
}

// Checksum returns the content checksum of the stored form as 16 lowercase hex digits.
func (o *Output) Checksum() string {
	return ContentChecksum(o.Configuration, o.Stored().Artifacts)
}

// SortArtifacts sorts the artifacts into canonical order: by family number, then bytewise by name.
func (o *Output) SortArtifacts() {
	slices.SortStableFunc(o.Artifacts, func(a, b Artifact) int {
		return compareCanonical(a.Descriptor, b.Descriptor)
	})
}

// Descriptors returns the descriptors of the artifacts, in the same order.
func (o *Output) Descriptors() []Descriptor {
	descriptors := make([]Descriptor, 0, len(o.Artifacts))
	for i := range o.Artifacts {
		descriptors = append(descriptors, o.Artifacts[i].Descriptor)
	}
	return descriptors
}

// OutputID identifies an output by its plan ID and content checksum.
type OutputID struct {
	PlanID   string `json:"planID"`
	Checksum string `json:"checksum"`
}

// ID returns the output's identity. It hashes all content.
func (o *Output) ID() OutputID { return OutputID{PlanID: o.PlanID(), Checksum: o.Checksum()} }

// Digests are the hashes of one output. They are computed together and passed along, because hashing
// a large output is expensive.
type Digests struct {
	ID OutputID
	// Configuration and Plan hold the size and hashes of haproxy.cfg and of the JSON of the plan that pods receive.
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
	return Digests{
		ID:            OutputID{PlanID: o.PlanID(), Checksum: hasher.checksumWith(o.Stored().Artifacts)},
		Configuration: configuration,
		Plan:          NewSum(planJSON),
	}, nil
}

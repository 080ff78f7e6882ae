package checkpoint

// State is the result of a check, or of verifying a whole checkpoint.
type State string

const (
	// Verified means that every check ran and passed.
	Verified State = "Verified"
	// Damaged means that stored data does not match its names or checksums.
	Damaged State = "Damaged"
	// Unknown means that no damage was found, but some check could not run.
	Unknown State = "Unknown"
	// Note marks an informational finding that does not affect the verdict.
	Note State = "Note"
)

// Finding is a problem or note reported by one check. The message names the object, the field, and
// the expected and actual values. It never contains file content.
type Finding struct {
	State   State
	Reason  Reason
	Cause   Cause
	Message string
}

// NewFinding returns the finding of one of the checks in this package.
func NewFinding(state State, cause Cause, message string) Finding {
	return Finding{State: state, Reason: cause.Reason(), Cause: cause, Message: message}
}

// Verification is the result of verifying one checkpoint.
type Verification struct {
	// State, Reason, Cause and Message are those of the first finding with the worst state.
	State   State
	Reason  Reason
	Cause   Cause
	Message string
	// Findings holds all findings, including those for artifacts, in the order of the checks.
	Findings []Finding
	// Artifacts has one entry per declared artifact in canonical order, followed by one per
	// referenced child that matches no artifact.
	Artifacts []ArtifactVerdict

	// Checksum is the content checksum declared in spec.checksum.
	Checksum string
	// ConfigurationPath is spec.path. Configuration is nil if spec.content cannot be decoded.
	ConfigurationPath string
	Configuration     *Sum
	// PlanID is empty if the payload cannot be decoded.
	PlanID string
	// Evidence is the SHA-256 over the whole output, computed from the current content. It is
	// empty if some part could not be read.
	Evidence string
	// SetIDForm is the version of the algorithm that produced the stored set ID, the digest of the
	// checkpoint's files. It is zero if no version matches or the set ID was not checked.
	//
	// SetIDs maps the set ID of the checkpoint's files in each form to that form. Looking up the
	// set ID of the template's ordinary (non-checkpoint) HAProxyCfg reveals the form that the
	// running HAPTIC release writes. That release only loads the checkpoint if this form equals
	// SetIDForm.
	SetIDForm SetIDForm
	SetIDs    map[string]SetIDForm
	// Blobs holds the digests of data that the output refers to but that is not stored in
	// Kubernetes. If there are any, new pods can only start while a running pod or the source has
	// that data.
	Blobs []string
	// Acknowledged is true if a worker ran the output. Receipt is then the entry that proves it.
	Acknowledged bool
	Receipt      *PodEntry
}

// AddUnsupported records that this release cannot use the checkpoint's content. A Verified verdict becomes Unknown.
func (v *Verification) AddUnsupported(message string) {
	v.Findings = append(v.Findings, NewFinding(Unknown, CauseUnsupportedSchema, message))
	v.State, v.Cause, v.Message = primaryFinding(v.Findings)
	v.Reason = v.Cause.Reason()
}

// ArtifactVerdict is the result of verifying one artifact.
type ArtifactVerdict struct {
	Descriptor
	// Size (in bytes) and Checksum describe the actual content. They are nil and empty if it
	// cannot be read. For a sealed file, Size is nil and Checksum is the seal, so that short
	// content cannot be guessed.
	Size     *int64
	Checksum string
	// Kind, Object and UID identify the child that stores the artifact. They are empty if no child
	// is referenced.
	Kind, Object, UID string
	// Shared is true if the child belongs to the template, not to a single checkpoint.
	Shared  bool
	State   State
	Reason  Reason
	Cause   Cause
	Message string
}

package api

import "fmt"

// Reason explains why a request was rejected with 409 Conflict.
type Reason string

const (
	// ReasonWrongPod means that the request is addressed to a different pod UID.
	ReasonWrongPod Reason = "wrong_pod"
	// ReasonWrongTemplate means that the pod belongs to a different template.
	ReasonWrongTemplate Reason = "wrong_template"
	// ReasonStaleEpoch means that the pod has seen a newer token, a higher epoch, or the same
	// epoch from another term. The sender's term is over.
	ReasonStaleEpoch Reason = "stale_epoch"
	// ReasonEpochJump means that the epoch is more than MaxEpochJump above the pod's epoch floor.
	ReasonEpochJump Reason = "epoch_jump"
	// ReasonTokenReused means that the token was already used for a different plan.
	ReasonTokenReused Reason = "token_reused"
	// ReasonPhaseMismatch means that the pod is not in Manifest.ExpectedPhase.
	ReasonPhaseMismatch Reason = "phase_mismatch"
	// ReasonPrevMismatch means that the pod's applied plan, plan proof or token differs from the
	// expected one.
	ReasonPrevMismatch Reason = "prev_mismatch"
	// ReasonUnknownBaseline means that the request expects a plan, but the pod has no known plan.
	ReasonUnknownBaseline Reason = "unknown_baseline"
)

// Conflict is the body of a 409 response, except for missing files. It includes the pod's state so
// that the client can react without another request.
type Conflict struct {
	Reason  Reason `json:"reason"`
	Message string `json:"message"`
	Plans
	AppliedToken Token  `json:"applied_token"`
	EpochFloor   uint64 `json:"epoch_floor"`
	Phase        Phase  `json:"phase"`
	PodUID       string `json:"pod_uid"`
	TemplateUID  string `json:"template_uid"`
	TemplateName string `json:"template_name,omitempty"`
}

// NewConflict returns a conflict without the pod's state, which the agent adds before it responds.
func NewConflict(reason Reason, format string, args ...any) *Conflict {
	return &Conflict{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func (c *Conflict) Error() string { return string(c.Reason) + ": " + c.Message }

// Missing is the body of a 409 response that asks for files. The client must resend the same
// manifest with exactly these files. The paths are sorted.
type Missing struct {
	Missing []string `json:"missing"`
}

func (m *Missing) Error() string { return fmt.Sprintf("%d files are missing", len(m.Missing)) }

// Values of ErrorDetail.Stage in error responses.
const (
	StageStartup  = "startup"
	StageRequest  = "request"
	StageManifest = "manifest"
	StageParts    = "parts"
	StageState    = "state"
	StageFiles    = "files"
	StageIdentity = "identity"
	// StageBusy means that the agent did not process the request, for example because of too many
	// concurrent uploads. The request can be retried.
	StageBusy = "busy"
	// StageStopping means that HAProxy is shutting down. The agent rejects changes, because a
	// reload would start a new worker.
	StageStopping = "stopping"
)

package api

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

// Phase is the lifecycle state of a proxy pod, as reported by its agent.
type Phase string

const (
	// PhaseBootstrap means that the pod has never accepted an output and runs the bootstrap
	// configuration.
	PhaseBootstrap Phase = "bootstrap"
	// PhaseConfigured means that the agent knows which output the pod has.
	PhaseConfigured Phase = "configured"
	// PhaseDisowned means that the agent lost its journal, the files were modified, or the worker
	// loaded something else. A successful apply repairs the pod. Recovery must not touch it,
	// because it may be serving traffic.
	PhaseDisowned Phase = "disowned"
)

// WorkerStatus describes whether HAProxy's current worker runs the agent's committed file set.
type WorkerStatus string

const (
	// WorkerOwned means that the worker reports the nonce of the committed set.
	// A nonce is a random ID that the agent adds to a set's configuration.
	WorkerOwned WorkerStatus = "owned"
	// WorkerForeign means that the worker responds but is not known to run the committed set,
	// usually because it reports another nonce or none.
	WorkerForeign WorkerStatus = "foreign"
	// WorkerAbsent means that no worker responded.
	WorkerAbsent WorkerStatus = "absent"
)

// MasterStatus describes whether HAProxy's master responds. While it does not, a worker may still
// serve traffic, but reloads are impossible.
type MasterStatus string

const (
	// MasterResponsive means that the master responded to the last command.
	MasterResponsive MasterStatus = "answering"
	// MasterUnresponsive means that the master socket accepts connections, but no valid response
	// arrived in time.
	MasterUnresponsive MasterStatus = "silent"
	// MasterAbsent means that no process listens on the master socket.
	MasterAbsent MasterStatus = "absent"
)

// OldWorkers counts the workers from earlier reloads that still have connections.
type OldWorkers struct {
	Count int `json:"count"`
	// Limit is the maximum number of old workers. At the limit, the agent stops one of them
	// before the next reload.
	Limit int `json:"limit"`
}

// HAProxy holds the version and the current worker as reported by HAProxy. It is zero if no worker
// responded.
type HAProxy struct {
	Version                   string `json:"version"`
	FullVersion               string `json:"full_version"`
	WorkerPID                 int64  `json:"worker_pid"`
	WorkerStartTimeUnixMicros int64  `json:"worker_start_time_unix_micros"`
}

// HasWorker reports whether the worker's PID and start time are known.
func (h HAProxy) HasWorker() bool {
	return h.WorkerPID > 0 && h.WorkerStartTimeUnixMicros > 0
}

// FileState identifies a file's content by its xxHash64 digest, SHA-256 proof and size in bytes.
type FileState struct {
	Digest string `json:"digest"`
	Proof  string `json:"proof"`
	Size   int64  `json:"size"`
}

// Plans holds a pod's plans: the last accepted (applied), the one its worker loaded (running), the one that runtime
// operations updated the worker to, and the last known good (LKG). Each ID comes with a proof, because IDs can
// collide.
type Plans struct {
	AppliedPlanID    string `json:"applied_plan_id"`
	AppliedPlanProof string `json:"applied_plan_proof"`
	// RunningPlanID is the plan that the current worker loaded. It is empty unless the worker is
	// owned.
	RunningPlanID    string `json:"running_plan_id"`
	RunningPlanProof string `json:"running_plan_proof"`
	// WorkerOpsPlanID is set only if runtime operations have updated the worker to a plan other
	// than the one it loaded.
	WorkerOpsPlanID    string `json:"worker_ops_plan_id"`
	WorkerOpsPlanProof string `json:"worker_ops_plan_proof"`
	LKGPlanID          string `json:"lkg_plan_id"`
	LKGPlanProof       string `json:"lkg_plan_proof"`
}

// State is the response of RouteState.
type State struct {
	APIVersion        int    `json:"api_version"`
	AgentVersion      string `json:"agent_version"`
	PlanSchemaVersion int    `json:"plan_schema_version"`
	// AgentOps lists the runtime operations of the agent's release, so that a later controller sends no others.
	AgentOps []runtimeops.OperationKind `json:"agent_ops"`

	PodName     string `json:"pod_name"`
	PodUID      string `json:"pod_uid"`
	TemplateUID string `json:"template_uid"`
	// TemplateName is the name of the template with that UID. If it is empty, the pod cannot be
	// taken over by a recreated template.
	TemplateName string `json:"template_name,omitempty"`

	Phase        Phase        `json:"phase"`
	WorkerStatus WorkerStatus `json:"worker_status"`
	HAProxy      HAProxy      `json:"haproxy"`
	Generation   uint64       `json:"generation"`

	MasterStatus MasterStatus `json:"master_status,omitempty"`
	// OldWorkers is nil if the master's process table cannot be read, which is different from a
	// count of zero.
	OldWorkers *OldWorkers `json:"old_workers,omitempty"`
	// ReloadPendingAt is the due time of the scheduled reload, or nil if there is none. While it
	// is set, the applied plan is the one waiting to be loaded and the running plan is still the
	// previous one. A time in the past means that the reload is waiting, for example for an old
	// worker to exit.
	ReloadPendingAt *time.Time `json:"reload_pending_at,omitempty"`
	Plans
	AppliedToken Token `json:"applied_token"`
	// EpochFloor is the highest epoch that the pod has seen in an announcement or an apply,
	// including applies that were later rejected.
	EpochFloor uint64 `json:"epoch_floor"`

	AppliedPlan       []byte               `json:"applied_plan,omitempty"`
	AppliedPlanStored bool                 `json:"applied_plan_stored"`
	Files             map[string]FileState `json:"files"`

	Endpoints endpoints.Status `json:"endpoints"`
	// Busy is true if the pod has enough traffic for Canary.Observe.
	Busy bool `json:"busy"`

	// Verified is true if the request had verify=1.
	Verified           bool    `json:"verified"`
	LastApply          *Result `json:"last_apply,omitempty"`
	InvariantViolation string  `json:"invariant_violation,omitempty"`
	// ViolationDetail says where the worker differs from its files, such as a path and row number.
	ViolationDetail string `json:"violation_detail,omitempty"`
	// LastDrift is the last drift that this agent process has found. It stays after the repair.
	LastDrift *Drift `json:"last_drift,omitempty"`
	// LastEviction describes the last old worker whose connections this agent process has closed.
	LastEviction *Eviction `json:"last_eviction,omitempty"`
}

// Eviction is the closing of an old worker's connections at the limit on old workers.
type Eviction struct {
	At time.Time `json:"at"`
	// Sessions is the number of requests and tunnels that were open.
	Sessions int `json:"sessions"`
}

// Drift is a modification of the worker or of its files that the agent did not make.
type Drift struct {
	Invariant string `json:"invariant"`
	// Detail says where the difference is, and never quotes content.
	Detail string    `json:"detail,omitempty"`
	At     time.Time `json:"at"`
}

// IsBootstrap reports whether the pod has never accepted an output and is healthy, so that
// recovery may configure it.
func (s *State) IsBootstrap() bool {
	return s.Phase == PhaseBootstrap &&
		s.Plans == Plans{} &&
		!s.AppliedPlanStored && s.AppliedToken.IsZero() &&
		s.WorkerStatus == WorkerOwned && s.HAProxy.HasWorker() &&
		s.ReloadPendingAt == nil && s.InvariantViolation == ""
}

// Outcome is the way in which an apply finished.
type Outcome string

const (
	// OutcomeReload means that a new worker was verified to run the output.
	OutcomeReload Outcome = "reload"
	// OutcomeScheduled means that the output was accepted and its reload is deferred until
	// Result.ReloadPendingAt. This does not prove that HAProxy can load the output. The final
	// result is in State.LastApply once State.ReloadPendingAt is nil.
	OutcomeScheduled Outcome = "scheduled"
	// OutcomeRuntime means that the running worker was updated without a reload and verified to
	// match the output.
	OutcomeRuntime Outcome = "runtime"
	// OutcomeFileOnly means that only files changed which the worker does not load.
	OutcomeFileOnly Outcome = "file_only"
	// OutcomeNoop means that the pod was already running this output.
	OutcomeNoop Outcome = "noop"
	// OutcomeRejected means that the output is not running and the previous file set was restored.
	OutcomeRejected Outcome = "rejected"
)

// Values of ErrorDetail.Stage in a Result.
const (
	// StageReload means that HAProxy rejected the output.
	StageReload = "reload"
	// StageUnresolved means that the agent could not determine in time whether HAProxy loaded or
	// rejected the output.
	StageUnresolved = "unresolved"
	// StageFenced means that a later term started before the scheduled reload was due.
	StageFenced = "fenced"
)

// StageEndpoints is the ErrorDetail.Stage of a 503 response to an apply whose endpoints are not available: no sender has
// answered, or all answers for a bootstrap pod are unknown. It says nothing about the output, and the apply is retried.
const StageEndpoints = "endpoints"

// ErrorDetail describes why an apply or another request failed, and at which stage.
type ErrorDetail struct {
	Stage   string `json:"stage"`
	Message string `json:"message"`
}

// Result is the response to an apply that the agent processed, whether or not HAProxy accepted the
// output. Plans reflects the pod's state afterwards.
type Result struct {
	PlanID string  `json:"plan_id"`
	OK     bool    `json:"ok"`
	Mode   Outcome `json:"mode"`
	Plans
	AppliedToken Token `json:"applied_token"`
	// OpResults lists the runtime operations that were attempted, even if the apply fell back to a
	// reload.
	OpResults []OpResult `json:"op_results,omitempty"`
	// ReloadPendingAt is set only for OutcomeScheduled.
	ReloadPendingAt *time.Time `json:"reload_pending_at,omitempty"`
	// FailedProbe is the name of the probe that failed. It is set only for StageProbe.
	FailedProbe string `json:"failed_probe,omitempty"`
	// Observation is set if a canary has observed traffic until it had a verdict.
	Observation *Observation `json:"observation,omitempty"`
	// InvariantViolation is the pod's invariant violation after the apply, if any. It means that
	// the worker loaded the plan but does not match its files. Such a result does not prove that
	// the output runs, and retrying the apply does not fix it.
	InvariantViolation string       `json:"invariant_violation,omitempty"`
	Error              *ErrorDetail `json:"error,omitempty"`
	HAProxy            HAProxy      `json:"haproxy"`
	At                 time.Time    `json:"at"`
}

// DrainedFile is created in the agent's directory when RouteDrain has seen HAProxy exit. It tells the containers that
// cannot open the agent's socket that they may exit too.
const DrainedFile = "drained"

// DrainReport is the response of RouteDrain.
type DrainReport struct {
	// Ended is false if HAProxy was still running at the timeout.
	Ended       bool   `json:"ended"`
	Waited      string `json:"waited"`
	Connections int64  `json:"connections"`
}

package server

import (
	"context"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

// The state distinguishes three outputs, which are the same after a reload:
//
//   - applied: the last one that the agent has accepted, even if its reload is only scheduled.
//   - committed: the one that the worker is verified to serve. The state has it as WorkerOpsPlanID.
//   - running: the one that the worker loaded at its start, before any runtime operations.

// snapshot is an immutable copy of the agent's state and of the journal that it was built from.
type snapshot struct {
	state   api.State
	journal journal
	// applied is the set of the applied output, or an empty set. state.Files is derived from it on request.
	applied *filestore.Set
}

// publishState stores a new snapshot, which readers can use without the lock.
func (a *agent) publishState() {
	j := a.journal
	state := api.State{
		APIVersion:         api.Version,
		AgentVersion:       a.config.Version,
		PlanSchemaVersion:  api.PlanSchemaVersion,
		AgentOps:           runtimeops.OperationKinds(),
		PodName:            a.config.PodName,
		PodUID:             a.config.PodUID,
		TemplateUID:        j.TemplateUID,
		TemplateName:       j.TemplateName,
		Phase:              a.phase(),
		WorkerStatus:       a.workerStatus(),
		MasterStatus:       a.observed.Master,
		HAProxy:            a.workerIdentity(),
		Generation:         j.Generation,
		Plans:              a.plans(),
		AppliedToken:       j.token(),
		EpochFloor:         j.Fence.Floor(),
		LastApply:          j.LastApply,
		LastDrift:          a.lastDrift,
		LastEviction:       a.lastEviction,
		InvariantViolation: a.violation(),
	}
	if a.drift != nil && state.InvariantViolation == a.drift.Invariant {
		state.ViolationDetail = a.drift.Detail
	}
	if masterResponded := a.observed.MasterPID != 0; masterResponded {
		state.OldWorkers = &api.OldWorkers{Count: len(a.observed.Old), Limit: a.config.MaxOldWorkers}
	}

	applied := a.current
	if j.Scheduled != nil {
		applied = a.scheduled
		state.ReloadPendingAt = &j.Scheduled.Due
	}
	if state.AppliedPlanID != "" {
		state.AppliedPlan = applied.Plan
		state.AppliedPlanStored = len(applied.Plan) > 0
	}

	// A disowned pod reports no applied plan, but it does report its files, so that the client can skip sending them.
	// They may have been modified, but such a pod needs a reload, before which every file is hashed.
	if applied == nil || !applied.IsOutput() {
		applied = &filestore.Set{}
	}

	a.published.Store(&snapshot{state: state, journal: *j, applied: applied})
}

// workerIdentity returns the HAProxy version and the current worker, or the zero value if no worker responded.
func (a *agent) workerIdentity() api.HAProxy {
	if a.workerStatus() == api.WorkerAbsent {
		return api.HAProxy{}
	}
	return api.HAProxy{
		Version:                   a.observed.Info.Version(),
		FullVersion:               a.observed.Info.FullVersion,
		WorkerPID:                 a.observed.Info.PID,
		WorkerStartTimeUnixMicros: a.observed.Info.StartTime * 1_000_000,
	}
}

// plans returns the plans of the three outputs, and the last known good (LKG) one, which outlasts a disowned state. The
// committed plan is reported only if it differs from the running one.
func (a *agent) plans() api.Plans {
	applied := a.appliedPlan()
	plans := api.Plans{AppliedPlanID: applied.ID, AppliedPlanProof: applied.Proof}
	if a.workerStatus() == api.WorkerOwned {
		running := a.runningPlan()
		committed := a.committedPlan()
		plans.RunningPlanID = running.ID
		plans.RunningPlanProof = running.Proof
		if running != committed {
			plans.WorkerOpsPlanID = committed.ID
			plans.WorkerOpsPlanProof = committed.Proof
		}
	}
	if good := a.journal.Good; len(good) > 0 {
		plans.LKGPlanID = good[0].Plan.ID
		plans.LKGPlanProof = good[0].Plan.Proof
	}
	return plans
}

// violation returns the name of the consistency check that the pod currently fails, or "".
func (a *agent) violation() string {
	switch {
	case a.filesErr != nil:
		return violationFiles
	case a.workerStatus() == api.WorkerForeign:
		return violationForeignWorker
	case a.drift != nil && a.workerStatus() == api.WorkerOwned:
		return a.drift.Invariant
	}
	return ""
}

// verifiedState hashes the files, compares the worker with them, and returns the resulting state.
// It waits for any apply in progress, during which the new worker would appear foreign.
func (a *agent) verifiedState(ctx context.Context) (*snapshot, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}

	defer a.lock.Release(1)
	if err := a.verifyFiles(ctx); err != nil {
		return nil, err
	}

	seen, err := a.haproxy.Observe(ctx)
	if ctx.Err() != nil {
		// The request was canceled, which says nothing about the worker.
		return nil, context.Cause(ctx)
	}

	a.recordObservation(ctx, seen, err)
	a.repairWorker(ctx)
	if err := a.compareCurrent(ctx, false); err != nil {
		return nil, err
	}
	if err := a.auditEndpoints(ctx); err != nil {
		// The state is valid anyway, because it does not cover streamed servers. Their failures show in state.Endpoints.
		klog.FromContext(ctx).Error(err, "Failed to compare the worker's servers with the endpoints")
	}

	a.noteVerified()
	a.publishState()
	return a.published.Load(), nil
}

// addPodState adds the pod's published state to a conflict.
func (a *agent) addPodState(c *api.Conflict) *api.Conflict {
	state := a.published.Load().state
	c.Plans = state.Plans
	c.AppliedToken = state.AppliedToken
	c.EpochFloor = state.EpochFloor
	c.Phase = state.Phase
	c.PodUID = state.PodUID
	c.TemplateUID = state.TemplateUID
	c.TemplateName = state.TemplateName
	return c
}

package server

import (
	"context"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// snapshot is the published state with the journal it was made from. Nothing in it is
// changed any more.
type snapshot struct {
	state   api.State
	journal journal
}

// publish makes the present state readable without the lock.
func (a *agent) publish() {
	j := a.journal
	next := &snapshot{journal: *j, state: api.State{
		APIVersion: api.Version, AgentVersion: a.config.Version, PlanSchemaVersion: api.PlanSchemaVersion,
		AgentOps: opsOf(a.identity().Version), Features: []string{api.FeatureInPlaceOps, api.FeatureS2Parts},
		PodName: a.config.PodName, PodUID: a.config.PodUID, TemplateUID: j.TemplateUID,
		Phase: a.phase(), WorkerStatus: a.workerStatus(), HAProxy: a.identity(), Generation: j.Generation,
		MasterStatus: a.seen.Master, StartFlags: a.flags,
		Plans: a.plans(), AppliedToken: j.token(), EpochFloor: j.Fence.LeaderEpoch,
		Files: map[string]api.FileState{}, LastApply: j.LastApply, InvariantViolation: a.violation(),
	}}
	if a.drift != nil && next.state.InvariantViolation == a.drift.invariant {
		next.state.ViolationDetail = a.drift.what
	}
	// What the files are is worth knowing even when whose they are is not: it
	// saves sending them again, and each is hashed before it is carried over.
	held := a.current
	if j.Scheduled != nil {
		held = a.scheduled
		next.state.ReloadPendingAt = &j.Scheduled.Due
	}
	if held != nil && held.isOutput() {
		for _, f := range held.Files {
			next.state.Files[f.Path] = f.FileState
		}
	}
	if next.state.AppliedPlanID != "" {
		next.state.AppliedPlan = held.plan
		next.state.AppliedPlanStored = len(held.plan) > 0
	}
	if a.seen.MasterPID != 0 {
		next.state.OldWorkers = &api.OldWorkers{Count: len(a.seen.Old), Limit: a.config.MaxOldWorkers}
	}
	a.published.Store(next)
}

// identity is the running binary and its worker, empty unless both are known.
func (a *agent) identity() api.HAProxy {
	if a.workerStatus() == api.WorkerAbsent {
		return api.HAProxy{}
	}
	return api.HAProxy{
		Version:                   shortVersion.FindString(a.seen.Info.FullVersion),
		FullVersion:               a.seen.Info.FullVersion,
		WorkerPID:                 a.seen.Info.PID,
		WorkerStartTimeUnixMicros: a.seen.Info.StartTime * 1_000_000,
	}
}

func (a *agent) plans() api.Plans {
	applied := a.applied()
	plans := api.Plans{AppliedPlanID: applied.ID, AppliedPlanProof: applied.Proof}
	if a.workerStatus() == api.WorkerOwned {
		running, committed := a.loadedPlan(), a.committed()
		plans.RunningPlanID, plans.RunningPlanProof = running.ID, running.Proof
		if running != committed {
			plans.WorkerOpsPlanID, plans.WorkerOpsPlanProof = committed.ID, committed.Proof
		}
	}
	if good := a.journal.Good; len(good) > 0 {
		plans.LKGPlanID, plans.LKGPlanProof = good[0].Plan.ID, good[0].Plan.Proof
	}
	return plans
}

func (a *agent) violation() string {
	switch {
	case a.tree != nil:
		return violationTree
	case a.workerStatus() == api.WorkerForeign:
		return violationForeignWorker
	case a.drift != nil && a.workerStatus() == api.WorkerOwned:
		return a.drift.invariant
	}
	return ""
}

// verified is the state after files and worker were read again. It waits for an apply
// that is under way: in the middle of one, the new worker would look foreign.
func (a *agent) verified(ctx context.Context) (*snapshot, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer a.lock.Release(1)
	if err := a.verify(ctx); err != nil {
		return nil, err
	}
	seen, err := a.haproxy.observe(ctx)
	if ctx.Err() != nil {
		// The client is gone, which says nothing about the worker.
		return nil, context.Cause(ctx)
	}
	a.record(ctx, seen, err)
	a.amend(ctx)
	if err := a.compareCurrent(ctx, false); err != nil {
		return nil, err
	}
	a.publish()
	return a.published.Load(), nil
}

// locate fills a conflict with where the pod is.
func (a *agent) locate(c *api.Conflict) *api.Conflict {
	at := a.published.Load().state
	c.Plans, c.AppliedToken, c.EpochFloor, c.Phase = at.Plans, at.AppliedToken, at.EpochFloor, at.Phase
	c.PodUID, c.TemplateUID = at.PodUID, at.TemplateUID
	return c
}

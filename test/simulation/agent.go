package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
)

// agent simulates the agent of one pod: its fencing, its compare-and-swap on the applied plan, and
// the plan that its worker runs. Every reload succeeds unless a fault is injected.
type agent struct {
	name, uid, address string

	// mu is shared by all agents, so that a checker that is notified of one pod's load can inspect
	// the other pods.
	mu    *sync.Mutex
	state api.State
	fence api.Token
	term  string    // The term that sent the fencing token.
	plan  [2]string // The plan ID and proof that were sent with the fencing token.
	// seenEpoch is the highest epoch that has reached the pod. It is tracked separately from
	// fence, so that the checkers do not depend on the fencing logic.
	seenEpoch uint64
	// seenFrom is the process that sent seenEpoch.
	seenFrom string
	starts   int64
	// running holds the files that the worker has loaded.
	running map[string]api.FileState
	// rejects is the number of upcoming applies that will fail.
	rejects     int
	unreachable bool
	// imageMissing is true while the pod's containers cannot start.
	imageMissing bool
	// notReady is when the pod was marked not Ready, or zero if it is Ready. firstNotReady is the
	// first such time.
	notReady, firstNotReady time.Time
	// unanswered holds the processes that got no response to a state request.
	unanswered map[string]bool
	// appliedTerm is the term that sent the applied plan.
	appliedTerm string
	// reloadInterval is the minimum time between two reloads. An earlier reload is deferred.
	reloadInterval time.Duration
	reloaded       time.Time
	// crashInCanary is the step of the next canary at which the agent crashes, or empty.
	crashInCanary string
	// canaryPlan is the plan of the last canary that the pod committed.
	canaryPlan string
	isHarmful  func(plan string) bool
	// onLoad is called, with mu held, whenever the pod loads an output.
	onLoad func(load)
}

func newAgent(name, uid, address string, mu *sync.Mutex) *agent {
	a := &agent{name: name, uid: uid, address: address, mu: mu, unanswered: map[string]bool{}}
	a.state = api.State{
		APIVersion: api.Version, PlanSchemaVersion: api.PlanSchemaVersion, PodName: name, PodUID: uid,
		Phase: api.PhaseBootstrap, WorkerStatus: api.WorkerOwned, Files: map[string]api.FileState{},
	}
	a.restart()
	return a
}

// restart starts a new HAProxy worker.
func (a *agent) restart() {
	a.starts++
	a.state.HAProxy = api.HAProxy{Version: "3.0", WorkerPID: 100 + a.starts, WorkerStartTimeUnixMicros: 1_000_000 * a.starts}
}

// checkTarget rejects a request that is addressed to another pod or template.
func (a *agent) checkTarget(target client.Target) error {
	switch {
	case target.PodUID != a.uid:
		return a.conflict(api.ReasonWrongPod)
	case a.state.TemplateUID != "" && a.state.TemplateUID != target.TemplateUID && a.state.TemplateName != target.TemplateName:
		return a.conflict(api.ReasonWrongTemplate)
	}
	return nil
}

func (a *agent) conflict(reason api.Reason) error {
	return &client.ConflictError{Pod: a.name, Conflict: api.Conflict{
		Reason: reason, Message: "simulated", Plans: a.state.Plans, AppliedToken: a.state.AppliedToken,
		EpochFloor: a.fence.LeaderEpoch, Phase: a.state.Phase, PodUID: a.uid, TemplateUID: a.state.TemplateUID, TemplateName: a.state.TemplateName,
	}}
}

func (a *agent) runningPlan() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.RunningPlanID
}

func (a *agent) read(opts client.StateOptions) *api.State {
	state := a.state
	if opts.WithoutPlan {
		state.AppliedPlan = nil
	}
	state.Files = maps.Clone(a.state.Files)
	state.Verified, state.EpochFloor = opts.Verify, a.fence.LeaderEpoch
	return &state
}

// outranks reports whether the pod has seen a higher epoch, or a different term with the same
// epoch.
func (a *agent) outranks(epoch uint64, term string) bool {
	floor := a.fence.LeaderEpoch
	return epoch < floor || epoch == floor && floor > 0 && term != a.term
}

func (a *agent) announce(epoch uint64, term, process string) (api.Floor, error) {
	if a.outranks(epoch, term) {
		return api.Floor{}, a.conflict(api.ReasonStaleEpoch)
	}
	if epoch > a.fence.LeaderEpoch {
		a.fence, a.term, a.plan = api.Token{LeaderEpoch: epoch}, term, [2]string{}
	}
	a.observeEpoch(epoch, process)
	return api.Floor{Floor: epoch}, nil
}

func (a *agent) observeEpoch(epoch uint64, process string) {
	if epoch > a.seenEpoch {
		a.seenEpoch, a.seenFrom = epoch, process
	}
}

// admit checks the fencing token and the preconditions of an apply, like the real agent.
func (a *agent) admit(m *api.Manifest, term string) error {
	plan := [2]string{m.PlanID, m.PlanProof}
	switch {
	case a.outranks(m.Token.LeaderEpoch, term), m.Token.Before(a.fence):
		return a.conflict(api.ReasonStaleEpoch)
	case a.fence.LeaderEpoch > 0 && m.Token.LeaderEpoch-a.fence.LeaderEpoch > api.MaxEpochJump:
		return a.conflict(api.ReasonEpochJump)
	case m.Token == a.fence && a.plan[0] != "" && a.plan != plan:
		return a.conflict(api.ReasonTokenReused)
	case m.ExpectedPhase != "" && m.ExpectedPhase != a.state.Phase:
		return a.conflict(api.ReasonPhaseMismatch)
	case m.ExpectedPrevPlanID != a.state.AppliedPlanID || m.ExpectedPrevPlanProof != a.state.AppliedPlanProof:
		return a.conflict(api.ReasonPrevMismatch)
	case m.ExpectedPrevToken != a.state.AppliedToken:
		return a.conflict(api.ReasonPrevMismatch)
	}
	return nil
}

// load describes a pod loading an output.
type load struct {
	pod      string
	token    api.Token
	term     string
	plan     string
	previous api.Phase
	// process sent the apply. seenEpoch is the highest epoch that the pod had seen before, and
	// seenFrom is the process that sent that epoch.
	process, seenFrom string
	seenEpoch         uint64
	// canary is true if the output is that of a canary that passed.
	canary bool
}

// apply admits a manifest and reloads, or schedules the reload for later.
func (a *agent) apply(target client.Target, request client.ApplyRequest, process string) (*api.Result, error) {
	m := &request.Manifest
	if err := a.admit(m, target.Term); err != nil {
		return nil, err
	}
	next := load{pod: a.name, token: m.Token, term: target.Term, plan: m.PlanID, previous: a.state.Phase, process: process, seenEpoch: a.seenEpoch, seenFrom: a.seenFrom}
	a.fence, a.term, a.plan = m.Token, target.Term, [2]string{m.PlanID, m.PlanProof}
	a.observeEpoch(m.Token.LeaderEpoch, process)
	if a.rejects > 0 {
		a.rejects--
		return a.result(m.PlanID, api.OutcomeRejected), nil
	}
	if m.Canary != nil {
		return a.applyCanary(next, target, request)
	}
	a.commit(target, request)
	if a.state.RunningPlanID == m.PlanID && a.state.RunningPlanProof == m.PlanProof {
		a.state.ReloadPendingAt = nil
		a.onLoad(next)
		return a.result(m.PlanID, api.OutcomeNoop), nil
	}
	if wait := time.Until(a.reloaded.Add(a.reloadInterval)); wait > 0 {
		return a.scheduleReload(next, m.PlanProof, wait), nil
	}
	a.reload(next, m.PlanProof)
	return a.result(m.PlanID, api.OutcomeReload), nil
}

// commit makes a manifest the applied one.
func (a *agent) commit(target client.Target, request client.ApplyRequest) {
	m := &request.Manifest
	if m.Canary != nil {
		a.canaryPlan = m.PlanID
	}
	a.state.TemplateUID, a.state.TemplateName = target.TemplateUID, target.TemplateName
	a.state.Phase = api.PhaseConfigured
	a.state.Generation++
	a.state.AppliedPlanID, a.state.AppliedPlanProof = m.PlanID, m.PlanProof
	a.state.AppliedToken, a.state.AppliedPlanStored = m.Token, true
	a.state.AppliedPlan, a.appliedTerm = request.Plan, target.Term
	a.state.Files = map[string]api.FileState{}
	for _, f := range m.Files {
		a.state.Files[f.Path] = f.FileState
	}
}

// scheduleReload schedules a reload after wait. A newer apply supersedes it.
func (a *agent) scheduleReload(next load, proof string, wait time.Duration) *api.Result {
	due := time.Now().Add(wait)
	a.state.ReloadPendingAt = &due
	generation := a.state.Generation
	time.AfterFunc(wait, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.state.Generation == generation && a.state.ReloadPendingAt != nil {
			a.state.ReloadPendingAt = nil
			a.reload(next, proof)
		}
	})
	result := a.result(next.plan, api.OutcomeScheduled)
	result.ReloadPendingAt = &due
	return result
}

func (a *agent) reload(next load, proof string) {
	a.restart()
	a.reloaded, a.running = time.Now(), a.state.Files
	a.state.ReloadPendingAt = nil
	a.state.RunningPlanID, a.state.RunningPlanProof = next.plan, proof
	a.state.LKGPlanID, a.state.LKGPlanProof = next.plan, proof
	a.onLoad(next)
}

func (a *agent) result(plan string, mode api.Outcome) *api.Result {
	r := &api.Result{
		PlanID: plan, OK: mode != api.OutcomeRejected, Mode: mode, Plans: a.state.Plans,
		AppliedToken: a.state.AppliedToken, HAProxy: a.state.HAProxy,
	}
	if !r.OK {
		r.Error = &api.ErrorDetail{Stage: api.StageReload, Message: "simulated refusal"}
	}
	return r
}

// agentClient is one controller process's client for the simulated agents.
type agentClient struct {
	*world
	process string
}

// Close does nothing, because the world owns the network.
func (a *agentClient) Close() {}

// call sends a request to an agent over the simulated network, and reports whether the response
// arrived.
func (a *agentClient) call(ctx context.Context, what string, target client.Target, do func(*agent)) (responded bool, err error) {
	key := fmt.Sprintf("%s agent %s %s", a.process, what, target.PodName)
	fate := a.network.park(ctx, &item{key: key, process: a.process, class: classAgent, target: what})
	if fate == fateDrop || fate == fateSkip {
		return false, errNetwork
	}
	found := a.agentAt(target.Address)
	if found == nil {
		return false, errNetwork
	}
	found.mu.Lock()
	if found.unreachable {
		found.mu.Unlock()
		return false, errNetwork
	}
	do(found)
	found.mu.Unlock()
	if fate == fateHoldReply {
		fate = a.network.park(ctx, &item{key: key + " reply", process: a.process, class: classAgentReply, target: what})
	}
	if fate != fateDeliver || a.network.isDead(a.process) {
		return false, &client.NoResponseError{Pod: target.PodName, Err: errNetwork}
	}
	return true, nil
}

func (a *agentClient) State(ctx context.Context, target client.Target, opts client.StateOptions) (state *api.State, err error) {
	var refusal error
	responded, err := a.call(ctx, "state", target, func(at *agent) {
		if refusal = at.checkTarget(target); refusal == nil {
			state = at.read(opts)
		}
	})
	if at := a.agentAt(target.Address); !responded && at != nil {
		at.mu.Lock()
		at.unanswered[a.process] = true
		at.mu.Unlock()
	}
	switch {
	case !responded:
		return nil, err
	case refusal != nil:
		return nil, refusal
	}
	return state, nil
}

func (a *agentClient) Announce(ctx context.Context, target client.Target, epoch uint64) (floor api.Floor, err error) {
	var refusal error
	responded, err := a.call(ctx, fmt.Sprintf("announce %d", epoch), target, func(at *agent) {
		if refusal = at.checkTarget(target); refusal == nil {
			floor, refusal = at.announce(epoch, target.Term, a.process)
		}
	})
	if !responded {
		return api.Floor{}, err
	}
	return floor, refusal
}

func (a *agentClient) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (result *api.Result, err error) {
	var refusal error
	what := fmt.Sprintf("apply %d/%d %s", request.Manifest.Token.LeaderEpoch, request.Manifest.Token.RenderSeq, request.Manifest.PlanID)
	if request.Manifest.Canary != nil {
		what = "canary " + what
	}
	responded, err := a.call(ctx, what, target, func(at *agent) {
		if refusal = at.checkTarget(target); refusal != nil {
			return
		}
		a.recordConfiguration(request.Manifest.PlanID, request.Parts[api.ConfigPath])
		a.onApply(a.process, at.name, &request.Manifest)
		result, refusal = at.apply(target, request, a.process)
		var conflict *client.ConflictError
		if errors.As(refusal, &conflict) && conflict.Conflict.Reason == api.ReasonStaleEpoch {
			a.onStaleEpoch(a.process, &request.Manifest)
		}
	})
	switch {
	case !responded:
		return nil, err
	case refusal != nil:
		return nil, refusal
	}
	if result.OK && result.Mode != api.OutcomeScheduled && request.Manifest.Canary == nil {
		a.onAcknowledge(a.process, &request.Manifest)
	}
	return result, nil
}

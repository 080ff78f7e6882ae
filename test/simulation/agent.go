package simulation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// agent is the fake agent of one pod, with the faults and the history that the checkers need.
type agent struct {
	*fakeagent.Agent
	name, address string

	// mu is the agent's lock. It is shared by all agents, so that a checker that is notified of one
	// pod's load can inspect the other pods.
	mu *sync.Mutex
	// state is Agent.State.
	state *api.State
	// seenEpoch is the highest epoch that has reached the pod. It is tracked separately from the
	// fence, so that the checkers do not depend on the fencing logic.
	seenEpoch uint64
	// seenFrom is the process that sent seenEpoch.
	seenFrom string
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
}

func (w *world) newAgent(name, uid, address string) *agent {
	a := &agent{Agent: fakeagent.New(name, uid, &w.fleetMu), name: name, address: address, mu: &w.fleetMu, unanswered: map[string]bool{}}
	a.state = a.State
	a.ReloadInterval = w.profile.reloadInterval
	a.ForceReload = true // the invariants read RunningPlanID, which only a reload changes
	a.Rejects = func(o fakeagent.Output) string { return a.rejection(w.output(o.PlanID)) }
	a.FailsProbes = func(o fakeagent.Output) bool { return w.isHarmful(o.PlanID) }
	return a
}

// rejection returns the message with which HAProxy rejects an output, or "" if it loads it.
func (a *agent) rejection(o *output) string {
	if a.rejects > 0 {
		a.rejects--
		return "simulated refusal"
	}
	if o.contains(routeUnloadable) {
		return "cannot bind socket"
	}
	return ""
}

func (a *agent) runningPlan() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.RunningPlanID
}

func (a *agent) observeEpoch(epoch uint64, process string) {
	if epoch > a.seenEpoch {
		a.seenEpoch = epoch
		a.seenFrom = process
	}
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
	// patched is true if the apply was encoded as a patch.
	patched bool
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
	if err := fakeagent.AwaitSpread(ctx, opts); err != nil {
		return nil, err
	}
	var refusal error
	responded, err := a.call(ctx, "state", target, func(at *agent) {
		state, refusal = at.ReadLocked(ctx, target, opts)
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

// Stream bypasses the schedule, like the sender's watches.
func (a *agentClient) Stream(_ context.Context, target client.Target) (stream.SenderEnd, error) {
	at := a.agentAt(target.Address)
	if at == nil {
		return nil, errNetwork
	}
	at.mu.Lock()
	defer at.mu.Unlock()
	return at.StreamLocked(target, func() bool { return !at.unreachable && !a.network.isDead(a.process) })
}

func (a *agentClient) Announce(ctx context.Context, target client.Target, epoch uint64) (floor api.Floor, err error) {
	var refusal error
	responded, err := a.call(ctx, fmt.Sprintf("announce %d", epoch), target, func(at *agent) {
		floor, refusal = at.AnnounceLocked(ctx, target, epoch)
		if refusal == nil {
			at.observeEpoch(epoch, a.process)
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
	responded, err := a.call(ctx, what, target, func(at *agent) { result, refusal = a.deliverApply(ctx, at, target, request) })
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

// deliverApply passes an apply to an agent whose lock is held, and notifies the checkers.
func (a *agentClient) deliverApply(ctx context.Context, at *agent, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	m := &request.Manifest
	next := load{
		pod: at.name, token: m.Token, term: target.Term, plan: m.PlanID, previous: at.state.Phase,
		process: a.process, seenEpoch: at.seenEpoch, seenFrom: at.seenFrom, canary: m.Canary != nil, patched: request.Patch != nil,
	}
	at.OnApply = func(*api.Manifest) {
		a.recordOutput(request.Manifest.PlanID, request.Parts)
		if m.Canary != nil && at.rejects > 0 {
			a.rejectedValidTrial.Store(true)
		}
		a.onApply(a.process, at.name, m)
	}
	at.OnLoad = func(*api.Manifest, fakeagent.Output) { a.onLoad(next) }
	result, err := at.ApplyLocked(ctx, target, request)
	conflict, refused := errors.AsType[*client.ConflictError](err)
	switch {
	case !refused:
		at.observeEpoch(m.Token.LeaderEpoch, a.process)
	case conflict.Conflict.Reason == api.ReasonStaleEpoch:
		a.onStaleEpoch(a.process, m)
	}
	return result, err
}

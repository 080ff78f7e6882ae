package fleet

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
)

// fakeAgent implements the agent API contract for one pod. Like the real agent, it checks the pod
// identity, epoch, token, phase and baseline before it acts.
type fakeAgent struct {
	pod Pod

	mu        sync.Mutex
	state     *api.State
	contents  map[string][]byte
	fence     api.Token
	term      string
	announced []uint64
	// reads counts state requests. applies counts the applies that passed the agent's checks,
	// whether or not HAProxy rejected them. manifests records every apply that was sent.
	reads, applies int
	manifests      []api.Manifest
	// delay is the duration of an apply, and announceDelay that of an announcement.
	delay, announceDelay time.Duration
	// down is returned by every call. hang blocks calls until they time out. reject makes HAProxy
	// reject applies with that message. dropResponse performs the next apply but loses its
	// response.
	down         error
	hang         bool
	reject       string
	dropResponse bool
	// dropApplies is the number of applies that are lost before they reach the agent. failReads is
	// the number of state requests that fail after an apply.
	dropApplies, failReads int
	// schedule delays every reload by this duration. rejectLater makes HAProxy reject the delayed
	// reload with that message. cancelReload simulates a newer epoch that cancels it.
	schedule     time.Duration
	rejectLater  string
	cancelReload bool
	// clockSkew is how far the pod's clock is ahead of the controller's.
	clockSkew time.Duration
	// conflicts is the number of applies that fail with a conflict.
	conflicts int
	// before runs once, before the checks of the next apply.
	before func(*fakeAgent)
	// inPlace records the applies that included runtime operations. The agent performs those
	// operations unless forceReload is set.
	inPlace     []api.Manifest
	forceReload bool
}

func (a *fakeAgent) conflict(reason api.Reason) error {
	return &client.ConflictError{Pod: a.pod.Name, Conflict: api.Conflict{
		Reason: reason, Plans: a.state.Plans, AppliedToken: a.state.AppliedToken, EpochFloor: a.fence.LeaderEpoch, Phase: a.state.Phase,
		TemplateUID: a.state.TemplateUID, TemplateName: a.state.TemplateName,
	}}
}

func (a *fakeAgent) check(ctx context.Context, target client.Target) error {
	switch {
	case a.hang:
		a.mu.Unlock()
		<-ctx.Done()
		a.mu.Lock()
		return ctx.Err()
	case a.down != nil:
		return a.down
	case target.PodUID != a.pod.UID:
		return a.conflict(api.ReasonWrongPod)
	case a.state.TemplateUID != "" && target.TemplateUID != a.state.TemplateUID && target.TemplateName != a.state.TemplateName:
		return a.conflict(api.ReasonWrongTemplate)
	}
	return nil
}

func (a *fakeAgent) read(verified bool) (*api.State, error) {
	if len(a.manifests) > 0 && a.failReads > 0 {
		a.failReads--
		return nil, errors.New("no route to host")
	}
	a.reads++
	state := *a.state
	state.Verified, state.EpochFloor = state.Verified && verified, a.fence.LeaderEpoch
	return &state, nil
}

func (a *fakeAgent) apply(target client.Target, request client.ApplyRequest) (*api.Result, error) {
	m, s := request.Manifest, a.state
	if err := m.Validate(); err != nil {
		return nil, err
	}
	if before := a.before; before != nil {
		a.before = nil
		before(a)
		s = a.state
	}
	switch {
	case a.conflicts > 0:
		a.conflicts--
		return nil, a.conflict(api.ReasonPrevMismatch)
	case m.Token.Before(a.fence):
		return nil, a.conflict(api.ReasonStaleEpoch)
	case m.ExpectedPhase != "" && m.ExpectedPhase != s.Phase:
		return nil, a.conflict(api.ReasonPhaseMismatch)
	case m.ExpectedPrevPlanID != s.AppliedPlanID || m.ExpectedPrevPlanProof != s.AppliedPlanProof,
		m.ExpectedPrevToken != s.AppliedToken:
		return nil, a.conflict(api.ReasonPrevMismatch)
	}
	a.fence = m.Token
	a.applies++
	if a.reject != "" {
		s.LastApply = &api.Result{
			PlanID: m.PlanID, Mode: api.OutcomeRejected, Plans: s.Plans, HAProxy: s.HAProxy, At: time.Now(),
			Error: &api.ErrorDetail{Stage: api.StageReload, Message: a.reject},
		}
		if a.dropResponse {
			return nil, &client.NoResponseError{Pod: a.pod.Name, Err: errors.New("connection reset")}
		}
		return s.LastApply, nil
	}
	files := map[string]api.FileState{}
	for _, f := range m.Files {
		content, sent := request.Parts[f.Path]
		if held, ok := request.Held[f.Path]; ok && held == f.FileState {
			content, sent = a.contents[f.Path], true
		}
		if declared := api.Declare(api.File{Path: f.Path}, content); !sent || declared.FileState != f.FileState {
			return nil, &client.MissingError{Pod: a.pod.Name, Paths: []string{f.Path}}
		}
		files[f.Path], a.contents[f.Path] = f.FileState, content
	}
	if api.PlanProof(request.Plan) != m.PlanProof {
		return nil, &client.StatusError{Pod: a.pod.Name, Status: 400}
	}
	s.Phase, s.Files, s.AppliedToken = api.PhaseConfigured, files, m.Token
	if a.schedule > 0 {
		if m.InPlaceOps {
			a.inPlace = append(a.inPlace, m)
		}
		return a.scheduleReload(target, m), nil
	}
	s.TemplateUID = target.TemplateUID
	return a.load(m, request.Plan)
}

// load makes the worker run the output, using runtime operations if the manifest has any.
func (a *fakeAgent) load(m api.Manifest, blob []byte) (*api.Result, error) {
	s := a.state
	if m.InPlaceOps {
		a.inPlace = append(a.inPlace, m)
		if !a.forceReload {
			s.AppliedPlanID, s.AppliedPlanProof, s.WorkerOpsPlanID, s.WorkerOpsPlanProof = m.PlanID, m.PlanProof, m.PlanID, m.PlanProof
			return &api.Result{PlanID: m.PlanID, OK: true, Mode: api.OutcomeRuntime, Plans: s.Plans, AppliedToken: m.Token, HAProxy: s.HAProxy}, nil
		}
	}
	s.AppliedPlan, s.AppliedPlanStored = blob, true
	s.WorkerStatus, s.ReloadPendingAt = api.WorkerOwned, nil
	s.Plans = api.Plans{
		AppliedPlanID: m.PlanID, AppliedPlanProof: m.PlanProof, RunningPlanID: m.PlanID, RunningPlanProof: m.PlanProof,
		LKGPlanID: m.PlanID, LKGPlanProof: m.PlanProof,
	}
	s.HAProxy.WorkerPID++
	s.HAProxy.WorkerStartTimeUnixMicros += 1000
	if a.dropResponse {
		a.dropResponse = false
		return nil, &client.NoResponseError{Pod: a.pod.Name, Err: errors.New("connection reset")}
	}
	return &api.Result{PlanID: m.PlanID, OK: true, Mode: api.OutcomeReload, Plans: s.Plans, AppliedToken: m.Token, HAProxy: s.HAProxy}, nil
}

// scheduleReload accepts the output and loads it later, like an agent that rate-limits its
// reloads.
func (a *fakeAgent) scheduleReload(target client.Target, m api.Manifest) *api.Result {
	at := time.Now().Add(a.schedule + a.clockSkew)
	s := a.state
	s.AppliedPlanID, s.AppliedPlanProof, s.ReloadPendingAt = m.PlanID, m.PlanProof, &at
	refuse, stage := a.rejectLater, api.StageReload
	if a.cancelReload {
		refuse, stage = "canceled by a newer epoch", api.StageFenced
	}
	time.AfterFunc(a.schedule, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if s.ReloadPendingAt != &at {
			return // superseded by another output
		}
		s.ReloadPendingAt = nil
		if refuse != "" {
			s.AppliedPlanID, s.AppliedPlanProof = s.RunningPlanID, s.RunningPlanProof
			s.LastApply = &api.Result{PlanID: m.PlanID, Error: &api.ErrorDetail{Stage: stage, Message: refuse}}
			return
		}
		s.RunningPlanID, s.RunningPlanProof, s.TemplateUID = m.PlanID, m.PlanProof, target.TemplateUID
		s.HAProxy.WorkerPID++
		s.LastApply = &api.Result{PlanID: m.PlanID, OK: true, Mode: api.OutcomeReload, AppliedToken: m.Token, HAProxy: s.HAProxy}
	})
	return &api.Result{
		PlanID: m.PlanID, OK: true, Mode: api.OutcomeScheduled, Plans: s.Plans, ReloadPendingAt: &at,
		AppliedToken: m.Token, HAProxy: s.HAProxy,
	}
}

// with runs do while holding the agent's lock.
func (a *fakeAgent) with(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

func (a *fakeAgent) applyCount() (applies int) {
	a.with(func() { applies = a.applies })
	return applies
}

func (a *fakeAgent) token() (token api.Token) {
	a.with(func() { token = a.fence })
	return token
}

func (a *fakeAgent) plan() (id string) {
	a.with(func() { id = a.state.AppliedPlanID })
	return id
}

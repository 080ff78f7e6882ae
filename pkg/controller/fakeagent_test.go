package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
)

// harmfulLine makes a configuration fail every probe.
const harmfulLine = "  maxconn 0\n"

// proxyPod is a fake agent. Like the real one, it checks the target, token, phase and baseline
// before it applies anything.
type proxyPod struct {
	name, uid string
	// delay is how long an apply takes.
	delay time.Duration

	mu    sync.Mutex
	state api.State
	floor uint64
	term  string
	// canaries counts the canaries that arrived. lastCanary is the token of the last one, and
	// loadsBeforeCanary the number of outputs that the pod had loaded by then.
	canaries, loadsBeforeCanary int
	lastCanary                  api.Token
	// loads lists each applied plan as "rendered ID" or "recovered ID".
	loads []string
	// outputs are the files of each output that the pod loaded, by path.
	outputs []map[string][]byte
	// keepsWorker is set by keepWorker.
	keepsWorker bool
}

func newProxyPod(name, uid string) *proxyPod {
	return &proxyPod{name: name, uid: uid, state: api.State{
		APIVersion: api.Version, PlanSchemaVersion: api.PlanSchemaVersion, PodName: name, PodUID: uid,
		Phase: api.PhaseBootstrap, WorkerStatus: api.WorkerOwned, Files: map[string]api.FileState{},
		HAProxy: api.HAProxy{Version: "3.0", WorkerPID: 10, WorkerStartTimeUnixMicros: 1000},
	}}
}

func (p *proxyPod) conflict(reason api.Reason) error {
	return &client.ConflictError{Pod: p.name, Conflict: api.Conflict{
		Reason: reason, Plans: p.state.Plans, AppliedToken: p.state.AppliedToken, EpochFloor: p.floor, Phase: p.state.Phase,
	}}
}

func (p *proxyPod) addressed(target client.Target) error {
	switch {
	case target.PodUID != p.uid:
		return p.conflict(api.ReasonWrongPod)
	case p.state.TemplateUID != "" && p.state.TemplateUID != target.TemplateUID && p.state.TemplateName != target.TemplateName:
		return p.conflict(api.ReasonWrongTemplate)
	}
	return nil
}

// apply takes effect after the pod's delay, unless ctx ends first.
func (p *proxyPod) apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	m := &request.Manifest
	p.mu.Lock()
	delay := p.delay
	if m.Canary != nil {
		p.canaries, p.lastCanary, p.loadsBeforeCanary = p.canaries+1, m.Token, len(p.loads)
	}
	p.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, &client.NoResponseError{Pod: p.name, Err: ctx.Err()}
	case <-time.After(delay):
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.addressed(target); err != nil {
		return nil, err
	}
	switch {
	case m.Token.LeaderEpoch < p.floor, m.Token.LeaderEpoch == p.floor && target.Term != p.term, m.Token.Before(p.state.AppliedToken):
		return nil, p.conflict(api.ReasonStaleEpoch)
	case m.ExpectedPhase != "" && m.ExpectedPhase != p.state.Phase:
		return nil, p.conflict(api.ReasonPhaseMismatch)
	case m.ExpectedPrevPlanID != p.state.AppliedPlanID, m.ExpectedPrevToken != p.state.AppliedToken:
		return nil, p.conflict(api.ReasonPrevMismatch)
	}
	p.floor, p.term = m.Token.LeaderEpoch, target.Term
	if m.Canary != nil && len(m.Canary.Probes) > 0 && p.state.Phase == api.PhaseConfigured && bytes.Contains(request.Parts[api.ConfigPath], []byte(harmfulLine)) {
		return &api.Result{
			PlanID: m.PlanID, Mode: api.OutcomeRejected, FailedProbe: m.Canary.Probes[0].Name,
			Error: &api.ErrorDetail{Stage: api.StageProbe, Message: "GET /ready responded with 503"},
		}, nil
	}
	p.state.TemplateName = target.TemplateName
	p.state.TemplateUID, p.state.Phase, p.state.AppliedToken = target.TemplateUID, api.PhaseConfigured, m.Token
	p.state.Plans = api.Plans{
		AppliedPlanID: m.PlanID, AppliedPlanProof: m.PlanProof, RunningPlanID: m.PlanID, RunningPlanProof: m.PlanProof,
	}
	p.state.Files = map[string]api.FileState{}
	for _, f := range m.Files {
		p.state.Files[f.Path] = f.FileState
	}
	p.state.AppliedPlanStored, p.state.AppliedPlan = true, request.Plan
	if !p.keepsWorker {
		p.state.HAProxy.WorkerPID++
		p.state.HAProxy.WorkerStartTimeUnixMicros += 1000
	}
	kind := "rendered"
	if m.Token.RenderSeq == 0 {
		kind = "recovered"
	}
	p.outputs = append(p.outputs, request.Parts)
	p.loads = append(p.loads, kind+" "+m.PlanID)
	return &api.Result{
		PlanID: m.PlanID, OK: true, Mode: api.OutcomeReload, Plans: p.state.Plans, AppliedToken: m.Token, HAProxy: p.state.HAProxy,
	}, nil
}

// keepWorker makes later applies keep the HAProxy worker, as runtime operations do.
func (p *proxyPod) keepWorker() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepsWorker = true
}

func (p *proxyPod) setDelay(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = delay
}

// loaded returns the applied plans, oldest first.
func (p *proxyPod) loaded() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.loads...)
}

var errNoPod = errors.New("connection refused")

// proxyPods are the agents of the fleet, by address.
type proxyPods struct {
	mu  sync.Mutex
	all map[string]*proxyPod
	// onApply, if set, is called before each apply.
	onApply func(planID string)
}

func (a *proxyPods) at(target client.Target) (*proxyPod, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p, ok := a.all[target.Address]; ok {
		return p, nil
	}
	return nil, fmt.Errorf("pod %s: %w", target.PodName, errNoPod)
}

func (a *proxyPods) State(_ context.Context, target client.Target, opts client.StateOptions) (*api.State, error) {
	p, err := a.at(target)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.addressed(target); err != nil {
		return nil, err
	}
	state := p.state
	state.Files = maps.Clone(state.Files)
	state.Verified, state.EpochFloor = opts.Verify, p.floor
	return &state, nil
}

func (a *proxyPods) Announce(_ context.Context, target client.Target, epoch uint64) (api.Floor, error) {
	p, err := a.at(target)
	if err != nil {
		return api.Floor{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.addressed(target); err != nil {
		return api.Floor{}, err
	}
	if epoch < p.floor || epoch == p.floor && target.Term != p.term {
		return api.Floor{}, p.conflict(api.ReasonStaleEpoch)
	}
	p.floor, p.term = epoch, target.Term
	return api.Floor{Floor: epoch}, nil
}

func (a *proxyPods) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	p, err := a.at(target)
	if err != nil {
		return nil, err
	}
	if a.onApply != nil {
		a.onApply(request.Manifest.PlanID)
	}
	return p.apply(ctx, target, request)
}

// Close does nothing, because the test owns the fleet.
func (a *proxyPods) Close() {}

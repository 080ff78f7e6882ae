package fakeagent

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

// CanaryStep is a point in a canary at which an agent can crash.
type CanaryStep string

// The steps of a canary.
const (
	BeforeLoad   CanaryStep = "before load"
	BeforeCommit CanaryStep = "before commit"
	AfterCommit  CanaryStep = "after commit"
)

// appliedSet is everything that the pod stores about an accepted apply.
type appliedSet struct {
	Output
	proof    string
	token    api.Token
	plan     []byte
	declared map[string]api.FileState
}

// upload is an apply that has passed the agent's checks.
type upload struct {
	appliedSet
	manifest *api.Manifest
	target   client.Target
	onLoad   func(*api.Manifest, Output)
}

// ApplyLocked responds to an apply. The caller must hold the lock.
func (a *Agent) ApplyLocked(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	// 1. Transfer the request.
	m := &request.Manifest
	if err := a.receive(ctx, target); err != nil {
		return nil, err
	}
	a.Manifests = append(a.Manifests, *m)
	if a.OnApply != nil {
		a.OnApply(m)
	}
	if a.DropApplies > 0 {
		a.DropApplies--
		return nil, a.noResponse(errReset)
	}
	delay := a.Delay
	if m.Canary != nil && m.Canary.Observe {
		delay += api.ObservationTime
	}
	if err := a.sleep(ctx, delay); err != nil {
		return nil, err
	}
	done, err := a.awaitEndpoints(ctx, &request)
	defer done()
	if err != nil {
		return nil, err
	}

	// 2. Check it.
	if err := m.Validate(); err != nil {
		return nil, err
	}
	if before := a.Before; before != nil {
		a.Before = nil
		before()
	}
	if err := a.admit(m, target); err != nil {
		return nil, err
	}
	a.Applies++
	a.expandPatch(&request)
	up, err := a.readUpload(target, &request)
	if err != nil {
		return nil, err
	}

	// 3. Load the output and respond.
	result, err := a.activate(up)
	if a.DropResponse {
		a.DropResponse = false
		return nil, a.noResponse(errReset)
	}
	return result, err
}

// admit checks the token, raises the fence and checks the baseline, in the real agent's order.
func (a *Agent) admit(m *api.Manifest, target client.Target) error {
	s := a.State
	if a.Conflicts > 0 {
		a.Conflicts--
		return a.conflict(api.NewConflict(api.ReasonPrevMismatch, "simulated"))
	}
	if c := fence.CheckTakeover(m, templateOf(target), a.template()); c != nil {
		return a.conflict(c)
	}

	raised, c := a.Fence.Admit(m, target.Term)
	if c != nil {
		return a.conflict(c)
	}

	a.Fence = raised
	return a.conflict(fence.CheckBaseline(m, s.Phase, api.PlanRef{ID: s.AppliedPlanID, Proof: s.AppliedPlanProof}, s.AppliedToken))
}

// expandPatch replaces the content of a request with that which its patch yields, for readUpload to verify.
// The real client would hide a wrong patch by sending the whole output, but here the apply fails.
func (a *Agent) expandPatch(request *client.ApplyRequest) {
	patch := request.Patch
	if patch == nil || a.Applied.Declared == nil || api.PlanProof(a.State.AppliedPlan) != a.State.AppliedPlanProof {
		return // A test that sets State directly leaves the pod without a base.
	}
	a.Patches++
	edited := api.Manifest{FileEdits: &patch.Files}
	if err := edited.ExpandFiles(a.Applied.Declared); err != nil || !slices.Equal(edited.Files, request.Manifest.Files) {
		request.Plan = nil
		return
	}
	if patch.Plan != nil {
		request.Plan, _ = bytediff.Apply(a.State.AppliedPlan, patch.Plan)
	}
	request.Parts = maps.Clone(request.Parts)
	for path, diff := range patch.Parts {
		request.Parts[path], _ = bytediff.Apply(a.Applied.Files[path], diff)
	}
}

// readUpload verifies the plan and the files. It takes a file from the pod if the client would not
// have sent it.
func (a *Agent) readUpload(target client.Target, request *client.ApplyRequest) (*upload, error) {
	m := &request.Manifest
	if api.PlanProof(request.Plan) != m.PlanProof {
		return nil, &client.StatusError{Pod: a.name, Status: http.StatusBadRequest}
	}
	up := &upload{manifest: m, target: target, onLoad: a.OnLoad, appliedSet: appliedSet{
		Output: Output{PlanID: m.PlanID, Files: map[string][]byte{}, Declared: m.Files},
		proof:  m.PlanProof, token: m.Token, plan: request.Plan, declared: map[string]api.FileState{},
	}}
	for _, f := range m.Files {
		content, found := request.Parts[f.Path]
		if kept, ok := a.Applied.Files[f.Path]; ok && request.Held[f.Path] == f.FileState && a.State.Files[f.Path] == f.FileState {
			content = kept
			found = true
		}
		if !found || api.Declare(f, content).FileState != f.FileState {
			return nil, &client.MissingError{Pod: a.name, Paths: []string{f.Path}}
		}
		up.Files[f.Path] = content
		up.declared[f.Path] = f.FileState
	}
	return up, nil
}

// activate makes HAProxy run an upload in the cheapest possible way.
func (a *Agent) activate(up *upload) (*api.Result, error) {
	m := up.manifest
	s := a.State
	wait := max(a.Schedule, time.Until(a.reloaded.Add(a.ReloadInterval)))
	if m.Canary != nil && s.ReloadPendingAt != nil && a.pacedRejection(a.Applied) != "" {
		a.store(a.beforeSchedule) // A canary first runs the scheduled reload.
		return nil, a.conflict(api.NewConflict(api.ReasonPrevMismatch, "simulated"))
	}
	if m.Canary == nil && wait > 0 && a.pacedRejection(up.Output) != "" {
		return a.scheduleReload(up, wait), nil
	}
	if a.Rejects != nil {
		if message := a.Rejects(up.Output); message != "" {
			if s.ReloadPendingAt != nil {
				a.store(a.beforeSchedule) // The real agent's restore also discards a scheduled output.
			}
			return a.reject(m, api.StageReload, message), nil
		}
	}
	if m.Canary != nil {
		return a.runCanary(up)
	}
	if m.InPlaceOps {
		a.InPlace = append(a.InPlace, *m)
	}
	switch {
	case m.Mode == api.ModeAuto && a.isRunning(up):
		a.store(up.appliedSet)
		return a.finish(up, api.OutcomeNoop), nil
	case wait > 0:
		return a.scheduleReload(up, wait), nil
	case m.InPlaceOps && !a.ForceReload:
		a.store(up.appliedSet)
		s.WorkerOpsPlanID = m.PlanID
		s.WorkerOpsPlanProof = m.PlanProof
		return a.finish(up, api.OutcomeRuntime), nil
	}
	return a.reload(up), nil
}

// pacedRejection returns the error with which a scheduled reload of the output fails, or "".
func (a *Agent) pacedRejection(o Output) string {
	if !a.PacesRejections || a.Rejects == nil {
		return ""
	}
	return a.Rejects(o)
}

// isRunning reports whether the pod is healthy and its worker has loaded the upload.
func (a *Agent) isRunning(up *upload) bool {
	s := a.State
	return s.Phase == api.PhaseConfigured && s.WorkerStatus == api.WorkerOwned && s.InvariantViolation == "" && s.ReloadPendingAt == nil &&
		s.AppliedPlanProof == up.proof && s.RunningPlanID == up.PlanID && s.RunningPlanProof == up.proof && maps.Equal(s.Files, up.declared)
}

// runCanary always reloads. It ignores probes that failed before unless they are required, like the real agent.
func (a *Agent) runCanary(up *upload) (*api.Result, error) {
	crash := a.CrashInCanary
	probes := up.manifest.Canary.Probes
	a.CrashInCanary = ""
	if a.FailsProbes != nil && (a.State.Phase != api.PhaseConfigured || a.FailsProbes(a.Applied)) {
		probes = slices.DeleteFunc(slices.Clone(probes), func(p api.Probe) bool { return !p.Required })
	}
	regresses := len(probes) > 0 && a.FailsProbes != nil && a.FailsProbes(up.Output)
	switch {
	case crash == BeforeLoad:
		return nil, a.noResponse(errReset)
	case crash == BeforeCommit:
		a.replaceWorker()
		return nil, a.noResponse(errReset)
	case regresses:
		a.replaceWorker()
		result := a.reject(up.manifest, api.StageProbe, "GET /ready responded with 503")
		result.FailedProbe = probes[0].Name
		return result, nil
	case up.manifest.Canary.Observe && a.RefusesTraffic(up.Output):
		a.replaceWorker()
		result := a.reject(up.manifest, api.StageTraffic, "most requests are refused")
		result.Observation = &api.Observation{Usual: api.UsualTraffic{Share: 0.9, Rate: 30}, Requests: 150, Share: 0.02}
		return result, nil
	}
	a.CanaryPlan = up.PlanID
	result := a.reload(up)
	if crash == AfterCommit {
		return nil, a.noResponse(errReset)
	}
	return result, nil
}

// scheduleReload accepts an upload and loads it after wait, unless another apply supersedes it.
func (a *Agent) scheduleReload(up *upload, wait time.Duration) *api.Result {
	s := a.State
	if s.ReloadPendingAt == nil {
		a.beforeSchedule = appliedSet{Output: a.Applied, proof: s.AppliedPlanProof, token: s.AppliedToken, plan: s.AppliedPlan, declared: s.Files}
		a.beforeSchedule.PlanID = s.AppliedPlanID
	}
	a.store(up.appliedSet)
	due := time.Now().Add(wait + a.ClockSkew)
	s.ReloadPendingAt = &due
	failure := api.ErrorDetail{Stage: api.StageReload, Message: cmp.Or(a.RejectLater, a.pacedRejection(up.Output))}
	if a.CancelReload {
		failure = api.ErrorDetail{Stage: api.StageFenced, Message: "canceled by a newer epoch"}
	}
	time.AfterFunc(wait, func() {
		a.Lock()
		defer a.Unlock()
		switch {
		case a.State.ReloadPendingAt != &due: // superseded
		case failure.Message != "":
			a.store(a.beforeSchedule)
			a.reject(up.manifest, failure.Stage, failure.Message)
		default:
			a.reload(up)
		}
	})
	result := a.recordResult(up.manifest, api.OutcomeScheduled)
	result.ReloadPendingAt = &due
	return result
}

// store makes a set the applied one, and cancels a scheduled reload.
func (a *Agent) store(set appliedSet) {
	s := a.State
	a.Applied = set.Output
	s.Phase = api.PhaseConfigured
	if set.PlanID == "" {
		s.Phase = api.PhaseBootstrap
	}
	s.Generation++
	s.AppliedPlanID = set.PlanID
	s.AppliedPlanProof = set.proof
	s.AppliedToken = set.token
	s.AppliedPlan = set.plan
	s.AppliedPlanStored = set.PlanID != ""
	s.Files = set.declared
	s.ReloadPendingAt = nil
}

func (a *Agent) reload(up *upload) *api.Result {
	a.store(up.appliedSet)
	a.replaceWorker()
	a.reloaded = time.Now()
	a.State.WorkerStatus = api.WorkerOwned
	a.State.Plans = api.Plans{
		AppliedPlanID: up.PlanID, AppliedPlanProof: up.proof, RunningPlanID: up.PlanID, RunningPlanProof: up.proof,
		LKGPlanID: up.PlanID, LKGPlanProof: up.proof,
	}
	return a.finish(up, api.OutcomeReload)
}

func (a *Agent) replaceWorker() {
	a.State.HAProxy.WorkerPID++
	a.State.HAProxy.WorkerStartTimeUnixMicros += 1000
}

// finish ends an apply whose output HAProxy now runs. Only then does the pod change its template.
func (a *Agent) finish(up *upload, mode api.Outcome) *api.Result {
	a.State.TemplateUID = up.target.TemplateUID
	a.State.TemplateName = up.target.TemplateName
	if up.onLoad != nil {
		up.onLoad(up.manifest, up.Output)
	}
	return a.recordResult(up.manifest, mode)
}

func (a *Agent) reject(m *api.Manifest, stage, message string) *api.Result {
	result := a.recordResult(m, api.OutcomeRejected)
	result.Error = &api.ErrorDetail{Stage: stage, Message: message}
	return result
}

func (a *Agent) recordResult(m *api.Manifest, mode api.Outcome) *api.Result {
	s := a.State
	s.LastApply = &api.Result{
		PlanID: m.PlanID, OK: mode != api.OutcomeRejected, Mode: mode, Plans: s.Plans, AppliedToken: s.AppliedToken, HAProxy: s.HAProxy, At: time.Now(),
	}
	return s.LastApply
}

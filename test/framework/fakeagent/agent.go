// Package fakeagent simulates the agent and the HAProxy of a proxy pod in memory, so that tests can
// run in virtual time. Package agenttest runs the real agent instead.
//
// Like the real agent, the fake admits requests with package fence, and checks the digests of all
// files. Every reload succeeds unless the test injects a fault.
package fakeagent

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/follower"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
)

// DefaultVersion is the HAProxy version that a new Agent reports.
const DefaultVersion = "3.0"

var (
	errRefused = errors.New("connection refused")
	errReset   = errors.New("connection reset")
)

// Output is the content of one apply.
type Output struct {
	PlanID string
	// Files holds the content of all files, by path.
	Files map[string][]byte
	// Declared is the manifest's list of files.
	Declared []api.File
}

// Contains reports whether any file contains text.
func (o Output) Contains(text string) bool {
	for _, content := range o.Files {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

// Agent is the agent of one pod. Its lock guards all fields, and is held while hooks run.
type Agent struct {
	sync.Locker
	name, uid string

	State *api.State
	Fence fence.Fence
	// Applied is the output that State describes.
	Applied Output
	// CanaryPlan is the plan of the last canary that the pod committed.
	CanaryPlan string

	Behavior
	Record

	reloaded time.Time
	// beforeSchedule is restored if the scheduled reload fails.
	beforeSchedule appliedSet
	// waiting cancels the requests that are delayed or hang.
	waiting []context.CancelFunc

	follower *follower.Follower
	// incoming holds the references of the applies in progress.
	incoming map[*client.ApplyRequest][]endpoints.Reference
}

// Behavior configures an Agent. The zero value is a healthy agent that responds immediately.
type Behavior struct {
	// Delay is the duration of an apply, and AnnounceDelay that of an announcement. A request that
	// is canceled in that time has no effect.
	Delay, AnnounceDelay time.Duration
	// Down is returned for every request. Hang blocks every request until it is canceled.
	Down error
	Hang bool
	// RefuseStreams ends and refuses endpoint streams, but not other requests.
	RefuseStreams bool

	// Rejects returns HAProxy's error message for an output, or "" if HAProxy loads it.
	Rejects func(Output) string
	// PacesRejections makes Rejects apply only when a reload is due, as with the real agent.
	PacesRejections bool
	// FailsProbes reports whether all probes of a canary fail while HAProxy runs an output.
	FailsProbes func(Output) bool
	// RefusesTraffic reports whether an output fails the observation of a canary. Set State.Busy too.
	RefusesTraffic func(Output) bool
	// CrashInCanary is the step of the next canary at which the agent crashes and restarts.
	CrashInCanary CanaryStep

	// DropApplies is the number of applies that are lost before the agent sees them, and Conflicts
	// the number that fail with a conflict. FailReads is the number of state requests that fail
	// after the first apply. DropResponse loses the response to the next apply.
	DropApplies, Conflicts, FailReads int
	DropResponse                      bool

	// ReloadInterval is the minimum time between two reloads. An earlier reload is scheduled.
	// Schedule delays every reload by at least that duration.
	ReloadInterval, Schedule time.Duration
	// RejectLater makes HAProxy reject a scheduled reload with that message. CancelReload cancels
	// it, as a newer epoch does.
	RejectLater  string
	CancelReload bool
	// ClockSkew is how far the pod's clock is ahead of the controller's.
	ClockSkew time.Duration

	// ForceReload reloads even if an apply has runtime operations.
	ForceReload bool

	// OnApply is called when an apply arrives. Before is called once, just before the fence and the
	// baseline of the next apply are checked.
	OnApply func(*api.Manifest)
	Before  func()
	// OnLoad is called when an apply takes effect, even if the pod already ran the output. A
	// scheduled reload calls the function that was set when its apply was accepted.
	OnLoad func(*api.Manifest, Output)
}

// Record lists the requests that an Agent has received.
type Record struct {
	// Reads counts the state requests that succeeded. Applies counts the applies that passed the
	// agent's checks, whether or not HAProxy rejected them.
	Reads, Applies int
	// BlockingReads counts the reads for which a real agent verifies everything at once, and applies nothing meanwhile.
	BlockingReads int
	// VerifiedAt is the time of the last read for which a real agent would not have reused a verification.
	VerifiedAt time.Time
	// Patches counts the applies whose content was reconstructed from a patch.
	Patches int
	// Announced holds the accepted epochs.
	Announced []uint64
	// Manifests holds every apply that was sent, and InPlace the accepted ones with runtime
	// operations.
	Manifests, InPlace []api.Manifest
}

// New returns the agent of a pod that runs the bootstrap configuration. Agents may share a lock, so
// that a hook of one can inspect the others.
func New(name, uid string, lock sync.Locker) *Agent {
	return &Agent{Locker: lock, name: name, uid: uid, incoming: map[*client.ApplyRequest][]endpoints.Reference{}, State: &api.State{
		APIVersion: api.Version, PlanSchemaVersion: api.PlanSchemaVersion, PodName: name, PodUID: uid,
		Phase: api.PhaseBootstrap, WorkerStatus: api.WorkerOwned, Verified: true, Files: map[string]api.FileState{},
		HAProxy: api.HAProxy{Version: DefaultVersion, WorkerPID: 10, WorkerStartTimeUnixMicros: 1000},
	}}
}

// With runs do while it holds the lock.
func (a *Agent) With(do func()) {
	a.Lock()
	defer a.Unlock()
	do()
}

// RejectAll returns a value for Behavior.Rejects that rejects every output.
func RejectAll(message string) func(Output) string {
	return func(Output) string { return message }
}

// RejectContent makes HAProxy reject the outputs that contain text, for example a port that it
// cannot bind. It replaces any earlier rule.
func (a *Agent) RejectContent(text, message string) {
	a.With(func() {
		a.Rejects = func(o Output) string {
			if o.Contains(text) {
				return message
			}
			return ""
		}
	})
}

// SetVersion changes the HAProxy version that the pod reports.
func (a *Agent) SetVersion(version string) {
	a.With(func() { a.State.HAProxy.Version = version })
}

// SetHang sets Behavior.Hang. Requests that already hang stay blocked.
func (a *Agent) SetHang(hang bool) {
	a.With(func() { a.Hang = hang })
}

// Kill ends the requests in progress without a response, and refuses new ones until Revive.
func (a *Agent) Kill() {
	a.Lock()
	defer a.Unlock()
	a.Down = errRefused
	a.Hang = false
	for _, cancel := range a.waiting {
		cancel()
	}
	a.waiting = nil
}

// Revive restarts a killed agent with its previous state, which the real agent keeps on disk.
func (a *Agent) Revive() {
	a.With(func() { a.Down = nil })
}

// ReadLocked responds to a state request. The caller must hold the lock.
func (a *Agent) ReadLocked(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error) {
	if err := a.receive(ctx, target); err != nil {
		return nil, err
	}
	if len(a.Manifests) > 0 && a.FailReads > 0 {
		a.FailReads--
		return nil, errRefused
	}
	a.Reads++
	if opts.Verify && time.Since(a.VerifiedAt) > opts.MaxAge {
		a.VerifiedAt = time.Now()
	}
	if opts.Verify && opts.Spread == 0 && opts.MaxAge == 0 {
		a.BlockingReads++
	}
	state := *a.State
	state.Files = maps.Clone(state.Files)
	state.Verified = state.Verified && opts.Verify
	state.EpochFloor = a.Fence.Floor()
	if a.follower != nil {
		state.Endpoints = a.follower.Status()
	}
	if opts.WithoutPlan {
		state.AppliedPlan = nil
	}
	return &state, nil
}

// AnnounceLocked responds to the announcement of an epoch. The caller must hold the lock.
func (a *Agent) AnnounceLocked(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error) {
	if err := a.receive(ctx, target); err != nil {
		return api.Floor{}, err
	}
	if err := a.sleep(ctx, a.AnnounceDelay); err != nil {
		return api.Floor{}, err
	}
	raised, c := a.Fence.Announce(epoch, target.Term)
	if c != nil {
		return api.Floor{}, a.conflict(c)
	}

	a.Fence = raised
	a.Announced = append(a.Announced, epoch)
	return api.Floor{Floor: epoch}, nil
}

// receive fails a request that does not reach the agent, or that is for another pod or template.
func (a *Agent) receive(ctx context.Context, target client.Target) error {
	switch {
	case a.Hang:
		return a.wait(ctx, nil)
	case a.Down != nil:
		return a.Down
	case target.PodUID != a.uid:
		return a.conflict(api.NewConflict(api.ReasonWrongPod, "simulated"))
	}
	return a.conflict(fence.CheckTemplate(templateOf(target), a.template()))
}

func templateOf(target client.Target) fence.Template {
	return fence.Template{UID: target.TemplateUID, Name: target.TemplateName}
}

func (a *Agent) template() fence.Template {
	return fence.Template{UID: a.State.TemplateUID, Name: a.State.TemplateName}
}

// conflict adds the pod's state to a conflict, and returns it as the client would. It returns nil if c is nil.
func (a *Agent) conflict(c *api.Conflict) error {
	if c == nil {
		return nil
	}

	s := a.State
	return &client.ConflictError{Pod: a.name, Conflict: api.Conflict{
		Reason: c.Reason, Message: c.Message, Plans: s.Plans, AppliedToken: s.AppliedToken, EpochFloor: a.Fence.Floor(),
		Phase: s.Phase, PodUID: a.uid, TemplateUID: s.TemplateUID, TemplateName: s.TemplateName,
	}}
}

func (a *Agent) noResponse(err error) error { return &client.NoResponseError{Pod: a.name, Err: err} }

func (a *Agent) sleep(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return nil
	}
	// If ctx ends at the same virtual instant, the request still completes.
	end := time.Now().Add(d)
	if err := a.wait(ctx, time.After(d)); time.Now().Before(end) {
		return err
	}
	return nil
}

// wait releases the lock until done fires. It fails if ctx ends or the agent is killed first.
func (a *Agent) wait(ctx context.Context, done <-chan time.Time) error {
	// Create the channel per call. The Agent may outlive a synctest.Test, but a channel made inside one may not.
	killed, kill := context.WithCancel(ctx)
	defer kill()
	a.waiting = append(a.waiting, kill)
	a.Unlock()
	select {
	case <-done:
	case <-killed.Done():
	}
	a.Lock()
	switch {
	case ctx.Err() != nil:
		return a.noResponse(ctx.Err())
	case killed.Err() != nil:
		return a.noResponse(errReset)
	}
	return nil
}

package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

// maxUnmet bounds the deployments that are remembered for a pod. Further ones are merged into the last.
const maxUnmet = 64

// progress tracks whether one pod follows the deployments. Fleet.mu guards it.
//
// A pod is overdue when its oldest unmet deployment is older than fleetstatus.Deadline. Measuring from the newest one
// would hide a stuck pod in a busy fleet. For example, if outputs 4, 5 and 6 are deployed, the time counts from the
// deployment of 4. Once the pod has loaded 5, it counts from that of 6.
type progress struct {
	// unmet are the deployments that the pod has not loaded, oldest first.
	unmet []unmetDeployment
	// running is the last output that the pod was seen to load in this term.
	running checkpoint.OutputID
	// canaryBeganAt is when the pod began a canary. It is zero once the pod has been seen to run another output.
	canaryBeganAt time.Time
	// excusedAt is when the pod's last canary ended. The pod is not overdue for the time before.
	excusedAt time.Time
	lastError string
	// observedPlan is the plan that the pod ran when it was last read for a recovery or a rehearsal. It is
	// empty if the pod did not respond. recovered means that it got that plan from a checkpoint.
	observedPlan string
	recovered    bool
	// namesServices means that the output that the pod was last seen to run has streamed endpoints.
	namesServices bool
}

type unmetDeployment struct {
	sequence uint64
	at       time.Time
}

// expect notes that the pod should load an output from now on.
func (p *progress) expect(o *Prepared) {
	if len(p.unmet) == maxUnmet {
		p.unmet[maxUnmet-1].sequence = o.Sequence
		return
	}
	p.unmet = append(p.unmet, unmetDeployment{sequence: o.Sequence, at: time.Now()})
}

// meet notes that the pod has loaded an output, which replaces all earlier ones.
func (p *progress) meet(o *Prepared) {
	p.running = o.OutputID()
	p.namesServices = o.namesServices
	p.unmet = slices.DeleteFunc(p.unmet, func(d unmetDeployment) bool { return d.sequence <= o.Sequence })
}

// behind returns since when the pod has not run the deployed output: the time of its oldest unmet deployment or of
// its canary, whichever is earlier. It is zero if there is neither.
func (p *progress) behind() time.Time {
	if len(p.unmet) > 0 && (p.canaryBeganAt.IsZero() || p.unmet[0].at.Before(p.canaryBeganAt)) {
		return p.unmet[0].at
	}
	return p.canaryBeganAt
}

// PodProgress is what the term knows about the output of one pod.
type PodProgress struct {
	fleetstatus.Progress
	// Loaded is the sequence of the pod's last output with a receipt, or 0.
	Loaded uint64
	// NamesServices means that the pod depends on endpoint streams.
	NamesServices bool
	// Behind is the time since which the pod has not run the deployed output. It is zero if the pod is up to date.
	Behind time.Time
}

// Progress returns the progress of each discovered pod, by UID. Until the term has deployed, the pods are compared
// with inherited, the output that the previous leader recorded.
func (f *Fleet) Progress(inherited checkpoint.OutputID) map[string]PodProgress {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make(map[string]PodProgress, len(f.members))
	for uid, m := range f.members {
		p := fleetstatus.Progress{Checksum: m.progress.running.Checksum, Error: m.progress.lastError}
		switch {
		case f.canary != nil && f.canary.Pod.UID == uid:
			p.State = fleetstatus.PodCanary
		case f.deployed == nil:
			p = m.progressWithoutDeployment(inherited)
		default:
			p.State = f.stateOf(m)
		}

		all[uid] = PodProgress{Progress: p, Loaded: m.result.Loaded, NamesServices: m.progress.namesServices, Behind: m.progress.behind()}
	}
	return all
}

// stateOf returns the state of a pod in a term that has deployed. The caller must hold f.mu.
func (f *Fleet) stateOf(m *member) fleetstatus.PodState {
	p := &m.progress
	neverLoaded := p.running == checkpoint.OutputID{}
	if len(p.unmet) > 0 {
		since := timeutil.Latest(p.unmet[0].at, p.excusedAt)
		if neverLoaded {
			since = timeutil.Latest(since, m.statusSeenAt) // a pod that was slow to start is not late when it becomes Ready
		}

		deadline := fleetstatus.Deadline
		if m.scheduled {
			deadline += f.settings.MinReloadInterval
		}
		if time.Since(since) > deadline {
			return fleetstatus.PodOverdue
		}
	}

	// A pod that fails a drift check may have lost its output.
	failedDriftCheck := len(p.unmet) == 0 && m.failures > 0
	if neverLoaded || failedDriftCheck {
		return fleetstatus.PodUnverified
	}
	return fleetstatus.PodCurrent
}

// progressWithoutDeployment compares the pod's last observation with the recorded output. The caller must hold Fleet.mu.
func (m *member) progressWithoutDeployment(recorded checkpoint.OutputID) fleetstatus.Progress {
	switch plan := m.progress.observedPlan; {
	case plan != "" && plan == recorded.PlanID:
		return fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: recorded.Checksum, Recovered: m.progress.recovered}
	case plan != "" && recorded.PlanID != "" && time.Since(m.discoveredAt) > fleetstatus.Deadline:
		return fleetstatus.Progress{State: fleetstatus.PodOverdue}
	}
	return fleetstatus.Progress{State: fleetstatus.PodUnverified}
}

// ReadState asks a pod for its verified state, and notes it for Progress and Drift. The agent may rely on a
// verification that is up to maxAge old.
func (f *Fleet) ReadState(ctx context.Context, pod Pod, maxAge time.Duration) (*api.State, error) {
	options := verifiedState
	options.MaxAge = maxAge
	state, err := f.deps.Agents.State(ctx, f.target(pod), options)
	if err != nil {
		state = nil
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		f.noteObserved(pod.UID, state)
	}
	return state, err
}

// noteObserved stores which plan a pod runs. state is nil if the pod did not respond.
func (f *Fleet) noteObserved(uid string, state *api.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.members[uid]
	if m == nil {
		return
	}

	m.progress.observedPlan = ""
	if state == nil {
		return
	}

	// Without a deployment or a canary, observedPlan decides the pod's state, so an earlier canary no longer counts.
	if f.deployed == nil && f.canary == nil {
		m.progress.canaryBeganAt = time.Time{}
	}

	f.noteDrift(m, state)
	f.noteOldWorkers(m, state)
	if state.RunningPlanID != "" {
		// WorkerOpsPlanID is set if runtime operations have changed the plan since HAProxy loaded it.
		m.progress.observedPlan = cmp.Or(state.WorkerOpsPlanID, state.RunningPlanID)
		m.progress.recovered = state.AppliedToken.RenderSeq == 0 // renders are numbered from 1
		m.progress.namesServices = state.Endpoints.Subscribed > 0
	}
}

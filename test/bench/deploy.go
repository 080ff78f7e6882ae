package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

const (
	deployPods   = 100
	deployRounds = 5
	// deploySeed makes the simulated agent latencies reproducible.
	deploySeed = 20
	// deployBound is the maximum ratio of a deployment's duration to the latency of its slowest
	// agent.
	deployBound = 1.2
	// deployTimeout limits one round. A simulated agent takes at most 1.5 seconds.
	deployTimeout = 30 * time.Second
)

// measureDeploy deploys outputs to simulated slow agents, using the controller's fleet package.
// Each round has new latencies, and the worst round is reported.
func measureDeploy(ctx context.Context, _ *cluster, _ settings, r *report) error {
	outputs, err := newOutputs(ctx, largeShape)
	if err != nil {
		return err
	}
	f := newSlowFleet()
	deployer := fleet.New(fleet.Settings{Template: checkpoint.Template{UID: "bench"}},
		fleet.Dependencies{Agents: f, Term: soleTerm{}, Sink: f, Pods: f.discovered})
	running, stop := context.WithCancel(klog.NewContext(ctx, klog.Logger{}))
	var ended sync.WaitGroup
	ended.Go(func() { deployer.Run(running, func() time.Duration { return time.Minute }) })
	defer ended.Wait()
	defer stop()
	worst := 0.0
	for round := range deployRounds {
		output, err := outputs.render(ctx, round)
		if err != nil {
			return err
		}
		prepared, err := fleet.Prepare(output, uint64(round+1), nil, nil)
		if err != nil {
			return fmt.Errorf("preparing round %d: %w", round+1, err)
		}
		slowest, done := f.beginRound(prepared)
		started := time.Now()
		deployer.Deploy(prepared)
		select {
		case <-done:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(deployTimeout):
			return fmt.Errorf("round %d: %d of %d pods did not acknowledge the output within %s", round+1, f.missing(), deployPods, deployTimeout)
		}
		took := time.Since(started)
		ratio := took.Seconds() / slowest.Seconds()
		logf("  round %d: %d pods in %s, the slowest agent took %s, ratio %.3f",
			round+1, deployPods, took.Round(time.Millisecond), slowest.Round(time.Millisecond), ratio)
		worst = max(worst, ratio)
	}
	r.add(target{name: "deploy-100-pods-over-slowest-agent", value: worst, bound: deployBound, unit: "x", relation: ceiling})
	return nil
}

// soleTerm is a fake term that never loses leadership. It has no intent, so recovery is not
// possible.
type soleTerm struct{ fleet.Term }

func (soleTerm) Claim() string                                                    { return "claim" }
func (soleTerm) Epoch() uint64                                                    { return 1 }
func (soleTerm) SetActiveRecovery(context.Context, *fencing.ActiveRecovery) error { return nil }

// slowAgent simulates an agent whose HAProxy accepts every output after a delay.
type slowAgent struct {
	mu    sync.Mutex
	state api.State
	// read is the latency of a state request, and load that of an apply request.
	read, load time.Duration
}

// slowFleet fakes the pod discovery, agent client and report sink that the fleet package depends
// on.
type slowFleet struct {
	pods   []fleet.Pod
	agents map[string]*slowAgent // keyed by address
	random *rand.Rand

	mu sync.Mutex
	// waiting holds the UIDs of the pods that do not run the current output yet. done is closed
	// when it becomes empty.
	waiting map[string]bool
	current *fleet.Prepared
	done    chan struct{}
}

func newSlowFleet() *slowFleet {
	f := &slowFleet{agents: map[string]*slowAgent{}, random: rand.New(rand.NewPCG(deploySeed, 0))}
	for i := range deployPods {
		pod := fleet.Pod{Name: fmt.Sprintf("proxy-%d", i), UID: fmt.Sprintf("uid-%d", i), Address: fmt.Sprintf("10.244.0.%d:9444", i)}
		f.pods = append(f.pods, pod)
		f.agents[pod.Address] = &slowAgent{state: api.State{
			APIVersion: api.Version, PodName: pod.Name, PodUID: pod.UID, Phase: api.PhaseBootstrap,
			WorkerStatus: api.WorkerOwned, HAProxy: api.HAProxy{WorkerPID: 1, WorkerStartTimeUnixMicros: 1},
		}}
	}
	return f
}

// beginRound picks random latencies and returns the highest one. As with real reloads, most are
// short and a few are long.
func (f *slowFleet) beginRound(c *fleet.Prepared) (slowest time.Duration, done <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = map[string]bool{}
	f.current = c
	f.done = make(chan struct{})
	for _, pod := range f.pods {
		f.waiting[pod.UID] = true
		a := f.agents[pod.Address]
		a.mu.Lock()
		a.read = time.Duration(1+f.random.IntN(100)) * time.Millisecond
		a.load = 50*time.Millisecond + time.Duration(min(f.random.ExpFloat64()*0.2, 1.2)*float64(time.Second))
		slowest = max(slowest, a.read+a.load)
		a.mu.Unlock()
	}
	return slowest, f.done
}

func (f *slowFleet) missing() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waiting)
}

// discovered returns the fixed set of pods.
func (f *slowFleet) discovered() ([]fleet.Pod, []string) { return f.pods, nil }

// OnReport records a receipt and completes the round after the last one.
func (f *slowFleet) OnReport(report fleet.Report) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !report.Receipt || f.current == nil || report.Output != f.current || !f.waiting[report.Pod.UID] {
		return
	}
	delete(f.waiting, report.Pod.UID)
	if len(f.waiting) == 0 {
		close(f.done)
	}
}

// The benchmark ignores the remaining notifications.
func (f *slowFleet) OnPodsChanged([]fleet.Pod) {}
func (f *slowFleet) Event(string, string)      {}
func (f *slowFleet) Close()                    {}

// Announce succeeds immediately.
func (f *slowFleet) Announce(_ context.Context, _ client.Target, epoch uint64) (api.Floor, error) {
	return api.Floor{Floor: epoch}, nil
}

// State returns the agent's state after its read latency.
func (f *slowFleet) State(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error) {
	a := f.agents[target.Address]
	a.mu.Lock()
	state := a.state
	delay := a.read
	a.mu.Unlock()
	if err := wait(ctx, delay); err != nil {
		return nil, err
	}
	state.Verified = opts.Verify
	return &state, nil
}

// Apply loads the output after the agent's load latency.
func (f *slowFleet) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	a := f.agents[target.Address]
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := wait(ctx, a.load); err != nil {
		return nil, &client.NoResponseError{Pod: target.PodName, Err: err}
	}
	m := request.Manifest
	if m.ExpectedPrevPlanID != a.state.AppliedPlanID || m.ExpectedPrevToken != a.state.AppliedToken {
		return nil, &client.ConflictError{Pod: target.PodName, Conflict: api.Conflict{Reason: api.ReasonPrevMismatch}}
	}
	a.state.Phase = api.PhaseConfigured
	a.state.AppliedToken = m.Token
	a.state.Files = map[string]api.FileState{}
	for _, file := range m.Files {
		a.state.Files[file.Path] = file.FileState
	}
	a.state.Plans = api.Plans{
		AppliedPlanID: m.PlanID, AppliedPlanProof: m.PlanProof, RunningPlanID: m.PlanID, RunningPlanProof: m.PlanProof,
	}
	a.state.HAProxy.WorkerPID++
	a.state.HAProxy.WorkerStartTimeUnixMicros++
	return &api.Result{
		PlanID: m.PlanID, OK: true, Mode: api.OutcomeReload, Plans: a.state.Plans, AppliedToken: m.Token, HAProxy: a.state.HAProxy,
	}, nil
}

func wait(ctx context.Context, delay time.Duration) error {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

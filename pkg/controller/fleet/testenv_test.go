package fleet

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// testEnv fakes all dependencies of a Fleet: the term, the agents and the Sink.
// The fakes enforce the same preconditions as the real implementations.
type testEnv struct {
	fakeagent.Client
	t *testing.T

	mu     sync.Mutex
	agents map[string]*fakeAgent // by address
	// withoutSender makes all agents postpone their applies.
	withoutSender atomic.Bool

	epoch    uint64
	fenced   bool
	reclaims []uint64

	reports []ApplyReport
	events  []string
	// order logs announcements and applies.
	order []string
}

func newTestEnv(t *testing.T) *testEnv {
	env := &testEnv{t: t, agents: map[string]*fakeAgent{}, epoch: 5}
	env.Client = env.agentAt
	return env
}

// newEnvWithPods returns an environment with the named bootstrap pods.
func newEnvWithPods(t *testing.T, names ...string) *testEnv {
	env := newTestEnv(t)
	env.epoch = 7
	for i, name := range names {
		env.join(Pod{Name: name, UID: name + "-uid", Address: fmt.Sprintf("10.244.0.%d:9444", i+1)}, fleettest.BootstrapState())
	}
	return env
}

func (e *testEnv) join(pod Pod, state *api.State) *fakeAgent {
	a := &fakeAgent{Agent: fakeagent.New(pod.Name, pod.UID, new(sync.Mutex)), pod: pod}
	a.State = state
	a.OnApply = func(m *api.Manifest) { e.note("apply %s %s", pod.Name, m.PlanID) }
	e.with(func() { e.agents[pod.Address] = a })
	return a
}

// add adds a pod in the given state.
func (e *testEnv) add(name string, state *api.State) *fakeAgent {
	return e.join(Pod{Namespace: web.Namespace, Name: name, UID: name + "-uid", Address: name + ":9444", Incarnation: "1"}, state)
}

func (e *testEnv) agent(name string) (found *fakeAgent) {
	e.with(func() {
		for _, a := range e.agents {
			if a.pod.Name == name {
				found = a
			}
		}
	})
	return found
}

// with runs do while holding the environment's lock.
func (e *testEnv) with(do func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	do()
}

func (e *testEnv) note(format string, args ...any) {
	e.with(func() { e.order = append(e.order, fmt.Sprintf(format, args...)) })
}

func (e *testEnv) discovered() ([]Pod, []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []Pod
	for _, a := range e.agents {
		out = append(out, a.pod)
	}
	slices.SortFunc(out, func(a, b Pod) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (e *testEnv) agentAt(address string) *fakeagent.Agent {
	e.mu.Lock()
	defer e.mu.Unlock()
	if a := e.agents[address]; a != nil {
		return a.Agent
	}
	return nil
}

// Announce adds accepted announcements to the call order.
func (e *testEnv) Announce(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error) {
	floor, err := e.Client.Announce(ctx, target, epoch)
	if err == nil {
		e.note("announce %s %d", target.PodName, epoch)
	}
	return floor, err
}

func (e *testEnv) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	if e.withoutSender.Load() {
		return nil, &client.StatusError{Status: http.StatusServiceUnavailable, Detail: api.ErrorDetail{Stage: api.StageEndpoints, Message: "no sender"}}
	}
	return e.Client.Apply(ctx, target, request)
}

func (e *testEnv) Intent(context.Context) (fencing.Intent, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fenced {
		return fencing.Intent{}, fencing.ErrFenced
	}
	return fencing.Intent{}, nil
}

func (e *testEnv) Reclaim(_ context.Context, floor uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if floor > e.epoch+fencing.MaxEpochRaise {
		return fencing.ErrEpochJump
	}
	e.reclaims = append(e.reclaims, floor)
	e.epoch = max(e.epoch, floor+1)
	return nil
}

func (e *testEnv) Epoch() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.epoch
}

// ownClaim is the claim of the term under test.
const ownClaim = "claim"

func (e *testEnv) Claim() string { return ownClaim }

func (e *testEnv) OnReport(report ApplyReport) {
	e.with(func() { e.reports = append(e.reports, report) })
}

func (e *testEnv) OnPodsChanged([]Pod) {}

func (e *testEnv) Event(reason, note string) {
	e.with(func() { e.events = append(e.events, reason+": "+note) })
}

func (e *testEnv) recordedEvents() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.events)
}

func (e *testEnv) callOrder() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.order)
}

// entries returns a one-line summary of the latest report for each pod.
func (e *testEnv) entries() map[string]string {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := map[string]string{}
	for _, r := range e.reports {
		line := r.Entry.Mode
		if r.Receipt {
			line += " receipt"
		}
		if r.Entry.LastError != "" {
			line += ": " + r.Entry.LastError
		}
		out[r.Pod.Name] = line
	}
	return out
}

func (e *testEnv) lastReport() ApplyReport {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reports[len(e.reports)-1]
}

// inTerm runs a test during one term, in a new synctest bubble.
func inTerm(t *testing.T, env *testEnv, test func(t *testing.T, f *Fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := New(Settings{Template: web}, Dependencies{Agents: env, Term: env, Sink: env, Pods: env.discovered})
		go f.Run(klog.NewContext(t.Context(), logr.Discard()), func() time.Duration { return time.Minute })
		test(t, f)
		env.syncLocks()
	})
}

// advanceTime advances the fake clock and waits until all goroutines are blocked.
func advanceTime(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// advanceTime is like the function of the same name. It first takes all locks, so that the race
// detector orders the test's earlier reads before later writes.
func (e *testEnv) advanceTime(d time.Duration) {
	e.syncLocks()
	advanceTime(d)
}

func (e *testEnv) syncLocks() {
	var agents []*fakeAgent
	e.with(func() { agents = slices.Collect(maps.Values(e.agents)) })
	for _, a := range agents {
		a.With(func() {})
	}
}

// fakeAgent is a discovered pod with its agent.
type fakeAgent struct {
	*fakeagent.Agent
	pod Pod
}

func (a *fakeAgent) applyCount() (applies int) {
	a.With(func() { applies = a.Applies })
	return applies
}

func (a *fakeAgent) token() (token api.Token) {
	a.With(func() { token = a.Fence.Token })
	return token
}

func (a *fakeAgent) plan() (id string) {
	a.With(func() { id = a.State.AppliedPlanID })
	return id
}

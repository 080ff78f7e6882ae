package recovery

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
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// testEnv fakes all dependencies of a Recovery and its Fleet: the term, the agents, the Sink and the HAProxy check.
// The fakes enforce the same preconditions as the real implementations.
type testEnv struct {
	fakeagent.Client
	t *testing.T

	mu       sync.Mutex
	agents   map[string]*fakeAgent // by address
	excluded []string
	strict   atomic.Bool
	// withoutSender makes all agents postpone their applies.
	withoutSender atomic.Bool

	epoch    uint64
	fenced   bool
	intent   fencing.Intent
	leaseErr error
	// activations records the active recovery values written to the Lease.
	activations []*fencing.ActiveRecovery
	activateErr error
	rehearsals  []fencing.Rehearsal
	promoted    chan struct{}
	reclaims    []uint64
	// decided is true after HAProxy accepted a checkpoint for recovery, which makes the next read
	// of the intent the final confirmation. beforeConfirm runs before that read.
	decided       atomic.Bool
	beforeConfirm func()

	store    *hookedStore
	verdict  check.Validation
	checkErr error
	checks   int
	// priorities records the priority of each HAProxy check.
	priorities []check.Priority
	// duringCheck runs during each HAProxy check.
	duringCheck func()

	reports []fleet.ApplyReport
	events  []string
	health  string
	// order logs announcements, intent confirmations and applies.
	order []string
}

func (e *testEnv) join(pod fleet.Pod, state *api.State) *fakeAgent {
	a := &fakeAgent{Agent: fakeagent.New(pod.Name, pod.UID, new(sync.Mutex)), pod: pod}
	a.State = state
	a.OnApply = func(m *api.Manifest) { e.note("apply %s %s", pod.Name, m.PlanID) }
	e.with(func() { e.agents[pod.Address] = a })
	return a
}

// add adds a pod in the given state.
func (e *testEnv) add(name string, state *api.State) *fakeAgent {
	return e.join(fleet.Pod{Namespace: web.Namespace, Name: name, UID: name + "-uid", Address: name + ":9444", Incarnation: "1"}, state)
}

func (e *testEnv) remove(name string) {
	e.with(func() { maps.DeleteFunc(e.agents, func(_ string, a *fakeAgent) bool { return a.pod.Name == name }) })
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

func (e *testEnv) discovered() ([]fleet.Pod, []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []fleet.Pod
	for _, a := range e.agents {
		out = append(out, a.pod)
	}
	slices.SortFunc(out, func(a, b fleet.Pod) int { return strings.Compare(a.Name, b.Name) })
	return out, e.excluded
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

func (e *testEnv) termError() error {
	switch {
	case e.fenced:
		return fmt.Errorf("verifying leadership: %w", fencing.ErrFenced)
	case e.leaseErr != nil:
		return e.leaseErr
	}
	return nil
}

func (e *testEnv) Intent(context.Context) (fencing.Intent, error) {
	confirms := e.decided.Swap(false)
	if confirms && e.beforeConfirm != nil {
		e.beforeConfirm()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if confirms && e.termError() == nil {
		e.order = append(e.order, "confirm "+e.intent.PlanID)
	}
	return e.intent, e.termError()
}

func (e *testEnv) SetActiveRecovery(_ context.Context, active *fencing.ActiveRecovery) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.termError(); err != nil {
		return err
	}
	if e.activateErr != nil {
		return e.activateErr
	}
	e.activations = append(e.activations, active)
	e.intent.Active = active
	return nil
}

func (e *testEnv) OnRehearsal(result fencing.Rehearsal) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.rehearsals = append(e.rehearsals, result)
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

func (e *testEnv) checkOutput(ctx context.Context, _ *checkpoint.Output, priority check.Priority) (check.Validation, error) {
	if e.duringCheck != nil {
		e.duringCheck()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.checks++
	e.priorities = append(e.priorities, priority)
	if err := ctx.Err(); err != nil {
		return check.Validation{}, err
	}
	e.decided.Store(priority == check.Recovery && e.verdict.Outcome == check.Valid && e.checkErr == nil)
	return e.verdict, e.checkErr
}

func (e *testEnv) OnReport(report fleet.ApplyReport) {
	e.with(func() { e.reports = append(e.reports, report) })
}

func (e *testEnv) OnPodsChanged([]fleet.Pod) {}

func (e *testEnv) Event(reason, note string) {
	e.with(func() { e.events = append(e.events, reason+": "+note) })
}

func (e *testEnv) OnStoredOutputChecked(string) {}

func (e *testEnv) Health(text string) { e.with(func() { e.health = text }) }

// confirmed returns the number of intent checks that allowed an apply.
func (e *testEnv) confirmed() (n int) {
	for _, line := range e.callOrder() {
		if strings.HasPrefix(line, "confirm ") {
			n++
		}
	}
	return n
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

// runningFleet is a Fleet whose Run method is running.
type runningFleet struct {
	*fleet.Fleet
	*Recovery
	end   context.CancelFunc
	ended chan struct{}
}

// readyMetric returns the value of holdfast_recovery_ready, or "" if it is absent.
func readyMetric(m *Metrics) string {
	if testutil.CollectAndCount(m.Ready) == 0 {
		return ""
	}
	return fmt.Sprint(testutil.ToFloat64(m.Ready))
}

func (e *testEnv) startFleet() *runningFleet {
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	metrics := NewMetrics(prometheus.NewRegistry())
	f := fleet.New(fleet.Settings{Template: web}, fleet.Dependencies{Agents: e, Term: e, Sink: e, Pods: e.discovered})
	running := &runningFleet{end: cancel, ended: make(chan struct{}), Fleet: f, Recovery: New(f, Config{
		Template: web, Term: e, Haptic: e.store.haptic, Core: e.store.core, Sink: e, Pods: e.discovered, Selector: labels.Everything, Check: e.checkOutput, Promoted: e.promoted,
		Mode: func() fleetmode.Mode { return fleetmode.Mode(e.strict.Load()) },
	}, metrics)}
	go func() {
		defer close(running.ended)
		running.Recovery.Run(ctx)
	}()
	return running
}

func (r *runningFleet) stop() {
	r.end()
	<-r.ended
}

func (r *runningFleet) gauge() float64 { return testutil.ToFloat64(r.metrics.Active) }

// inTerm runs a test during one term, in a new synctest bubble.
func inTerm(t *testing.T, env *testEnv, test func(t *testing.T, f *runningFleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		running := env.startFleet()
		test(t, running)
		env.syncLocks()
		running.stop()
	})
}

// runBlocked runs a test during one term in which rendering fails. Call it inside a synctest
// bubble.
func (e *testEnv) runBlocked(t *testing.T, test func(running *runningFleet)) {
	t.Helper()
	running := e.startFleet()
	running.Activate("RenderFailed", "line 3: missing key")
	test(running)
	e.syncLocks()
	running.stop()
	synctest.Wait()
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
	e.store.mu.Lock()
	defer e.store.mu.Unlock()
}

// fakeAgent is a discovered pod with its agent.
type fakeAgent struct {
	*fakeagent.Agent
	pod fleet.Pod
}

func (a *fakeAgent) applyCount() (applies int) {
	a.With(func() { applies = a.Applies })
	return applies
}

package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// world is everything around a Fleet. It checks what the real things check: the
// term its fence and intent, an agent its address, epoch, phase and baseline.
type world struct {
	t *testing.T

	mu       sync.Mutex
	agents   map[string]*agent // by address
	excluded []string

	epoch    uint64
	fenced   bool
	intent   fencing.Intent
	leaseErr error
	// activations are the marks written to the Lease.
	activations []*fencing.Active
	activateErr error
	rehearsals  []fencing.Rehearsal
	// rehearsalErr is why none can be written.
	rehearsalErr error
	promoted     chan struct{}
	reclaimErr   error
	reclaims     []uint64
	// decided says that HAProxy accepted a checkpoint for recovery, so that the next read of
	// the intent confirms it. atConfirm runs ahead of that read.
	decided   atomic.Bool
	atConfirm func()

	store   *hookedStore
	verdict gate.Verdict
	gateErr error
	gated   int
	// priorities are those of the checks.
	priorities []gate.Priority
	// atGate runs while the gate works.
	atGate func()

	reports []Report
	living  [][]Pod
	events  []string
	health  string
	// order is what happened, in order.
	order []string
}

// newFleet is a world with bootstrap pods and nothing stored.
func newFleet(t *testing.T, names ...string) *world {
	w := newWorld(t)
	w.epoch = 7
	for i, name := range names {
		w.join(Pod{Name: name, UID: name + "-uid", Address: fmt.Sprintf("10.244.0.%d:9444", i+1)}, bootstrapState())
	}
	return w
}

func (w *world) join(pod Pod, state *api.State) *agent {
	a := &agent{pod: pod, state: state, contents: map[string][]byte{}}
	w.with(func() { w.agents[pod.Address] = a })
	return a
}

// add is a pod in the state.
func (w *world) add(name string, state *api.State) *agent {
	return w.join(Pod{Name: name, UID: name + "-uid", Address: name + ":9444", Incarnation: "1"}, state)
}

func (w *world) remove(name string) {
	w.with(func() { maps.DeleteFunc(w.agents, func(_ string, a *agent) bool { return a.pod.Name == name }) })
}

func (w *world) agent(name string) (found *agent) {
	w.with(func() {
		for _, a := range w.agents {
			if a.pod.Name == name {
				found = a
			}
		}
	})
	return found
}

// with changes or reads the world.
func (w *world) with(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) note(format string, args ...any) {
	w.with(func() { w.order = append(w.order, fmt.Sprintf(format, args...)) })
}

func (w *world) discovered() ([]Pod, []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []Pod
	for _, a := range w.agents {
		out = append(out, a.pod)
	}
	slices.SortFunc(out, func(a, b Pod) int { return strings.Compare(a.Name, b.Name) })
	return out, w.excluded
}

func (w *world) at(ctx context.Context, target client.Target) (*agent, error) {
	w.mu.Lock()
	a := w.agents[target.Address]
	w.mu.Unlock()
	if a == nil {
		return nil, errors.New("no route to host")
	}
	a.mu.Lock()
	if err := a.check(ctx, target); err != nil {
		a.mu.Unlock()
		return nil, err
	}
	return a, nil
}

func (w *world) State(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error) {
	a, err := w.at(ctx, target)
	if err != nil {
		return nil, err
	}
	defer a.mu.Unlock()
	return a.read(opts.Verify)
}

func (w *world) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	a, err := w.at(ctx, target)
	if err != nil {
		return nil, err
	}
	defer a.mu.Unlock()
	w.note("apply %s %s", target.PodName, request.Manifest.PlanID)
	a.manifests = append(a.manifests, request.Manifest)
	if a.lose > 0 {
		a.lose--
		return nil, &client.UnansweredError{Pod: a.pod.Name, Err: errors.New("connection reset")}
	}
	if a.delay > 0 {
		delay := a.delay
		a.mu.Unlock()
		select {
		case <-time.After(delay):
			a.mu.Lock()
		case <-ctx.Done():
			a.mu.Lock()
			return nil, &client.UnansweredError{Pod: target.PodName, Err: ctx.Err()}
		}
	}
	a.term = target.Term
	return a.apply(request)
}

func (w *world) Announce(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error) {
	a, err := w.at(ctx, target)
	if err != nil {
		return api.Floor{}, err
	}
	defer a.mu.Unlock()
	hesitate := a.hesitate
	a.mu.Unlock()
	time.Sleep(hesitate)
	a.mu.Lock()
	if epoch < a.fence.LeaderEpoch || epoch == a.fence.LeaderEpoch && target.Term != a.term {
		return api.Floor{}, a.conflict(api.ReasonStaleEpoch)
	}
	a.term = target.Term
	w.note("announce %s %d", target.PodName, epoch)
	a.announced = append(a.announced, epoch)
	if epoch > a.fence.LeaderEpoch {
		a.fence = api.Token{LeaderEpoch: epoch}
	}
	return api.Floor{Floor: epoch}, nil
}

func (w *world) Close() {}

func (w *world) check() error {
	switch {
	case w.fenced:
		return fmt.Errorf("check the term: %w", fencing.ErrFenced)
	case w.leaseErr != nil:
		return w.leaseErr
	}
	return nil
}

func (w *world) Intent(context.Context) (fencing.Intent, error) {
	confirms := w.decided.Swap(false)
	if confirms && w.atConfirm != nil {
		w.atConfirm()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if confirms && w.check() == nil {
		w.order = append(w.order, "confirm "+w.intent.PlanID)
	}
	return w.intent, w.check()
}

func (w *world) Activate(_ context.Context, active *fencing.Active) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.check(); err != nil {
		return err
	}
	if w.activateErr != nil {
		return w.activateErr
	}
	w.activations = append(w.activations, active)
	w.intent.Active = active
	return nil
}

func (w *world) Rehearse(_ context.Context, answer fencing.Rehearsal) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := cmp.Or(w.check(), w.rehearsalErr); err != nil {
		return err
	}
	w.rehearsals = append(w.rehearsals, answer)
	return nil
}

func (w *world) Reclaim(_ context.Context, floor uint64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reclaimErr != nil {
		return w.reclaimErr
	}
	if floor > w.epoch+fencing.MaxLift {
		return fencing.ErrEpochJump
	}
	w.reclaims = append(w.reclaims, floor)
	w.epoch = max(w.epoch, floor+1)
	return nil
}

func (w *world) Epoch() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.epoch
}

// ownClaim is that of the fleet's only term.
const ownClaim = "claim"

func (w *world) Claim() string { return ownClaim }

func (w *world) judge(ctx context.Context, _ *checkpoint.Output, priority gate.Priority) (gate.Verdict, error) {
	if w.atGate != nil {
		w.atGate()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gated++
	w.priorities = append(w.priorities, priority)
	if err := ctx.Err(); err != nil {
		return gate.Verdict{}, err
	}
	w.decided.Store(priority == gate.Recovery && w.verdict.Outcome == gate.Valid && w.gateErr == nil)
	return w.verdict, w.gateErr
}

func (w *world) Served(report Report) { w.with(func() { w.reports = append(w.reports, report) }) }

func (w *world) Living(pods []Pod) { w.with(func() { w.living = append(w.living, pods) }) }

func (w *world) Event(reason, note string) {
	w.with(func() { w.events = append(w.events, reason+": "+note) })
}

func (w *world) Health(text string) { w.with(func() { w.health = text }) }

// confirmed counts the checks of the intent that allowed an apply.
func (w *world) confirmed() (n int) {
	for _, line := range w.happened() {
		if strings.HasPrefix(line, "confirm ") {
			n++
		}
	}
	return n
}

func (w *world) noted() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

func (w *world) happened() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.order)
}

// entries are the newest reports by pod, as one line each.
func (w *world) entries() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[string]string{}
	for _, r := range w.reports {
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

func (w *world) lastReport() Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reports[len(w.reports)-1]
}

// term is a Fleet at work.
type term struct {
	*Fleet
	metrics *Metrics
	end     context.CancelFunc
	ended   chan struct{}
}

// ready is the metric of rehearsals, empty while it is absent.
func ready(m *Metrics) string {
	if testutil.CollectAndCount(m.Ready) == 0 {
		return ""
	}
	return fmt.Sprint(testutil.ToFloat64(m.Ready))
}

func (w *world) begin() *term {
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	metrics := NewMetrics(prometheus.NewRegistry())
	x := &term{metrics: metrics, end: cancel, ended: make(chan struct{}), Fleet: New(Settings{Template: web}, Parts{
		Agents: w, Term: w, Haptic: w.store.haptic, Core: w.store.core, Sink: w, Pods: w.discovered, Selector: labels.Everything, Check: w.judge, Promoted: w.promoted,
	}, metrics)}
	go func() {
		defer close(x.ended)
		x.Run(ctx)
	}()
	return x
}

func (x *term) stop() {
	x.end()
	<-x.ended
}

func (x *term) gauge() float64 { return testutil.ToFloat64(x.metrics.Active) }

// inTerm runs a test in virtual time, in one term.
func inTerm(t *testing.T, w *world, test func(t *testing.T, f *Fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x := w.begin()
		test(t, x.Fleet)
		w.quiet()
		x.stop()
	})
}

// blocked runs a test in one term that cannot render. It is called in virtual
// time.
func (w *world) blocked(t *testing.T, test func(x *term)) {
	t.Helper()
	x := w.begin()
	x.Blocked("RenderFailed", "line 3: missing key")
	test(x)
	w.quiet()
	x.stop()
	synctest.Wait()
}

// pass lets virtual time pass and everything that is due then happen.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// pass lets time go by. The locks order what the test read before it ahead of
// what happens now.
func (w *world) pass(d time.Duration) {
	w.quiet()
	pass(d)
}

func (w *world) quiet() {
	var agents []*agent
	w.with(func() { agents = slices.Collect(maps.Values(w.agents)) })
	for _, a := range agents {
		a.with(func() {})
	}
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
}

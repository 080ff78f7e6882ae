package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	namespace    = "edge"
	templateName = "web"
	electionName = templateName + "-leader"
	agentPort    = 9444

	// The template watches these resources in all namespaces.
	resourceTenants   = "configmaps"
	resourceEndpoints = "endpointslices"
	resourceIngresses = "ingresses"
)

var (
	retainedName = checkpoint.RetainedStateLeaseName(templateName)
	reportName   = checkpoint.ReportLeaseName(templateName)
	podLabels    = map[string]string{"app": "proxy", fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}
	// podReady holds the conditions of a Ready pod.
	podReady = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
)

// world is the simulated environment of one run: API server, network, proxy pods and controller
// processes.
type world struct {
	// restored is true once the store has been restored. A generation or resourceVersion can then
	// refer to two different contents.
	restored bool
	t        testing.TB
	server   *fakeapi.Server
	network  *network
	core     kubernetes.Interface
	haptic   versioned.Interface
	verbose  bool

	mu      sync.Mutex
	history history
	fleet   map[string]*agent // Keyed by address.
	// fleetMu guards the agents and the checkers. The store's lock may be held when it is taken, but not the reverse.
	fleetMu sync.Mutex
	pods    int
	// processes holds every process that was started, in order.
	processes []*process
	starts    map[string]int
	backup    *backup
	inputState
	// templates lists every revision of the template. strictTemplates lists those that were in strict
	// mode.
	templates, strictTemplates []inputs
	overrides                  []*override
	// serial is the serial number of the last input change, and upgraded that of the HAProxy
	// upgrade, if any.
	serial, upgraded int
	// release is that of the controllers that start now. It is empty if the template is a custom one.
	release release
	// quotaFull makes the API server refuse the Secrets that controllers create.
	quotaFull atomic.Bool
	// rejectedValidTrial means that an injected fault has made a pod reject a canary.
	rejectedValidTrial atomic.Bool
	// outputs is keyed by plan ID.
	outputs map[string]*output
	// checks counts the configuration checks since the last input change. lastActivity is the time
	// of the last input change or the end of the last check.
	checks        int
	lastActivity  time.Time
	checkDuration time.Duration
	// hangingChecks is the number of upcoming checks that time out.
	hangingChecks int
	repaired      time.Time // When the inputs were last repaired.
	profile       profile
	// steps counts decisions and deliveries.
	steps      atomic.Int64
	violations []string
	checkers   []checker
	leases     *leaseHistory
	pointers   *pointerChecker
	drains     *drainChecker
	losses     *lossChecker
	stored     *storedInputsChecker
	verdicts   *verdictChecker
	pins       *pinChecker
	counter    *coverageCounter
}

// inputState describes the inputs in the store.
type inputState struct {
	inputs inputs
	// spec is the newest template.
	spec *v1alpha1.HAProxyTemplateConfigSpec
	// pin is the value of the pin annotation.
	pin string
	// strict is spec.recovery.strict.
	strict  bool
	objects objects
	// endpoint numbers the address of the first endpoint. It increases with every change. large adds
	// a second endpoint, whose address never changes.
	endpoint int
	large    bool
}

func newWorld(t testing.TB, verbose bool) *world {
	clearDecodeCache()
	w := &world{
		t: t, server: fakeapi.New(fakeapi.Options{TrackFromApply: true}), network: newNetwork(), verbose: verbose,
		history: history{start: time.Now()}, fleet: map[string]*agent{}, starts: map[string]int{},
		inputState: inputState{objects: objects{}}, outputs: map[string]*output{},
	}
	w.core = kubernetes.NewForConfigOrDie(w.server.Config(fakeapi.Admin))
	w.haptic = versioned.NewForConfigOrDie(w.server.Config(fakeapi.Admin))
	w.installSigningKey()
	w.server.Hooks(fakeapi.Hooks{Before: w.enforceQuota, Event: w.parkEvent})
	w.checkers = newCheckers(w)
	w.server.Observe(w.onChange)
	w.network.onSend = w.onSend
	w.network.onReply = w.onReply
	return w
}

// parkEvent holds a watch event on the network until the schedule releases it.
func (w *world) parkEvent(ctx context.Context, c fakeapi.Call, kind, name string) error {
	key := fmt.Sprintf("%s event %s %s %s", c.Client, c.Resource, kind, name)
	if w.network.park(ctx, &item{key: key, process: c.Client, class: classEvent}) != fateDeliver {
		return errNetwork
	}
	return nil
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history.add(format, args...)
}

// logger returns a logger that writes to the history in verbose mode.
func (w *world) logger(process string) logr.Logger {
	if !w.verbose {
		return logr.Discard()
	}
	return funcr.New(func(_, args string) { w.note("%s log %s", process, args) }, funcr.Options{Verbosity: 2})
}

// violate records a violation of an invariant.
func (w *world) violate(invariant, format string, args ...any) {
	text := invariant + ": " + fmt.Sprintf(format, args...)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.violations) < 20 {
		w.violations = append(w.violations, text)
	}
	w.history.add("VIOLATION %s", text)
}

func (w *world) currentViolations() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.violations)
}

// step returns the number of the current step. The checkers also read it from the processes' goroutines.
func (w *world) step() int { return int(w.steps.Load()) }

// onChange passes a committed change to the checkers. It runs under the store's lock.
func (w *world) onChange(c fakeapi.Change) {
	if w.verbose && c.GVR.Resource != "events" {
		w.note("   stored %s %s %s by %s%s", c.Type, c.GVR.Resource, c.Name, c.Client, leaseText(c))
	}
	w.notify(func(check checker) { check.onChange(c) })
}

func leaseText(c fakeapi.Change) string {
	if c.GVR.Resource != "leases" {
		return ""
	}
	lease := decode[coordinationv1.Lease](c.JSON)
	if c.Name == electionName {
		l := convert.ElectionLease(lease)
		return fmt.Sprintf(": holder %q epoch %d", l.Holder, l.Epoch)
	}
	if r := fleetstatus.ReportOf(lease); r != nil {
		return fmt.Sprintf(": rendering %s serving %s generation %s held %v waiting %v: %s", r.Rendering.Reason, r.Serving.Reason, r.InUse.Reason, r.Held, r.Waiting, r.Rendering.Message)
	}
	r := convert.RetainedLease(lease).Intent.Value
	return fmt.Sprintf(": epoch %d plan %s holder %s active %v template %.6s index %.6s unproven %t canary %+v",
		r.Epoch, r.PlanID, r.Holder, r.Active != nil, r.Inputs.Template, r.Inputs.Index, r.Inputs.Proven != nil, r.Canary)
}

// notify calls each checker under the fleet's lock, because processes and their workers act concurrently within one step.
func (w *world) notify(call func(checker)) {
	w.fleetMu.Lock()
	defer w.fleetMu.Unlock()
	for _, check := range w.checkers {
		call(check)
	}
}

func (w *world) onSend(i *item) {
	w.notify(func(check checker) { check.onSend(i) })
}

func (w *world) onReply(request *item, body []byte) {
	w.notify(func(check checker) { check.onReply(request, body) })
}

func (w *world) onApply(process, pod string, m *api.Manifest) {
	for _, check := range w.checkers {
		check.onApply(process, pod, m)
	}
}

func (w *world) onLoad(l load) {
	w.note("   pod %s loads %s with token %d/%d, was %s: %v", l.pod, l.plan, l.token.LeaderEpoch, l.token.RenderSeq, l.previous, w.output(l.plan))
	for _, check := range w.checkers {
		check.onLoad(l)
	}
}

func (w *world) onAcknowledge(process string, m *api.Manifest) {
	w.notify(func(check checker) { check.onAcknowledge(process, m) })
}

func (w *world) onStaleEpoch(process string, m *api.Manifest) {
	for _, check := range w.checkers {
		check.onStaleEpoch(process, m)
	}
}

// addPod adds a proxy pod that runs the bootstrap configuration.
func (w *world) addPod() *agent {
	w.mu.Lock()
	w.pods++
	n := w.pods
	w.mu.Unlock()
	name := fmt.Sprintf("p%d", n)
	ip := fmt.Sprintf("10.244.0.%d", n)
	pod, err := w.core.CoreV1().Pods(namespace).Create(w.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace, Labels: podLabels},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy"}}},
	}, metav1.CreateOptions{})
	w.must(err)
	a := w.newAgent(name, string(pod.UID), fmt.Sprintf("%s:%d", ip, agentPort))
	w.mu.Lock()
	w.fleet[a.address] = a
	w.mu.Unlock()
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: ip, Conditions: podReady}
	_, err = w.core.CoreV1().Pods(namespace).UpdateStatus(w.t.Context(), pod, metav1.UpdateOptions{})
	w.must(err)
	return a
}

// removePod deletes a pod and its agent immediately.
func (w *world) removePod(name string) {
	w.mu.Lock()
	for address, a := range w.fleet {
		if a.name == name {
			delete(w.fleet, address)
		}
	}
	w.mu.Unlock()
	w.noteNothingServed()
	w.must(w.core.CoreV1().Pods(namespace).Delete(w.t.Context(), name, metav1.DeleteOptions{}))
}

func (w *world) agentAt(address string) *agent {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fleet[address]
}

// proxies returns the agents of all proxy pods, sorted by name.
func (w *world) proxies() []*agent {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make([]*agent, 0, len(w.fleet))
	for _, a := range w.fleet {
		all = append(all, a)
	}
	slices.SortFunc(all, func(a, b *agent) int { return strings.Compare(a.name, b.name) })
	return all
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("simulated world: %v", err)
	}
}

package status

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

const (
	// verdictInterval is the longest time between two evaluations of the verdicts. A verdict can change merely because
	// a deadline passes, and nothing calls Wake for that.
	verdictInterval = 5 * time.Second
	// MinVerdictInterval bounds the write rate while a verdict or a held input keeps changing.
	MinVerdictInterval = time.Second
	// settleDelay precedes each evaluation, so that a state that ends at once causes no write.
	settleDelay = 100 * time.Millisecond
)

// FleetConfig says what a FleetReporter reads, and where it writes.
type FleetConfig struct {
	// Holder is the term's identity, and PodName the name of this controller's pod.
	Holder, PodName string
	Pods            *fleet.Discovery
	Fleet           *fleet.Fleet
	Recovery        *recovery.Recovery
	Sender          EndpointSender
	Endpoints       contents.Lookup
	EndpointChanges func() uint64
	Writer          ReportWriter
	Status          *TemplateWriter
}

// FleetReporter writes the report of one term, and the template's conditions that follow from it. It has its own
// goroutine, so that it also reports a loop that is stuck.
type FleetReporter struct {
	FleetConfig
	changed wakeup.Signal

	// Only Run uses the following fields. rejectedSince is when it first saw rejectedGeneration rejected outside a rollout.
	rejectedGeneration int64
	rejectedSince      time.Time
	// podsDesired is the last result of Recovery.PodsDesired, from podsDesiredAt.
	podsDesired   bool
	podsDesiredAt time.Time
	counted       routingCounts

	mu    sync.Mutex
	state State
	// waitingSince is when the loop began to work on its oldest unfinished change, or zero if there is none.
	waitingSince time.Time
	rehearsal    *fencing.Rehearsal
}

// routingCounts is the result of State.routing, which looks up every backend, for one output and state of the endpoints.
type routingCounts struct {
	output          *build.BuiltOutput
	endpointChanges uint64
	routing         *fleetstatus.Routing
	emptyBackends   []string
}

// NewFleetReporter returns the FleetReporter of a term that starts now, in the given state.
func NewFleetReporter(config FleetConfig, state State) *FleetReporter {
	return &FleetReporter{FleetConfig: config, changed: wakeup.New(), waitingSince: time.Now(), state: state}
}

// Wake schedules an evaluation of the verdicts.
func (r *FleetReporter) Wake() { r.changed.Raise() }

// SetState replaces the state from which the verdicts are derived.
func (r *FleetReporter) SetState(state State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = state
	r.changed.Raise()
}

// SetWaitingSince records when the term began to work on its oldest unfinished change. Zero means that there is none.
func (r *FleetReporter) SetWaitingSince(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waitingSince = since
}

// SetRehearsal adds the result of a rehearsal to the report.
func (r *FleetReporter) SetRehearsal(result fencing.Rehearsal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rehearsal = &result
	r.changed.Raise()
}

// Run writes reports until ctx ends.
func (r *FleetReporter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		report, state := r.compose()
		r.Recovery.SetEndpointsProblem(endpointsProblem(report.Pods, r.Sender))
		r.Status.SetReadiness(state.Library, readiness{
			report: &report, scaledToZero: r.isScaledToZero(ctx, &report), stalled: r.isStalled(&report, &state),
			libraryMayChange: state.usesLibrary() && r.areControllersRollingOut(),
			awaitsCanaryPod:  state.CanaryPhase == queue.CanaryWaiting && state.TemplateFailure == nil,
		}.conditions()...)

		// The error of a rejected template can quote its text, so it stays out of the Lease.
		if state.templateFailure() != nil {
			report.InUse.Message = fmt.Sprintf("generation %d is not in use; the template's Validated condition has the error", report.Generation)
		}

		wait := verdictInterval
		if err := r.Writer.Sync(ctx, report); err == nil {
			wait = min(wait, time.Until(r.Writer.DueAt()))
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Info("Could not write the report, will retry", "err", err)
		}

		// Sleep for wait in total, but at least for MinVerdictInterval. A change can shorten only the second part.
		wakeup.Sleep(ctx, MinVerdictInterval-settleDelay, nil)
		wakeup.Sleep(ctx, wait-MinVerdictInterval, r.changed)
		wakeup.Sleep(ctx, settleDelay, nil)
	}
}

// isScaledToZero reports whether no proxy pod exists or is desired.
func (r *FleetReporter) isScaledToZero(ctx context.Context, report *fleetstatus.LeaderReport) bool {
	if report.TotalPods > 0 {
		r.podsDesiredAt = time.Time{}
		return false
	}
	if time.Since(r.podsDesiredAt) >= fleetstatus.Interval {
		ctx, cancel := context.WithTimeout(ctx, verdictInterval)
		defer cancel()
		desired, err := r.Recovery.PodsDesired(ctx)
		if err != nil {
			klog.FromContext(ctx).V(2).Info("Could not determine whether proxy pods are desired", "err", err)
		}

		r.podsDesired = desired || err != nil
		r.podsDesiredAt = time.Now()
	}
	return !r.podsDesired
}

// isStalled reports whether the rejection of the template's generation is final. Helm gives up on a Stalled object, but
// during a rollout, the new controllers or proxies may accept what the old ones reject.
func (r *FleetReporter) isStalled(report *fleetstatus.LeaderReport, state *State) bool {
	isRejected := report.InUse.IsFalse() && !state.isTestingLibrary()
	if !isRejected || isRollingOut(r.Pods.Selected()) || r.areControllersRollingOut() {
		r.rejectedGeneration = 0
		return false
	}
	if r.rejectedGeneration != report.Generation {
		r.rejectedGeneration = report.Generation
		r.rejectedSince = time.Now()
	}
	return time.Since(r.rejectedSince) >= StallDelay
}

// areControllersRollingOut reports whether this controller's workload has a pod from another pod template. This
// controller counts even if it is terminating, because it still leads.
func (r *FleetReporter) areControllersRollingOut() bool {
	stored, err := r.Pods.Lister.Get(r.PodName)
	if err != nil {
		return false // the controller does not run in a pod
	}
	own := new(*stored)
	own.DeletionTimestamp = nil
	all, _ := r.Pods.Lister.List(labels.Everything()) // listing an informer's cache cannot fail
	replicas := slices.DeleteFunc(all, func(pod *corev1.Pod) bool { return workloadOf(pod) != workloadOf(own) })
	return isRollingOut(append(replicas, own))
}

// compose returns the current report, and the state from which it was derived.
func (r *FleetReporter) compose() (fleetstatus.LeaderReport, State) {
	r.mu.Lock()
	state := r.state
	waitingSince := r.waitingSince
	rehearsal := r.rehearsal
	r.mu.Unlock()

	var waited time.Duration
	if !waitingSince.IsZero() {
		waited = time.Since(waitingSince)
	}

	report := fleetstatus.LeaderReport{
		TemplateUID: string(r.Writer.Template.GetUID()), Holder: r.Holder, Generation: state.Generation, Drift: r.Fleet.Drift(),
		Rendering: state.rendering(waited), Source: state.source(), Held: state.HeldChanges, Rehearsal: rehearsal,
	}
	r.addRouting(&report, &state)
	if report.Rendering.IsFalse() {
		report.Waiting = state.Waiting
	}

	report.Evidence.Since = time.Now().UTC()
	lowestLoaded := r.addPods(&report, r.Fleet.Progress(state.Recorded))
	report.InUse = state.inUse(lowestLoaded)
	if state.isPinned() {
		report.Pin = state.Pin
		report.Rendering, report.InUse = state.Pin.Verdicts()
		if report.InUse.IsTrue() && state.usesLibrary() {
			report.InUse.Message += "; " + state.libraryName() + " is untested until you resume"
		}
	}
	return report, state
}

// addRouting adds the numbers of routes and backends. It counts again only if the output or the endpoints have changed.
func (r *FleetReporter) addRouting(report *fleetstatus.LeaderReport, state *State) {
	if changes := r.EndpointChanges(); r.counted.output != state.Deployed || r.counted.endpointChanges != changes {
		r.counted = routingCounts{output: state.Deployed, endpointChanges: changes}
		r.counted.routing, r.counted.emptyBackends = state.routing(r.Endpoints)
	}
	report.Routing = r.counted.routing
	report.EmptyBackends = slices.Clone(r.counted.emptyBackends)
}

// addPods lists the running proxy pods in the report. It returns the sequence number of the oldest output on a Ready
// pod. Without such a pod, it returns the highest possible number, so that no output is waited for.
func (r *FleetReporter) addPods(report *fleetstatus.LeaderReport, progress map[string]fleet.PodProgress) (lowestLoaded uint64) {
	lowestLoaded = math.MaxUint64
	var pods []fleetstatus.Pod
	for _, selected := range r.Pods.Selected() {
		pod, running := fleetstatus.PodOf(selected)
		if !running {
			continue
		}

		known, discovered := progress[pod.UID]
		setProgress(&pod, known, discovered)
		if pod.Ready {
			lowestLoaded = min(lowestLoaded, known.Loaded)
		}

		reportEndpoints(report, &pod, known.NamesServices, r.Sender)
		if pod.StartError == "" && recovery.IsStuckInPending(selected) {
			pod.StartError = recovery.MessageStuckInPending
		}

		report.UnlabeledPods = report.UnlabeledPods || selected.Labels[fleetstatus.ProxyLabel] != fleetstatus.ProxyLabelValue
		pods = append(pods, pod)
	}

	report.SetPods(pods)
	reportFailures(report, pods, r.Sender)
	return lowestLoaded
}

// setProgress copies what the fleet knows about a pod's output to the pod's entry in the report. known is zero unless
// the fleet has discovered the pod.
func setProgress(pod *fleetstatus.Pod, known fleet.PodProgress, discovered bool) {
	if pod.Ready {
		pod.Progress = known.Progress
		if !discovered {
			pod.State = fleetstatus.PodUnverified
		}
	} else {
		// holdfast-apiserver may see the pod become Ready before the next report. A new pod runs the current output by
		// then. A pod with an earlier output and an overdue update may not, so mark it as unverified in advance.
		if known.Loaded > 0 && known.State == fleetstatus.PodOverdue {
			pod.State = fleetstatus.PodUnverified
		}

		pod.Checksum = known.Checksum
		pod.Error = known.Error
	}

	pod.Behind = known.Behind.UTC()
}

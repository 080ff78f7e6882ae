package controller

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

	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

const (
	// verdictInterval is the longest time between two evaluations of the verdicts. Deadlines pass without a notification.
	verdictInterval = 5 * time.Second
	// minVerdictInterval bounds the write rate while a verdict or a held input keeps changing.
	minVerdictInterval = time.Second
	// settleDelay precedes each evaluation, so that a state that ends at once causes no write.
	settleDelay = 100 * time.Millisecond
)

// fleetReporter writes the report of one term, and the template's conditions that follow from it. It has its own
// goroutine, so that it also reports a loop that is stuck.
type fleetReporter struct {
	// holder is the term's identity, and podName the name of this controller's pod.
	holder, podName string
	pods            *fleet.Discovery
	fleet           *fleet.Fleet
	recovery        *recovery.Recovery
	sender          endpointSender
	endpoints       routing.Lookup
	endpointChanges func() uint64
	writer          status.ReportWriter
	status          *status.TemplateWriter
	changed         wakeup.Signal

	// Only run uses the following fields. rejectedSince is when it first saw rejectedGeneration rejected outside a rollout.
	rejectedGeneration int64
	rejectedSince      time.Time
	// podsDesired is the last result of Recovery.PodsDesired, from podsDesiredAt.
	podsDesired   bool
	podsDesiredAt time.Time
	counted       routingCounts

	mu    sync.Mutex
	state loopState
	// waitingSince is when the loop began to work on its oldest unfinished change, or zero if there is none.
	waitingSince time.Time
	rehearsal    *fencing.Rehearsal
}

// routingCounts is the result of loopState.routing, which looks up every backend, for one output and state of the endpoints.
type routingCounts struct {
	output          *build.Output
	endpointChanges uint64
	routing         *fleetstatus.Routing
	emptyBackends   []string
}

func (r *fleetReporter) setState(state loopState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = state
	r.changed.Raise()
}

func (r *fleetReporter) setWaitingSince(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waitingSince = since
}

func (r *fleetReporter) setRehearsal(result fencing.Rehearsal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rehearsal = &result
	r.changed.Raise()
}

// run writes reports until ctx ends.
func (r *fleetReporter) run(ctx context.Context) {
	for ctx.Err() == nil {
		report, state := r.compose()
		r.recovery.SetEndpointsProblem(endpointsProblem(report.Pods, r.sender))
		r.status.Set(readiness{
			report: &report, scaledToZero: r.isScaledToZero(ctx, &report), stalled: r.isStalled(&report),
			awaitsCanaryPod: state.CanaryPhase == core.CanaryWaiting && state.TemplateFailure == nil,
		}.conditions()...)

		// The error of a rejected template can quote its text, so it stays out of the Lease.
		if state.templateFailure() != nil {
			report.InUse.Message = fmt.Sprintf("generation %d is not in use; the template's Validated condition has the error", report.Generation)
		}
		wait := verdictInterval
		if err := r.writer.Sync(ctx, report); err == nil {
			wait = min(wait, time.Until(r.writer.DueAt()))
		} else if ctx.Err() == nil {
			klog.FromContext(ctx).Info("Could not write the report, will retry", "err", err)
		}
		sleep(ctx, minVerdictInterval-settleDelay, nil)
		sleep(ctx, wait-minVerdictInterval, r.changed)
		sleep(ctx, settleDelay, nil)
	}
}

// isScaledToZero reports whether no proxy pod exists or is desired.
func (r *fleetReporter) isScaledToZero(ctx context.Context, report *fleetstatus.Report) bool {
	if report.TotalPods > 0 {
		r.podsDesiredAt = time.Time{}
		return false
	}
	if time.Since(r.podsDesiredAt) >= fleetstatus.Interval {
		ctx, cancel := context.WithTimeout(ctx, verdictInterval)
		defer cancel()
		desired, err := r.recovery.PodsDesired(ctx)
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
func (r *fleetReporter) isStalled(report *fleetstatus.Report) bool {
	if !report.InUse.IsFalse() || isRollingOut(r.pods.Selected()) || isRollingOut(r.controllerPods()) {
		r.rejectedGeneration = 0
		return false
	}
	if r.rejectedGeneration != report.Generation {
		r.rejectedGeneration = report.Generation
		r.rejectedSince = time.Now()
	}
	return time.Since(r.rejectedSince) >= stallDelay
}

// controllerPods returns the pods of this controller's workload, or nil if the controller does not run in a pod.
func (r *fleetReporter) controllerPods() []*corev1.Pod {
	own, err := r.pods.Lister.Get(r.podName)
	if err != nil {
		return nil
	}
	all, _ := r.pods.Lister.List(labels.Everything()) // listing an informer's cache cannot fail
	return slices.DeleteFunc(all, func(pod *corev1.Pod) bool { return workloadOf(pod) != workloadOf(own) })
}

// sleep waits for d, or until ctx ends or wake is raised. wake may be nil.
func sleep(ctx context.Context, d time.Duration, wake wakeup.Signal) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-wake:
	case <-timer.C:
	}
}

// compose returns the current report, and the state from which it was derived.
func (r *fleetReporter) compose() (fleetstatus.Report, loopState) {
	r.mu.Lock()
	state := r.state
	waitingSince := r.waitingSince
	rehearsal := r.rehearsal
	r.mu.Unlock()

	var waited time.Duration
	if !waitingSince.IsZero() {
		waited = time.Since(waitingSince)
	}
	report := fleetstatus.Report{
		TemplateUID: string(r.writer.Template.GetUID()), Holder: r.holder, Generation: state.generation, Drift: r.fleet.Drift(),
		Rendering: state.rendering(waited), Source: state.source(), Held: state.held, Rehearsal: rehearsal,
	}
	if changes := r.endpointChanges(); r.counted.output != state.deployed || r.counted.endpointChanges != changes {
		r.counted = routingCounts{output: state.deployed, endpointChanges: changes}
		r.counted.routing, r.counted.emptyBackends = state.routing(r.endpoints)
	}
	report.Routing = r.counted.routing
	report.EmptyBackends = slices.Clone(r.counted.emptyBackends)
	if report.Rendering.IsFalse() {
		report.Waiting = state.Waiting
	}

	report.Evidence.Since = time.Now().UTC()
	progress := r.fleet.Progress(state.recorded)
	loaded := uint64(math.MaxUint64)
	var pods []fleetstatus.Pod
	for _, selected := range r.pods.Selected() {
		pod, running := fleetstatus.PodOf(selected)
		if !running {
			continue
		}
		if pod.Ready {
			known, discovered := progress[pod.UID]
			pod.Progress = known.Progress
			if !discovered {
				pod.State = fleetstatus.PodUnverified
			}
			loaded = min(loaded, known.Loaded)
		} else {
			// The API server sees the pod become Ready before the next report. A new pod is current by then, but one
			// that has been cut off may not be.
			if known := progress[pod.UID]; known.Loaded > 0 && known.State == fleetstatus.PodOverdue {
				pod.State = fleetstatus.PodUnverified
			}
			pod.Checksum = progress[pod.UID].Checksum
			pod.Error = progress[pod.UID].Error
		}
		pod.Behind = progress[pod.UID].Behind.UTC()
		reportEndpoints(&report, &pod, progress[pod.UID].NamesServices, r.sender)
		if pod.StartError == "" && recovery.IsStuckInPending(selected) {
			pod.StartError = recovery.MessageStuckInPending
		}
		report.UnlabeledPods = report.UnlabeledPods || selected.Labels[fleetstatus.ProxyLabel] != fleetstatus.ProxyLabelValue
		pods = append(pods, pod)
	}
	report.SetPods(pods)
	report.InUse = state.inUse(loaded)
	return report, state
}

package leader

import (
	"maps"
	"reflect"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// failuresBeforeEvent is how many consecutive applies must fail before an event is emitted.
// Single failures are normal while pods start and stop.
const failuresBeforeEvent = 3

// PodStartLimit is how long a new pod may take to pull its images and start its agent.
const PodStartLimit = 2 * time.Minute

// observer receives the results of the fleet and the publisher. It passes receipts to the
// publisher and problems to the reporter. It implements recovery.Sink and publish.Sink.
type observer struct {
	reporter      *status.Reporter
	fleetReporter *status.FleetReporter
	publisher     *publish.Publisher

	// statuses has the last published status of each pod, and failures the last reported
	// error of each failing pod, by pod UID. The fleet serializes the calls that use them.
	statuses map[string]v1alpha1.PodDeploymentStatus
	failures map[string]string
	// rejected is the checksum of the last output that a pod rejected.
	rejected atomic.Pointer[string]
}

func newObserver(r *status.Reporter) *observer {
	return &observer{reporter: r, statuses: map[string]v1alpha1.PodDeploymentStatus{}, failures: map[string]string{}}
}

// OnReport handles the result of one attempt on one pod. A drift check that finds nothing
// new causes neither a write nor an event.
func (o *observer) OnReport(r fleet.ApplyReport) {
	o.reporter.Metrics.ObserveDeployment(r)
	podStatus := convert.PodStatus(r.Entry)
	podStatus.ConsecutiveErrors = r.Failures
	if !reflect.DeepEqual(o.statuses[r.Pod.UID], podStatus) {
		o.statuses[r.Pod.UID] = podStatus
		o.publisher.EnqueuePodStatus(podStatus)
		o.fleetReporter.Wake()
	}
	if r.Receipt {
		o.publisher.EnqueueReceipt(r.Output.Output, r.Output.OutputID(), r.Output.Sequence, r.Entry)
		delete(o.failures, r.Pod.UID)
	}
	if r.Rejected {
		o.rejected.Store(new(r.Output.Checksum()))
	}

	starting := r.Pod.Status.NotReady && r.Pod.Status.MissingImage == "" && time.Since(r.Pod.Created) < PodStartLimit
	keepsFailing := r.Failures >= failuresBeforeEvent && !starting && !r.Pod.Terminating
	failing := r.Rejected || keepsFailing
	if failing && o.failures[r.Pod.UID] != r.Entry.LastError {
		o.failures[r.Pod.UID] = r.Entry.LastError
		o.Event(status.EventPodFailed, "Pod "+r.Pod.Name+" does not run plan "+r.Output.PlanID()+": "+r.Entry.LastError)
	}

	o.reporter.Metrics.Failing.Set(float64(len(o.failures)))
}

// OnPodsChanged forgets the pods that are gone.
func (o *observer) OnPodsChanged(pods []fleet.Pod) {
	names := make(map[string]string, len(pods))
	uids := sets.New[string]()
	for _, pod := range pods {
		names[pod.Name] = pod.UID
		uids.Insert(pod.UID)
	}

	o.publisher.SetPods(names)
	maps.DeleteFunc(o.statuses, func(uid string, _ v1alpha1.PodDeploymentStatus) bool { return !uids.Has(uid) })
	maps.DeleteFunc(o.failures, func(uid, _ string) bool { return !uids.Has(uid) })
	o.reporter.Metrics.Pods.Set(float64(len(pods)))
	o.reporter.Metrics.Failing.Set(float64(len(o.failures)))
}

// Event emits a Warning event about a deployment or a recovery.
func (o *observer) Event(reason, note string) {
	o.reporter.EventWithViews(nil, corev1.EventTypeWarning, reason, note)
}

// Health sets the recovery component of /healthz. An empty text clears it.
func (o *observer) Health(text string) { o.reporter.Health.Set(health.ComponentRecovery, text) }

// OnCheckpointDamaged reports that another client modified a checkpoint.
func (o *observer) OnCheckpointDamaged(stored *v1alpha1.HAProxyCfg, note string) {
	o.reporter.EventWithViews(stored, corev1.EventTypeWarning, status.EventDamaged, note)
}

// OnCheckpointRepaired reports that a damaged checkpoint verifies again.
func (o *observer) OnCheckpointRepaired(stored *v1alpha1.HAProxyCfg, note string) {
	o.reporter.EventWithViews(stored, corev1.EventTypeNormal, status.EventRepaired, note)
}

// OnCheckpointResult reports a failed checkpoint write. A nil error clears it.
func (o *observer) OnCheckpointResult(err error) { o.reporter.ReportRetention(errorText(err)) }

// OnRehearsal adds the result of a rehearsal to the report.
func (o *observer) OnRehearsal(result fencing.Rehearsal) { o.fleetReporter.SetRehearsal(result) }

// OnStoredOutputChecked reports whether a rehearsal could restore the intended output. It updates the Retained
// condition only while the publisher is inactive or the leader is blocked. An active publisher reports that itself,
// but it has nothing to report if the pods have rejected the intended output.
func (o *observer) OnStoredOutputChecked(problem string) {
	if !o.publisher.IsActive() || o.reporter.IsBlocked() {
		o.reporter.ReportRetention(problem)
	}
}

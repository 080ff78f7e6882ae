package viewfeed

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var (
	conditionDesc = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "apiserver", "intent_condition"),
		"Conditions of DeploymentIntents. The series with the current status and reason has the value 1.",
		[]string{"template_namespace", "template", "condition", "status", "reason"}, nil)
	recoverableDesc = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "apiserver", "intent_recoverable_seconds_total"),
		"Total seconds for which the Recoverable condition of a DeploymentIntent has had each status.",
		[]string{"template_namespace", "template", "status"}, nil)
	proxiesDesc = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "apiserver", "proxies"),
		"Number of proxy pods by state (ready or not_ready), without terminating pods. Absent if the pods are not known.",
		[]string{"template_namespace", "template", "state"}, nil)
	routesDesc        = fleetDesc("routes", "Number of routes in the intended configuration.")
	backendsDesc      = fleetDesc("backends", "Number of backends in the intended configuration.")
	emptyBackendsDesc = fleetDesc("backends_without_endpoints", "Number of backends in the intended configuration that have no servers.")
	heldDesc          = fleetDesc("held_changes", "Number of inputs whose newest revision is not in use.")
	recoveringDesc    = fleetDesc("recovering", "1 while replacement pods are started from a checkpoint, otherwise 0.")
	expirationDesc    = fleetDesc("certificate_expiration_timestamp_seconds", "Unix time at which the first of a fleet's certificates expires. Absent if no certificate can be read.")
)

func fleetDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName("holdfast", "apiserver", name), help, []string{"template_namespace", "template"}, nil)
}

// fleetCollector exports the status of each DeploymentIntent. A scrape sees whole statuses, so an update cannot make a
// series disappear for a moment and reset a pending alert.
type fleetCollector struct {
	mu     sync.Mutex
	fleets map[types.NamespacedName]*fleetSeries
}

// fleetSeries holds the data for the series of one template.
type fleetSeries struct {
	status *views.DeploymentIntentStatus
	// recoverable has the time that the Recoverable condition has spent in each status, up to countedUntil. A gauge would
	// miss most of the windows between a deployment and its checkpoint, because they are shorter than a scrape interval.
	recoverable  map[metav1.ConditionStatus]time.Duration
	countedUntil time.Time
}

// countUntil adds the time since the last call to the current status.
func (s *fleetSeries) countUntil(now time.Time) {
	s.recoverable[inventory.FindCondition(s.status.Conditions, views.ConditionRecoverable).Status] += now.Sub(s.countedUntil)
	s.countedUntil = now
}

// set replaces the series of one template, or removes them if v is nil.
func (c *fleetCollector) set(namespace, template string, v *views.DeploymentIntent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := types.NamespacedName{Namespace: namespace, Name: template}
	switch series := c.fleets[name]; {
	case v == nil:
		delete(c.fleets, name)
	case series == nil:
		c.fleets[name] = &fleetSeries{status: &v.Status, recoverable: map[metav1.ConditionStatus]time.Duration{}, countedUntil: time.Now()}
	default:
		series.countUntil(time.Now())
		series.status = &v.Status
	}
}

// Describe implements prometheus.Collector.
func (*fleetCollector) Describe(to chan<- *prometheus.Desc) {
	descs := []*prometheus.Desc{
		conditionDesc, recoverableDesc, proxiesDesc, routesDesc, backendsDesc, emptyBackendsDesc, heldDesc, recoveringDesc, expirationDesc,
	}
	for _, desc := range descs {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c *fleetCollector) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, series := range c.fleets {
		collectFleet(to, name, series.status)
		series.countUntil(time.Now())
		// Export all three statuses, so that a ratio exists even if one never occurs.
		for _, status := range []metav1.ConditionStatus{metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown} {
			to <- prometheus.MustNewConstMetric(recoverableDesc, prometheus.CounterValue, series.recoverable[status].Seconds(),
				name.Namespace, name.Name, string(status))
		}
	}
}

func collectFleet(to chan<- prometheus.Metric, name types.NamespacedName, status *views.DeploymentIntentStatus) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, append([]string{name.Namespace, name.Name}, labels...)...)
	}
	for _, c := range status.Conditions {
		gauge(conditionDesc, 1, c.Type, string(c.Status), c.Reason)
	}

	if p := status.Proxies; p != nil {
		gauge(proxiesDesc, float64(p.Ready), "ready")
		gauge(proxiesDesc, float64(p.Total-p.Ready), "not_ready")
	}
	if r := status.Routing; r != nil {
		gauge(routesDesc, float64(r.Routes))
		gauge(backendsDesc, float64(r.Backends))
		gauge(emptyBackendsDesc, float64(r.BackendsWithoutEndpoints))
		gauge(heldDesc, float64(len(status.Held)+int(status.OmittedHeld)))
	}
	if c := status.Certificates; c != nil && len(c.ExpiringFirst) > 0 {
		gauge(expirationDesc, float64(c.ExpiringFirst[0].NotAfter.Unix()))
	}

	recovering := 0.0
	if status.Recovery == views.IntentRecovering {
		recovering = 1
	}

	gauge(recoveringDesc, recovering)
}

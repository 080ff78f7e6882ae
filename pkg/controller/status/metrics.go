package status

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Metrics are the controller's metrics about rendering and deployment.
type Metrics struct {
	Renders, Deployments           *prometheus.CounterVec
	RenderSeconds                  prometheus.Histogram
	Blocked, Pods, Failing         prometheus.Gauge
	Held, Problems                 *prometheus.GaugeVec
	Canaries                       *prometheus.CounterVec
	InputsNotStored, Pinned        prometheus.Gauge
	CapacityUsed, OmittedEndpoints prometheus.Gauge
}

// NewMetrics creates the metrics and registers them with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	in := promauto.With(reg)
	named := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "holdfast", Subsystem: "controller", Name: name, Help: help}
	}
	counter := func(name, help string) *prometheus.CounterVec {
		return in.NewCounterVec(prometheus.CounterOpts(named(name, help)), []string{"outcome"})
	}
	gauge := func(name, help string) prometheus.Gauge { return in.NewGauge(prometheus.GaugeOpts(named(name, help))) }
	gauges := func(name, label, help string) *prometheus.GaugeVec {
		return in.NewGaugeVec(prometheus.GaugeOpts(named(name, help)), []string{label})
	}
	return &Metrics{
		Renders:     counter("renders_total", "Number of batches that the leader has tried, by outcome: accepted or failed."),
		Deployments: counter("deployments_total", "Number of attempts to apply a configuration to a pod, by outcome: served, noop (the pod already ran it), scheduled (the reload was deferred), rejected or failed."),
		RenderSeconds: in.NewHistogram(prometheus.HistogramOpts{
			Namespace: "holdfast", Subsystem: "controller", Name: "render_duration_seconds",
			Help:    "Duration of a render, including haproxy -c.",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 13),
		}),
		Canaries:         counter("canaries_total", "Number of canaries of new template revisions, by outcome: passed, rejected, undecided (no result, or refused traffic in a first run) or not_started. The last two are retried."),
		InputsNotStored:  gauge("inputs_not_stored", "1 while a part of the inputs is not stored for the next leader, otherwise 0."),
		CapacityUsed:     gauge("capacity_used_ratio", "Stored size of the deployed configuration's checkpoint as a fraction of the size limit. New routes are refused from about 0.95. Only the leader reports it."),
		OmittedEndpoints: gauge("omitted_endpoints", "Number of endpoints that get no requests because their namespace exceeds its limit. Only the leader reports it."),
		Blocked:          gauge("render_blocked", "1 while the leader can render neither the newest nor the last known good inputs, or has an unusable pin, otherwise 0."),
		Pinned:           gauge("pinned", "1 while the template has a pin, even an unusable one, otherwise 0. The leader reports it, or else the recovery controller."),
		Pods:             gauge("proxy_pods", "Number of discovered proxy pods. Only the leader reports it."),
		Failing:          gauge("failing_pods", "Number of proxy pods that rejected the newest configuration or failed three consecutive applies. Only the leader reports it."),
		Held:             gauges("held_changes", "resource", "Number of held changes, by the name of the watched resource, template or httpResource."),
		Problems:         gauges("ingress_problems", "reason", "Number of problems of served objects, such as a missing Service or a host conflict, by reason."),
	}
}

// ObserveRender counts one batch that the leader has tried.
func (m *Metrics) ObserveRender(outcome build.Outcome, took time.Duration) {
	result := "accepted"
	if outcome != build.Valid {
		result = "failed"
	}
	m.Renders.WithLabelValues(result).Inc()
	m.RenderSeconds.Observe(took.Seconds())
}

func (m *Metrics) observeState(s State) {
	m.Blocked.Set(gaugeValue(s.Blocked != nil))
	m.InputsNotStored.Set(gaugeValue(len(s.StoreProblems) > 0))
	m.Held.Reset()
	for _, h := range s.HeldChanges {
		resource, _, _ := strings.Cut(h.Input, " ")
		m.Held.WithLabelValues(resource).Inc()
	}
}

func (m *Metrics) observeProblems(report routes.StatusReport) {
	m.Problems.Reset()
	for _, p := range report.Problems {
		m.Problems.WithLabelValues(string(p.Reason)).Inc()
	}
}

func gaugeValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// reset clears the gauges that only a leader reports.
func (m *Metrics) reset() {
	m.Blocked.Set(0)
	m.CapacityUsed.Set(0)
	m.InputsNotStored.Set(0)
	m.OmittedEndpoints.Set(0)
	m.Pinned.Set(0)
	m.Pods.Set(0)
	m.Failing.Set(0)
	m.Held.Reset()
	m.Problems.Reset()
}

// ObserveDeployment counts one attempt to apply an output to a pod.
func (m *Metrics) ObserveDeployment(r fleet.ApplyReport) {
	result := "served"
	switch {
	case r.Rejected:
		result = "rejected"
	case r.Scheduled:
		result = "scheduled"
	case !r.Receipt:
		result = "failed"
	case r.Entry.Mode == v1alpha1.ModeNoop:
		result = "noop"
	}

	m.Deployments.WithLabelValues(result).Inc()
}

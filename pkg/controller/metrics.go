package controller

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Metrics are the numbers an operator watches rendering and deployment by.
type Metrics struct {
	Renders, Events, Deployments *prometheus.CounterVec
	RenderSeconds                prometheus.Histogram
	Blocked, Pods, Failing       prometheus.Gauge
	Rejected, Problems           *prometheus.GaugeVec
}

// NewMetrics makes and registers them.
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
		Renders:     counter("renders_total", "Attempts to render while leading, by outcome: accepted or failed."),
		Events:      counter("events_total", "Attempts to store an event, by outcome: stored, failed, refused for good, or dropped because too many wait."),
		Deployments: counter("deployments_total", "Outputs brought to a pod, by outcome: served, noop, scheduled, rejected or failed."),
		RenderSeconds: in.NewHistogram(prometheus.HistogramOpts{
			Namespace: "holdfast", Subsystem: "controller", Name: "render_duration_seconds",
			Help:    "Time of an attempt to render, HAProxy's check included.",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 13),
		}),
		Blocked:  gauge("render_blocked", "1 while the newest inputs have no valid output and this process leads, else 0."),
		Pods:     gauge("proxy_pods", "Discovered proxy pods while this process leads."),
		Failing:  gauge("failing_pods", "Proxy pods that refuse the newest output, or could not be brought to it three times, while this process leads."),
		Rejected: gauges("rejected_inputs", "resource", "Watched objects and documents that are held back because a template or HAProxy refuses them, by watched resource."),
		Problems: gauges("ingress_problems", "reason", "What is missing, shadowed or cannot work of the served Ingresses, by reason."),
	}
}

func (m *Metrics) rendered(o outcome) {
	result, blocked := "accepted", 0.0
	if o.failed {
		result, blocked = "failed", 1
	}
	m.Renders.WithLabelValues(result).Inc()
	m.RenderSeconds.Observe(time.Since(o.started).Seconds())
	m.Blocked.Set(blocked)
	m.Rejected.Reset()
	for _, h := range o.rejected {
		m.Rejected.WithLabelValues(strings.TrimSuffix(h.key.Resource, "/")).Inc()
	}
	if o.owners != nil {
		m.Problems.Reset()
		for _, p := range o.owners.Problems {
			m.Problems.WithLabelValues(string(p.Reason)).Inc()
		}
	}
}

// idle is what a process says that does not lead.
func (m *Metrics) idle() {
	m.Blocked.Set(0)
	m.Pods.Set(0)
	m.Failing.Set(0)
	m.Rejected.Reset()
	m.Problems.Reset()
}

func (m *Metrics) deployed(r fleet.Report) {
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

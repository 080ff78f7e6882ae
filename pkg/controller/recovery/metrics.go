package recovery

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics holds the Prometheus metrics for recovery.
type Metrics struct {
	// Active is 1 from the time a verified checkpoint is sent to a pod, or a blocked term finds a
	// pod that still runs one, until a new render has converged or the term ends. ADR-0033 defines
	// its name.
	Active prometheus.Gauge
	// Ready is the result of the last rehearsal. It has no series while the result is unknown.
	Ready                      *prometheus.GaugeVec
	Attempts, Refusals, Starts *prometheus.CounterVec
}

// NewMetrics creates the metrics and registers them with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	counter := func(name, label, help string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{
			Namespace: "holdfast",
			Subsystem: "recovery",
			Name:      name,
			Help:      help,
		}, []string{label})
	}
	m := &Metrics{
		Active: factory.NewGauge(prometheus.GaugeOpts{
			Name: "haptic_retained_config_active",
			Help: "1 while replacement pods are started from a retained checkpoint because rendering fails, 0 otherwise.",
		}),
		// Unlike a plain gauge, a vector without labels can be absent.
		Ready: factory.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "recovery", Name: "ready",
			Help: "1 if a replacement pod would start if rendering failed now, 0 if not. Absent if the result is unknown or this process is not the leader.",
		}, nil),
		Attempts: counter("attempts_total", "outcome", "Number of recovery attempts while rendering fails, by outcome: idle, refused, scheduled or cancelled."),
		Refusals: counter("refusals_total", "reason", "Number of times recovery from a checkpoint was refused, by reason."),
		Starts:   counter("starts_total", "outcome", "Number of attempts to start a bootstrap pod from a checkpoint, by outcome: started, rejected or failed."),
	}

	// Initialize the series to 0. Otherwise increase() would miss the first event.
	for _, outcome := range []string{"started", "rejected", "failed"} {
		m.Starts.WithLabelValues(outcome)
	}
	return m
}

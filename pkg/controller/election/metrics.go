package election

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the Prometheus metrics for leader election.
type Metrics struct {
	Leading, Epoch prometheus.Gauge
	Terms, Records *prometheus.CounterVec
}

// NewMetrics creates the metrics and registers them with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "holdfast", Subsystem: "controller", Name: name, Help: help}
	}
	m := &Metrics{
		Leading: prometheus.NewGauge(prometheus.GaugeOpts(opts("leading", "1 if this process is the leader, 0 otherwise."))),
		Epoch:   prometheus.NewGauge(prometheus.GaugeOpts(opts("epoch", "Epoch of the current leadership term, or 0 if this process has none."))),
		Terms: prometheus.NewCounterVec(prometheus.CounterOpts(opts("terms_total",
			"Number of leadership terms of this process, by how they ended: drained, lost or refused (failed to start).")), []string{"end"}),
		Records: prometheus.NewCounterVec(prometheus.CounterOpts(opts("intent_records_total",
			"Number of attempts to record a deployment intent, by outcome: recorded, fenced or failed.")), []string{"outcome"}),
	}
	reg.MustRegister(m.Leading, m.Epoch, m.Terms, m.Records)

	// Initialize the series to 0. Otherwise increase() would miss the first event.
	for _, end := range []string{"drained", "lost", "refused"} {
		m.Terms.WithLabelValues(end)
	}
	return m
}

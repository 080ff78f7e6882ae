package viewfeed

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/apimachinery/pkg/types"
)

// Metrics holds the Prometheus metrics of a Feed. Create one per process.
type Metrics struct {
	// Checkpoints counts checkpoints by the state of their verdict.
	Checkpoints *prometheus.GaugeVec
	// Evaluations counts computed checkpoint verdicts.
	Evaluations prometheus.Counter
	// LiveReads counts live reads by task and outcome.
	LiveReads *prometheus.CounterVec
	// Streams counts streams by kind and state.
	Streams *prometheus.GaugeVec
	// Failing holds the Unix time at which a stream started failing.
	Failing *prometheus.GaugeVec
	// Ready is 1 once the initial verification has finished.
	Ready prometheus.Gauge
	// InitialVerification is the time from New to the end of the initial verification.
	InitialVerification prometheus.Gauge
	// SlowWatchers counts watches that were closed because their clients did not read.
	SlowWatchers prometheus.Counter

	fleets *fleetCollector
}

// NewMetrics creates the metrics and registers them with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	const namespace, subsystem = "holdfast", "apiserver"
	gauge := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Namespace: namespace, Subsystem: subsystem, Name: name, Help: help}
	}
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: namespace, Subsystem: subsystem, Name: name, Help: help}
	}
	auto := promauto.With(reg)
	fleets := &fleetCollector{fleets: map[types.NamespacedName]*fleetSeries{}}
	if reg != nil {
		reg.MustRegister(fleets)
	}
	return &Metrics{
		fleets:      fleets,
		Checkpoints: auto.NewGaugeVec(gauge("checkpoints", "Number of stored checkpoints by verification state: Verified, Damaged or Unknown."), []string{"state"}),
		Evaluations: auto.NewCounter(counter("evaluations_total", "Number of checkpoint evaluations, including those that did not change a RetainedCheckpoint.")),
		LiveReads:   auto.NewCounterVec(counter("live_reads_total", "Number of reads made in addition to the watches, by task (checkpoint, list, child or lease) and outcome (ok, absent, changed or failed)."), []string{"task", "outcome"}),
		Streams:     auto.NewGaugeVec(gauge("stream_state", "Number of watches on stored objects, by kind and state (waiting, streaming, absent or forbidden)."), []string{"kind", "state"}),
		Failing: auto.NewGaugeVec(gauge("stream_failing_since_timestamp_seconds",
			"Unix time at which a watch on stored objects started failing. Absent while the watch is healthy."), []string{"kind", "stream_namespace"}),
		Ready:               auto.NewGauge(gauge("ready", "1 once the initial verification of all checkpoints has finished, otherwise 0.")),
		InitialVerification: auto.NewGauge(gauge("initial_verification_duration_seconds", "Time from the start of the watches to the end of the initial verification of all checkpoints. 0 until then.")),
		SlowWatchers: auto.NewCounter(counter("slow_watchers_total",
			"Number of watches closed because the client stopped reading.")),
	}
}

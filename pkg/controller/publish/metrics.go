package publish

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the Prometheus metrics of publication. All terms of a process share them.
type Metrics struct {
	Publishes, Collected                             *prometheus.CounterVec
	LargestObject, ObjectLimit, Pointers, HiddenPods prometheus.Gauge
	DroppedPointers, DroppedReceipts, Damaged        prometheus.Counter
}

// NewMetrics creates the metrics and registers them with reg. It panics if they are already
// registered.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "holdfast", Subsystem: "controller", Name: name, Help: help}
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(opts(name, help)))
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(opts(name, help)))
	}
	m := &Metrics{
		Publishes: prometheus.NewCounterVec(prometheus.CounterOpts(opts("publishes_total",
			"Number of publication attempts, by what was published (output, checkpoint or status) and by outcome (stored, unchanged, blocked, fenced, refused or failed).")),
			[]string{"what", "outcome"}),
		Collected: prometheus.NewCounterVec(prometheus.CounterOpts(opts("collected_objects_total",
			"Number of objects that were deleted because nothing references them, by kind.")), []string{"kind"}),
		LargestObject:   gauge("largest_object_bytes", "Stored size in bytes of the largest object of the most recently measured configuration."),
		ObjectLimit:     gauge("object_limit_bytes", "Maximum stored size in bytes of an object. A configuration with a larger object is rejected before it is deployed."),
		Pointers:        gauge("checkpoint_pointers", "Number of checkpoints that are listed in status.retainedConfigs of the template's current HAProxyCfg."),
		HiddenPods:      gauge("pods_without_entry", "Number of pods that are omitted from status.deployedToPods because of the object size limit."),
		DroppedPointers: counter("checkpoint_pointers_dropped_total", "Number of checkpoints that were dropped from the full pointer list although a pod still reported them."),
		DroppedReceipts: counter("receipts_dropped_total", "Number of acknowledged but superseded configurations for which no checkpoint was stored, because too many were waiting."),
		Damaged:         counter("checkpoints_damaged_total", "Number of times that the leader found a promoted checkpoint modified or deleted by another client."),
	}
	m.ObjectLimit.Set(maxObjectBytes)
	reg.MustRegister(m.Publishes, m.LargestObject, m.ObjectLimit, m.Pointers, m.DroppedPointers,
		m.DroppedReceipts, m.HiddenPods, m.Damaged, m.Collected)
	return m
}

// Values of the "what" label of Metrics.Publishes.
const (
	whatOutput     = "output"
	whatCheckpoint = "checkpoint"
	whatStatus     = "status"
)

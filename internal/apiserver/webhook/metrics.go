package webhook

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-project/holdfast/internal/routes/precheck"
)

type metrics struct {
	checks   *prometheus.CounterVec
	duration prometheus.Histogram
}

func newMetrics(reg prometheus.Registerer) *metrics {
	auto := promauto.With(reg)
	return &metrics{
		checks: auto.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_apiserver_ingress_checks_total",
			Help: "Number of Ingresses that the webhook has received, by entry (warn or gate) and result: passed, warned, " +
				"failed (the Ingress would not work), busy (too many checks were waiting) or unchecked (for any other cause).",
		}, []string{"entry", "result"}),
		duration: auto.NewHistogram(prometheus.HistogramOpts{
			Name:    "holdfast_apiserver_ingress_check_duration_seconds",
			Help:    "Time that the webhook took for an Ingress, including the wait for its turn.",
			Buckets: []float64{0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 5},
		}),
	}
}

// resultOf returns the label "result". err is the reason why the check did not run.
func resultOf(findings []precheck.Finding, err error) string {
	isFault := func(f precheck.Finding) bool { return f.Denies() && f.Kind != precheck.KindNotChecked }
	switch {
	case errors.Is(err, errBusy):
		return "busy"
	case slices.ContainsFunc(findings, isFault):
		return "failed"
	case slices.ContainsFunc(findings, precheck.Finding.Denies):
		return "unchecked"
	case len(findings) > 0:
		return "warned"
	}
	return "passed"
}

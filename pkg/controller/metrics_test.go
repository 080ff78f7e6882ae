package controller

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
)

// A pod counts as failing as soon as it rejects an output, or after repeated failures.
func TestMetrics_CountFailingPods(t *testing.T) {
	registry := prometheus.NewRegistry()
	metrics := NewMetrics(registry)
	w := newObserver(&reporter{metrics: metrics, events: newEventWriter(nil, metrics.Events), template: newFakeTemplateAPI().object}, &fleetReporter{changed: wakeup.New()})
	w.publisher = publish.New(publish.Settings{}, publish.Clients{}, nil, nil, publish.NewMetrics(registry))
	output := outputOf(t, version(1))
	served := func(pod string, change func(*fleet.Report)) func() {
		report := fleet.Report{Pod: fleet.Pod{UID: pod}, Output: &fleet.Prepared{Output: output}, Entry: checkpoint.PodEntry{LastError: "no"}}
		change(&report)
		return func() { w.OnReport(report) }
	}
	steps := []struct {
		name string
		do   func()
		want float64
	}{
		{"one failure", served("a", func(r *fleet.Report) { r.Failures = 1 }), 0},
		{"a refusal", served("b", func(r *fleet.Report) { r.Rejected = true }), 1},
		{"the third failure", served("a", func(r *fleet.Report) { r.Failures = 3 }), 2},
		{"the same failure again", served("a", func(r *fleet.Report) { r.Failures = 4 }), 2},
		{"a receipt", served("b", func(r *fleet.Report) { r.Receipt = true }), 1},
		{"the other pod is gone", func() { w.OnPodsChanged([]fleet.Pod{{UID: "b"}}) }, 0},
	}
	for _, s := range steps {
		s.do()
		if got := testutil.ToFloat64(metrics.Failing); got != s.want {
			t.Errorf("after %s %v pods are counted, want %v", s.name, got, s.want)
		}
	}
}

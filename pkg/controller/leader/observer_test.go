package leader

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// A pod counts as failing as soon as it rejects an output, or after repeated failures.
func TestMetrics_CountFailingPods(t *testing.T) {
	registry := prometheus.NewRegistry()
	metrics := status.NewMetrics(registry)
	reporter := status.NewReporter(status.ReporterConfig{Metrics: metrics, Events: status.NewEventWriter(nil), Template: &v1alpha1.HAProxyTemplateConfig{}})
	w := newObserver(reporter)
	w.fleetReporter = status.NewFleetReporter(status.FleetConfig{}, status.State{})
	w.publisher = publish.New(publish.Settings{}, publish.Clients{}, nil, nil, publish.NewMetrics(registry))
	output := outputOf(t, v1alpha1.HAProxyTemplateConfigSpec{HAProxyConfig: v1alpha1.Template{Template: "global\n  default-path config\n"}})
	served := func(pod string, change func(*fleet.ApplyReport)) func() {
		report := fleet.ApplyReport{Pod: fleet.Pod{UID: pod}, Output: &fleet.Prepared{Output: output}, Entry: checkpoint.PodEntry{LastError: "no"}}
		change(&report)
		return func() { w.OnReport(report) }
	}
	steps := []struct {
		name string
		do   func()
		want float64
	}{
		{"one failure", served("a", func(r *fleet.ApplyReport) { r.Failures = 1 }), 0},
		{"a refusal", served("b", func(r *fleet.ApplyReport) { r.Rejected = true }), 1},
		{"the third failure", served("a", func(r *fleet.ApplyReport) { r.Failures = 3 }), 2},
		{"the same failure again", served("a", func(r *fleet.ApplyReport) { r.Failures = 4 }), 2},
		{"a receipt", served("b", func(r *fleet.ApplyReport) { r.Receipt = true }), 1},
		{"the other pod is gone", func() { w.OnPodsChanged([]fleet.Pod{{UID: "b"}}) }, 0},
	}
	for _, s := range steps {
		s.do()
		if got := testutil.ToFloat64(metrics.Failing); got != s.want {
			t.Errorf("after %s %v pods are counted, want %v", s.name, got, s.want)
		}
	}
}

// outputOf renders a template without inputs.
func outputOf(t *testing.T, spec v1alpha1.HAProxyTemplateConfigSpec) *checkpoint.Output {
	t.Helper()
	renderer, err := render.Compile(&v1alpha1.HAProxyTemplateConfig{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	output, err := renderer.Render(t.Context(), render.Snapshot{}, render.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return output.Output
}

package server

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
)

// metrics holds the agent's Prometheus metrics.
type metrics struct {
	applies    *prometheus.CounterVec
	rejections *prometheus.CounterVec
	violations *prometheus.CounterVec
	reloads    *prometheus.CounterVec
	restores   prometheus.Counter

	masterRestarts    prometheus.Counter
	oldWorkers        prometheus.Gauge
	oldWorkersStopped prometheus.Counter
	reloadsScheduled  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "holdfast", Subsystem: "agent", Name: name, Help: help}
	}
	gauge := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Namespace: "holdfast", Subsystem: "agent", Name: name, Help: help}
	}
	in := promauto.With(reg)
	m := &metrics{
		applies: in.NewCounterVec(counter("apply_total",
			"Number of requests to apply a configuration, by how it was applied: reload, scheduled, runtime, file_only, noop or rejected."),
			[]string{"mode"}),
		rejections: in.NewCounterVec(counter("apply_rejected_total",
			"Number of rejected applies, by stage: reload, probe, unresolved, conflict, missing, or the stage of a request error."),
			[]string{"stage"}),
		violations: in.NewCounterVec(counter("invariant_violations_total",
			"Number of failed consistency checks of HAProxy's worker and files and of the agent's own state, by the name of the check."),
			[]string{"name"}),
		reloads: in.NewCounterVec(counter("reloads_total",
			"Number of HAProxy reloads requested, by result: reload, rejected or unresolved."), []string{"result"}),
		restores: in.NewCounter(counter("restores_total",
			"Number of times that the agent restored the previous configuration and files.")),
		masterRestarts: in.NewCounter(counter("master_restarts_total",
			"Number of HAProxy master restarts detected.")),
		oldWorkers: in.NewGauge(gauge("old_workers",
			"Number of old HAProxy workers that still have connections, or -1 if the master's process table cannot be read.")),
		oldWorkersStopped: in.NewCounter(counter("old_workers_stopped_total",
			"Number of old workers whose connections were closed to stay within the limit on old workers.")),
		reloadsScheduled: in.NewCounter(counter("reloads_scheduled_total",
			"Number of reloads deferred by the minimum reload interval or the limit on old workers. Applies that join a deferred reload are not counted.")),
	}

	// Export these series as zero from the start. Otherwise increase() would miss their first
	// event.
	for _, name := range []string{
		violationForeignWorker, violationFiles, runtimeapi.ViolationMaps, runtimeapi.ViolationCertificates, runtimeapi.ViolationServers,
	} {
		m.violations.WithLabelValues(name)
	}

	for _, stage := range []string{api.StageReload, api.StageUnresolved} {
		m.rejections.WithLabelValues(stage)
	}
	return m
}

func registerEndpointsStatus(reg prometheus.Registerer, status func() endpoints.Status) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: "agent", Name: "endpoints_age_seconds",
		Help: "Time for which the pod's endpoints have been unconfirmed by a controller or unapplied to HAProxy, whichever is longer. It is 0 if no backend names a Service.",
	}, func() float64 {
		s := status()
		return max(s.UnconfirmedFor, s.UnappliedFor).Seconds()
	})
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: "agent", Name: "endpoints_unreadable_namespaces",
		Help: "Number of namespaces whose endpoints the pod's sender cannot read, counted up to 10. Their backends keep their servers.",
	}, func() float64 { return float64(len(status().UnknownNamespaces)) })
}

func registerOverloadGauges(reg prometheus.Registerer, client *haproxy.Client, updater *streamed.Updater) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: "agent", Name: "request_slots_used",
		Help: "Number of requests and upgraded connections that HAProxy's current worker has admitted and not finished, or -1 if that cannot be read.",
	}, func() float64 {
		used, err := client.UsedSlots(context.Background())
		if err != nil {
			return -1
		}
		return float64(used)
	})
	avoided := prometheus.NewDesc("holdfast_agent_avoided_pods",
		"Number of Ready pods that get no new sessions because their connections or requests fail. A Service without such pods has no series.",
		[]string{"ingress_namespace", "ingress_service"}, nil)
	reg.MustRegister(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for service, count := range updater.Avoided() {
			metrics <- prometheus.MustNewConstMetric(avoided, prometheus.GaugeValue, float64(count), service.Namespace, service.Name)
		}
	}))
}

package issuer

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/internal/util/probes"
)

const (
	// syncInterval is the polling interval until the issuer has been healthy for settleTime.
	syncInterval = 3 * time.Second
	settleTime   = time.Minute
	// idleInterval is the polling interval after that. It bounds the delay until an emptied Secret is filled.
	idleInterval = 30 * time.Second
	// syncTimeout limits one reconcile.
	syncTimeout = 30 * time.Second
)

// Run reconciles the certificates and serves health probes and metrics until ctx is done.
func Run(ctx context.Context, options Options, registry *prometheus.Registry) error {
	if err := options.Validate(); err != nil {
		return err
	}

	apiRegistrar, err := newRegistrar(options.ClusterOptions)
	if err != nil {
		return err
	}

	certificates, _ := options.certificates() // Validate already checked for errors
	issuer := &reconciler{
		secrets: apiRegistrar.kube.CoreV1().Secrets(options.Namespace), caSecret: options.CASecret,
		certificates: certificates, clock: clock.RealClock{}, metrics: newMetrics(registry),
	}
	if options.APIService {
		issuer.registrar = apiRegistrar
	}

	waitForProbeServer, err := probes.Serve(ctx, options.HealthAddress, issuer.metrics.handler(registry))
	if err != nil {
		return err
	}

	issuer.run(ctx)
	return waitForProbeServer()
}

// run reconciles until ctx is done. It wakes up every syncInterval. After settleTime without a problem, it skips
// reconciling until idleInterval has passed.
func (r *reconciler) run(ctx context.Context) {
	var lastSync time.Time
	healthySince := time.Now()
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		isIdle := time.Since(healthySince) >= settleTime && time.Since(lastSync) < idleInterval
		if isIdle && !r.mustUnregister(ctx) {
			return
		}

		lastSync = time.Now()
		r.reconcileAndReport(ctx)
		awaitsAPIService := r.registrar != nil && !r.registrar.isServing
		if awaitsAPIService || r.metrics.problem.Load() != "" {
			healthySince = time.Now()
		}
	}, syncInterval)
}

// mustUnregister reports whether the APIService has to be deleted. Even an idle issuer asks at every syncInterval,
// because its own pod is deleted soon after the namespace starts terminating.
func (r *reconciler) mustUnregister(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	return r.registrar != nil && r.registrar.isNamespaceTerminating(ctx)
}

// reconcileAndReport reconciles once and updates readiness. Consecutive identical errors are
// logged only once.
func (r *reconciler) reconcileAndReport(ctx context.Context) {
	syncCtx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	problem := ""
	if err := r.reconcile(syncCtx); err != nil && ctx.Err() == nil {
		problem = err.Error()
	}
	if before := r.metrics.problem.Swap(problem); problem != "" && problem != before {
		klog.FromContext(ctx).Error(nil, "Failed to reconcile, will retry", "problem", problem)
	}
}

func newRegistrar(cluster ClusterOptions) (*registrar, error) {
	config, err := kubeconfig.Load(cluster.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("loading kubeconfig: %w", err)
	}

	config.UserAgent = fieldManager
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Kubernetes client: %w", err)
	}

	untyped, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating dynamic client: %w", err)
	}
	return &registrar{kube: kube, apiServices: untyped.Resource(apiServices), namespace: cluster.Namespace}, nil
}

// metrics holds the issuer's Prometheus metrics and readiness state.
type metrics struct {
	success prometheus.Gauge
	// problem is the last reconcile error as a string. /readyz succeeds if it is empty.
	problem atomic.Value
}

func newMetrics(registry prometheus.Registerer) *metrics {
	auto := promauto.With(registry)
	m := &metrics{
		success: auto.NewGauge(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "issuer", Name: "last_success_timestamp_seconds",
			Help: "Time of the last successful reconcile, in seconds since the Unix epoch.",
		}),
	}
	m.problem.Store("first reconcile has not completed")
	return m
}

// handler serves liveness, readiness and metrics.
func (m *metrics) handler(registry prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if problem := m.problem.Load().(string); problem != "" {
			http.Error(w, problem, http.StatusServiceUnavailable)
			return
		}

		fmt.Fprintln(w, "ok")
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}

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

	"github.com/holdfast-project/holdfast/pkg/kubeconfig"
	"github.com/holdfast-project/holdfast/pkg/probes"
)

const (
	// interval is how long an installation waits for its APIService at most, and for what
	// was emptied to be filled again.
	interval = 3 * time.Second
	// passLimit bounds one pass.
	passLimit = 30 * time.Second
)

// Run keeps the certificates until ctx ends.
func Run(ctx context.Context, options Options, registry *prometheus.Registry) error {
	if err := options.Validate(); err != nil {
		return err
	}
	r, err := newRegistrar(options.Place)
	if err != nil {
		return err
	}
	certificates, _ := options.certificates() // validated
	k := &keeper{
		secrets: r.kube.CoreV1().Secrets(options.Namespace), authority: options.Authority,
		certificates: certificates, clock: clock.RealClock{}, metrics: newMetrics(registry),
	}
	if options.APIService {
		k.registrar = r
	}
	stopped, err := probes.Serve(ctx, options.HealthAddress, k.metrics.handler(registry))
	if err != nil {
		return err
	}
	wait.UntilWithContext(ctx, k.report, interval)
	return stopped()
}

// report makes one pass. What goes wrong in the same way is logged once.
func (k *keeper) report(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, passLimit)
	defer cancel()
	problem := ""
	if err := k.pass(limited); err != nil && ctx.Err() == nil {
		problem = err.Error()
	}
	if before := k.metrics.problem.Swap(problem); problem != "" && problem != before {
		klog.FromContext(ctx).Error(nil, "Could not keep every certificate", "problem", problem)
	}
}

func newRegistrar(place Place) (*registrar, error) {
	config, err := kubeconfig.Load(place.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("finding the cluster: %w", err)
	}
	config.UserAgent = fieldManager
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("making a client: %w", err)
	}
	untyped, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("making a client: %w", err)
	}
	return &registrar{kube: kube, apiServices: untyped.Resource(apiServices), namespace: place.Namespace}, nil
}

// metrics is what the process says about itself.
type metrics struct {
	expiry  *prometheus.GaugeVec
	success prometheus.Gauge
	// problem is what readiness answers; empty is ready.
	problem atomic.Value
}

func newMetrics(registry prometheus.Registerer) *metrics {
	auto := promauto.With(registry)
	m := &metrics{
		expiry: auto.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "issuer", Name: "certificate_expiry_timestamp_seconds",
			Help: "When the certificate in a Secret ends, the authority's included, in seconds since 1970.",
		}, []string{"secret"}),
		success: auto.NewGauge(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "issuer", Name: "last_success_timestamp_seconds",
			Help: "When everything was last found or made right, in seconds since 1970.",
		}),
	}
	m.problem.Store("nothing was read yet")
	return m
}

func (m *metrics) expires(secret string, at time.Time) {
	m.expiry.WithLabelValues(secret).Set(float64(at.Unix()))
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

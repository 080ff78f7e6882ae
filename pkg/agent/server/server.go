package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/mtls"
	"github.com/holdfast-project/holdfast/pkg/probes"
)

// Defaults of the flags. The ports are those of the project's manifests.
const (
	defaultCertDir  = "/etc/holdfast/tls"
	defaultPort     = "9444"
	defaultHealth   = "9445"
	defaultInterval = 2 * time.Second
)

// Config is what an agent needs to know about its pod. AddFlags says what each
// member that is a flag means.
type Config struct {
	Dir         string // shared with HAProxy
	PodName     string
	PodUID      string
	TemplateUID string

	ListenAddress string
	HealthAddress string
	CertDir       string
	PreviousTrust time.Duration

	HAProxyBinary     string
	MinReloadInterval time.Duration
	MaxOldWorkers     int

	// Version is the agent's own, for its state.
	Version string
	// Registry takes the agent's metrics.
	Registry *prometheus.Registry
}

// AddFlags defines the flags. What the downward API puts into the environment
// is their default.
func (c *Config) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	ip := env("POD_IP")
	flags.StringVar(&c.PodName, "pod-name", env("POD_NAME"), "name of this pod ($POD_NAME)")
	flags.StringVar(&c.PodUID, "pod-uid", env("POD_UID"), "UID of this pod, which every request must name ($POD_UID)")
	flags.StringVar(&c.TemplateUID, "template-uid", "",
		"UID of the template this pod belongs to; when empty, that of the first accepted apply is remembered")
	flags.StringVar(&c.ListenAddress, "listen", net.JoinHostPort(ip, defaultPort), "address of the API, TLS 1.3 with client certificates ($POD_IP)")
	flags.StringVar(&c.HealthAddress, "health-listen", net.JoinHostPort(ip, defaultHealth), "address of /healthz, /readyz and /metrics ($POD_IP)")
	flags.StringVar(&c.CertDir, "tls-dir", defaultCertDir, "directory with tls.crt, tls.key and ca.crt, re-read while running")
	flags.DurationVar(&c.PreviousTrust, "previous-trust", mtls.MaxPreviousTrust,
		"how long a replaced ca.crt stays valid beside the new one, at most 24h; 0 revokes it at once")
	flags.StringVar(&c.HAProxyBinary, "haproxy", "haproxy", "binary that is asked why it refuses a configuration, where the running version does not say")
	flags.DurationVar(&c.MinReloadInterval, "min-reload-interval", defaultInterval, "least time between two reloads, at most 1m; the reload of an apply that comes sooner is scheduled for its end")
	flags.IntVar(&c.MaxOldWorkers, "max-old-workers", defaultMaxOldWorkers,
		"most workers of earlier loads that a reload may leave; at the limit the connections of the oldest are closed first")
}

func (c *Config) validate() error {
	switch {
	case c.PodUID == "":
		return errors.New("the pod's UID is not set")
	case c.PodName == "":
		return errors.New("the pod's name is not set")
	case c.MinReloadInterval < 0 || c.MinReloadInterval > api.MaxReloadInterval:
		return fmt.Errorf("minimum reload interval %s is not between 0 and %s", c.MinReloadInterval, api.MaxReloadInterval)
	case c.MaxOldWorkers < 1 || c.MaxOldWorkers > mostOldWorkers:
		return fmt.Errorf("limit of %d old workers is not between 1 and %d", c.MaxOldWorkers, mostOldWorkers)
	case c.Registry == nil:
		return errors.New("no registry for metrics")
	}
	for _, address := range []string{c.ListenAddress, c.HealthAddress} {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return fmt.Errorf("listen address: %w", err)
		}
	}
	return nil
}

const (
	headerTimeout = 5 * time.Second
	// bodyTimeout is for requests without an upload; an apply sets its own.
	bodyTimeout = 15 * time.Second
	// answerTimeout covers a verified read that waits behind a reload.
	answerTimeout = reloadWait + 30*time.Second
	idleTimeout   = 2 * time.Minute
	maxHeader     = 16 << 10
	// shutdownTimeout lets an apply that is under way come to its outcome. A
	// harder end is survived too: the next start resolves it.
	shutdownTimeout = 20 * time.Second
)

// Server is an agent with its listeners.
type Server struct {
	agent    *agent
	certs    *mtls.Files
	uploads  *semaphore.Weighted
	patience time.Duration // with one upload
}

// New checks the configuration and reads the certificates. It changes nothing.
func New(config Config) (*Server, error) {
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("agent configuration: %w", err)
	}
	l, err := newLayout(config.Dir)
	if err != nil {
		return nil, err
	}
	certs, err := mtls.Open(config.CertDir, config.PreviousTrust)
	if err != nil {
		return nil, err
	}
	certs.RegisterRemaining(config.Registry, "agent")
	return &Server{agent: newAgent(config, l, &disk{}), certs: certs, uploads: semaphore.NewWeighted(maxUploads), patience: uploadTimeout}, nil
}

// Run serves until the context ends, and returns when everything it started has
// stopped. The directory is laid out first if that was not done before.
func (s *Server) Run(ctx context.Context) error {
	if err := initialise(ctx, s.agent.disk, s.agent.layout, nil); err != nil {
		return err
	}
	socket := s.agent.layout.agentSocket()
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("removing the socket of an earlier process: %w", err)
	}
	// What kubelet and Prometheus may ask without a certificate.
	health := s.probes()
	health.Handle("GET /metrics", promhttp.HandlerFor(s.agent.config.Registry, promhttp.HandlerOpts{MaxRequestsInFlight: 2, Timeout: bodyTimeout}))
	// What the pod's own containers may ask: nothing here changes the pod.
	local := s.probes()
	local.HandleFunc("GET "+api.RouteState, s.handle(api.StageState, s.state))
	local.HandleFunc("GET "+api.RouteDrain, s.handle(api.StageState, s.drain))
	group, ctx := errgroup.WithContext(ctx)
	for _, e := range []endpoint{
		{name: "api", network: "tcp", address: s.agent.config.ListenAddress, handler: s.network(s.controllerOnly), secure: s.certs.Server()},
		{name: "health", network: "tcp", address: s.agent.config.HealthAddress, handler: health},
		{name: "local", network: "unix", address: socket, handler: local},
	} {
		listener, err := e.listen(ctx)
		if err != nil {
			group.Go(func() error { return err }) // which ends the others
			return group.Wait()
		}
		group.Go(func() error { return e.serve(ctx, listener) })
	}
	group.Go(func() error {
		if err := s.agent.start(ctx); err != nil {
			if ctx.Err() != nil {
				return nil // stopped before HAProxy was there
			}
			return err
		}
		s.agent.watch(ctx)
		return nil
	})
	return group.Wait()
}

// endpoint is one listener with what it serves.
type endpoint struct {
	name, network, address string
	handler                http.Handler
	secure                 *tls.Config // nil: without TLS
}

func (e endpoint) listen(ctx context.Context) (net.Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, e.network, e.address)
	if err == nil && e.network == "unix" {
		// The directory is closed to others already; this is the second lock.
		err = os.Chmod(e.address, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("listening for %s: %w", e.name, err)
	}
	if e.secure != nil {
		listener = tls.NewListener(listener, e.secure)
	}
	return listener, nil
}

func (e endpoint) serve(ctx context.Context, listener net.Listener) error {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "listener", e.name)
	// Requests outlive the signal to stop, up to shutdownTimeout.
	requests := klog.NewContext(context.WithoutCancel(ctx), logger)
	server := &http.Server{
		Handler: e.handler, ReadHeaderTimeout: headerTimeout, ReadTimeout: bodyTimeout,
		WriteTimeout: answerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		BaseContext: func(net.Listener) context.Context { return requests },
		// Handshakes that fail are an event each, and any client can cause them.
		ErrorLog: slog.NewLogLogger(logr.ToSlogHandler(logger), slog.LevelDebug),
	}
	stopped := make(chan error, 1)
	defer context.AfterFunc(ctx, func() {
		ending, cancel := context.WithTimeout(requests, shutdownTimeout)
		defer cancel()
		stopped <- server.Shutdown(ending)
	})()
	if err := server.Serve(probes.KeepOpen(server, listener)); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving %s: %w", e.name, err)
	}
	if err := <-stopped; err != nil {
		return errors.Join(fmt.Errorf("stopping %s: %w", e.name, err), server.Close())
	}
	return nil
}

// network is what the TLS port serves. Everything that concerns the pod is behind the guard.
func (s *Server) network(guard func(http.HandlerFunc) http.HandlerFunc) http.Handler {
	mux := s.probes()
	mux.HandleFunc("GET "+api.RouteState, guard(s.handle(api.StageState, s.addressed(s.state))))
	mux.HandleFunc("POST "+api.RouteApply, guard(s.handle(api.StageFiles, s.addressed(s.apply))))
	mux.HandleFunc("PUT "+api.RouteEpoch, guard(s.handle(api.StageIdentity, s.addressed(s.epoch))))
	return mux
}

// controllerOnly requires the controller's certificate, whatever else is known about the sender.
func (s *Server) controllerOnly(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := s.certs.Authorize(r.Context(), r.TLS, api.ControllerName)
		if err == nil {
			next(w, r)
			return
		}
		status := http.StatusUnauthorized
		if _, ok := errors.AsType[*mtls.RoleError](err); ok {
			status = http.StatusForbidden
		}
		// The peer may hold a better certificate by now. It shows it only in a
		// new handshake, so this connection is of no more use.
		w.Header().Set("Connection", "close")
		klog.FromContext(r.Context()).Info("Refused a request", "peer", r.RemoteAddr, "route", r.URL.Path, "reason", err)
		answerJSON(w, status, api.ErrorDetail{Stage: api.StageIdentity, Message: clip(err.Error())})
	}
}

// probes are what any client may ask on every listener. Health is that of the process alone.
func (s *Server) probes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+api.RouteHealth, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok") // a client that is gone gets no answer
	})
	mux.HandleFunc("GET "+api.RouteReady, func(w http.ResponseWriter, _ *http.Request) {
		if !s.agent.ready() {
			http.Error(w, "initialising", http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ready")
	})
	return mux
}

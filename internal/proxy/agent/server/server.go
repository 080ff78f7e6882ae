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
	"strconv"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/memoryguard"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/mtls"
	"github.com/holdfast-project/holdfast/internal/util/probes"
)

// Flag defaults. The ports match the project's manifests.
const (
	defaultCertDir  = "/etc/holdfast/tls"
	defaultPort     = "9444"
	defaultHealth   = "9445"
	defaultInterval = 2 * time.Second
)

// Config configures an agent. AddFlags documents the fields that have a flag.
type Config struct {
	Dir     string // shared with HAProxy
	PodName string
	PodUID  string
	PodIP   string // the value of ${POD_IP} in HAProxy's configuration

	ListenAddress string
	HealthAddress string
	CertDir       string
	PreviousTrust time.Duration

	MinReloadInterval  time.Duration
	MaxOldWorkers      int
	HAProxyMemoryLimit int64
	LargeFleet         bool

	// Version is the agent version reported in the state.
	Version string
	// Registry receives the agent's metrics. It is required.
	Registry *prometheus.Registry
}

// AddFlags registers the agent's flags. Some defaults come from environment variables set through
// the downward API, which are read with env.
func (c *Config) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	c.PodIP = env("POD_IP")
	flags.StringVar(&c.PodName, "pod-name", env("POD_NAME"), "name of this pod (default from $POD_NAME)")
	flags.StringVar(&c.PodUID, "pod-uid", env("POD_UID"),
		"UID of this pod; requests for any other UID are rejected (default from $POD_UID)")
	flags.StringVar(&c.ListenAddress, "listen", net.JoinHostPort(c.PodIP, defaultPort),
		"listen address of the controller API, which requires TLS 1.3 and a client certificate (default host from $POD_IP)")
	flags.StringVar(&c.HealthAddress, "health-listen", net.JoinHostPort(c.PodIP, defaultHealth),
		"listen address for /healthz, /readyz and /metrics (default host from $POD_IP)")
	flags.StringVar(&c.CertDir, "tls-dir", defaultCertDir,
		"directory with tls.crt, tls.key and ca.crt; changes are picked up without a restart")
	flags.DurationVar(&c.PreviousTrust, "previous-trust", mtls.MaxPreviousTrust,
		"how long the previous CA remains trusted after ca.crt changes, at most 24h; 0 revokes it immediately")
	flags.DurationVar(&c.MinReloadInterval, "min-reload-interval", defaultInterval,
		"minimum time between reloads, at most 1m; an earlier reload is deferred until the interval has passed")
	flags.IntVar(&c.MaxOldWorkers, "max-old-workers", defaultMaxOldWorkers,
		"maximum number of old HAProxy workers; at the limit, one old worker's connections are closed before the next reload")
	flags.BoolVar(&c.LargeFleet, "large-fleet", false, "name 10,000 pairs of Ingress and Service in the traffic metrics instead of 4,000, for a fleet with the capacity Large")
	memoryLimit, _ := strconv.ParseInt(env("HAPROXY_MEMORY_LIMIT"), 10, 64) // The downward API writes a number, or the variable is unset.
	flags.Int64Var(&c.HAProxyMemoryLimit, "haproxy-memory-limit", memoryLimit,
		"memory limit of HAProxy's container in bytes; the agent ends stalled HTTP/2 streams to stay below it, unless it is 0 (default from $HAPROXY_MEMORY_LIMIT)")
}

func (c *Config) validate() error {
	switch {
	case c.PodUID == "":
		return errors.New("pod UID is required")
	case c.PodName == "":
		return errors.New("pod name is required")
	case c.MinReloadInterval < 0 || c.MinReloadInterval > api.MaxReloadInterval:
		return fmt.Errorf("minimum reload interval %s must be between 0 and %s", c.MinReloadInterval, api.MaxReloadInterval)
	case c.MaxOldWorkers < 1 || c.MaxOldWorkers > maxOldWorkersLimit:
		return fmt.Errorf("maximum number of old workers %d must be between 1 and %d", c.MaxOldWorkers, maxOldWorkersLimit)
	case c.HAProxyMemoryLimit < 0:
		return fmt.Errorf("HAProxy's memory limit %d must not be negative", c.HAProxyMemoryLimit)
	case c.Registry == nil:
		return errors.New("metrics registry is required")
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
	// bodyTimeout applies to requests without an upload. An apply sets its own deadline.
	bodyTimeout = 15 * time.Second
	// responseTimeout is long enough for a verified state request that waits for a reload.
	responseTimeout = haproxy.ReloadTimeout + 30*time.Second
	idleTimeout     = 2 * time.Minute
	maxHeader       = 16 << 10
	// shutdownTimeout gives an apply in progress time to finish. If it is interrupted anyway, the
	// next start resolves it.
	shutdownTimeout = 20 * time.Second
)

// Server runs an agent and its HTTP listeners.
type Server struct {
	agent         *agent
	certs         *mtls.Files
	memory        *memoryguard.Guard
	uploads       *semaphore.Weighted
	uploadTimeout time.Duration
	// stopping is closed when Run begins to shut down.
	stopping <-chan struct{}
	streams  sync.WaitGroup
}

// New validates the configuration and loads the TLS certificates. It does not write to disk.
func New(config Config) (*Server, error) {
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("agent configuration: %w", err)
	}

	layout, err := filestore.NewLayout(config.Dir)
	if err != nil {
		return nil, err
	}

	certs, err := mtls.Open(config.CertDir, config.PreviousTrust)
	if err != nil {
		return nil, err
	}

	certs.RegisterExpiryMetric(config.Registry, "agent")
	a := newAgent(config, layout, &filestore.Disk{})
	registerOverloadGauges(config.Registry, a.haproxy, a.endpoints)
	return &Server{
		agent: a, certs: certs,
		memory:  memoryguard.New(a.haproxy, config.HAProxyMemoryLimit, config.Registry),
		uploads: semaphore.NewWeighted(filestore.MaxUploads), uploadTimeout: uploadTimeout,
	}, nil
}

// Run serves until ctx ends and returns once everything that it started has stopped. It
// initializes the directory first if necessary.
func (s *Server) Run(ctx context.Context) error {
	if err := initializeDir(ctx, s.agent.disk, s.agent.layout, nil); err != nil {
		return err
	}

	// Exiting closes every CLI connection, so let HAProxy finish its responses first.
	defer s.agent.haproxy.CLI.Shutdown(haproxy.ShutdownTimeout)
	socket := s.agent.layout.AgentSocket()
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("removing stale agent socket: %w", err)
	}

	// The health listener serves the kubelet and Prometheus without TLS.
	health := s.probes()
	limits := promhttp.HandlerOpts{MaxRequestsInFlight: 2, Timeout: bodyTimeout}
	health.Handle("GET /metrics", promhttp.HandlerFor(s.agent.config.Registry, limits))

	// The local socket serves read-only routes to the pod's own containers.
	local := s.probes()
	local.HandleFunc("GET "+api.RouteState, s.handle(api.StageState, s.state))
	local.HandleFunc("GET "+api.RouteDrain, s.handle(api.StageState, s.drain))
	group, ctx := errgroup.WithContext(ctx)
	s.stopping = ctx.Done()
	defer s.streams.Wait()
	controllerAPI := s.apiHandler(s.controllerOnly)
	for _, h := range []httpService{
		{name: "api", network: "tcp", address: s.agent.config.ListenAddress, handler: controllerAPI, tlsConfig: s.certs.Server()},
		{name: "health", network: "tcp", address: s.agent.config.HealthAddress, handler: health},
		{name: "local", network: "unix", address: socket, handler: local},
	} {
		listener, err := h.listen(ctx)
		if err != nil {
			group.Go(func() error { return err }) // Stops the listeners that already started.
			return group.Wait()
		}

		group.Go(func() error { return h.serve(ctx, listener) })
	}

	group.Go(func() error {
		s.agent.endpoints.Run(ctx)
		return nil
	})
	group.Go(func() error {
		s.memory.Run(ctx)
		return nil
	})
	s.agent.traffic.OnOutcomes = s.agent.endpoints.NoteOutcomes
	group.Go(func() error { return s.agent.traffic.Receive(ctx, s.agent.layout.Run()) })
	group.Go(func() error {
		s.agent.traffic.WatchRoutes(ctx, os.DirFS(s.agent.layout.Current()))
		return nil
	})
	group.Go(func() error {
		if err := s.agent.start(ctx); err != nil {
			if ctx.Err() != nil {
				return nil // The agent was stopped while it waited for HAProxy.
			}
			return err
		}

		s.agent.watch(ctx)
		return nil
	})
	return group.Wait()
}

// httpService is a listen address and its handler.
type httpService struct {
	name, network, address string
	handler                http.Handler
	tlsConfig              *tls.Config // nil for plain HTTP
}

func (h httpService) listen(ctx context.Context) (net.Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, h.network, h.address)
	if err == nil && h.network == "unix" {
		// Defense in depth: the directory is already restricted to its owner.
		err = os.Chmod(h.address, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("listening for %s: %w", h.name, err)
	}
	if h.tlsConfig != nil {
		listener = tls.NewListener(listener, h.tlsConfig)
	}
	return listener, nil
}

func (h httpService) serve(ctx context.Context, listener net.Listener) error {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "listener", h.name)

	// Requests in progress may continue for shutdownTimeout after ctx ends.
	requests := klog.NewContext(context.WithoutCancel(ctx), logger)
	server := &http.Server{
		Handler: h.handler, ReadHeaderTimeout: headerTimeout, ReadTimeout: bodyTimeout,
		WriteTimeout: responseTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		BaseContext: func(net.Listener) context.Context { return requests },
		// Log at debug level, because any client can cause TLS handshake errors.
		ErrorLog: slog.NewLogLogger(logr.ToSlogHandler(logger), slog.LevelDebug),
	}
	stopped := make(chan error, 1)
	defer context.AfterFunc(ctx, func() {
		ending, cancel := context.WithTimeout(requests, shutdownTimeout)
		defer cancel()
		stopped <- server.Shutdown(ending)
	})()
	if err := server.Serve(probes.LimitUnauthenticated(server, listener)); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving %s: %w", h.name, err)
	}
	if err := <-stopped; err != nil {
		return errors.Join(fmt.Errorf("stopping %s: %w", h.name, err), server.Close())
	}
	return nil
}

// apiHandler returns the handler for the TLS listener. authorize wraps all routes except the
// probes.
func (s *Server) apiHandler(authorize func(http.HandlerFunc) http.HandlerFunc) http.Handler {
	mux := s.probes()
	mux.HandleFunc("GET "+api.RouteState, authorize(s.handle(api.StageState, s.requireTarget(s.state))))
	mux.HandleFunc("POST "+api.RouteApply, authorize(s.handle(api.StageFiles, s.requireTarget(s.apply))))
	mux.HandleFunc("GET "+api.RouteEndpoints, authorize(s.streamEndpoints))
	mux.HandleFunc("PUT "+api.RouteEpoch, authorize(s.handle(api.StageIdentity, s.requireTarget(s.epoch))))
	return mux
}

// controllerOnly rejects requests that lack a valid controller certificate.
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

		// Close the connection. The client may have a renewed certificate, which it can only
		// present in a new handshake.
		w.Header().Set("Connection", "close")
		klog.FromContext(r.Context()).Info("Rejected unauthorized request", "peer", r.RemoteAddr, "route", r.URL.Path, "reason", err)
		writeJSON(w, status, api.ErrorDetail{Stage: api.StageIdentity, Message: sanitizeMessage(err.Error())})
	}
}

// probes returns the unauthenticated routes that every listener serves. Liveness depends only on
// the agent process, not on HAProxy.
func (s *Server) probes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+api.RouteHealth, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok") // Fails only if the client has disconnected.
	})
	mux.HandleFunc("GET "+api.RouteReady, func(w http.ResponseWriter, _ *http.Request) {
		if !s.agent.ready() {
			http.Error(w, "initializing", http.StatusServiceUnavailable)
			return
		}

		_, _ = io.WriteString(w, "ready")
	})
	return mux
}

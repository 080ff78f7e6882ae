// Package probes runs the HTTP server for liveness probes, readiness probes and metrics. Callers
// provide the handlers. The server does not use TLS, so they must not expose secrets.
package probes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"k8s.io/klog/v2"
)

// Request limits that protect against slow or abusive clients.
const (
	headerTimeout = 5 * time.Second
	readTimeout   = 10 * time.Second
	writeTimeout  = 30 * time.Second
	idleTimeout   = time.Minute
	maxHeader     = 16 << 10
)

// Serve starts the server in the background and stops it when ctx is canceled. It returns an error
// immediately if it cannot listen on address. The returned wait function blocks until the server
// has stopped.
func Serve(ctx context.Context, address string, handler http.Handler) (wait func() error, err error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listening for health probes and metrics: %w", err)
	}

	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout,
		WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
	}
	done := make(chan error, 1)
	go func() { done <- server.Serve(LimitUnauthenticated(server, listener)) }()
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // probes need no graceful shutdown
	klog.FromContext(ctx).Info("Serving health probes and metrics", "address", listener.Addr().String())
	return func() error {
		defer stop()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serving health probes and metrics: %w", err)
		}
		return nil
	}, nil
}

// NewRegistry returns a Prometheus registry with the standard Go and process collectors.
func NewRegistry() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return registry
}

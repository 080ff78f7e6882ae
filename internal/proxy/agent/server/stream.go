package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// reauthorizeInterval limits how long a stream outlives its certificate, or the trust in that certificate's CA.
const reauthorizeInterval = 5 * time.Second

// streamEndpoints receives endpoints from one controller replica. The replica only relays the state of Kubernetes, so
// it need not be the leader.
func (s *Server) streamEndpoints(w http.ResponseWriter, r *http.Request) {
	if requested, actual := r.Header.Values(api.HeaderPodUID), s.agent.config.PodUID; !slices.Equal(requested, []string{actual}) {
		conflict := api.NewConflict(api.ReasonWrongPod, "this pod has UID %s, but the request is for %q", actual, requested)
		writeJSON(w, http.StatusConflict, conflict)
		return
	}

	// http.Server.Shutdown waits for this handler only until it has taken over the connection.
	s.streams.Add(1)
	defer s.streams.Done()
	conn, err := stream.Accept(w, r)
	if err == nil {
		group, ctx := errgroup.WithContext(r.Context())
		group.Go(func() error { return s.agent.endpoints.Serve(ctx, conn) })
		group.Go(func() error { return s.keepAuthorizing(ctx, r) })
		err = group.Wait()
	}

	klog.FromContext(r.Context()).V(2).Info("Endpoint stream ended", "peer", r.RemoteAddr, "reason", err)
}

// keepAuthorizing returns an error as soon as the request's stream must end.
func (s *Server) keepAuthorizing(ctx context.Context, r *http.Request) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.stopping:
			return errors.New("agent is shutting down")
		case <-time.After(reauthorizeInterval):
		}

		if err := s.certs.Authorize(ctx, r.TLS, api.ControllerName); err != nil {
			return err
		}
	}
}

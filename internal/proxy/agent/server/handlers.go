package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// maxDrain is the longest wait that a drain request can ask for.
const maxDrain = 5 * time.Minute

// requestError is an error with the HTTP status and the stage to report to the client.
type requestError struct {
	status int
	stage  string
	err    error
}

func (e *requestError) Error() string { return fmt.Sprintf("%s: %v", e.stage, e.err) }
func (e *requestError) Unwrap() error { return e.err }

// badRequest returns an error that is reported with status 400.
func badRequest(stage, format string, args ...any) error {
	return &requestError{http.StatusBadRequest, stage, fmt.Errorf(format, args...)}
}

var (
	errStarting = &requestError{http.StatusServiceUnavailable, api.StageStartup, errors.New("agent is initializing")}
	// errBusy rejects an upload before its body is parsed.
	errBusy = &requestError{http.StatusServiceUnavailable, api.StageBusy, errors.New("too many concurrent uploads")}
	// errStopping rejects an apply that would change a stopping HAProxy.
	errStopping = &requestError{http.StatusServiceUnavailable, api.StageStopping,
		errors.New("HAProxy is shutting down and cannot load a new configuration")}
)

// routeFunc handles a request and returns the response body, to be encoded as JSON.
type routeFunc func(http.ResponseWriter, *http.Request) (any, error)

// handle adapts a routeFunc to an HTTP handler. stage is reported for errors that do not specify
// one.
func (s *Server) handle(stage string, next routeFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := next(w, r)
		if err != nil {
			s.writeError(w, r, err, stage)
			return
		}
		writeJSON(w, http.StatusOK, body)
	}
}

// requireTarget passes a request on only if the agent is ready and the request is addressed to
// this pod and its template.
func (s *Server) requireTarget(next routeFunc) routeFunc {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		if !s.agent.ready() {
			return nil, errStarting
		}

		for _, name := range []string{api.HeaderPodUID, api.HeaderTemplateUID, api.HeaderTemplateName, api.HeaderTerm} {
			// With duplicate headers, a proxy and the agent could use different values.
			if count := len(r.Header.Values(name)); count > 1 {
				return nil, badRequest(api.StageRequest, "header %s is given %d times", name, count)
			}
		}

		if requested, actual := r.Header.Get(api.HeaderPodUID), s.agent.config.PodUID; requested != actual {
			return nil, api.NewConflict(api.ReasonWrongPod, "this pod has UID %s, but the request is for %q", actual, requested)
		}

		template := requestTemplate(r)
		if len(template.Name) > api.MaxTemplateNameBytes {
			return nil, badRequest(api.StageRequest, "header %s exceeds %d bytes", api.HeaderTemplateName, api.MaxTemplateNameBytes)
		}
		if c := fence.CheckTemplate(template, s.agent.published.Load().journal.template()); c != nil {
			return nil, c
		}
		return next(w, r)
	}
}

func requestTemplate(r *http.Request) fence.Template {
	return fence.Template{UID: r.Header.Get(api.HeaderTemplateUID), Name: r.Header.Get(api.HeaderTemplateName)}
}

func (s *Server) state(_ http.ResponseWriter, r *http.Request) (any, error) {
	published := s.agent.published.Load()
	if published == nil {
		return nil, errStarting
	}

	verify, err := boolParam(r, api.QueryVerify, false)
	withPlan, planErr := boolParam(r, api.QueryPlan, true)
	err = errors.Join(err, planErr)
	if err == nil && verify {
		published, err = s.verify(r)
	}
	if err != nil {
		return nil, err
	}

	state := published.state
	state.Files = published.applied.FileStates()
	state.Endpoints = s.agent.endpoints.Status()
	state.Busy = s.agent.traffic.History.LastMinute().IsBusy()
	state.Verified = verify
	if !withPlan {
		state.AppliedPlan = nil
	}
	return state, nil
}

// verify checks the pod for drift. By default it checks everything at once. With api.QuerySpread it works in small
// steps, and with api.QueryMaxAge it may reuse a recent result.
func (s *Server) verify(r *http.Request) (*snapshot, error) {
	spread, err := millisecondsParam(r, api.QuerySpread, 0, api.MaxSpread)
	if err != nil {
		return nil, err
	}

	maxAge, err := millisecondsParam(r, api.QueryMaxAge, 0, api.MaxVerificationAge)
	if err != nil {
		return nil, err
	}
	if spread == 0 && maxAge == 0 {
		return s.agent.verifiedState(r.Context())
	}

	check := &driftCheck{agent: s.agent, maxAge: maxAge, pause: spreadOver(spread, s.stopping)}
	return check.run(r.Context())
}

func (s *Server) epoch(w http.ResponseWriter, r *http.Request) (any, error) {
	var announced api.Announcement
	raw, err := bounded.ReadAll(http.MaxBytesReader(w, r.Body, api.MaxEpochBytes+1), api.MaxEpochBytes)
	if err == nil {
		err = decodeStrict(raw, &announced)
	}
	if err != nil {
		return nil, badRequest(api.StageRequest, "%w", err)
	}
	if announced.LeaderEpoch == 0 {
		return nil, badRequest(api.StageRequest, "leader_epoch must not be zero")
	}
	return s.agent.announce(r.Context(), announced.LeaderEpoch, r.Header.Get(api.HeaderTerm))
}

func (s *Server) apply(w http.ResponseWriter, r *http.Request) (any, error) {
	if !s.uploads.TryAcquire(1) {
		return nil, errBusy
	}

	defer s.uploads.Release(1)
	form, err := openMultipart(w, r, s.uploadTimeout)
	if err != nil {
		return nil, err
	}

	up := &upload{template: requestTemplate(r), term: r.Header.Get(api.HeaderTerm), shutdown: s.stopping}
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		up.local = netip.AddrPortFrom(local.AddrPort().Addr().Unmap(), local.AddrPort().Port())
	}

	up.reloadInterval, err = millisecondsParam(r, api.QueryReloadInterval, s.agent.config.MinReloadInterval, api.MaxReloadInterval)
	if err != nil {
		return nil, err
	}
	if err := s.agent.receive(form, up); err != nil {
		return nil, err
	}
	return s.agent.apply(r.Context(), up)
}

// drain serves the preStop hook. It waits for HAProxy to exit, for at most the duration in the parameter "bound". If
// HAProxy exits, it creates the file that tells the other containers to exit too.
func (s *Server) drain(w http.ResponseWriter, r *http.Request) (any, error) {
	bound, err := time.ParseDuration(r.URL.Query().Get("bound"))
	if err != nil || bound <= 0 || bound > maxDrain {
		return nil, badRequest(api.StageRequest, "bound %q must be a positive duration of at most %s", r.URL.Query().Get("bound"), maxDrain)
	}
	if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bound + haproxy.CommandTimeout)); err != nil {
		return nil, err
	}

	s.agent.terminating.Store(true)
	report := s.agent.haproxy.Drain(r.Context(), bound)
	if !report.Ended {
		s.agent.terminating.Store(false)
		return report, nil
	}
	return report, s.agent.disk.Write(s.agent.layout.Drained(), nil)
}

// writeError maps an error to an HTTP response.
func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error, stage string) {
	// Drain the body first. Otherwise a client that is still sending would see a broken connection
	// instead of the response. The read deadline limits how long this takes.
	_, _ = io.CopyN(io.Discard, r.Body, plan.LargeApplyBytes)
	var conflict *api.Conflict
	var missing *api.Missing
	var reqErr *requestError
	status := http.StatusInternalServerError
	detail := api.ErrorDetail{Stage: stage, Message: sanitizeMessage(err.Error())}
	var body any = &detail
	switch {
	case errors.As(err, &conflict):
		status = http.StatusConflict
		detail.Stage = "conflict"
		body = s.agent.addPodState(conflict)
	case errors.As(err, &missing):
		status = http.StatusConflict
		detail.Stage = "missing"
		body = missing
	case errors.As(err, &reqErr):
		status = reqErr.status
		detail = api.ErrorDetail{Stage: reqErr.stage, Message: sanitizeMessage(reqErr.err.Error())}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		status = http.StatusServiceUnavailable
		detail.Stage = api.StageBusy
	}

	if r.URL.Path == api.RouteApply {
		s.agent.metrics.rejections.WithLabelValues(detail.Stage).Inc()
	}

	logger := klog.FromContext(r.Context())
	if status == http.StatusInternalServerError {
		logger.Error(err, "Request failed", "route", r.URL.Path)
	} else {
		logger.V(2).Info("Rejected request", "route", r.URL.Path, "status", status, "reason", err)
	}

	writeJSON(w, status, body)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	encoded, err := json.Marshal(body)
	if err != nil {
		panic(err) // The API types always marshal.
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(encoded, '\n')) // Fails only if the client has disconnected.
}

// boolParam parses an optional query parameter whose value is 0 or 1.
func boolParam(r *http.Request, name string, defaultValue bool) (bool, error) {
	switch values := r.URL.Query()[name]; {
	case len(values) == 0:
		return defaultValue, nil
	case len(values) == 1 && values[0] == "1":
		return true, nil
	case len(values) == 1 && values[0] == "0":
		return false, nil
	}
	return false, badRequest(api.StageRequest, "query parameter %s must be 0 or 1 and appear only once", name)
}

// millisecondsParam parses an optional duration, and caps it at limit.
func millisecondsParam(r *http.Request, name string, defaultValue, limit time.Duration) (time.Duration, error) {
	values := r.URL.Query()[name]
	if len(values) == 0 {
		return defaultValue, nil
	}
	millis, err := strconv.ParseUint(values[0], 10, 31) // 31 bits cannot overflow a Duration.
	if err != nil || len(values) > 1 {
		return 0, badRequest(api.StageRequest, "query parameter %s must be a number of milliseconds and appear only once", name)
	}
	return min(time.Duration(millis)*time.Millisecond, limit), nil
}

package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// maxUploads bounds the bodies that are read at once, each of which may hold
// api.MaxApplyBytes on disk. One controller needs one.
const maxUploads = 2

// maxDrain bounds how long a drain may be asked to wait.
const maxDrain = 5 * time.Minute

// requestError refuses a request in one of its stages.
type requestError struct {
	status int
	stage  string
	err    error
}

func (e *requestError) Error() string { return fmt.Sprintf("%s: %v", e.stage, e.err) }
func (e *requestError) Unwrap() error { return e.err }

// invalid says that a request breaks the contract.
func invalid(stage, format string, args ...any) error {
	return &requestError{http.StatusBadRequest, stage, fmt.Errorf(format, args...)}
}

var (
	errStarting = &requestError{http.StatusServiceUnavailable, api.StageStartup, errors.New("initialising")}
	// errBusy turns an upload away before it costs anything.
	errBusy = &requestError{http.StatusServiceUnavailable, api.StageBusy, errors.New("too many uploads at once")}
	// errStopping refuses an apply that a stopping HAProxy would have to load.
	errStopping = &requestError{http.StatusServiceUnavailable, api.StageStopping, errors.New("HAProxy is stopping and accepts nothing new")}
)

// route translates a request for the state machine, and returns the body of the answer.
type route func(http.ResponseWriter, *http.Request) (any, error)

// handle answers what a route returns; stage is for errors that have none.
func (s *Server) handle(stage string, next route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := next(w, r)
		if err != nil {
			s.fail(w, r, err, stage)
			return
		}
		answerJSON(w, http.StatusOK, body)
	}
}

// addressed admits requests that are meant for this pod, once it is ready.
func (s *Server) addressed(next route) route {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		if !s.agent.ready() {
			return nil, errStarting
		}
		for _, name := range []string{api.HeaderPodUID, api.HeaderTemplateUID, api.HeaderTerm} {
			// A proxy in between may have read either of two values.
			if count := len(r.Header.Values(name)); count > 1 {
				return nil, invalid(api.StageRequest, "header %s is given %d times", name, count)
			}
		}
		if meant, actual := r.Header.Get(api.HeaderPodUID), s.agent.config.PodUID; meant != actual {
			return nil, refuse(api.ReasonWrongPod, "this is pod %s, the request is for %q", actual, meant)
		}
		if c := checkTemplate(r.Header.Get(api.HeaderTemplateUID), s.agent.published.Load().state.TemplateUID); c != nil {
			return nil, c
		}
		return next(w, r)
	}
}

func (s *Server) state(_ http.ResponseWriter, r *http.Request) (any, error) {
	published := s.agent.published.Load()
	if published == nil {
		return nil, errStarting
	}
	verify, err := flagOf(r, api.QueryVerify, false)
	withPlan, planErr := flagOf(r, api.QueryPlan, true)
	if err = errors.Join(err, planErr); err == nil && verify {
		published, err = s.agent.verified(r.Context())
	}
	if err != nil {
		return nil, err
	}
	state := published.state
	state.Verified = verify
	if !withPlan {
		state.AppliedPlan = nil
	}
	return state, nil
}

func (s *Server) epoch(w http.ResponseWriter, r *http.Request) (any, error) {
	var announced api.Announcement
	raw, err := readPart(http.MaxBytesReader(w, r.Body, api.MaxEpochBytes+1), api.MaxEpochBytes)
	if err == nil {
		err = decodeStrict(raw, &announced)
	}
	if err != nil {
		return nil, invalid(api.StageRequest, "%w", err)
	}
	if announced.LeaderEpoch == 0 {
		return nil, invalid(api.StageRequest, "leader_epoch must not be zero")
	}
	return s.agent.announce(r.Context(), announced.LeaderEpoch, r.Header.Get(api.HeaderTerm))
}

func (s *Server) apply(w http.ResponseWriter, r *http.Request) (any, error) {
	if !s.uploads.TryAcquire(1) {
		return nil, errBusy
	}
	defer s.uploads.Release(1)
	form, err := formOf(w, r, s.patience)
	if err != nil {
		return nil, err
	}
	up := &upload{templateUID: r.Header.Get(api.HeaderTemplateUID), term: r.Header.Get(api.HeaderTerm)}
	if up.reloadInterval, err = reloadIntervalOf(r, s.agent.config.MinReloadInterval); err != nil {
		return nil, err
	}
	if err := s.agent.receive(form, up); err != nil {
		return nil, err
	}
	return s.agent.apply(r.Context(), up)
}

func (s *Server) drain(w http.ResponseWriter, r *http.Request) (any, error) {
	bound, err := time.ParseDuration(r.URL.Query().Get("bound"))
	if err != nil || bound <= 0 || bound > maxDrain {
		return nil, invalid(api.StageRequest, "bound %q is not a duration up to %s", r.URL.Query().Get("bound"), maxDrain)
	}
	if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bound + askTimeout)); err != nil {
		return nil, err
	}
	return s.agent.haproxy.drain(r.Context(), bound), nil
}

// fail answers an error by its type.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error, stage string) {
	// A sender that is still sending would see a broken connection instead of
	// the answer. The read deadline bounds how long this takes.
	_, _ = io.CopyN(io.Discard, r.Body, api.MaxApplyBytes) // its end is all that is waited for
	var conflict *api.Conflict
	var missing *api.Missing
	var refused *requestError
	status, detail := http.StatusInternalServerError, api.ErrorDetail{Stage: stage, Message: clip(err.Error())}
	var body any = &detail
	switch {
	case errors.As(err, &conflict):
		status, detail.Stage, body = http.StatusConflict, "conflict", s.agent.locate(conflict)
	case errors.As(err, &missing):
		status, detail.Stage, body = http.StatusConflict, "missing", missing
	case errors.As(err, &refused):
		status, detail = refused.status, api.ErrorDetail{Stage: refused.stage, Message: clip(refused.err.Error())}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		status, detail.Stage = http.StatusServiceUnavailable, api.StageBusy
	}
	if r.URL.Path == api.RouteApply {
		s.agent.metrics.rejections.WithLabelValues(detail.Stage).Inc()
	}
	logger := klog.FromContext(r.Context())
	if status == http.StatusInternalServerError {
		logger.Error(err, "Could not carry out a request", "route", r.URL.Path)
	} else {
		logger.V(2).Info("Refused a request", "route", r.URL.Path, "status", status, "reason", err)
	}
	answerJSON(w, status, body)
}

func answerJSON(w http.ResponseWriter, status int, body any) {
	encoded, err := json.Marshal(body)
	if err != nil {
		panic(err) // our own types, without anything that JSON cannot hold
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(encoded, '\n')) // a client that is gone gets no answer
}

// flagOf reads a query parameter that is 0, 1 or left out.
func flagOf(r *http.Request, name string, otherwise bool) (bool, error) {
	switch values := r.URL.Query()[name]; {
	case len(values) == 0:
		return otherwise, nil
	case len(values) == 1 && values[0] == "1":
		return true, nil
	case len(values) == 1 && values[0] == "0":
		return false, nil
	}
	return false, invalid(api.StageRequest, "query parameter %s must be 0 or 1, once", name)
}

// reloadIntervalOf reads api.QueryReloadInterval, which may be left out.
func reloadIntervalOf(r *http.Request, otherwise time.Duration) (time.Duration, error) {
	values := r.URL.Query()[api.QueryReloadInterval]
	if len(values) == 0 {
		return otherwise, nil
	}
	millis, err := strconv.ParseUint(values[0], 10, 31)
	if err != nil || len(values) > 1 {
		return 0, invalid(api.StageRequest, "query parameter %s must be a number of milliseconds, once", api.QueryReloadInterval)
	}
	return min(time.Duration(millis)*time.Millisecond, api.MaxReloadInterval), nil
}

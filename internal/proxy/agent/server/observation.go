package server

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
)

// errLocksOut means that a canary has failed by the verdict of traffic.Judge.
var errLocksOut = errors.New("HAProxy refuses most of the traffic that it forwarded before")

// observation is the part of a canary that watches real traffic.
type observation struct {
	usual api.UsualTraffic
	// isRepeat means that an earlier trial has failed, which silence does not refute.
	isRepeat bool
	// canceled and shutdown end it without a verdict. Unlike the rest of an apply, it can be interrupted.
	canceled, shutdown <-chan struct{}
}

// newObservation returns nil unless the upload asks for one. ctx is that of the request.
func newObservation(ctx context.Context, up *upload, before traffic.Minute) *observation {
	request := up.manifest.Canary
	if !request.Observe {
		return nil
	}
	o := &observation{usual: before.Usual(), isRepeat: request.Earlier.Rate > 0, canceled: ctx.Done(), shutdown: up.shutdown}
	if o.isRepeat && !before.IsBusy() {
		o.usual = request.Earlier
	}
	return o
}

// observeTraffic judges the traffic of a canary's worker after each second. It returns what it has seen if there is a
// verdict, which is no error or errLocksOut.
func (a *agent) observeTraffic(ctx context.Context, o *observation, loaded haproxy.Observation) (*api.Observation, error) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var trial []traffic.Counts
	start := a.traffic.History.Total()
	previous := start
	for {
		select {
		case <-o.canceled:
			return nil, errors.New("the controller ended the canary")
		case <-o.shutdown:
			return nil, errors.New("the agent is shutting down")
		case <-ticker.C:
		}
		total := a.traffic.History.Total()
		trial = append(trial, total.Since(previous))
		previous = total
		seen, locksOut := traffic.Judge(o.usual, trial)
		switch {
		case a.terminating.Load():
			return nil, errors.New("the pod is shutting down")
		case locksOut:
			return &seen, errLocksOut
		case len(trial) < int(api.ObservationTime/time.Second):
			continue
		case o.isRepeat && total.Forwarded == start.Forwarded:
			return nil, errors.New("the first trial refused most requests, and this one forwarded none")
		}
		now, err := a.haproxy.Observe(ctx)
		if err != nil || now.WorkerID() != loaded.WorkerID() || now.Info.Stopping != 0 {
			return nil, errors.New("the new worker stopped while its traffic was observed")
		}
		return &seen, nil
	}
}

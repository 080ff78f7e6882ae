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
	// mustForward means that an earlier trial has failed, which silence does not refute. It is false if the previous
	// output refuses all visitors too.
	mustForward bool
	// canceled and shutdown end it without a verdict. Unlike the rest of an apply, it can be interrupted.
	canceled, shutdown <-chan struct{}
}

// newObservation returns nil unless the upload asks for one. ctx is that of the request. For a repeat, it first observes
// the current output, because the refusals of the earlier trial may have had another cause.
func (a *agent) newObservation(ctx context.Context, up *upload, before traffic.Minute) (*observation, error) {
	request := up.manifest.Canary
	if !request.Observe {
		return nil, nil
	}
	o := &observation{usual: before.Usual(), canceled: ctx.Done(), shutdown: up.shutdown}
	isRepeat := request.Earlier.Rate > 0
	if !isRepeat {
		return o, nil
	}
	if !before.IsBusy() {
		o.usual = request.Earlier
	}
	control := make([]traffic.Counts, api.ControlTime/time.Second)
	for second := range control {
		start := a.traffic.History.Total()
		if err := o.await(time.After(time.Second)); err != nil {
			return nil, errCanaryNotStarted(err.Error())
		}
		control[second] = a.traffic.History.Total().Since(start)
	}
	share, applies := before.ControlShare(control, o.usual.Rate)
	if applies {
		o.usual.Share = min(o.usual.Share, share)
	}
	o.mustForward = !applies || share > 0
	return o, nil
}

// await waits for a timer, and returns an error if the observation is interrupted first.
func (o *observation) await(timer <-chan time.Time) error {
	select {
	case <-o.canceled:
		return errors.New("the controller ended the canary")
	case <-o.shutdown:
		return errors.New("the agent is shutting down")
	case <-timer:
		return nil
	}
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
		if err := o.await(ticker.C); err != nil {
			return nil, err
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
		case o.mustForward && total.Forwarded == start.Forwarded:
			return nil, errors.New("the first trial refused most requests, and this one forwarded none")
		}
		now, err := a.haproxy.Observe(ctx)
		if err != nil || now.WorkerID() != loaded.WorkerID() || now.Info.Stopping != 0 {
			return nil, errors.New("the new worker stopped while its traffic was observed")
		}
		return &seen, nil
	}
}

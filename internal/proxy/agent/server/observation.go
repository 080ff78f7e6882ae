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

// trafficTrial is the part of a canary that watches real traffic.
type trafficTrial struct {
	usual traffic.Baseline
	// mustForward means that the trial does not pass unless it forwards a request, because an earlier trial has failed.
	// It is false if the previous output refuses all visitors too.
	mustForward bool
	// canceled and shutdown end it without a verdict. Unlike the rest of an apply, it can be interrupted.
	canceled, shutdown <-chan struct{}
}

// newTrafficTrial returns nil unless the upload asks for one. ctx is that of the request.
//
// It first observes the current output in two cases. Before a second trial, the refusals of the first may have had another
// cause. Just after an apply, the last seconds describe an earlier output, which may have had other sites.
func (a *agent) newTrafficTrial(ctx context.Context, up *upload, before traffic.Minute) (*trafficTrial, error) {
	request := up.manifest.Canary
	if !request.Observe {
		return nil, nil
	}

	t := &trafficTrial{usual: before.Baseline(), canceled: ctx.Done(), shutdown: up.shutdown}
	isRepeat := request.Earlier.Rate > 0
	isOutdated := before.IsBusy() && time.Since(a.lastApplied) < traffic.RecentPeriod
	if !isRepeat && !isOutdated {
		return t, nil
	}

	control, err := a.observeControl(t)
	if err != nil {
		return nil, errCanaryNotStarted(err.Error())
	}
	if !isRepeat {
		t.usual = t.usual.AtMost(control)
		return t, nil
	}

	if !before.IsBusy() {
		t.usual = traffic.EarlierBaseline(request.Earlier)
	}

	usual, refusesAll := t.usual.AfterControl(before, control)
	t.usual = usual
	t.mustForward = !refusesAll
	return t, nil
}

// observeControl returns the counts of each second of the next api.ControlTime.
func (a *agent) observeControl(t *trafficTrial) ([]traffic.Counts, error) {
	control := make([]traffic.Counts, api.ControlTime/time.Second)
	for second := range control {
		start := a.traffic.History.Total()
		if err := t.await(time.After(time.Second)); err != nil {
			return nil, err
		}

		control[second] = a.traffic.History.Total().Since(start)
	}
	return control, nil
}

// await waits for a timer, and returns an error if the observation is interrupted first.
func (t *trafficTrial) await(timer <-chan time.Time) error {
	select {
	case <-t.canceled:
		return errors.New("the controller ended the canary")
	case <-t.shutdown:
		return errors.New("the agent is shutting down")
	case <-timer:
		return nil
	}
}

// observeTraffic judges the traffic of a canary's worker after each second. If the trial passes, or fails with
// errLocksOut, it returns what it has seen. Any other error means that there is no verdict.
func (a *agent) observeTraffic(ctx context.Context, t *trafficTrial, loaded haproxy.Observation) (*api.Observation, error) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var trial []traffic.Counts
	start := a.traffic.History.Total()
	previous := start
	for {
		if err := t.await(ticker.C); err != nil {
			return nil, err
		}

		total := a.traffic.History.Total()
		trial = append(trial, total.Since(previous))
		previous = total
		seen, locksOut := t.usual.Judge(trial)
		switch {
		case a.terminating.Load():
			return nil, errors.New("the pod is shutting down")
		case locksOut:
			return &seen, errLocksOut
		case len(trial) < int(api.ObservationTime/time.Second):
			continue
		case t.mustForward && total.Forwarded == start.Forwarded:
			return nil, errors.New("the first run refused most requests, and this one forwarded none")
		}

		now, err := a.haproxy.Observe(ctx)
		if err != nil || now.WorkerID() != loaded.WorkerID() || now.Info.Stopping != 0 {
			return nil, errors.New("the new worker stopped while its traffic was observed")
		}
		return &seen, nil
	}
}

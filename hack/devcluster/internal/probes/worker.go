package probes

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Worker runs one probe for one run of a container.
type Worker struct {
	Spec *corev1.Probe
	// Initial is the verdict before the first result.
	Initial bool
	// FirstDelay is added to initialDelaySeconds before the first probe. The kubelet uses a random
	// delay within the period instead.
	FirstDelay time.Duration
	// Probe executes the probe once.
	Probe func(ctx context.Context) error
	// OnFailure is called for every failed probe, so that an event can be recorded.
	OnFailure func(err error)
	// OnThreshold is called whenever consecutive results reach their threshold.
	OnThreshold func(ok bool)
}

// Run probes until ctx is canceled. If once is set, as for a startup probe, it returns when the
// success threshold is reached.
func (w Worker) Run(ctx context.Context, once bool) {
	if !sleep(ctx, time.Duration(w.Spec.InitialDelaySeconds)*time.Second+w.FirstDelay) {
		return
	}
	tally := NewTally(w.Spec, w.Initial)
	ticks := time.NewTicker(Period(w.Spec))
	defer ticks.Stop()
	for {
		err := w.Probe(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.OnFailure(err)
		}
		ok, decided := tally.Add(err == nil)
		if decided {
			w.OnThreshold(ok)
			if ok && once {
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
	}
}

// Period returns the interval between probes, which is at least one second.
func Period(spec *corev1.Probe) time.Duration {
	return time.Duration(max(1, spec.PeriodSeconds)) * time.Second
}

func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

const (
	// rejectPause is how long a pod whose HAProxy refused the checkpoint is left
	// alone. The same bytes at once would be refused again.
	rejectPause = time.Minute
	// resolvePause is the time between two reads of a pod whose apply was not
	// answered, or was put off.
	resolvePause = 500 * time.Millisecond
	// resolveLimit bounds those reads. It is the time the client gives an apply
	// from the upload to the answer, so that whatever the agent began has ended.
	resolveLimit = client.ApplyTimeout
)

// start is what a term knows of the start of one pod from a checkpoint.
type start struct {
	// began is when the apply was sent, zero while none is under way.
	began time.Time
	// heldUntil keeps the pod from being started again at once. It ends early when
	// one of the pod's containers was restarted.
	heldUntil time.Time
	// refusal is why the last start failed, until it is reported.
	refusal *selection.Refusal
}

// errMoved says that the pod is not where the apply expected it, or that an apply
// without an answer left no trace.
var errMoved = errors.New("the pod is in another state")

// errPending says that the pod took the output and has not loaded it yet.
var errPending = errors.New("its reload is still to come")

// startable are the bootstrap pods to start now, and the time until another one
// is.
func (f *Fleet) startable(bootstrap []observation) (due []observation, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wait = idlePause
	for _, o := range bootstrap {
		m := f.members[o.pod.UID]
		switch {
		case m == nil || !m.start.began.IsZero():
		case time.Until(m.start.heldUntil) > 0:
			wait = min(wait, time.Until(m.start.heldUntil))
		default:
			due = append(due, o)
		}
	}
	return due, wait
}

// ended takes the refusals of starts that have failed.
func (f *Fleet) ended() (refusals []*selection.Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.members {
		if m.start.refusal != nil {
			refusals = append(refusals, m.start.refusal)
			m.start.refusal = nil
		}
	}
	return refusals
}

// launch starts one pod in a goroutine, unless recovery has ended. An apply is
// never broken off, unless its pod is gone.
func (f *Fleet) launch(ctx context.Context, o observation, d *decision) {
	if !f.applies.TryAcquire(1) {
		return // the end of another start wakes the next attempt
	}
	f.mu.Lock()
	m := f.members[o.pod.UID]
	if m == nil || f.recoverable.Err() != nil {
		f.mu.Unlock()
		f.applies.Release(1)
		return
	}
	m.start.began = time.Now()
	f.mu.Unlock()
	f.work.Go(func() {
		err := f.start(m.life, o, d)
		f.applies.Release(1)
		var refusal *selection.Refusal
		if m.life.Err() == nil {
			refusal = f.explain(ctx, o.pod, d, err)
		}
		f.mu.Lock()
		m.start = start{refusal: refusal}
		if refusal != nil {
			m.start.heldUntil = time.Now().Add(pauseAfter(refusal))
		}
		f.mu.Unlock()
		f.Wake()
	})
}

// start gives one bootstrap pod the checkpoint. The agent expects a pod that has
// nothing: no plan, no token, and the phase that tells it from one that merely
// lost what it had. An apply that was not answered, or was put off, is resolved by
// reading the pod, since no other intent may be recorded before.
func (f *Fleet) start(ctx context.Context, at observation, d *decision) error {
	request := f.request(d.Prepared, at.state, d.epoch)
	request.Manifest.ExpectedPhase = api.PhaseBootstrap
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	var a answer
	result, err := f.parts.Agents.Apply(callCtx, f.target(at.pod), request)
	if err == nil {
		a, err = d.judge(at.pod, result)
	} else if callCtx.Err() != nil {
		// Whatever the client made of the end of the time: the request may be with
		// the pod.
		err = &client.UnansweredError{Pod: at.pod.Name, Err: err}
	}
	first := err
	for began := time.Now(); ; {
		switch _, unanswered := errors.AsType[*client.UnansweredError](err); {
		case !unanswered && !a.isScheduled():
			return err
		case ctx.Err() != nil, time.Since(began) >= resolveLimit:
			return cmp.Or(first, err)
		}
		a, err = f.resolve(ctx, at, d.Prepared)
	}
}

// resolve reads what became of an apply, and waits for a moment while that is not
// known yet: the error is an UnansweredError then.
func (f *Fleet) resolve(ctx context.Context, at observation, o *Prepared) (answer, error) {
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	state, err := f.parts.Agents.State(callCtx, f.target(at.pod), verified)
	if err == nil {
		a, found, err := o.find(at.pod, state)
		switch refusal := o.refusalIn(state, at.state.LastApply); {
		case found && !a.isScheduled():
			return a, err
		case !found && refusal != nil:
			return a, refusal
		case !found:
			return a, errMoved
		}
	}
	select {
	case <-ctx.Done():
	case <-time.After(resolvePause):
	}
	return answer{}, &client.UnansweredError{Pod: at.pod.Name, Err: cmp.Or(err, errPending)}
}

// explain makes a start's error a refusal.
func (f *Fleet) explain(ctx context.Context, pod Pod, d *decision, err error) *selection.Refusal {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "pod", pod.Name, "plan", d.Plan.ID)
	if err == nil {
		f.metrics.Starts.WithLabelValues("started").Inc()
		logger.Info("Started a pod from a checkpoint", "checksum", d.Checksum())
		return nil
	}
	outcome := "failed"
	refusal := pod.refusal(checkpoint.ReasonPodNotStarted, "It is tried again by itself; see the agent's log",
		"expected to start, found %s", brief(d.redact(describe(err))))
	var rejected *rejectedError
	var unanswered *client.UnansweredError
	var conflict *client.ConflictError
	floor, outranked := f.floorIn(err, d.epoch)
	switch {
	case errors.As(err, &rejected):
		outcome, refusal = "rejected", d.rejection(pod, rejected)
	case outranked:
		refusal = pod.refusal(checkpoint.ReasonEpochOutranked, "It is tried again by itself with a higher epoch; if that does not help, delete the pod",
			"expected an epoch of at most %d, found %d", f.parts.Term.Epoch(), floor)
		refusal.Quiet = f.raise(ctx, floor)
	case errors.Is(err, errMoved), errors.As(err, &conflict):
		refusal = pod.refusal(checkpoint.ReasonPodMoved, "It is read again by itself", "expected a bootstrap pod at its start, found another state")
		refusal.Quiet = true
	case errors.As(err, &unanswered):
		refusal = pod.refusal(checkpoint.ReasonPodNotStarted, fmt.Sprintf("If its node is dead, delete the pod: kubectl delete pod %s --force --grace-period=0", pod.Name),
			"expected an answer to its start, found %s", describe(unanswered.Err))
	}
	refusal.Checksum = d.Checksum()
	f.metrics.Starts.WithLabelValues(outcome).Inc()
	if refusal.Quiet {
		logger.Info("Skipped starting a pod from a checkpoint", "reason", refusal.Reason, "err", refusal.Message)
	} else {
		logger.Error(refusal, "Could not start a pod from a checkpoint")
	}
	return refusal
}

// rejection is the refusal for a pod whose HAProxy does not load the checkpoint.
func (o *Prepared) rejection(pod Pod, rejected *rejectedError) *selection.Refusal {
	r := pod.refusal(checkpoint.ReasonPodRejected, "See HAProxy's log in the pod. It stays NotReady and is tried again after a minute, or when restarted",
		"expected its HAProxy to load the checkpoint, found: %s", Cut(o.redact(selection.Alerts(rejected.detail.Message)), maxVerdictBytes))
	r.Checksum, r.Pods = o.Checksum(), []string{pod.Name}
	return r
}

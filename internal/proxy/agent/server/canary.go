package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// errCanaryNotStarted returns the error for a canary apply that is rejected before its output is loaded.
func errCanaryNotStarted(reason string) error {
	return &requestError{http.StatusServiceUnavailable, api.StageBusy, errors.New("cannot start the canary: " + reason)}
}

// canary holds the tests that must pass before a canary apply is committed.
type canary struct {
	client probeClient
	// probes are the required probes, and those that passed before the output was loaded.
	probes []api.Probe
	// handoverTimeout limits the wait for the previous worker to close its listeners.
	handoverTimeout time.Duration
	// trial is nil if only the probes decide.
	trial       *trafficTrial
	trialResult *api.Observation
}

// canaryFailure says why a canary is not committed. probe is empty unless a probe has failed.
type canaryFailure struct {
	probe string
	err   error
}

func (f *canaryFailure) detail() *api.ErrorDetail {
	if errors.Is(f.err, errLocksOut) {
		return &api.ErrorDetail{Stage: api.StageTraffic, Message: f.err.Error()}
	}
	if f.probe == "" {
		return &api.ErrorDetail{Stage: api.StageUnresolved, Message: sanitizeMessage(fmt.Sprintf("could not probe the configuration: %v", f.err))}
	}
	return &api.ErrorDetail{Stage: api.StageProbe, Message: sanitizeMessage(fmt.Sprintf("probe %q: %v", f.probe, f.err))}
}

// applyCanary loads the upload and commits it only if the probes that passed before still pass. It
// always reloads, so that a new worker is probed and a single mechanism restores the previous set of
// files (filestore.Set).
func (a *agent) applyCanary(ctx context.Context, up *upload, p pendingApply) (*api.Result, error) {
	m := &up.manifest
	if a.isStopping() {
		return nil, errStopping
	}
	if !up.local.IsValid() {
		return nil, errors.New("the request did not arrive on an IP address that can be probed")
	}

	// 1. Reject probes of the agent itself. They would pass with any output.
	if i := slices.IndexFunc(m.Canary.Probes, func(probe api.Probe) bool { return a.isOwnPort(up, probe.Port) }); i >= 0 {
		if err := up.staging.Discard(); err != nil {
			return nil, err
		}

		probe := m.Canary.Probes[i]
		failure := &canaryFailure{probe: probe.Name, err: fmt.Errorf("port %d belongs to the agent, not to HAProxy", probe.Port)}
		result := a.rejectCanary(m.PlanID, failure)
		a.metrics.applies.WithLabelValues(string(result.Mode)).Inc()
		a.finishApply(ctx, result)
		return result, nil
	}

	// 2. If a reload is scheduled, run it now. The scheduled set is the pod's applied plan, so the canary must be
	// compared with that set, and a failed canary must restore it.
	if s := a.journal.Scheduled; s != nil {
		a.runScheduledReload(ctx, s)
		a.publishState()
		if a.journal.Scheduled != nil {
			return nil, errCanaryNotStarted("the scheduled reload cannot run yet")
		}
		if conflict := fence.CheckBaseline(m, a.phase(), a.appliedPlan(), a.journal.token()); conflict != nil {
			return nil, conflict
		}
	}

	// 3. Complete the new set.
	staged := up.newSet()
	if err := a.completeSet(up, staged); err != nil {
		return nil, err
	}
	if !a.makeRoomForReload(ctx, a.observed) {
		return nil, errCanaryNotStarted("HAProxy cannot be reloaded yet")
	}

	// 4. Find the usual traffic.
	before := a.traffic.History.LastMinute()
	trial, err := a.newTrafficTrial(ctx, up, before)
	if err != nil {
		return nil, err
	}

	// 5. Find the probes that pass with the current set, then load the new set and repeat those probes.
	c, err := a.probeBaseline(ctx, probeClient{ip: up.local.Addr(), timeout: a.probeTimeout}, m.Canary.Probes)
	if err != nil {
		return nil, err
	}

	p.Canary = true
	c.trial = trial
	result, err := a.activate(ctx, &activation{staged: staged, pending: p, canary: c})
	if err == nil && !result.OK {
		a.traffic.History.Rewind(before)
	}
	return result, err
}

// isOwnPort reports whether one of the agent's listeners uses the port.
func (a *agent) isOwnPort(up *upload, port int32) bool {
	_, health, _ := net.SplitHostPort(a.config.HealthAddress) // Config.validate has checked the address.
	return port == int32(up.local.Port()) || strconv.Itoa(int(port)) == health
}

// probeBaseline runs the probes against the current worker. A probe that fails here is ignored after the reload,
// unless it is required. probeBaseline therefore returns an error if probes may have failed for a reason other than
// the configuration, such as a stopping worker.
func (a *agent) probeBaseline(ctx context.Context, p probeClient, probes []api.Probe) (*canary, error) {
	if a.workerStatus() == api.WorkerAbsent {
		return nil, errCanaryNotStarted("no HAProxy worker is responding")
	}
	if a.workerAwaitsRepair() {
		// The current worker may still run the output of a rejected canary. Probes that this output breaks would fail
		// in the baseline and be ignored, so a second canary of the same output would pass.
		return nil, errCanaryNotStarted("HAProxy has not loaded the restored configuration yet")
	}

	began := time.Now()
	before := a.observed
	if n := len(before.Old); n > 0 {
		// If HAProxy has just reloaded, let the previous worker close its listeners first. Continue after the timeout,
		// so that a hung old worker does not block every canary.
		a.haproxy.AwaitHandover(ctx, before.Old[n-1].PID, p.timeout/2)
	}

	errs := p.run(ctx, probes)
	seen, err := a.haproxy.Observe(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil || seen.WorkerID() != before.WorkerID() || seen.Info.Stopping != 0:
		return nil, errCanaryNotStarted("the HAProxy worker stopped while it was probed")
	}

	// Give the handover the time that the baseline did not use, so that one canary waits for at most five probe
	// timeouts in total: three for the baseline and the handover, and two for the probes after the reload.
	c := &canary{client: p, handoverTimeout: max(3*p.timeout-time.Since(began), p.timeout/2)}
	for i, probe := range probes {
		if errs[i] != nil && !probe.Required {
			klog.FromContext(ctx).Info("Ignoring a probe that fails before the canary", "probe", probe.Name, "reason", errs[i])
			continue
		}

		c.probes = append(c.probes, probe)
	}
	return c, nil
}

// testCanary probes the worker that a successful reload started, and then observes its traffic. It returns nil if the output may
// be committed, which is always the case for an apply without a canary.
func (a *agent) testCanary(ctx context.Context, c *canary, loaded haproxy.ReloadResult) *canaryFailure {
	if c == nil {
		return nil
	}

	// Wait until the previous worker has closed its listeners. Otherwise it could respond to a probe of a port or path
	// that the new configuration no longer serves, and the probe would pass by mistake.
	if previous := loaded.Before.Info.PID; len(c.probes) > 0 && !a.haproxy.AwaitHandover(ctx, previous, c.handoverTimeout) {
		return &canaryFailure{err: fmt.Errorf("previous worker %d did not stop accepting connections", previous)}
	}

	errs := c.client.run(ctx, c.probes)
	seen, err := a.haproxy.Observe(ctx)
	failed := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	switch {
	case seen.Info.Stopping != 0:
		return &canaryFailure{err: errors.New("HAProxy is shutting down")}
	case failed >= 0:
		return &canaryFailure{probe: c.probes[failed].Name, err: errs[failed]}
	case err != nil || seen.WorkerID() != loaded.After.WorkerID():
		return &canaryFailure{err: errors.New("the new worker stopped while it was probed")}
	case c.trial == nil:
		return nil
	}

	c.trialResult, err = a.observeTraffic(ctx, c.trial, loaded.After)
	if err != nil {
		return &canaryFailure{err: err}
	}
	return nil
}

// restoreAfterCanary restores the previous set and replaces the canary's worker immediately, even at
// the limit on old workers. If that reload fails, the watch loop retries it.
func (a *agent) restoreAfterCanary(ctx context.Context, staged *filestore.Set, failure *canaryFailure) *api.Result {
	a.restorePreviousSet(ctx)
	// Bypass recordObservation, which would count the canary's worker as an invariant violation.
	a.observed, a.observeErr = a.haproxy.Observe(ctx)
	a.lastRepair = time.Time{}
	a.repairWorker(ctx)
	if a.workerStatus() != api.WorkerOwned {
		failure.err = fmt.Errorf("%w; HAProxy has not loaded the previous configuration yet", failure.err)
	}
	return a.rejectCanary(staged.PlanID, failure)
}

func (a *agent) rejectCanary(planID string, failure *canaryFailure) *api.Result {
	result := a.reject(planID, failure.detail())
	result.FailedProbe = failure.probe
	return result
}

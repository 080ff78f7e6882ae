package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/probes"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/process"
)

// firstProbeDelay gives a process time to start listening. An earlier probe would fail, and the
// next one would not run for a whole period.
const firstProbeDelay = 200 * time.Millisecond

// runProbes runs the container's probes until ctx is canceled: first the startup probe, then the
// readiness and liveness probes concurrently.
func (c *container) runProbes(ctx context.Context, running *process.Process, unhealthy chan<- string) {
	var workers sync.WaitGroup
	defer workers.Wait()
	fail := func(kind string) {
		select {
		case unhealthy <- "failed its " + kind + " probe":
		default: // a restart is already pending
		}
	}
	if spec := c.spec.StartupProbe; spec != nil {
		up := false
		c.newProbeWorker(spec, running, "Startup", false, func(ok bool) {
			if up = ok; !ok {
				fail("startup")
			}
		}).Run(ctx, true)
		if !up {
			return
		}
		c.updateStatus(func() {
			c.started = true
			c.ready = c.spec.ReadinessProbe == nil
		})
		c.signalOnce.Do(func() { close(c.startedOnce) })
	}
	if spec := c.spec.ReadinessProbe; spec != nil {
		worker := c.newProbeWorker(spec, running, "Readiness", false, func(ok bool) { c.updateStatus(func() { c.ready = ok }) })
		workers.Go(func() { worker.Run(ctx, false) })
	}
	if spec := c.spec.LivenessProbe; spec != nil {
		// Stop liveness probing once the pod is terminating, so that it causes no restart.
		livenessCtx, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(c.stopContext(), cancel)
		worker := c.newProbeWorker(spec, running, "Liveness", true, func(ok bool) {
			if !ok {
				fail("liveness")
			}
		})
		// Wait one period so that a process that is still starting is not killed.
		worker.FirstDelay = probes.Period(spec)
		workers.Go(func() {
			defer stop()
			defer cancel()
			worker.Run(livenessCtx, false)
		})
	}
}

func (c *container) newProbeWorker(spec *corev1.Probe, running *process.Process, kind string, initial bool, decided func(bool)) probes.Worker {
	target := c.probeTarget(running)
	return probes.Worker{
		Spec:       spec,
		Initial:    initial,
		FirstDelay: firstProbeDelay,
		Probe:      func(ctx context.Context) error { return c.pod.prober.Probe(ctx, spec, target) },
		OnFailure: func(err error) {
			c.pod.event(corev1.EventTypeWarning, "Unhealthy", fmt.Sprintf("%s probe failed: container %s: %v", kind, c.spec.Name, err))
		},
		OnThreshold: decided,
	}
}

func (c *container) probeTarget(running *process.Process) probes.Target {
	return probes.Target{
		PodIP:     c.pod.object().Status.PodIP,
		Container: c.spec,
		Exec: func(ctx context.Context, command []string, output *bytes.Buffer) (int, error) {
			return running.Exec(ctx, command, process.Streams{Out: output, Err: output})
		},
	}
}

func (c *container) postStart(ctx context.Context, running *process.Process) error {
	if c.spec.Lifecycle == nil || c.spec.Lifecycle.PostStart == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.stopContext(), cancel)()
	return c.runHook(ctx, running, c.spec.Lifecycle.PostStart)
}

// preStop runs the preStop hook until limit is done. A failed hook is reported as an event and
// does not prevent termination.
func (c *container) preStop(ctx context.Context, running *process.Process, limit context.Context) {
	if c.spec.Lifecycle == nil || c.spec.Lifecycle.PreStop == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(limit, cancel)()
	if err := c.runHook(ctx, running, c.spec.Lifecycle.PreStop); err != nil {
		c.pod.event(corev1.EventTypeWarning, "FailedPreStopHook", fmt.Sprintf("container %s: %v", c.spec.Name, err))
	}
}

func (c *container) runHook(ctx context.Context, running *process.Process, handler *corev1.LifecycleHandler) error {
	switch {
	case handler.Exec != nil:
		var output bytes.Buffer
		code, err := running.Exec(ctx, handler.Exec.Command, process.Streams{Out: &output, Err: &output})
		if err != nil {
			return err
		}
		if code != 0 {
			return fmt.Errorf("exit code %d: %s", code, output.String())
		}
		return nil
	case handler.HTTPGet != nil:
		return c.pod.prober.Probe(ctx, &corev1.Probe{
			ProbeHandler:   corev1.ProbeHandler{HTTPGet: handler.HTTPGet},
			TimeoutSeconds: corev1.DefaultTerminationGracePeriodSeconds,
		}, c.probeTarget(running))
	case handler.Sleep != nil:
		return sleep(ctx, handler.Sleep.Seconds)
	}
	return errors.New("unsupported lifecycle hook type")
}

func sleep(ctx context.Context, seconds int64) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Duration(seconds) * time.Second):
		return nil
	}
}

package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/containerlog"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/process"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/process/entry"
)

type role int

const (
	roleMain role = iota
	roleInit
	roleSidecar
)

// startErrorCode is the exit code that Kubernetes reports for a command that cannot be started.
const startErrorCode = 128

// container manages one container of a pod across restarts. The fields reported in the container
// status are guarded by pod.mu.
type container struct {
	pod    *pod
	spec   *corev1.Container
	role   role
	policy corev1.RestartPolicy
	// startedOnce is closed the first time the container counts as started. The pod waits on it
	// for sidecars.
	startedOnce chan struct{}
	signalOnce  sync.Once

	state, lastState corev1.ContainerState
	ready, started   bool
	restarts         int32
	attempts         int
	id               string
	process          *process.Process
	log, previousLog *containerlog.Log
}

func newContainers(p *pod, object *corev1.Pod) []*container {
	var list []*container
	add := func(spec *corev1.Container, r role) {
		list = append(list, &container{
			pod: p, spec: spec, role: r, policy: object.Spec.RestartPolicy,
			startedOnce: make(chan struct{}),
			state:       corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "PodInitializing"}},
		})
	}
	for i := range object.Spec.InitContainers {
		spec := &object.Spec.InitContainers[i]
		if spec.RestartPolicy != nil && *spec.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			add(spec, roleSidecar)
		} else {
			add(spec, roleInit)
		}
	}
	for i := range object.Spec.Containers {
		add(&object.Spec.Containers[i], roleMain)
	}
	if len(object.Spec.InitContainers) == 0 {
		for _, c := range list {
			c.state.Waiting.Reason = "ContainerCreating"
		}
	}
	return list
}

// stopContext returns the context that is canceled when this container should terminate.
func (c *container) stopContext() context.Context {
	if c.role == roleSidecar {
		return c.pod.sidecarStop
	}
	return c.pod.stop
}

// waitStarted waits for a sidecar to start. It returns false if the pod is stopped first.
func (c *container) waitStarted() bool {
	select {
	case <-c.startedOnce:
		return true
	case <-c.pod.stop.Done():
		return false
	}
}

// updateStatus runs change under pod.mu and triggers a status report.
func (c *container) updateStatus(change func()) {
	c.pod.mu.Lock()
	change()
	c.pod.mu.Unlock()
	c.pod.triggerStatusReport()
}

// runOnce starts the container and blocks until its process exits.
func (c *container) runOnce(backoff time.Duration) runResult {
	running, err := c.start()
	if err != nil {
		return c.recordStartFailure(err)
	}
	c.pod.event(corev1.EventTypeNormal, "Started", "Started container "+c.spec.Name)
	result := c.supervise(running)
	<-c.log.Done()
	result.replaced = result.stoppedByNode && c.restartsAfter(result) && time.Since(running.Started) > backoff
	c.recordExit(running, result)
	return result
}

func (c *container) start() (*process.Process, error) {
	spec, err := c.processSpec()
	if err != nil {
		return nil, &entry.Failure{Reason: "CreateContainerConfigError", Message: err.Error()}
	}
	log, output, err := c.newLog()
	if err != nil {
		return nil, err
	}
	running, err := process.Start(spec, output)
	_ = output.Close()
	if err != nil {
		return nil, err
	}
	id := uuid.NewString()
	c.updateStatus(func() {
		if c.id != "" {
			c.restarts++
		}
		c.id = id
		c.process = running
		c.previousLog = c.log
		c.log = log
		c.state = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(running.Started)}}
		c.started = c.spec.StartupProbe == nil
		c.ready = c.started && c.spec.ReadinessProbe == nil
	})
	if c.started {
		c.signalOnce.Do(func() { close(c.startedOnce) })
	}
	return running, nil
}

// newLog creates the log for the next run. It keeps the previous run's log and deletes the one
// before that.
func (c *container) newLog() (*containerlog.Log, *os.File, error) {
	dir := filepath.Join(c.pod.podDir(), "logs")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, fmt.Errorf("creating log directory: %w", err)
	}
	c.attempts++
	name := func(n int) string { return filepath.Join(dir, fmt.Sprintf("%s-%d.log", c.spec.Name, n)) }
	_ = os.Remove(name(c.attempts - 2))
	_ = os.Remove(name(c.attempts-2) + ".1")
	return containerlog.New(name(c.attempts))
}

// recordStartFailure records that the container's process could not be started.
func (c *container) recordStartFailure(err error) runResult {
	failure := &entry.Failure{}
	if !errors.As(err, &failure) {
		failure = &entry.Failure{Reason: entry.ReasonCreate, Message: err.Error()}
	}
	c.pod.event(corev1.EventTypeWarning, "Failed", fmt.Sprintf("Container %s: %s", c.spec.Name, failure.Message))
	if failure.Reason != entry.ReasonRun {
		return runResult{reason: failure.Reason, message: failure.Message}
	}
	// A command that cannot be executed counts as a run that exited immediately.
	now := metav1.Now()
	c.updateStatus(func() {
		if c.id != "" {
			c.restarts++
		}
		c.id = uuid.NewString()
		c.state = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			ExitCode: startErrorCode, Reason: "StartError", Message: failure.Message,
			StartedAt: now, FinishedAt: now, ContainerID: containerID(c.id),
		}}
	})
	return runResult{started: true, code: startErrorCode, reason: entry.ReasonRun, message: failure.Message}
}

// supervise runs the container's hooks and probes until its process exits. It terminates the
// process if the pod is stopped or the container becomes unhealthy.
func (c *container) supervise(running *process.Process) runResult {
	ctx, cancel := context.WithCancel(c.pod.ctx)
	var probeWorkers sync.WaitGroup
	defer probeWorkers.Wait()
	defer cancel()
	unhealthy := make(chan string, 1)
	probeWorkers.Go(func() { c.runProbes(ctx, running, unhealthy) })
	if err := c.postStart(ctx, running); err != nil {
		select {
		case unhealthy <- "postStart hook failed: " + err.Error():
		default:
		}
	}
	select {
	case <-running.Done():
		return runResult{started: true, code: running.Exit().Code}
	case <-c.stopContext().Done():
		c.pod.event(corev1.EventTypeNormal, "Killing", "Stopping container "+c.spec.Name)
		c.terminate(ctx, running, c.pod.kill)
	case reason := <-unhealthy:
		c.pod.event(corev1.EventTypeNormal, "Killing", fmt.Sprintf("Container %s %s, will be restarted", c.spec.Name, reason))
		limit, done := context.WithTimeout(c.pod.kill, c.restartGracePeriod())
		c.terminate(ctx, running, limit)
		done()
	}
	return runResult{started: true, code: running.Exit().Code, stoppedByNode: true}
}

// restartGracePeriod returns the grace period for restarting an unhealthy container.
func (c *container) restartGracePeriod() time.Duration {
	if probe := c.spec.LivenessProbe; probe != nil && probe.TerminationGracePeriodSeconds != nil {
		return time.Duration(*probe.TerminationGracePeriodSeconds) * time.Second
	}
	if seconds := c.pod.object().Spec.TerminationGracePeriodSeconds; seconds != nil {
		return time.Duration(*seconds) * time.Second
	}
	return corev1.DefaultTerminationGracePeriodSeconds * time.Second
}

// terminate runs the preStop hook, sends the stop signal, and sends SIGKILL once limit is done. Time spent
// in the hook counts against the limit.
func (c *container) terminate(ctx context.Context, running *process.Process, limit context.Context) {
	c.preStop(ctx, running, limit)
	running.Signal(c.stopSignal())
	select {
	case <-running.Done():
	case <-limit.Done():
		running.Kill()
		<-running.Done()
	}
}

// stopSignal stands in for the STOPSIGNAL of an image. HAProxy's images set SIGUSR1, which lets requests finish.
func (c *container) stopSignal() syscall.Signal {
	if slices.Contains(c.spec.Command, "haproxy") {
		return syscall.SIGUSR1
	}
	return syscall.SIGTERM
}

// recordExit records the terminated state of a run.
func (c *container) recordExit(running *process.Process, result runResult) {
	exit := running.Exit()
	reason := "Error"
	if exit.Code == 0 {
		reason = "Completed"
	}
	message := result.message
	if message == "" {
		message = c.terminationMessage(exit.Code)
	}
	c.updateStatus(func() {
		c.process = nil
		exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			ExitCode: int32(exit.Code), Signal: int32(exit.Signal), Reason: reason, Message: message,
			StartedAt: metav1.NewTime(running.Started), FinishedAt: metav1.NewTime(exit.Finished),
			ContainerID: containerID(c.id),
		}}
		if result.replaced {
			c.lastState = exited
			return
		}
		c.ready = false
		c.started = false
		c.state = exited
	})
	c.pod.logger.Info("Container exited", "container", c.spec.Name, "code", exit.Code, "stoppedByNode", result.stoppedByNode)
}

// backOff sets the waiting state that is shown until the next restart.
func (c *container) backOff(result runResult, delay time.Duration) {
	waiting := &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff", Message: fmt.Sprintf("back-off %s restarting container %s", delay, c.spec.Name)}
	if result.reason != "" {
		waiting.Reason = result.reason
		waiting.Message = result.message
	}
	c.updateStatus(func() {
		if c.state.Terminated != nil {
			c.lastState = c.state
		}
		c.ready = false
		c.started = false
		c.state = corev1.ContainerState{Waiting: waiting}
	})
}

// markTerminated restores the last terminated state of a container that was waiting for a restart
// but will not run again.
func (c *container) markTerminated() {
	c.updateStatus(func() {
		if c.state.Waiting != nil && c.lastState.Terminated != nil {
			c.state = c.lastState
			c.lastState = corev1.ContainerState{}
		}
	})
}

func containerID(id string) string { return "process://" + id }

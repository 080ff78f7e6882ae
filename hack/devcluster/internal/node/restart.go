package node

import (
	"os"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	backoffStart = 500 * time.Millisecond
	backoffLimit = 10 * time.Second
	// backoffReset is how long a container must run for its restart backoff to be reset.
	backoffReset = 20 * time.Second
)

// runContainers runs the init containers in order and then the main containers concurrently. It
// stops the sidecars after the main containers have exited.
func (p *pod) runContainers() {
	var sidecars, mains sync.WaitGroup
	defer sidecars.Wait()
	defer p.stopSidecars()
	for _, c := range p.containersWithRole(roleInit, roleSidecar) {
		if c.role == roleSidecar {
			sidecars.Go(c.runWithRestarts)
			if !c.waitStarted() {
				return
			}
			continue
		}
		c.runWithRestarts()
		if !p.succeeded(c) {
			return
		}
	}
	for _, c := range p.containersWithRole(roleMain) {
		mains.Go(c.runWithRestarts)
	}
	mains.Wait()
}

func (p *pod) containersWithRole(roles ...role) []*container {
	var found []*container
	for _, c := range p.containers {
		for _, r := range roles {
			if c.role == r {
				found = append(found, c)
			}
		}
	}
	return found
}

func (p *pod) succeeded(c *container) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return c.state.Terminated != nil && c.state.Terminated.ExitCode == 0
}

// runWithRestarts runs a container and restarts it according to its restart policy. It returns
// when no restart is due or the container is stopped.
func (c *container) runWithRestarts() {
	delay := backoffStart
	for {
		begun := time.Now()
		result := c.runOnce(delay)
		if !result.replaced && !c.restartsAfter(result) {
			c.markTerminated()
			return
		}
		if time.Since(begun) > backoffReset {
			delay = backoffStart
		}
		if !result.replaced {
			c.backOff(result, delay)
			select {
			case <-c.stopContext().Done():
				c.markTerminated()
				return
			case <-time.After(delay):
			}
		}
		delay = min(2*delay, backoffLimit)
	}
}

// runResult is the result of one container run.
type runResult struct {
	// started is false if no process was created. Such an attempt is retried regardless of the
	// restart policy.
	started bool
	code    int
	reason  string
	message string
	// stoppedByNode is true if the node terminated the process.
	stoppedByNode bool
	// replaced is true if the next run starts without a status report in between. The kubelet stops and starts an
	// unhealthy container in one sync, if the backoff since its previous exit has passed.
	replaced bool
}

func (c *container) restartsAfter(result runResult) bool {
	return c.stopContext().Err() == nil && shouldRestart(c.role, c.policy, result)
}

// shouldRestart reports whether a container must run again, given its role and restart policy.
func shouldRestart(r role, policy corev1.RestartPolicy, result runResult) bool {
	switch {
	case !result.started, r == roleSidecar:
		return true
	case r == roleInit:
		return result.code != 0 && policy != corev1.RestartPolicyNever
	case policy == corev1.RestartPolicyAlways:
		return true
	case policy == corev1.RestartPolicyOnFailure:
		return result.code != 0
	}
	return false
}

func (p *pod) removeDirs() {
	for _, dir := range []string{p.scratch(), p.podDir()} {
		if err := os.RemoveAll(dir); err != nil {
			p.logger.Error(err, "Could not delete pod directory", "directory", dir)
		}
	}
}

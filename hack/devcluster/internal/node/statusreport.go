package node

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	podpatch "k8s.io/kubernetes/pkg/util/pod"
)

const reportRetry = 100 * time.Millisecond

// reportStatus patches the pod status after every change, one request at a time. It adds no
// batching delay, because readiness changes must be visible within milliseconds.
func (p *pod) reportStatus(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.changed:
		}
		if !p.patchStatus(ctx) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(reportRetry):
				p.triggerStatusReport()
			}
		}
	}
}

// reportFinalStatus reports the terminal status before the Pod is deleted.
func (p *pod) reportFinalStatus() {
	if p.gone.Err() == nil {
		_ = p.patchStatus(p.gone)
	}
}

// patchStatus patches the pod status and returns false if the caller should retry. The patch
// includes the UID, so it never applies to a replacement pod of the same name.
func (p *pod) patchStatus(ctx context.Context) bool {
	view := p.snapshot()
	old := view.pod.Status
	next := computeStatus(view, old)
	if equality.Semantic.DeepEqual(old, next) {
		return true
	}
	updated, _, unchanged, err := podpatch.PatchPodStatus(ctx, p.client, p.key.Namespace, p.key.Name, p.uid, old, next)
	switch {
	case err != nil:
		return p.handlePatchError(ctx, err)
	case unchanged:
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The informer may be ahead of or behind this response. Compute the next patch against the
	// newer version.
	if isAtLeastAsNew(updated, p.latest) {
		p.latest = updated
	}
	return true
}

// handlePatchError checks whether the pod still exists and returns false if the patch should be
// retried. The extra GET is needed because PatchPodStatus does not preserve the type of the API
// error.
func (p *pod) handlePatchError(ctx context.Context, cause error) bool {
	current, err := p.client.CoreV1().Pods(p.key.Namespace).Get(ctx, p.key.Name, metav1.GetOptions{})
	switch {
	case ctx.Err() != nil:
		return true
	case apierrors.IsNotFound(err), err == nil && current.UID != p.uid:
		p.handleDeleted()
		return true
	case err == nil:
		p.mu.Lock()
		if isAtLeastAsNew(current, p.latest) {
			p.latest = current
		}
		p.mu.Unlock()
	}
	p.logger.Error(cause, "Could not update pod status, will retry")
	return false
}

func (p *pod) snapshot() snapshot {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := snapshot{pod: p.latest.DeepCopy(), started: p.started, failure: p.failure, now: metav1.Now()}
	if p.ip.IsValid() {
		s.ip = p.ip.String()
	}
	for _, c := range p.containers {
		s.containers = append(s.containers, containerView{role: c.role, status: c.status()})
	}
	return s
}

// status returns the container's status. The caller must hold pod.mu.
func (c *container) status() corev1.ContainerStatus {
	started := c.started
	status := corev1.ContainerStatus{
		Name:                 c.spec.Name,
		Image:                c.spec.Image,
		ImageID:              c.spec.Image,
		RestartCount:         c.restarts,
		Ready:                c.ready,
		Started:              &started,
		State:                *c.state.DeepCopy(),
		LastTerminationState: *c.lastState.DeepCopy(),
	}
	if c.id != "" {
		status.ContainerID = containerID(c.id)
	}
	// An init container is ready once it has completed successfully.
	if c.role == roleInit && c.state.Terminated != nil {
		status.Ready = c.state.Terminated.ExitCode == 0
	}
	return status
}

// isAtLeastAsNew reports whether a's resourceVersion is at least b's. It also returns true if the
// versions cannot be compared.
func isAtLeastAsNew(a, b *corev1.Pod) bool {
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err != nil || order >= 0
}

func (p *pod) event(kind, reason, message string) {
	p.mu.Lock()
	object := p.latest
	abandoned := p.abandoned
	p.mu.Unlock()
	if !abandoned {
		p.events.Event(object, kind, reason, message)
	}
}

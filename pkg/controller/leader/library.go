package leader

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// CheckpointGrace is how long a new built-in template waits for a pod to start from the checkpoint, if no pod serves traffic.
const CheckpointGrace = time.Minute

// Library is the built-in template of a release.
type Library struct {
	// Release is a result of fencing.ReleaseOf.
	Release string
	// Expand is library.Expand, except in tests.
	Expand func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error)
}

// expansion is a result of Library.Expand. If err is set, spec is the user's unchanged spec, and digest is empty.
type expansion struct {
	spec   *v1alpha1.HAProxyTemplateConfigSpec
	digest string
	err    error
}

func (l Library) expansionOf(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) expansion {
	expanded, err := l.Expand(spec, namespace)
	if err != nil {
		return expansion{spec: spec, err: err}
	}
	return expansion{spec: expanded, digest: library.Digest(expanded)}
}

// statusOf returns the value for a template's status.library.
func (l Library) statusOf(template *v1alpha1.HAProxyTemplateConfig) v1alpha1.LibraryStatus {
	return l.statusWith(template, l.expansionOf(&template.Spec, template.Namespace).digest)
}

// statusWith is statusOf for a known digest.
func (l Library) statusWith(template *v1alpha1.HAProxyTemplateConfig, digest string) v1alpha1.LibraryStatus {
	if template.Spec.Ingress == nil {
		return v1alpha1.LibraryStatus{}
	}
	return v1alpha1.LibraryStatus{Release: l.Release, Digest: digest}
}

// isReturn reports whether a canary is that of a release from which the fleet was upgraded. A return may end an outage, in
// which no pod is busy, so it does not wait for traffic.
func (l *loop) isReturn(e queue.StartCanary) bool {
	return e.Upgrade && l.revisions.releaseChange == fencing.FormerRelease
}

// skipsCanary reports whether an optional canary has no traffic to protect.
//
// An upgrade may replace all pods at once, so a new built-in template first lets them start from the checkpoint. It does not wait
// forever, because the fleet may be scaled to zero, or the new HAProxy may reject that checkpoint.
func (l *loop) skipsCanary(ctx context.Context, e queue.StartCanary) bool {
	servesNothing := e.Optional && l.fleet.ServesNothing(ctx)
	if !e.Upgrade || l.isReturn(e) {
		return servesNothing
	}
	if !servesNothing || l.awaitsContainers() {
		l.unservedSince = time.Time{}
		return false
	}
	if l.unservedSince.IsZero() {
		l.unservedSince = time.Now()
	}
	return time.Since(l.unservedSince) >= CheckpointGrace
}

// awaitsContainers reports whether the fleet has pods, but none that could be started yet. For example, their image is being pulled.
func (l *loop) awaitsContainers() bool {
	pods, _ := l.pods.Pods()
	canStart := func(pod fleet.Pod) bool { return !pod.Terminating && !pod.Status.NeverStarted }
	return len(l.pods.Selected()) > 0 && !slices.ContainsFunc(pods, canStart)
}

package node

import (
	"context"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/volumes"
)

const (
	volumeRetry   = 500 * time.Millisecond
	volumeRefresh = time.Second
	deleteRetry   = 200 * time.Millisecond
)

// pod manages one pod from its first watch event until its last process has exited.
//
// Three contexts control termination. stop starts a graceful shutdown of the containers. kill
// signals that the grace period is over. gone signals that the node must no longer write the Pod
// object.
type pod struct {
	*podManager
	uid     types.UID
	key     cache.ObjectName
	created time.Time
	logger  klog.Logger

	stop, kill             context.Context
	cancelStop, cancelKill context.CancelFunc
	// sidecarStop is canceled after the main containers have exited.
	sidecarStop  context.Context
	stopSidecars context.CancelFunc
	gone         context.Context
	markGone     context.CancelFunc

	volumes *volumes.Set
	changed chan struct{}

	mu         sync.Mutex
	latest     *corev1.Pod
	ip         netip.Addr
	started    metav1.Time
	containers []*container
	failure    string
	deadline   *time.Timer
	abandoned  bool
}

func newPod(m *podManager, object *corev1.Pod) *pod {
	p := &pod{
		podManager: m,
		uid:        object.UID,
		key:        cache.MetaObjectToName(object),
		created:    object.CreationTimestamp.Time,
		logger:     klog.FromContext(m.ctx).WithValues("pod", klog.KObj(object), "uid", object.UID),
		latest:     object,
		started:    metav1.Now(),
		changed:    make(chan struct{}, 1),
	}
	p.stop, p.cancelStop = context.WithCancel(m.ctx)
	p.kill, p.cancelKill = context.WithCancel(m.ctx)
	p.sidecarStop, p.stopSidecars = context.WithCancel(m.ctx)
	p.gone, p.markGone = context.WithCancel(m.ctx)
	p.volumes = &volumes.Set{
		Disk:    filepath.Join(p.podDir(), "volumes"),
		Memory:  filepath.Join(p.scratch(), "volumes"),
		Sources: m.sources,
	}
	p.containers = newContainers(p, object)
	return p
}

func (p *pod) podDir() string  { return filepath.Join(p.dir.Pods(), string(p.uid)) }
func (p *pod) scratch() string { return filepath.Join(p.dir.Scratch(), "pods", string(p.uid)) }

// update records a new version of the Pod object. Only changes to labels, annotations, conditions
// set by other clients and the deletion timestamp have an effect.
func (p *pod) update(object *corev1.Pod) {
	p.mu.Lock()
	if isAtLeastAsNew(object, p.latest) {
		p.latest = object
	}
	p.mu.Unlock()
	p.triggerStatusReport()
	if object.DeletionTimestamp != nil {
		grace := time.Duration(0)
		if object.DeletionGracePeriodSeconds != nil {
			grace = time.Duration(*object.DeletionGracePeriodSeconds) * time.Second
		}
		p.terminate(grace)
	}
}

// terminate starts a graceful shutdown of the containers. A later call with a zero grace period
// kills them immediately. Other later calls have no effect.
func (p *pod) terminate(grace time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deadline == nil {
		p.deadline = time.AfterFunc(grace, p.cancelKill)
		p.cancelStop()
		return
	}
	if grace == 0 {
		p.cancelKill()
	}
}

// handleDeleted kills the containers of a pod that no longer exists in the API.
func (p *pod) handleDeleted() {
	p.markGone()
	p.cancelStop()
	p.cancelKill()
}

// abandon terminates a pod during cluster shutdown, without updating the API.
func (p *pod) abandon(grace time.Duration) {
	p.mu.Lock()
	p.abandoned = true
	p.mu.Unlock()
	time.AfterFunc(grace, p.cancelKill)
	p.markGone()
	p.cancelStop()
}

// triggerStatusReport wakes the reportStatus goroutine.
func (p *pod) triggerStatusReport() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// object returns a copy of the Pod with its node name and IP addresses filled in.
func (p *pod) object() *corev1.Pod {
	p.mu.Lock()
	defer p.mu.Unlock()
	object := p.latest.DeepCopy()
	object.Spec.NodeName = nodeName
	object.Status.HostIP = netns.NodeIP
	if p.ip.IsValid() {
		object.Status.PodIP = p.ip.String()
		object.Status.PodIPs = []corev1.PodIP{{IP: p.ip.String()}}
	}
	return object
}

// run runs the pod, reports its status, and cleans up after it has terminated.
func (p *pod) run() {
	defer p.forget(p)
	reporting, endReports := context.WithCancel(p.gone)
	var background sync.WaitGroup
	background.Go(func() { p.reportStatus(reporting) })
	p.runUntilStopped(&background)
	endReports()
	background.Wait()
	p.cleanUp()
}

// runUntilStopped runs the containers. It returns once all of them have exited and the pod has
// been told to stop.
func (p *pod) runUntilStopped(background *sync.WaitGroup) {
	object := p.object()
	p.sources.register(object)
	defer p.sources.unregister(object)
	if !p.prepare() {
		return
	}
	refreshing, endRefresh := context.WithCancel(p.ctx)
	defer endRefresh()
	background.Go(func() { p.refreshVolumes(refreshing) })
	p.runContainers()
	p.triggerStatusReport()
	// A completed pod remains until it is deleted.
	<-p.stop.Done()
}

// prepare allocates the pod's IP and sets up its volumes. It returns false if the pod is stopped
// before that succeeds.
func (p *pod) prepare() bool {
	if p.stop.Err() != nil {
		return false
	}
	address, err := p.addresses.allocate()
	if err != nil {
		p.event(corev1.EventTypeWarning, "FailedCreatePodSandBox", err.Error())
		<-p.stop.Done()
		return false
	}
	p.mu.Lock()
	p.ip = address
	p.mu.Unlock()
	p.triggerStatusReport()
	for last := ""; ; {
		err := p.volumes.Sync(p.object())
		if err == nil {
			p.setFailure("")
			return true
		}
		// Retries are frequent, so emit an event only when the error changes.
		if err.Error() != last {
			last = err.Error()
			p.setFailure(last)
			p.event(corev1.EventTypeWarning, "FailedMount", last)
		}
		select {
		case <-p.stop.Done():
			return false
		case <-time.After(volumeRetry):
		}
	}
}

func (p *pod) setFailure(message string) {
	p.mu.Lock()
	p.failure = message
	p.mu.Unlock()
	p.triggerStatusReport()
}

// refreshVolumes periodically updates the volumes whose content comes from the API.
func (p *pod) refreshVolumes(ctx context.Context) {
	ticks := time.NewTicker(volumeRefresh)
	defer ticks.Stop()
	last := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
		err := p.volumes.Sync(p.object())
		if err == nil {
			last = ""
			continue
		}
		if err.Error() != last {
			last = err.Error()
			p.event(corev1.EventTypeWarning, "FailedMount", last)
		}
	}
}

// cleanUp deletes the Pod object and releases the pod's files and IP. It runs after all processes
// have exited, so a client that waits for the deletion can rely on them being gone.
func (p *pod) cleanUp() {
	p.reportFinalStatus()
	p.deleteObject()
	p.mu.Lock()
	address := p.ip
	timer := p.deadline
	p.mu.Unlock()
	if timer != nil {
		timer.Stop()
	}
	if err := p.volumes.Remove(p.object()); err != nil {
		p.logger.Error(err, "Could not delete volumes")
	}
	p.removeDirs()
	if address.IsValid() {
		p.addresses.release(address)
	}
	p.markGone()
	p.cancelKill()
	p.stopSidecars()
}

func (p *pod) deleteObject() {
	options := *metav1.NewDeleteOptions(0)
	options.Preconditions = metav1.NewUIDPreconditions(string(p.uid))
	for p.gone.Err() == nil {
		// Do not use p.gone for the request: this deletion cancels it, often before the response
		// arrives.
		err := p.client.CoreV1().Pods(p.key.Namespace).Delete(p.ctx, p.key.Name, options)
		if err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) || p.gone.Err() != nil {
			return
		}
		p.logger.Error(err, "Could not delete terminated pod, will retry")
		select {
		case <-p.gone.Done():
		case <-time.After(deleteRetry):
		}
	}
}

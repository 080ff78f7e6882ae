package election

import (
	"cmp"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/utils/lru"
	"k8s.io/utils/ptr"
)

const (
	// controllerContainer is the container of a controller or a recovery controller in the shipped manifests.
	controllerContainer = "controller"
	// maxExits limits the pods whose last exit is remembered. Without its exit, a holder's Lease expires as usual.
	maxExits = 64
)

// controllerPods does not select the recovery controller.
var controllerPods = labels.SelectorFromSet(labels.Set{"app.kubernetes.io/name": "holdfast-controller"})

// Exits proves from the status of pods that the holder of a Lease has exited. A missing, deleted or NotReady pod proves
// nothing, because its process may still run. Exits sends no requests, and is safe for concurrent use.
type Exits struct {
	pods   corelisters.PodNamespaceLister
	ownPod string
	// last maps a pod's name to its last exit, which remains a proof after the pod is deleted.
	last *lru.Cache
}

// exit is the end of a controller's container. Its times are from the node's clock, rounded down to seconds.
type exit struct{ podStarted, finished time.Time }

// NewExits returns the Exits of the process in ownPod. The informer behind pods must call Observe.
func NewExits(pods corelisters.PodNamespaceLister, ownPod string) *Exits {
	return &Exits{pods: pods, ownPod: ownPod, last: lru.New(maxExits)}
}

// Observe records the last exit that an added or updated pod reports.
func (e *Exits) Observe(pod *corev1.Pod) {
	status := controllerStatus(pod)
	terminated := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
	if terminated != nil && pod.Status.StartTime != nil {
		e.last.Add(pod.Name, exit{podStarted: pod.Status.StartTime.Time, finished: terminated.FinishedAt.Time})
	}
}

// HasExpired implements Settings.HasExpired. It is true if the holder has exited. The holder's restarted container
// leaves the Lease to another running controller, which has already loaded its inputs.
//
// The container must have finished after the Lease was acquired, and the Lease must not have been renewed afterwards.
// If the kubelet's report is wrong, the old leader is fenced like any other.
func (e *Exits) HasExpired(lease *coordinationv1.Lease) bool {
	holder := ptr.Deref(lease.Spec.HolderIdentity, "")
	podName, _, _ := strings.Cut(holder, "_")
	last, found := e.last.Get(podName)
	if !found || !IsIdentity(holder) || !last.(exit).ends(&lease.Spec, time.Now()) {
		return false
	}
	return podName != e.ownPod || !e.IsOtherControllerRunning()
}

// IsOtherControllerRunning reports whether another pod has a running controller, which need not be Ready.
func (e *Exits) IsOtherControllerRunning() bool {
	pods, _ := e.pods.List(controllerPods) // listing an informer's cache cannot fail
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		return pod.Name != e.ownPod && controllerStatus(pod).State.Running != nil
	})
}

// ends reports whether the exit proves that the Lease's holder is gone. The holder's times come from the same node.
func (x exit) ends(lease *coordinationv1.LeaseSpec, now time.Time) bool {
	if lease.AcquireTime == nil || lease.RenewTime == nil {
		return false
	}
	isLaterPod := x.podStarted.After(lease.AcquireTime.Time) // it has only the name of the holder's pod
	isEarlierRun := !x.finished.After(lease.AcquireTime.Time)
	hasRenewedSince := lease.RenewTime.Truncate(time.Second).After(x.finished)
	// After the clocks are set back, an old exit would otherwise end every term of its pod.
	isInFuture := x.finished.After(now)
	return !isLaterPod && !isEarlierRun && !hasRenewedSince && !isInFuture
}

// controllerStatus returns the zero value if the pod has no such container.
func controllerStatus(pod *corev1.Pod) corev1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == controllerContainer {
			return status
		}
	}
	return corev1.ContainerStatus{}
}

package fleet

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Pod is one discovered proxy pod.
type Pod struct {
	Namespace, Name, UID string
	// Address is the host:port of the agent.
	Address string
	// Incarnation is an opaque value that changes whenever a container of the pod restarts.
	Incarnation string
	// Images lists the images of the containers, separated by spaces.
	Images string
	// Created is the pod's creation time, in UTC.
	Created time.Time
	// Terminating is true if the pod is being deleted.
	Terminating bool
	// Status decides whether the pod can block a recovery. A change of Status never requires an apply.
	Status PodStatus
}

// PodStatus is what Kubernetes reports about a pod's ability to serve. The zero value means that nothing is known, and
// such a pod is assumed to receive traffic.
type PodStatus struct {
	// NotReady is true if the pod has a Ready condition that is not True. NotReadySince is the
	// condition's transition time, which may be zero.
	NotReady      bool
	NotReadySince time.Time
	// ReadySince is the transition time of a Ready condition that is True, or zero.
	ReadySince time.Time
	// NeverStarted is true if the HAProxy container is waiting for its first start.
	NeverStarted bool
	// Exited is true if the HAProxy container has exited, and has not been restarted.
	Exited bool
	// MissingImage is an image of the pod that cannot be pulled, or empty.
	MissingImage string
}

// sameAgent reports whether two versions of a pod have the same containers at the same address.
func (p Pod) sameAgent(other Pod) bool {
	return p.Address == other.Address && p.Incarnation == other.Incarnation
}

// ForceDeleteAdvice returns the remedy for a pod that may be on a lost node.
func (p Pod) ForceDeleteAdvice() string {
	return fmt.Sprintf("If its node is dead, delete the pod: kubectl delete pod -n %s %s --force --grace-period=0", p.Namespace, p.Name)
}

// Discovery finds the proxy pods that a template selects.
type Discovery struct {
	Lister   corelisters.PodNamespaceLister
	Template func() *v1alpha1.HAProxyTemplateConfig
	// Port is the port that the agents listen on.
	Port int
}

// Pods returns the selected pods that may be running, sorted by name. excluded lists the other
// selected pods as "name (reason)". The reasons contain no variable details, so they are stable
// across calls.
func (d *Discovery) Pods() (counted []Pod, excluded []string) {
	now := time.Now()
	for _, pod := range d.Selected() {
		if why := exclusionReason(pod, now); why != "" {
			excluded = append(excluded, pod.Name+" ("+why+")")
			continue
		}

		counted = append(counted, Pod{
			Namespace: pod.Namespace, Name: pod.Name, UID: string(pod.UID),
			Address:     net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(d.Port)),
			Incarnation: incarnation(pod),
			Images:      imagesOf(pod),
			Created:     pod.CreationTimestamp.UTC(),
			Terminating: pod.DeletionTimestamp != nil,
			Status:      statusOf(pod),
		})
	}
	return counted, excluded
}

// Selected returns all pods that the template selects, sorted by name. The caller must not modify them.
func (d *Discovery) Selected() []*corev1.Pod {
	found, _ := d.Lister.List(d.Selector()) // listing from the informer cache cannot fail
	slices.SortFunc(found, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// Selector returns the label selector of the fleet's pods. It matches nothing if the template has
// no selector.
func (d *Discovery) Selector() labels.Selector {
	template := d.Template()
	if template == nil || len(template.Spec.PodSelector.MatchLabels) == 0 {
		return labels.Nothing() // an empty selector would match every pod of the namespace
	}
	return labels.SelectorFromSet(template.Spec.PodSelector.MatchLabels)
}

// exclusionReason returns why a pod is not part of the fleet, or "" if it is. A pod is part of the
// fleet if it has an IP address, has not terminated, and is not past its deletion grace period.
// That includes pods on a dead node.
func exclusionReason(pod *corev1.Pod, now time.Time) string {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded, pod.Status.Phase == corev1.PodFailed:
		return "terminated with phase " + string(pod.Status.Phase)
	case pod.Status.PodIP == "":
		return "no IP address"
	case pod.DeletionTimestamp != nil && !now.Before(pod.DeletionTimestamp.Time):
		// DeletionTimestamp already includes the grace period.
		return "deletion grace period expired"
	}
	return ""
}

// NeedsRediscovery reports whether a pod update can change the result of Discovery.Pods.
func NeedsRediscovery(before, after *corev1.Pod) bool {
	agentChanged := before.Status.PodIP != after.Status.PodIP || incarnation(before) != incarnation(after)
	deletionChanged := (before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil)
	stateChanged := deletionChanged || before.Status.Phase != after.Status.Phase || statusOf(before) != statusOf(after)
	return agentChanged || stateChanged || !maps.Equal(before.Labels, after.Labels)
}

// haproxyContainer is the name of the HAProxy container in the shipped manifests.
const haproxyContainer = "haproxy"

// imageErrors are the reasons for which a kubelet keeps a container waiting for its image.
var imageErrors = []string{
	"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName",
	"ImageInspectError", "RegistryUnavailable", "SignatureValidationFailed",
}

func statusOf(pod *corev1.Pod) (s PodStatus) {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue {
			s.NotReady = true
			s.NotReadySince = c.LastTransitionTime.UTC()
		} else if c.Type == corev1.PodReady {
			s.ReadySince = c.LastTransitionTime.UTC()
		}
	}

	containers := pod.Status.ContainerStatuses
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, containers) {
		if s.MissingImage == "" && c.State.Waiting != nil && slices.Contains(imageErrors, c.State.Waiting.Reason) {
			s.MissingImage = TruncateDetail(textutil.Printable(c.Image))
		}
	}

	// If no container has the usual name, any of them could be HAProxy.
	if i := slices.IndexFunc(containers, func(c corev1.ContainerStatus) bool { return c.Name == haproxyContainer }); i >= 0 {
		containers = containers[i : i+1]
	}

	hasStarted := func(c corev1.ContainerStatus) bool {
		return c.State.Waiting == nil || c.RestartCount > 0 || c.LastTerminationState.Terminated != nil
	}
	s.NeverStarted = len(containers) > 0 && !slices.ContainsFunc(containers, hasStarted)

	mayRun := func(c corev1.ContainerStatus) bool { return c.State.Terminated == nil }
	s.Exited = len(containers) > 0 && !slices.ContainsFunc(containers, mayRun)
	return s
}

// incarnation returns a value that changes whenever a container of the pod restarts.
func incarnation(pod *corev1.Pod) string {
	var parts []string
	for _, c := range pod.Status.ContainerStatuses {
		parts = append(parts, fmt.Sprintf("%s/%d/%s", c.Name, c.RestartCount, c.ContainerID))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

func imagesOf(pod *corev1.Pod) string {
	var images []string
	for _, c := range pod.Spec.Containers {
		images = append(images, c.Image)
	}
	return strings.Join(images, " ")
}

// TrimPod is an informer transform that saves memory by dropping the largest pod fields that
// discovery does not use.
func TrimPod(object any) (any, error) {
	if pod, ok := object.(*corev1.Pod); ok {
		pod.Spec = corev1.PodSpec{Containers: trimContainers(pod.Spec.Containers)}
		pod.Annotations = nil
		pod.ManagedFields = nil
	}
	return object, nil
}

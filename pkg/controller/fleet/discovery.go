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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Pod is one discovered proxy pod.
type Pod struct {
	Name, UID string
	// Address is host:port of the agent.
	Address string
	// Incarnation changes when a container of the pod was restarted.
	Incarnation string
}

// Discovery finds the proxy pods that a template selects.
type Discovery struct {
	Lister   corelisters.PodNamespaceLister
	Template func() *v1alpha1.HAProxyTemplateConfig
	// Port is that of the agents.
	Port int
}

// Pods are the selected pods that may be running, in order of their names, and
// those that are not counted, each with a reason that has no values that change by
// themselves.
func (d *Discovery) Pods() (counted []Pod, excluded []string) {
	now := time.Now()
	found, _ := d.Lister.List(d.Selector()) // a store in memory does not fail to list
	slices.SortFunc(found, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for _, pod := range found {
		if why := exclusion(pod, now); why != "" {
			excluded = append(excluded, pod.Name+" ("+why+")")
			continue
		}
		counted = append(counted, Pod{
			Name: pod.Name, UID: string(pod.UID),
			Address:     net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(d.Port)),
			Incarnation: incarnation(pod),
		})
	}
	return counted, excluded
}

// Selector matches the labels of the fleet's pods.
func (d *Discovery) Selector() labels.Selector {
	template := d.Template()
	if template == nil || len(template.Spec.PodSelector.MatchLabels) == 0 {
		return labels.Nothing() // an empty selector would match every pod of the namespace
	}
	return labels.SelectorFromSet(template.Spec.PodSelector.MatchLabels)
}

// exclusion says why a pod does not count, or nothing: a pod counts that has an
// address, has not ended, and is not past its deletion grace. A pod on a dead
// node still does.
func exclusion(pod *corev1.Pod, now time.Time) string {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded, pod.Status.Phase == corev1.PodFailed:
		return "it has ended with phase " + string(pod.Status.Phase)
	case pod.Status.PodIP == "":
		return "it has no address"
	case pod.DeletionTimestamp != nil && !now.Before(pod.DeletionTimestamp.Time):
		// The time stamp already contains the grace period.
		return "it is past its deletion grace period"
	}
	return ""
}

// HasMoved reports a change of a pod by which it may have to be discovered again. Readiness,
// which changes most often, is none.
func HasMoved(before, after *corev1.Pod) bool {
	return before.Status.PodIP != after.Status.PodIP || before.Status.Phase != after.Status.Phase ||
		incarnation(before) != incarnation(after) || (before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) ||
		!maps.Equal(before.Labels, after.Labels)
}

// incarnation changes when a container of the pod was restarted.
func incarnation(pod *corev1.Pod) string {
	var parts []string
	for _, c := range pod.Status.ContainerStatuses {
		parts = append(parts, fmt.Sprintf("%s/%d/%s", c.Name, c.RestartCount, c.ContainerID))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// Trim takes from a watched pod most of what discovery does not need.
func Trim(object any) (any, error) {
	if pod, ok := object.(*corev1.Pod); ok {
		pod.Spec, pod.Annotations, pod.ManagedFields, pod.Status.Conditions = corev1.PodSpec{}, nil, nil, nil
	}
	return object, nil
}

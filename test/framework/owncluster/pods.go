package owncluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/ptr"
)

// ListPods returns the pods that match a label selector, including terminating ones.
func ListPods(ctx context.Context, core coreclient.PodsGetter, namespace, selector string) ([]corev1.Pod, error) {
	list, err := core.Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("listing pods: %w", err)
	}
	return list.Items, nil
}

// ListReadyPods is like ListPods, but returns only the pods for which IsReady holds.
func ListReadyPods(ctx context.Context, core coreclient.PodsGetter, namespace, selector string) ([]corev1.Pod, error) {
	pods, err := ListPods(ctx, core, namespace, selector)
	return slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !IsReady(&pod) }), err
}

// IsReady reports whether a pod is Ready and not terminating.
func IsReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// CheckReady returns an error unless there are exactly want pods, and IsReady holds for all of them. Unlike
// "kubectl rollout status", it fails while an earlier pod is still terminating.
func CheckReady(pods []corev1.Pod, want int) error {
	if len(pods) != want {
		return fmt.Errorf("found %d pods, want %d", len(pods), want)
	}
	for i := range pods {
		if !IsReady(&pods[i]) {
			return fmt.Errorf("pod %s is not Ready, or is terminating", pods[i].Name)
		}
	}
	return nil
}

// ContainerStatus returns the status of a pod's container. It is empty until the kubelet has reported one.
func ContainerStatus(pod *corev1.Pod, container string) corev1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == container {
			return status
		}
	}
	return corev1.ContainerStatus{}
}

// Restarts returns the sum of the restarts of a pod's containers, without its init containers.
func Restarts(pod *corev1.Pod) (total int32) {
	for _, status := range pod.Status.ContainerStatuses {
		total += status.RestartCount
	}
	return total
}

// Log returns the log of a pod's container.
func Log(ctx context.Context, core coreclient.PodsGetter, pod *corev1.Pod, options corev1.PodLogOptions) (string, error) {
	text, err := core.Pods(pod.Namespace).GetLogs(pod.Name, &options).DoRaw(ctx)
	if err != nil {
		return "", fmt.Errorf("reading the log of %s/%s: %w", pod.Name, options.Container, err)
	}
	return string(text), nil
}

// Scale sets the replicas of a Deployment. It does not wait for the pods.
func Scale(ctx context.Context, apps appsclient.DeploymentsGetter, namespace, deployment string, replicas int) error {
	scale := &autoscalingv1.Scale{
		ObjectMeta: metav1.ObjectMeta{Name: deployment, Namespace: namespace},
		Spec:       autoscalingv1.ScaleSpec{Replicas: int32(replicas)},
	}
	if _, err := apps.Deployments(namespace).UpdateScale(ctx, deployment, scale, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("scaling %s: %w", deployment, err)
	}
	return nil
}

// Holder is the identity in a Lease, or "" if nobody holds it. It changes when the holder's process restarts.
type Holder string

// Pod returns the name of the holder's pod.
func (h Holder) Pod() string {
	pod, _, _ := strings.Cut(string(h), "_")
	return pod
}

// LeaseHolder returns the holder of a Lease.
func LeaseHolder(ctx context.Context, leases coordinationclient.LeasesGetter, namespace, name string) (Holder, error) {
	lease, err := leases.Leases(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("reading Lease %s: %w", name, err)
	}
	return Holder(ptr.Deref(lease.Spec.HolderIdentity, "")), nil
}

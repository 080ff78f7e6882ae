package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// checkPodCreation checks whether Kubernetes could create another pod like the named one. It
// returns a refusal if the pod's ReplicaSet or DaemonSet is failing to create pods or if a
// ResourceQuota would reject the next pod. The error reports objects that could not be read.
func (r *Recovery) checkPodCreation(ctx context.Context, name string) (_ *selection.Refusal, readErr error) {
	pod, err := r.config.Core.CoreV1().Pods(r.config.Template.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("getting pod %s: %w", name, err)
	}

	var refusal *selection.Refusal
	switch owner := ptr.Deref(metav1.GetControllerOf(pod), metav1.OwnerReference{}); owner.Kind {
	case "ReplicaSet":
		refusal, readErr = r.checkReplicaSets(ctx, owner.Name)
	case "DaemonSet":
		refusal, readErr = r.checkDaemonSets(ctx)
	}
	if refusal != nil {
		return refusal, nil
	}

	quotas, err := r.config.Core.CoreV1().ResourceQuotas(r.config.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, errors.Join(readErr, fmt.Errorf("listing ResourceQuotas: %w", err))
	}

	for _, quota := range quotas.Items {
		if shortage := quotaShortage(&quota, pod); shortage != "" {
			return &selection.Refusal{Cause: selection.CauseQuotaExceeded, Message: "ResourceQuota/" + quota.Name + ": " + shortage,
				Remedy: "Raise the quota, or adjust the resource requests and limits of the proxy pods"}, nil
		}
	}
	return nil, readErr
}

// checkReplicaSets returns a refusal if the named ReplicaSet or another one of the fleet fails to create pods. That
// includes the ReplicaSet of a new pod template while the old pods still run.
func (r *Recovery) checkReplicaSets(ctx context.Context, name string) (*selection.Refusal, error) {
	sets, err := r.config.Core.AppsV1().ReplicaSets(r.config.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing ReplicaSets: %w", err)
	}

	for i := range sets.Items {
		set := &sets.Items[i]
		if refusal := replicaFailure(set); refusal != nil && (set.Name == name || r.selects(&set.Spec.Template)) {
			return refusal, nil
		}
	}
	return nil, nil
}

// selects reports whether the pods of a pod template belong to the fleet.
func (r *Recovery) selects(template *corev1.PodTemplateSpec) bool {
	return r.config.Selector().Matches(labels.Set(template.Labels))
}

// PodsDesired reports whether a ReplicaSet or DaemonSet of the fleet asks for a pod. It is also true if the podSelector
// matches no such workload, so that a wrong selector is not mistaken for a fleet that is scaled to zero.
func (r *Recovery) PodsDesired(ctx context.Context) (bool, error) {
	replicaSets, err := r.config.Core.AppsV1().ReplicaSets(r.config.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("listing ReplicaSets: %w", err)
	}

	daemonSets, err := r.config.Core.AppsV1().DaemonSets(r.config.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("listing DaemonSets: %w", err)
	}

	var desired []int32
	for _, set := range replicaSets.Items {
		if r.selects(&set.Spec.Template) {
			desired = append(desired, ptr.Deref(set.Spec.Replicas, 1))
		}
	}

	for _, set := range daemonSets.Items {
		if r.selects(&set.Spec.Template) {
			desired = append(desired, set.Status.DesiredNumberScheduled)
		}
	}
	return len(desired) == 0 || slices.Max(desired) > 0, nil
}

// replicaFailure returns a refusal if the ReplicaSet has the ReplicaFailure condition.
func replicaFailure(set *appsv1.ReplicaSet) *selection.Refusal {
	for _, c := range set.Status.Conditions {
		if c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue {
			return &selection.Refusal{Cause: selection.CauseReplicaFailure,
				Message: fmt.Sprintf("ReplicaSet/%s cannot create pods: %s", set.Name, textutil.Truncate(c.Message, fleet.MaxVerdictBytes)),
				Remedy:  "Fix the cause, which is usually a ResourceQuota or an admission policy"}
		}
	}
	return nil
}

// checkDaemonSets returns a refusal if a DaemonSet of the fleet has had no pod for one of its nodes
// for longer than pendingGrace. Unlike a ReplicaSet, it reports a rejected pod only in an event.
func (r *Recovery) checkDaemonSets(ctx context.Context) (*selection.Refusal, error) {
	sets, err := r.config.Core.AppsV1().DaemonSets(r.config.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing DaemonSets: %w", err)
	}

	i := slices.IndexFunc(sets.Items, func(set appsv1.DaemonSet) bool {
		return set.Status.CurrentNumberScheduled < set.Status.DesiredNumberScheduled && r.selects(&set.Spec.Template)
	})
	if i < 0 {
		r.podsMissingSince = time.Time{}
		return nil, nil
	}
	if r.podsMissingSince.IsZero() {
		r.podsMissingSince = time.Now()
	}
	if time.Since(r.podsMissingSince) < pendingGrace {
		return nil, nil
	}

	set := &sets.Items[i]
	return &selection.Refusal{Cause: selection.CauseReplicaFailure,
		Message: fmt.Sprintf("DaemonSet/%s has created only %d of %d pods", set.Name, set.Status.CurrentNumberScheduled,
			set.Status.DesiredNumberScheduled),
		Remedy: "Check its events: kubectl describe daemonset -n " + set.Namespace + " " + set.Name}, nil
}

// pendingGrace is how long a pod may normally wait for scheduling, volumes and networking.
const pendingGrace = time.Minute

// MessageStuckInPending explains why a scheduled pod has no IP address. A kubelet reports the cause, such as a
// missing Secret, only in events.
const MessageStuckInPending = "it is waiting for its volumes or its network"

// IsStuckInPending reports whether a pod has been Pending without an IP address for longer than a minute.
func IsStuckInPending(pod *corev1.Pod) bool {
	awaitsAddress := pod.Status.Phase == corev1.PodPending && pod.Status.PodIP == ""
	return awaitsAddress && pod.DeletionTimestamp == nil && time.Since(pod.CreationTimestamp.Time) >= pendingGrace
}

// checkPendingPods returns a refusal if a selected pod has been Pending without an IP address for
// longer than pendingGrace. If no pod is running, it also checks the matching ReplicaSets and
// DaemonSets.
func (r *Recovery) checkPendingPods(ctx context.Context) (*selection.Refusal, error) {
	selector := r.config.Selector()
	discovered, excluded := r.config.Pods()
	allDiscovered := len(discovered) > 0 && len(excluded) == 0
	if allDiscovered || labels.MatchesNothing(selector) {
		return nil, nil
	}

	pods, err := r.config.Core.CoreV1().Pods(r.config.Template.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector.String()})
	if err != nil {
		return nil, fmt.Errorf("listing pods: %w", err)
	}

	for _, pod := range pods.Items {
		if !IsStuckInPending(&pod) {
			continue
		}

		reason := MessageStuckInPending
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
				reason = c.Message
			}
		}
		return &selection.Refusal{Cause: selection.CauseReplicaFailure, Pods: []string{pod.Name},
			Message: fmt.Sprintf("pod %s is stuck in Pending: %s", pod.Name, textutil.Truncate(reason, fleet.MaxVerdictBytes)),
			Remedy:  "Check its events: kubectl describe pod -n " + pod.Namespace + " " + pod.Name}, nil
	}

	if len(discovered) > 0 {
		return nil, nil
	}
	if refusal, err := r.checkReplicaSets(ctx, ""); refusal != nil || err != nil {
		return refusal, err
	}
	return r.checkDaemonSets(ctx)
}

// quotaApplies reports whether the quota's scopes match the pod.
func quotaApplies(quota *corev1.ResourceQuota, pod *corev1.Pod) bool {
	var all []corev1.ScopedResourceSelectorRequirement
	for _, scope := range quota.Spec.Scopes {
		all = append(all, corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists})
	}

	if quota.Spec.ScopeSelector != nil {
		all = append(all, quota.Spec.ScopeSelector.MatchExpressions...)
	}

	for _, scope := range all {
		if !scopeMatches(scope, pod) {
			return false
		}
	}
	return true
}

func scopeMatches(scope corev1.ScopedResourceSelectorRequirement, pod *corev1.Pod) bool {
	switch scope.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return pod.Spec.ActiveDeadlineSeconds != nil
	case corev1.ResourceQuotaScopeNotTerminating:
		return pod.Spec.ActiveDeadlineSeconds == nil
	case corev1.ResourceQuotaScopeBestEffort:
		return pod.Status.QOSClass == corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopeNotBestEffort:
		return pod.Status.QOSClass != corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopePriorityClass:
		class := pod.Spec.PriorityClassName
		switch scope.Operator {
		case corev1.ScopeSelectorOpIn:
			return slices.Contains(scope.Values, class)
		case corev1.ScopeSelectorOpNotIn:
			return !slices.Contains(scope.Values, class)
		case corev1.ScopeSelectorOpExists:
			return class != ""
		case corev1.ScopeSelectorOpDoesNotExist:
			return class == ""
		}
	}
	return false // unsupported scope: skip the quota and rely on the ReplicaFailure condition
}

// quotaShortage returns why the quota would reject another pod like this one, or "" if it would
// not.
func quotaShortage(quota *corev1.ResourceQuota, pod *corev1.Pod) string {
	if !quotaApplies(quota, pod) {
		return ""
	}

	for _, name := range slices.Sorted(maps.Keys(quota.Status.Hard)) {
		need, unset := podUsage(pod, name)
		hard := quota.Status.Hard[name]
		used := quota.Status.Used[name]
		total := used.DeepCopy()
		total.Add(need)
		switch {
		case unset != "":
			return fmt.Sprintf("the quota requires %s on every container, but container %s of pod %s does not set it", name, unset, pod.Name)
		case need.Sign() > 0 && total.Cmp(hard) > 0:
			return fmt.Sprintf("another pod would exceed %s: requested %s, used %s, limit %s", name, need.String(), used.String(),
				hard.String())
		}
	}
	return ""
}

// podUsage returns how much of a quota resource the pod consumes. CPU and memory quotas reject a
// pod if any container does not set that resource. In that case unset is the name of the
// container.
func podUsage(pod *corev1.Pod, name corev1.ResourceName) (sum resource.Quantity, unset string) {
	if name == corev1.ResourcePods || name == "count/pods" {
		return *resource.NewQuantity(1, resource.DecimalSI), ""
	}

	key, isLimit := strings.CutPrefix(string(name), "limits.")
	key = strings.TrimPrefix(key, "requests.")
	resourceName := corev1.ResourceName(key)
	if (resourceName == corev1.ResourceCPU || resourceName == corev1.ResourceMemory) && !resourcehelper.IsPodLevelResourcesSet(pod) {
		for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
			amounts := c.Resources.Requests
			if isLimit {
				amounts = c.Resources.Limits
			}
			if _, declared := amounts[resourceName]; !declared {
				return sum, c.Name
			}
		}
	}
	if isLimit {
		return resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})[resourceName], ""
	}
	return resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})[resourceName], ""
}

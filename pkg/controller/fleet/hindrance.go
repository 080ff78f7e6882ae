package fleet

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
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

// hindrance is what keeps another pod like the named one from starting: the refusal of an
// earlier pod, or a quota that would refuse the next one. The error says what is not known.
func (f *Fleet) hindrance(ctx context.Context, name string) (_ *selection.Refusal, unread error) {
	pod, err := f.parts.Core.CoreV1().Pods(f.settings.Template.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read pod %s: %w", name, err)
	}
	// A StatefulSet has no such condition. That of a Deployment may be about pods of another
	// template, where those of this one are still replaced.
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "ReplicaSet" {
		set, err := f.parts.Core.AppsV1().ReplicaSets(f.settings.Template.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if err != nil {
			unread = fmt.Errorf("read ReplicaSet %s: %w", owner.Name, err)
		} else if refusal := refused(set); refusal != nil {
			return refusal, nil
		}
	}
	quotas, err := f.parts.Core.CoreV1().ResourceQuotas(f.settings.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, errors.Join(unread, fmt.Errorf("list ResourceQuotas: %w", err))
	}
	for _, quota := range quotas.Items {
		if lack := shortage(&quota, pod); lack != "" {
			return &selection.Refusal{Reason: checkpoint.ReasonQuotaExceeded, Message: "ResourceQuota/" + quota.Name + ": " + lack,
				Do: "Raise the quota, or change the resources of the proxies' pods"}, nil
		}
	}
	return nil, unread
}

// refused is the refusal of a ReplicaSet's last pod, nil if it was made.
func refused(set *appsv1.ReplicaSet) *selection.Refusal {
	for _, c := range set.Status.Conditions {
		if c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue {
			return &selection.Refusal{Reason: checkpoint.ReasonReplicaFailure,
				Message: fmt.Sprintf("ReplicaSet/%s: expected to create its pods, found: %s", set.Name, Cut(c.Message, maxVerdictBytes)),
				Do:      "Change what refuses them, mostly a ResourceQuota or an admission policy"}
		}
	}
	return nil
}

// waitGrace is how long a pod normally waits for a node, its volumes and its network.
const waitGrace = time.Minute

// waiting is what keeps a pod of the fleet that has no address from getting one. Where
// no pod runs, ReplicaSets tell why.
func (f *Fleet) waiting(ctx context.Context) (*selection.Refusal, error) {
	selector := f.parts.Selector()
	counted, excluded := f.parts.Pods()
	if len(counted) > 0 && len(excluded) == 0 || labels.MatchesNothing(selector) {
		return nil, nil
	}
	pods, err := f.parts.Core.CoreV1().Pods(f.settings.Template.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector.String()})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	for _, pod := range pods.Items {
		if pod.Status.Phase != corev1.PodPending || pod.Status.PodIP != "" || pod.DeletionTimestamp != nil || time.Since(pod.CreationTimestamp.Time) < waitGrace {
			continue
		}
		found := "it waits for its volumes or its network"
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
				found = c.Message
			}
		}
		return &selection.Refusal{Reason: checkpoint.ReasonReplicaFailure, Pods: []string{pod.Name},
			Message: fmt.Sprintf("pod %s: expected it to start, found: %s", pod.Name, Cut(found, maxVerdictBytes)),
			Do:      "See its events: kubectl describe pod " + pod.Name}, nil
	}
	if len(counted) > 0 {
		return nil, nil
	}
	sets, err := f.parts.Core.AppsV1().ReplicaSets(f.settings.Template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list ReplicaSets: %w", err)
	}
	for i := range sets.Items {
		if refusal := refused(&sets.Items[i]); refusal != nil && selector.Matches(labels.Set(sets.Items[i].Spec.Template.Labels)) {
			return refusal, nil
		}
	}
	return nil, nil
}

// counts tells whether a quota's scopes hold pods like this one.
func counts(quota *corev1.ResourceQuota, pod *corev1.Pod) bool {
	var all []corev1.ScopedResourceSelectorRequirement
	for _, scope := range quota.Spec.Scopes {
		all = append(all, corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists})
	}
	if quota.Spec.ScopeSelector != nil {
		all = append(all, quota.Spec.ScopeSelector.MatchExpressions...)
	}
	return !slices.ContainsFunc(all, func(r corev1.ScopedResourceSelectorRequirement) bool {
		switch r.ScopeName {
		case corev1.ResourceQuotaScopeTerminating:
			return pod.Spec.ActiveDeadlineSeconds == nil
		case corev1.ResourceQuotaScopeNotTerminating:
			return pod.Spec.ActiveDeadlineSeconds != nil
		case corev1.ResourceQuotaScopeBestEffort:
			return pod.Status.QOSClass != corev1.PodQOSBestEffort
		case corev1.ResourceQuotaScopeNotBestEffort:
			return pod.Status.QOSClass == corev1.PodQOSBestEffort
		case corev1.ResourceQuotaScopePriorityClass:
			class := pod.Spec.PriorityClassName
			switch named := slices.Contains(r.Values, class); r.Operator {
			case corev1.ScopeSelectorOpIn:
				return !named
			case corev1.ScopeSelectorOpNotIn:
				return named
			case corev1.ScopeSelectorOpExists:
				return class == ""
			case corev1.ScopeSelectorOpDoesNotExist:
				return class != ""
			}
		}
		return true // not known here, so that only a refused pod tells
	})
}

// shortage is why a quota would refuse another pod like this one, empty if it would not.
func shortage(quota *corev1.ResourceQuota, pod *corev1.Pod) string {
	if !counts(quota, pod) {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(quota.Status.Hard)) {
		need, unset := demand(pod, name)
		hard, used := quota.Status.Hard[name], quota.Status.Used[name]
		with := used.DeepCopy()
		with.Add(need)
		switch {
		case unset != "":
			return fmt.Sprintf("expected %s for every container, found none for %s of pod %s", name, unset, pod.Name)
		case need.Sign() > 0 && with.Cmp(hard) > 0:
			return fmt.Sprintf("expected room for %s %s more, found %s of %s in use", need.String(), name, used.String(), hard.String())
		}
	}
	return ""
}

// demand is what a pod takes of a quota's resource. Quotas for processor and memory refuse
// a pod with a container that declares none: unset is its name.
func demand(pod *corev1.Pod, name corev1.ResourceName) (sum resource.Quantity, unset string) {
	if name == corev1.ResourcePods || name == "count/pods" {
		return *resource.NewQuantity(1, resource.DecimalSI), ""
	}
	key, isLimit := strings.CutPrefix(string(name), "limits.")
	key = strings.TrimPrefix(key, "requests.")
	containers := slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers)
	if pod.Spec.Resources != nil {
		containers = []corev1.Container{{Resources: *pod.Spec.Resources}}
	}
	for i, c := range containers {
		amounts := c.Resources.Requests
		if isLimit {
			amounts = c.Resources.Limits
		}
		amount, declared := amounts[corev1.ResourceName(key)]
		if !declared && (key == "cpu" || key == "memory") {
			return sum, c.Name
		}
		if i < max(1, len(pod.Spec.Containers)) || ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways {
			sum.Add(amount) // init containers, but for sidecars, have ended before the others begin
		}
	}
	return sum, ""
}

package status

import (
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// StallDelay is how long a generation must stay rejected, without a rollout, before the template is Stalled. An
// upgrade changes the template and the workloads together, and their new pods need a moment to appear.
const StallDelay = 10 * time.Second

// readiness is what the template's Ready, Reconciling and Stalled conditions are derived from.
type readiness struct {
	report *fleetstatus.LeaderReport
	// scaledToZero means that no proxy pod exists or is desired.
	scaledToZero bool
	// awaitsCanaryPod means that the generation is valid, and only lacks a pod for its canary.
	awaitsCanaryPod bool
	// stalled means that the rejection of the generation is final.
	stalled bool
	// libraryMayChange means that the fleet uses the built-in template, and that the controllers are being replaced.
	libraryMayChange bool
}

// conditions follows the conventions of kstatus: Reconciling and Stalled are absent unless they are True, and one of
// them is True whenever Ready is not.
func (r readiness) conditions() []metav1.Condition {
	ready := r.ready()
	if ready.IsTrue() && r.libraryMayChange {
		// An upgrade need not change the generation, so tools would take this leader's verdict for that of its successor.
		ready = fleetstatus.Unknown(fleetstatus.ReasonProgressing, "the controllers are being replaced, and the new ones may have another built-in template")
	}

	conditions := []metav1.Condition{r.condition(v1alpha1.ConditionReady, ready)}
	switch {
	case r.stalled:
		stalled := r.report.InUse
		stalled.Status = metav1.ConditionTrue
		conditions = append(conditions, r.condition(v1alpha1.ConditionStalled, stalled))
	case !ready.IsTrue():
		reconciling := ready
		reconciling.Status = metav1.ConditionTrue
		conditions = append(conditions, r.condition(v1alpha1.ConditionReconciling, reconciling))
	}
	return conditions
}

// ready computes the Ready condition. A fleet that is scaled to zero has no pod to serve or to run a canary, so neither
// is required. Its reason is ScaledToZero, unless there is another problem or a pin to report.
func (r readiness) ready() fleetstatus.Verdict {
	if !r.scaledToZero {
		return fleetstatus.Ready(r.report.Rendering, r.report.Serving, r.report.InUse)
	}

	idle := fleetstatus.True(fleetstatus.ReasonScaledToZero, "generation %d is valid, and no proxy is desired", r.report.Generation)
	inUse := r.report.InUse
	if r.awaitsCanaryPod {
		inUse = idle
	}
	if ready := fleetstatus.Ready(r.report.Rendering, idle, inUse); ready.Reason != fleetstatus.ReasonReady {
		return ready
	}
	return idle
}

func (r readiness) condition(conditionType string, v fleetstatus.Verdict) metav1.Condition {
	return metav1.Condition{
		Type:               conditionType,
		Status:             v.Status,
		Reason:             string(v.Reason),
		Message:            v.Message,
		ObservedGeneration: r.report.Generation,
	}
}

// isRollingOut reports whether a workload has pods from more than one pod template.
func isRollingOut(pods []*corev1.Pod) bool {
	revisions := map[string]string{}
	for _, stored := range pods {
		pod, running := fleetstatus.PodOf(stored)
		if !running {
			continue
		}
		if other, found := revisions[workloadOf(stored)]; found && other != pod.Revision {
			return true
		}

		revisions[workloadOf(stored)] = pod.Revision
	}
	return false
}

// workloadOf returns the name of a pod's Deployment, DaemonSet or StatefulSet, or "" if it has no owner. A ReplicaSet
// is named after its Deployment and the hash of its pod template.
func workloadOf(pod *corev1.Pod) string {
	owner := metav1.GetControllerOf(pod)
	if owner == nil {
		return ""
	}
	return strings.TrimSuffix(owner.Name, "-"+pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey])
}

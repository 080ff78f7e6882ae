package cli

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// reasonNoReadyProxy means that proxy pods exist, but none of them is Ready.
const reasonNoReadyProxy checkpoint.Reason = "NoReadyProxy"

// Proxies counts the pods that the template selects. Read is false if pods could not be read.
type Proxies struct {
	Read     bool     `json:"read"`
	Total    int      `json:"total"`
	Ready    int      `json:"ready"`
	NotReady []string `json:"notReady,omitempty"`
	// Stuck groups the pods that Kubernetes cannot start.
	Stuck []StuckPods `json:"stuck,omitempty"`
	// Failing lists the Ready pods whose last apply failed.
	Failing []string `json:"failing,omitempty"`
	// Recovered counts the pods that were started from a checkpoint and still run it.
	Recovered int `json:"recovered"`
}

// StuckPods are pods that cannot start for the same reason.
type StuckPods struct {
	Problem string   `json:"problem"`
	Pods    []string `json:"pods"`
}

func (p *Proxies) noneReady() bool { return p.Read && p.Ready == 0 }

// proxiesOf counts the pods that a template selects.
//
// During a recovery, a ready pod without a pod report counts as recovered, because only regular
// deployments are reported in the ordinary output's status.
func (in *Input) proxiesOf(template *unstructured.Unstructured, recovering bool) Proxies {
	pods := objectsOf[*corev1.Pod](in, template.GetNamespace())
	found := Proxies{Read: in.live && !in.forbiddenKinds[KindPod] || len(pods) > 0}
	var applies []v1alpha1.PodDeploymentStatus
	if g := in.objects[objectKey{v1alpha1.KindCfg, template.GetNamespace(), checkpoint.OrdinaryName(template.GetName())}]; g != nil {
		applies = g.object.(*v1alpha1.HAProxyCfg).Status.DeployedToPods
	}
	selector, _, _ := unstructured.NestedStringMap(template.Object, "spec", "podSelector", "matchLabels")
	for _, pod := range pods {
		if len(selector) == 0 || !labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels)) {
			continue
		}
		found.Total++
		if !slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}) {
			found.addNotReady(pod)
			continue
		}
		found.Ready++
		switch i := slices.IndexFunc(applies, func(a v1alpha1.PodDeploymentStatus) bool { return a.PodUID == string(pod.UID) }); {
		case i >= 0 && applies[i].LastError != "":
			found.Failing = append(found.Failing, pod.Name)
		case i < 0 && recovering:
			found.Recovered++
		}
	}
	return found
}

func (p *Proxies) addNotReady(pod *corev1.Pod) {
	p.NotReady = append(p.NotReady, pod.Name)
	problem := startProblem(pod)
	if problem == "" {
		return
	}
	i := slices.IndexFunc(p.Stuck, func(s StuckPods) bool { return s.Problem == problem })
	if i < 0 {
		i = len(p.Stuck)
		p.Stuck = append(p.Stuck, StuckPods{Problem: problem})
	}
	p.Stuck[i].Pods = append(p.Stuck[i].Pods, pod.Name)
}

// startProblem returns why Kubernetes cannot start a pod, or "" if it reports no problem.
func startProblem(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "not scheduled: " + c.Message
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if w := c.State.Waiting; w != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, w.Reason) {
			return fmt.Sprintf("container %s is in %s with image %s", c.Name, w.Reason, c.Image)
		}
	}
	return ""
}

// checkProxies downgrades the recoverability if proxy pods exist and none of them is Ready. A
// replacement pod would probably have the same problem, even with a valid checkpoint.
func (t *TemplateStatus) checkProxies() {
	p := &t.Proxies
	stuck := 0
	for _, group := range p.Stuck {
		stuck += len(group.Pods)
	}
	switch {
	case p.Total == 0 || p.Ready > 0:
	case stuck == p.Total:
		t.addCause(RecoverabilityNo, Cause{string(reasonNoReadyProxy), "Kubernetes cannot start any of the proxy pods"})
	default:
		t.addCause(RecoverabilityUnknown, Cause{string(reasonNoReadyProxy), "none of the proxy pods is Ready, so a replacement may not become Ready either"})
	}
}

package fleet

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestDiscovery_ReturnsPodsThatMayBeRunning(t *testing.T) {
	pod := func(name string, change func(*corev1.Pod)) *corev1.Pod {
		p := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "edge", UID: types.UID(name + "-uid"), Labels: map[string]string{"app": "proxy"}},
			Status:     corev1.PodStatus{Phase: corev1.PodRunning, PodIP: "10.244.0.7"},
		}
		if change != nil {
			change(p)
		}
		return p
	}
	tests := []struct {
		name   string
		change func(*corev1.Pod)
		counts bool
	}{
		{"a running pod", nil, true},
		{"a pending pod with an address", func(p *corev1.Pod) { p.Status.Phase = corev1.PodPending }, true},
		{"a pod within its deletion grace", func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: time.Now().Add(time.Minute)} }, true},
		{"a pod past its deletion grace", func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: time.Now().Add(-time.Minute)} }, false},
		{"a pod without an address", func(p *corev1.Pod) { p.Status.PodIP = "" }, false},
		{"a pod that succeeded", func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded }, false},
		{"a pod that failed", func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, false},
		{"a pod of another app", func(p *corev1.Pod) { p.Labels = map[string]string{"app": "web"} }, false},
		{"a pod in another namespace", func(p *corev1.Pod) { p.Namespace = "web" }, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			kept, err := TrimPod(pod("a", tc.change))
			if err != nil {
				t.Fatal(err)
			}
			indexer := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
			if err := indexer.Add(kept); err != nil {
				t.Fatal(err)
			}
			template := &v1alpha1.HAProxyTemplateConfig{}
			template.Spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
			d := &Discovery{
				Lister: corelisters.NewPodLister(indexer).Pods("edge"), Port: 9444,
				Template: func() *v1alpha1.HAProxyTemplateConfig { return template },
			}
			var want []Pod
			if tc.counts {
				want = append(want, Pod{Namespace: "edge", Name: "a", UID: "a-uid", Address: "10.244.0.7:9444", Terminating: kept.(*corev1.Pod).DeletionTimestamp != nil})
			}
			got, _ := d.Pods()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("Pods() (-want +got):\n%s", diff)
			}
			template.Spec.PodSelector.MatchLabels = nil
			if got, _ := d.Pods(); len(got) > 0 {
				t.Errorf("an empty selector selected %v", got)
			}
		})
	}
}

func TestIncarnation_ChangesOnRestart(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "haproxy"}, {Name: "agent"}}}}
	before := incarnation(pod)
	pod.Status.ContainerStatuses[0], pod.Status.ContainerStatuses[1] = pod.Status.ContainerStatuses[1], pod.Status.ContainerStatuses[0]
	if got := incarnation(pod); got != before {
		t.Errorf("incarnation = %q after reordering the containers, want %q", got, before)
	}
	pod.Status.ContainerStatuses[0].RestartCount++
	if got := incarnation(pod); got == before {
		t.Errorf("incarnation is still %q after a restart", got)
	}
}

func TestNeedsRediscovery_OnLabelChange(t *testing.T) {
	selected := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": "proxy"}}}
	if !NeedsRediscovery(selected, &corev1.Pod{}) {
		t.Error("NeedsRediscovery() = false for a pod that left the selector")
	}
	if NeedsRediscovery(selected, selected.DeepCopy()) {
		t.Error("NeedsRediscovery() = true for an unchanged pod")
	}
}

func TestStatusOf(t *testing.T) {
	since := time.Unix(1000, 0).UTC()
	ready := func(status corev1.ConditionStatus) corev1.PodStatus {
		return corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: status, LastTransitionTime: metav1.NewTime(since)}}}
	}
	waiting := func(name, reason string, restarts int32) corev1.ContainerStatus {
		return corev1.ContainerStatus{
			Name: name, Image: name + ":1", RestartCount: restarts, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}},
		}
	}
	running := func(name string) corev1.ContainerStatus {
		return corev1.ContainerStatus{Name: name, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
	}
	containers := func(all ...corev1.ContainerStatus) corev1.PodStatus { return corev1.PodStatus{ContainerStatuses: all} }
	tests := []struct {
		name   string
		status corev1.PodStatus
		want   PodStatus
	}{
		{"no status", corev1.PodStatus{}, PodStatus{}},
		{"Ready", ready(corev1.ConditionTrue), PodStatus{ReadySince: since}},
		{"not Ready", ready(corev1.ConditionFalse), PodStatus{NotReady: true, NotReadySince: since}},
		{"HAProxy's image is missing", containers(running("agent"), waiting("haproxy", "ImagePullBackOff", 0)), PodStatus{NeverStarted: true, MissingImage: "haproxy:1"}},
		{"the agent's image is missing", containers(waiting("agent", "ErrImagePull", 0), running("haproxy")), PodStatus{MissingImage: "agent:1"}},
		{"an init container's image is missing", corev1.PodStatus{
			InitContainerStatuses: []corev1.ContainerStatus{waiting("init", "InvalidImageName", 0)},
			ContainerStatuses:     []corev1.ContainerStatus{waiting("haproxy", "PodInitializing", 0)},
		}, PodStatus{NeverStarted: true, MissingImage: "init:1"}},
		{"HAProxy has exited", containers(running("agent"), corev1.ContainerStatus{
			Name: "haproxy", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}},
		}), PodStatus{Exited: true}},
		{"HAProxy crashes", containers(waiting("haproxy", "CrashLoopBackOff", 2)), PodStatus{}},
		{"other names, one runs", containers(running("a"), waiting("b", "ContainerCreating", 0)), PodStatus{}},
		{"other names, none started", containers(waiting("a", "ContainerCreating", 0), waiting("b", "ContainerCreating", 0)), PodStatus{NeverStarted: true}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			pod := &corev1.Pod{Status: tc.status}
			if _, err := TrimPod(pod); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, statusOf(pod)); diff != "" {
				t.Errorf("statusOf() (-want +got):\n%s", diff)
			}
			if tc.want != (PodStatus{}) && !NeedsRediscovery(&corev1.Pod{}, pod) {
				t.Error("NeedsRediscovery() = false for a changed status")
			}
		})
	}
}

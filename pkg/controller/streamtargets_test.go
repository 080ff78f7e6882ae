package controller

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

func TestStreamTargets_SurviveTheTemplate(t *testing.T) {
	newPod := func(name, ip string, set labels.Set) *corev1.Pod {
		trimmed, _ := fleet.TrimPod(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), Labels: set}, Status: corev1.PodStatus{PodIP: ip},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "health", ContainerPort: 8081}, {Name: "http", ContainerPort: 8080}}}}},
		})
		return trimmed.(*corev1.Pod)
	}
	own := labels.Set{"app": "proxy"}
	all := []*corev1.Pod{
		newPod("custom", "192.0.2.1", own), newPod("pending", "", own),
		newPod("shipped", "192.0.2.2", labels.Set{fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}),
		newPod("controller", "192.0.2.3", labels.Set{"app.kubernetes.io/name": "holdfast-controller"}),
		newPod("application", "192.0.2.4", nil),
	}
	var targets streamTargets
	for _, step := range []struct {
		selector labels.Selector
		want     []string
	}{{own.AsSelector(), []string{"custom"}}, {labels.Nothing(), []string{"custom", "shipped"}}} {
		pods, reserved := targets.update(all, step.selector)
		var got []string
		for _, pod := range pods {
			got = append(got, pod.Name)
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("pods (-want +got):\n%s", diff)
		}
		for address, want := range map[string]bool{
			"192.0.2.1:8405": true, "192.0.2.1:8081": true, "192.0.2.3:8081": true, "192.0.2.1:8080": false, "192.0.2.4:8081": false,
		} {
			if reserved[netip.MustParseAddrPort(address)] != want {
				t.Errorf("%s: want reserved to be %t", address, want)
			}
		}
	}
}

package controller

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCheckNoHAPTICController(t *testing.T) {
	pod := func(name string, phase corev1.PodPhase, pairs ...string) *corev1.Pod {
		labels := map[string]string{}
		for i := 0; i < len(pairs); i += 2 {
			labels[pairs[i]] = pairs[i+1]
		}
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: name, Labels: labels},
			Status:     corev1.PodStatus{Phase: phase},
		}
	}
	tests := []struct {
		name string
		pods []*corev1.Pod
		want string
	}{
		{name: "no pods"},
		{
			name: "Holdfast's controller and an unrelated pod",
			pods: []*corev1.Pod{
				pod("holdfast-controller-1", corev1.PodRunning, labelName, "holdfast-controller"),
				pod("other", corev1.PodRunning, labelName, "other", labelComponent, "controller", labelChart, "hapticity-1.0.0"),
			},
		},
		{
			name: "HAPTIC's controller",
			pods: []*corev1.Pod{pod("h-0", corev1.PodRunning, labelName, "haptic", labelComponent, "controller", labelChart, "haptic-0.7.0")},
			want: "pod edge/h-0 is a HAPTIC controller according to its labels helm.sh/chart=haptic-0.7.0 and app.kubernetes.io/component=controller",
		},
		{
			name: "HAPTIC's controller, renamed and pending",
			pods: []*corev1.Pod{pod("x", corev1.PodPending, labelName, "ingress", labelComponent, "controller", labelChart, "haptic-0.5.1")},
			want: "pod edge/x is a HAPTIC controller according to its labels helm.sh/chart=haptic-0.5.1 and app.kubernetes.io/component=controller",
		},
		{
			name: "a controller without the chart's label",
			pods: []*corev1.Pod{pod("b", corev1.PodRunning, labelName, "haptic", labelComponent, "controller")},
			want: "pod edge/b is a HAPTIC controller according to its labels app.kubernetes.io/name=haptic and app.kubernetes.io/component=controller",
		},
		{
			name: "HAPTIC's proxies",
			pods: []*corev1.Pod{pod("p", corev1.PodRunning, labelName, "haptic", labelComponent, "loadbalancer", labelChart, "haptic-0.7.0")},
		},
		{
			name: "a terminated controller",
			pods: []*corev1.Pod{pod("e", corev1.PodFailed, labelName, "haptic", labelComponent, "controller", labelChart, "haptic-0.7.0")},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			found := ""
			var refused *RefusalError
			if errors.As(checkNoHAPTICController(tc.pods), &refused) {
				found = refused.Found
			}
			if diff := cmp.Diff(tc.want, found); diff != "" {
				t.Errorf("Found (-want +got):\n%s", diff)
			}
		})
	}
}

package fleet

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

func meta(name, ownerKind, owner string) metav1.ObjectMeta {
	m, yes := metav1.ObjectMeta{Namespace: web.Namespace, Name: name}, true
	if owner != "" {
		m.OwnerReferences = []metav1.OwnerReference{{Kind: ownerKind, Name: owner, Controller: &yes}}
	}
	return m
}

func amounts(pairs ...string) corev1.ResourceList {
	list := corev1.ResourceList{}
	for i := 0; i < len(pairs); i += 2 {
		list[corev1.ResourceName(pairs[i])] = resource.MustParse(pairs[i+1])
	}
	return list
}

func quota(hard, used corev1.ResourceList) *corev1.ResourceQuota {
	return &corev1.ResourceQuota{ObjectMeta: meta("team", "", ""), Status: corev1.ResourceQuotaStatus{Hard: hard, Used: used}}
}

// TestP46WhatKeepsPodsFromBeingMade: everything else is in order.
func TestP46WhatKeepsPodsFromBeingMade(t *testing.T) {
	sized := corev1.ResourceRequirements{Requests: amounts("cpu", "500m", "memory", "1Gi"), Limits: amounts("memory", "2Gi")}
	refused := "pods is forbidden: failed quota: team"
	tests := []struct {
		name    string
		objects []runtime.Object
		// bare pods say nothing of their resources.
		bare bool
		// forbidden resources may not be read.
		forbidden []string
		want      checkpoint.Reason
		mentions  string
	}{
		{name: "nothing does", want: checkpoint.ReasonRecoverable, mentions: "would be started from checkpoint"},
		{
			name: "the ReplicaSet's last pod was refused", want: checkpoint.ReasonReplicaFailure, mentions: "ReplicaSet/web-1: expected to create its pods, found: " + refused,
			objects: []runtime.Object{&appsv1.ReplicaSet{ObjectMeta: meta("web-1", "", ""), Status: appsv1.ReplicaSetStatus{
				Conditions: []appsv1.ReplicaSetCondition{{Type: appsv1.ReplicaSetReplicaFailure, Status: corev1.ConditionTrue, Message: refused}},
			}}},
		},
		{
			name: "a quota for pods is used up", want: checkpoint.ReasonQuotaExceeded, mentions: "ResourceQuota/team: expected room for 1 pods more, found 3 of 3 in use",
			objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
		{
			name: "a quota has too little memory left", want: checkpoint.ReasonQuotaExceeded, mentions: "expected room for 2Gi limits.memory more, found 3Gi of 4Gi in use",
			objects: []runtime.Object{quota(amounts("limits.memory", "4Gi", "requests.cpu", "4"), amounts("limits.memory", "3Gi", "requests.cpu", "1"))},
		},
		{
			name: "a quota asks for what the pods do not say", bare: true, want: checkpoint.ReasonQuotaExceeded, mentions: "expected limits.memory for every container, found none for haproxy",
			objects: []runtime.Object{quota(amounts("limits.memory", "16Gi"), nil)},
		},
		{
			name: "a quota has room for exactly one", want: checkpoint.ReasonRecoverable,
			objects: []runtime.Object{quota(amounts("pods", "3", "memory", "2Gi", "services", "1"), amounts("pods", "2", "memory", "1Gi", "services", "1"))},
		},
		{
			name: "what may not be read is left out and named", want: checkpoint.ReasonRecoverable, mentions: "not known is whether they can be created: list ResourceQuotas: ",
			forbidden: []string{"resourcequotas"}, objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
		{
			name: "a quota is seen without the right to read owners", want: checkpoint.ReasonQuotaExceeded,
			forbidden: []string{"replicasets"}, objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := site(t, "one")
				w := newWorld(t, publish(t, one))
				w.add("a", configuredState(t, one))
				pod := &corev1.Pod{ObjectMeta: meta("a", "ReplicaSet", "web-1"), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Resources: sized}}}}
				if tc.bare {
					pod.Spec.Containers[0].Resources = corev1.ResourceRequirements{}
				}
				core := w.store.core
				for _, object := range append(tc.objects, pod, &appsv1.ReplicaSet{ObjectMeta: meta("web-1", "", "")}) {
					if err := core.Tracker().Add(object); err != nil && !apierrors.IsAlreadyExists(err) {
						t.Fatal(err)
					}
				}
				for _, kind := range tc.forbidden {
					core.PrependReactor("*", kind, func(action clienttesting.Action) (bool, runtime.Object, error) {
						return true, nil, apierrors.NewForbidden(action.GetResource().GroupResource(), "", nil)
					})
				}
				w.rehearsing(t, func(*term) {
					w.pass(rehearsalPause)
					if len(w.rehearsals) != 1 || w.rehearsals[0].Reason != string(tc.want) || !strings.Contains(w.rehearsals[0].Message, tc.mentions) {
						t.Errorf("rehearsals = %+v, want one for %s that mentions %q", w.rehearsals, tc.want, tc.mentions)
					}
				})
			})
		})
	}
}

func TestSidecarsCountForAQuotaAndOtherInitContainersDoNot(t *testing.T) {
	plain := corev1.Container{Resources: corev1.ResourceRequirements{Requests: amounts("memory", "1Gi")}}
	sidecar := plain
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{plain}, InitContainers: []corev1.Container{plain, sidecar}}}
	if got, _ := demand(pod, "requests.memory"); got.String() != "2Gi" {
		t.Errorf("demand() = %s, want 2Gi", &got)
	}
}

package recovery

import (
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func meta(name, ownerKind, owner string) metav1.ObjectMeta {
	m := metav1.ObjectMeta{Namespace: web.Namespace, Name: name}
	yes := true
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

// In every case the checkpoint itself is recoverable.
func TestRehearsal_DetectsPodCreationFailures(t *testing.T) {
	sized := corev1.ResourceRequirements{Requests: amounts("cpu", "500m", "memory", "1Gi"), Limits: amounts("memory", "2Gi")}
	refused := "pods is forbidden: failed quota: team"
	tests := []struct {
		name    string
		objects []runtime.Object
		// bare pods have no resource requests or limits.
		bare bool
		// forbidden lists the resources that the controller has no permission to read.
		forbidden []string
		want      checkpoint.Reason
		mentions  string
	}{
		{name: "no obstacle", want: fleetstatus.ReasonRecoverable, mentions: "would be started from checkpoint"},
		{
			name: "the ReplicaSet cannot create pods", want: fleetstatus.ReasonPodsCannotStart, mentions: "ReplicaSet/web-1 cannot create pods: " + refused,
			objects: []runtime.Object{&appsv1.ReplicaSet{ObjectMeta: meta("web-1", "", ""), Status: appsv1.ReplicaSetStatus{
				Conditions: []appsv1.ReplicaSetCondition{{Type: appsv1.ReplicaSetReplicaFailure, Status: corev1.ConditionTrue, Message: refused}},
			}}},
		},
		{
			name: "a quota for pods is used up", want: fleetstatus.ReasonPodsCannotStart, mentions: "ResourceQuota/team: another pod would exceed pods: requested 1, used 3, limit 3",
			objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
		{
			name: "a quota has too little memory left", want: fleetstatus.ReasonPodsCannotStart, mentions: "another pod would exceed limits.memory: requested 2Gi, used 3Gi, limit 4Gi",
			objects: []runtime.Object{quota(amounts("limits.memory", "4Gi", "requests.cpu", "4"), amounts("limits.memory", "3Gi", "requests.cpu", "1"))},
		},
		{
			name: "a quota requires a limit that the pods do not set", bare: true, want: fleetstatus.ReasonPodsCannotStart, mentions: "the quota requires limits.memory on every container, but container haproxy",
			objects: []runtime.Object{quota(amounts("limits.memory", "16Gi"), nil)},
		},
		{
			name: "a quota has room for exactly one", want: fleetstatus.ReasonRecoverable,
			objects: []runtime.Object{quota(amounts("pods", "3", "memory", "2Gi", "services", "1"), amounts("pods", "2", "memory", "1Gi", "services", "1"))},
		},
		{
			name: "unreadable quotas are reported as a caveat", want: fleetstatus.ReasonRecoverable, mentions: "checking whether they can be created failed: listing ResourceQuotas: ",
			forbidden: []string{"resourcequotas"}, objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
		{
			name: "quotas are checked without permission to read ReplicaSets", want: fleetstatus.ReasonPodsCannotStart,
			forbidden: []string{"replicasets"}, objects: []runtime.Object{quota(amounts("pods", "3"), amounts("pods", "3"))},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := fleettest.SiteOutput(t, "one")
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.add("a", fleettest.ConfiguredState(t, one))
				pod := &corev1.Pod{ObjectMeta: meta("a", "ReplicaSet", "web-1"), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Resources: sized}}}}
				if tc.bare {
					pod.Spec.Containers[0].Resources = corev1.ResourceRequirements{}
				}
				core := env.store.core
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
				env.runRehearsing(t, func(*runningFleet) {
					env.advanceTime(minRehearsalInterval)
					if len(env.rehearsals) != 1 || env.rehearsals[0].Reason != string(tc.want) || !strings.Contains(env.rehearsals[0].Message, tc.mentions) {
						t.Errorf("rehearsals = %+v, want one for %s that mentions %q", env.rehearsals, tc.want, tc.mentions)
					}
				})
			})
		})
	}
}

func TestPodUsage_MatchesQuotaAdmission(t *testing.T) {
	requesting := func(memory string) corev1.Container {
		return corev1.Container{Name: "c", Resources: corev1.ResourceRequirements{Requests: amounts("memory", memory)}}
	}
	plain := requesting("1Gi")
	sidecar := requesting("1Gi")
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	one := []corev1.Container{plain}
	tests := []struct {
		name        string
		spec        corev1.PodSpec
		want, unset string
	}{
		{name: "a sidecar counts, a small init container does not", spec: corev1.PodSpec{Containers: one, InitContainers: []corev1.Container{plain, sidecar}}, want: "2Gi"},
		{name: "a large init container", spec: corev1.PodSpec{Containers: one, InitContainers: []corev1.Container{requesting("3Gi")}}, want: "3Gi"},
		{name: "overhead", spec: corev1.PodSpec{Containers: one, Overhead: amounts("memory", "1Gi")}, want: "2Gi"},
		{name: "pod-level memory", spec: corev1.PodSpec{Containers: []corev1.Container{{}}, Resources: new(requesting("4Gi").Resources)}, want: "4Gi"},
		{name: "pod-level CPU only", spec: corev1.PodSpec{Containers: one, Resources: &corev1.ResourceRequirements{Requests: amounts("cpu", "1")}}, want: "1Gi"},
		{name: "an init container without a request", spec: corev1.PodSpec{Containers: one, InitContainers: []corev1.Container{{Name: "init"}}}, want: "0", unset: "init"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got, unset := podUsage(&corev1.Pod{Spec: tc.spec}, "requests.memory"); got.String() != tc.want || unset != tc.unset {
				t.Errorf("podUsage() = %s, %q; want %s, %q", &got, unset, tc.want, tc.unset)
			}
		})
	}
}

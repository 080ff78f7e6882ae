package recovery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func (e *testEnv) wantLastRehearsal(t *testing.T, when string, want checkpoint.Reason) {
	t.Helper()
	e.with(func() {
		if n := len(e.rehearsals); n == 0 || e.rehearsals[n-1].Reason != string(want) {
			t.Errorf("%s: rehearsals %+v, want the last for %s", when, e.rehearsals, want)
		}
	})
}

// A pod that cannot be scheduled or cannot mount its volumes has no IP address. If other pods are
// running, the cluster may just lack room for one more. If none are, no replacement would start
// either.
func TestRehearsal_ReportsUnschedulablePod(t *testing.T) {
	for name, beside := range map[string]bool{"with a running pod": true, "without a running pod": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := fleettest.SiteOutput(t, "one")
				env := newTestEnv(t, fleettest.Publish(t, one))
				pending := &corev1.Pod{ObjectMeta: meta("b", "ReplicaSet", "web-1"), Status: corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{
					Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "0/3 nodes are available: 3 Insufficient memory.",
				}}}}
				pending.CreationTimestamp = metav1.NewTime(time.Now().Add(-10 * time.Minute))
				pods := []*corev1.Pod{pending}
				if beside {
					env.add("a", fleettest.ConfiguredState(t, one))
					pods = append(pods, &corev1.Pod{ObjectMeta: meta("a", "ReplicaSet", "web-1")})
				}
				for _, pod := range pods {
					if err := env.store.core.Tracker().Add(pod); err != nil {
						t.Fatal(err)
					}
				}
				env.excluded = []string{"b (no IP address)"}
				env.runRehearsing(t, func(*runningFleet) {
					env.advanceTime(minRehearsalInterval)
					want := fleetstatus.ReasonPodsCannotStart
					if beside {
						want = fleetstatus.ReasonRecoverable
					}
					env.wantLastRehearsal(t, "with an unschedulable pod", want)
					env.with(func() {
						// Pods must be set too, because a change of only the message is not
						// written to the Lease.
						if got := env.rehearsals[len(env.rehearsals)-1]; !strings.Contains(got.Message, "0/3 nodes are available") || len(got.Pods) != 1 {
							t.Errorf("rehearsal = %+v, want it to name the pod and its scheduling error", got)
						}
					})
				})
			})
		})
	}
}

// After the last pod is gone, only its ReplicaSet shows that no pod can be created.
func TestRehearsal_ReportsReplicaFailureWithoutPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		set := &appsv1.ReplicaSet{ObjectMeta: meta("web-1", "", ""), Status: appsv1.ReplicaSetStatus{Conditions: []appsv1.ReplicaSetCondition{{
			Type: appsv1.ReplicaSetReplicaFailure, Status: corev1.ConditionTrue, Message: "failed quota: team",
		}}}}
		set.Spec.Template.Labels = map[string]string{"app": "proxy"}
		if err := env.store.core.Tracker().Add(set); err != nil {
			t.Fatal(err)
		}
		env.runRehearsing(t, func(*runningFleet) {
			env.advanceTime(minRehearsalInterval + time.Second)
			env.wantLastRehearsal(t, "with no pods and a failing ReplicaSet", fleetstatus.ReasonPodsCannotStart)
		})
	})
}

// A DaemonSet briefly lacks a pod during every rollout, so only a lasting gap counts.
func TestRehearsal_ReportsDaemonSetThatCannotCreatePods(t *testing.T) {
	for name, running := range map[string]int32{"with a running pod": 1, "without a running pod": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := fleettest.SiteOutput(t, "one")
				env := newTestEnv(t, fleettest.Publish(t, one))
				set := &appsv1.DaemonSet{ObjectMeta: meta("web", "", ""), Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 2, CurrentNumberScheduled: running}}
				set.Spec.Template.Labels = map[string]string{"app": "proxy"}
				objects := []runtime.Object{set}
				if running > 0 {
					env.add("a", fleettest.ConfiguredState(t, one))
					objects = append(objects, &corev1.Pod{ObjectMeta: meta("a", "DaemonSet", "web")})
				}
				for _, object := range objects {
					if err := env.store.core.Tracker().Add(object); err != nil {
						t.Fatal(err)
					}
				}
				env.runRehearsing(t, func(*runningFleet) {
					env.advanceTime(minRehearsalInterval + time.Second)
					env.wantLastRehearsal(t, "at first", fleetstatus.ReasonRecoverable)
					env.advanceTime(3 * pendingGrace)
					env.wantLastRehearsal(t, "after the grace period", fleetstatus.ReasonPodsCannotStart)

					set.Status.CurrentNumberScheduled = 2
					if _, err := env.store.core.AppsV1().DaemonSets(set.Namespace).UpdateStatus(t.Context(), set, metav1.UpdateOptions{}); err != nil {
						t.Fatal(err)
					}
					env.advanceTime(3 * pendingGrace)
					env.wantLastRehearsal(t, "with all pods", fleetstatus.ReasonRecoverable)
				})
			})
		})
	}
}

func TestQuotaShortage_RespectsScopes(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{PriorityClassName: "holdfast-fleet"}, Status: corev1.PodStatus{QOSClass: corev1.PodQOSBurstable}}
	for scope, want := range map[corev1.ResourceQuotaScope]bool{
		corev1.ResourceQuotaScopeNotTerminating: true, corev1.ResourceQuotaScopeNotBestEffort: true, corev1.ResourceQuotaScopePriorityClass: true,
		corev1.ResourceQuotaScopeTerminating: false, corev1.ResourceQuotaScopeBestEffort: false,
	} {
		q := quota(amounts("pods", "2"), amounts("pods", "2"))
		q.Spec.Scopes = []corev1.ResourceQuotaScope{scope}
		if got := quotaShortage(q, pod); (got != "") != want {
			t.Errorf("%s: %q, want a refusal: %t", scope, got, want)
		}
	}
}

package issuer

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// awaitedFleet has the objects that Wait reads.
type awaitedFleet struct {
	template    v1alpha1.HAProxyTemplateConfig
	controllers appsv1.Deployment
	leader      corev1.Pod
	report      fleetstatus.LeaderReport
}

func newAwaitedFleet(rejected bool) *awaitedFleet {
	fine := fleetstatus.True(fleetstatus.ReasonReady, "")
	f := &awaitedFleet{report: fleetstatus.LeaderReport{TemplateUID: "uid", Holder: "leader_suffix", Generation: 2, Rendering: fine, Serving: fine, InUse: fine}}
	f.template.ObjectMeta = metav1.ObjectMeta{Namespace: "edge", Name: "edge", UID: "uid", Generation: 2}
	f.template.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, ObservedGeneration: 2}}
	f.controllers.ObjectMeta = metav1.ObjectMeta{Namespace: "edge", Name: controllerDeployment}
	f.leader.ObjectMeta = metav1.ObjectMeta{Namespace: "edge", Name: "leader"}
	if rejected {
		f.report.InUse = fleetstatus.False("CheckFailed", "typo")
		f.template.Status.Conditions = []metav1.Condition{
			{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, ObservedGeneration: 2, Reason: "CheckFailed", Message: "typo"},
			{Type: v1alpha1.ConditionStalled, Status: metav1.ConditionTrue, ObservedGeneration: 2, Reason: "CheckFailed", Message: "typo"},
		}
	}
	return f
}

func (f *awaitedFleet) wait(t *testing.T) (err error) {
	t.Helper()
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(appsv1.AddToScheme, corev1.AddToScheme, coordinationv1.AddToScheme, v1alpha1.AddToScheme)
	if err := builder.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "edge-report"}}
		client := dynamicfake.NewSimpleDynamicClient(scheme, &f.template, &f.controllers, &f.leader, fleetstatus.WithReport(lease, &f.template, &f.report, time.Now()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = waitForTemplate(ctx, client, cache.MetaObjectToName(&f.template))
	})
	return err
}

func TestWait_ReturnsTheVerdict(t *testing.T) {
	if err := newAwaitedFleet(false).wait(t); err != nil {
		t.Errorf("waiting for a Ready template: %v", err)
	}
	idle := newAwaitedFleet(false)
	idle.template.Status.Conditions[0].Reason = string(fleetstatus.ReasonScaledToZero)
	idle.report.InUse = fleetstatus.Unknown(fleetstatus.ReasonProgressing, "")
	if err := idle.wait(t); err != nil {
		t.Errorf("waiting for a fleet without proxies: %v", err)
	}
	f := newAwaitedFleet(true)
	if err := f.wait(t); !errors.Is(err, errRejected) || !strings.Contains(err.Error(), "CheckFailed: typo") {
		t.Errorf("waiting for a Stalled template: %v, want a rejection with its cause", err)
	}
	f.template.Status.Conditions = f.template.Status.Conditions[:1]
	if err := f.wait(t); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "CheckFailed: typo") {
		t.Errorf("waiting for a template that is neither Ready nor Stalled: %v, want a timeout with its cause", err)
	}
}

func TestWait_AcceptsOnlyAnAppliedPin(t *testing.T) {
	for state, want := range map[fleetstatus.PinState]error{
		fleetstatus.PinApplied:  nil,
		fleetstatus.PinPending:  context.DeadlineExceeded,
		fleetstatus.PinUnusable: context.DeadlineExceeded,
	} {
		t.Run(string(state), func(t *testing.T) {
			f := newAwaitedFleet(false)
			f.report.Pin = fleetstatus.Pin{Value: v1alpha1.PinCurrent, State: state}
			f.report.Rendering, f.report.InUse = f.report.Pin.Verdicts()
			ready := fleetstatus.Ready(f.report.Rendering, f.report.Serving, f.report.InUse)
			f.template.Status.Conditions[0].Status = ready.Status
			f.template.Status.Conditions[0].Reason = string(ready.Reason)
			if err := f.wait(t); !errors.Is(err, want) {
				t.Errorf("error = %v, want %v", err, want)
			}
		})
	}
}

func TestWait_IgnoresOutdatedVerdicts(t *testing.T) {
	for name, edit := range map[string]func(*awaitedFleet){
		"the rollout has not begun":     func(f *awaitedFleet) { f.controllers.Generation++ },
		"an old controller runs":        func(f *awaitedFleet) { f.controllers.Status.Replicas++ },
		"the old leader is terminating": func(f *awaitedFleet) { f.leader.DeletionTimestamp = new(metav1.Now()) },
		"the old leader is gone":        func(f *awaitedFleet) { f.leader.Name = "successor" },
		"the new leader is starting": func(f *awaitedFleet) {
			f.report.Rendering = fleetstatus.Unknown(fleetstatus.ReasonProgressing, "")
			f.report.InUse = fleetstatus.Unknown(fleetstatus.ReasonProgressing, "")
		},
		"the report is older":        func(f *awaitedFleet) { f.report.Generation-- },
		"the conditions are older":   func(f *awaitedFleet) { f.template.Status.Conditions[0].ObservedGeneration-- },
		"the template was recreated": func(f *awaitedFleet) { f.template.UID = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			for _, rejected := range []bool{false, true} {
				f := newAwaitedFleet(rejected)
				edit(f)
				if err := f.wait(t); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("rejected=%t: error = %v, want a timeout", rejected, err)
				}
			}
		})
	}
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

var reportName = checkpoint.ReportLeaseName(tplName)

// report returns the leader's stored report.
func (in *installation) report() *fleetstatus.LeaderReport {
	in.t.Helper()
	return fleetstatus.ReportOf(in.lease(reportName))
}

// expectEarlierRevisions checks the inputs of which an earlier revision is used. Each has the form "INPUT (REASON)".
func (s *scenario) expectEarlierRevisions(want ...string) {
	s.t.Helper()
	pass(status.MinVerdictInterval)
	var got []string
	for _, held := range s.report().Held {
		if held.EarlierRevision {
			got = append(got, fmt.Sprintf("%s (%s)", held.Input, held.Reason))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("held changes (-want +got):\n%s", diff)
	}
}

// expectVerdicts checks the reasons of Rendering, Serving and InUse.
func (s *scenario) expectVerdicts(want string) {
	s.t.Helper()
	r := s.report()
	if got := fmt.Sprint(r.Rendering.Reason, " ", r.Serving.Reason, " ", r.InUse.Reason); got != want {
		s.t.Errorf("verdicts = %s, want %s; report: %s", got, want, r.Encode())
	}
}

const healthyVerdicts = "AsExpected AsExpected Ready"

func kstatusOf(t testing.TB, tree map[string]any) kstatus.Status {
	t.Helper()
	result, err := kstatus.Compute(decode[unstructured.Unstructured](t, tree))
	if err != nil {
		t.Fatal(err)
	}
	return result.Status
}

// traceKstatus returns a function that checks how kstatus has judged the template since the last call.
func (s *scenario) traceKstatus() func(want ...kstatus.Status) {
	seen := make(chan kstatus.Status, 1000)
	s.server.Observe(func(c fakeapi.Change) {
		if c.GVR.Resource == "haproxytemplateconfigs" {
			seen <- kstatusOf(s.t, c.New)
		}
	})
	return func(want ...kstatus.Status) {
		s.t.Helper()
		var got []kstatus.Status
		for len(seen) > 0 {
			got = append(got, <-seen)
		}
		if diff := cmp.Diff(want, slices.Compact(got)); diff != "" {
			s.t.Errorf("kstatus (-want +got):\n%s", diff)
		}
	}
}

func TestKstatus_FollowsEachGeneration(t *testing.T) {
	runCanaryScenario(t, func(t *testing.T, s *scenario) {
		expect := s.traceKstatus()
		s.setSite("a/site", "a1")
		s.restart()
		expect(kstatus.InProgressStatus, kstatus.CurrentStatus)

		for _, rejected := range []string{configHead + typo, harmfulConfig, "{{ fail"} {
			s.setConfig(rejected)
			pass(time.Minute)
			expect(kstatus.InProgressStatus, kstatus.FailedStatus)
			s.setConfig(harmlessConfig)
			pass(time.Minute)
			expect(kstatus.InProgressStatus, kstatus.CurrentStatus)
		}

		s.setSite("b/site", "faulty")
		pass(time.Minute)
		s.expectHeld("sites b/site")
		expect(kstatus.CurrentStatus)
	})
}

// addControllerPod adds a pod of the controllers' Deployment.
func (s *scenario) addControllerPod(name, revision string) {
	_, err := s.core.CoreV1().Pods(namespace).Create(s.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: revision},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "controller-" + revision, UID: "u", Controller: new(true)}},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "controller"}}},
	}, metav1.CreateOptions{})
	s.must(err)
}

func TestKstatus_RejectionDuringRolloutIsNotFinal(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.addControllerPod("c1", "old")
		s.restart()
		expect := s.traceKstatus()
		s.setConfig("{{ functionOfTheNextRelease }}")
		pass(status.StallDelay / 2)
		s.addControllerPod("c2", "new")
		pass(5 * time.Minute)
		expect(kstatus.InProgressStatus)

		s.must(s.core.CoreV1().Pods(namespace).Delete(t.Context(), "c2", metav1.DeleteOptions{}))
		pass(time.Minute)
		expect(kstatus.FailedStatus)
	})
}

func TestReport_SaysThatIntentCannotBeWritten(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setEndpoint("10.0.0.1")
		s.restart()
		s.expectVerdicts(healthyVerdicts)
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Writes() && c.Name == retainedName {
				return apierrors.NewForbidden(coordinationv1.Resource("leases"), c.Name, errors.New("denied by a policy"))
			}
			return nil
		}})
		for i := range 20 {
			s.setEndpoint(fmt.Sprint("10.0.1.", i))
			pass(2 * time.Second)
		}
		s.expectCondition(v1alpha1.ConditionReady, "False IntentNotRecorded", "denied by a policy")
		s.expectVerdicts("IntentNotRecorded AsExpected Ready")

		s.server.Hooks(fakeapi.Hooks{})
		pass(time.Minute)
		s.expectVerdicts(healthyVerdicts)
	})
}

func TestReport_NamesPodThatStaysBehindWhileEndpointsChange(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		slow := s.addPod()
		s.setEndpoint("10.0.0.1")
		s.restart()
		slow.setDelay(time.Hour)
		for i := range 20 {
			s.setEndpoint(fmt.Sprint("10.0.1.", i))
			pass(2 * time.Second)
		}
		s.expectCondition(v1alpha1.ConditionReady, "False ProxiesOverdue", slow.name)
		slow.setDelay(0)
		pass(3 * time.Minute)
		s.expectVerdicts(healthyVerdicts)
	})
}

func TestReport_BlockedLeaderVerifiesRecoveredPods(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.spec = broken()
		s.restart(func() { s.addPod() })
		r := s.report()
		if !r.Rendering.IsFalse() || !r.Serving.IsTrue() || r.Source != fleetstatus.SourceCheckpoint || r.Pods[0].Recovered || !r.Pods[1].Recovered {
			t.Errorf("report = %s, want one that serves without rendering, with a recovered second pod", r.Encode())
		}
	})
}

func TestReport_PodThatIsReadyAgainIsUpdatedAtOnce(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		connect := func(ready corev1.ConditionStatus, agents map[string]*proxyPod) {
			s.fleet.mu.Lock()
			s.fleet.all = agents
			s.fleet.mu.Unlock()
			pod, err := s.core.CoreV1().Pods(namespace).Get(t.Context(), s.pod.name, metav1.GetOptions{})
			s.must(err)
			pod.Status.Conditions[0].Status = ready
			_, err = s.core.CoreV1().Pods(namespace).UpdateStatus(t.Context(), pod, metav1.UpdateOptions{})
			s.must(err)
		}
		agents := s.fleet.all
		connect(corev1.ConditionFalse, nil)
		s.setEndpoint("10.0.0.2")
		pass(150 * time.Second)
		if got := s.report().Pods[0].State; got != fleetstatus.PodUnverified {
			t.Errorf("state of the lost pod = %q, want Unverified", got)
		}
		connect(corev1.ConditionTrue, agents)
		pass(time.Second)
		s.expectServed("10.0.0.2")
	})
}

func TestKstatus_NewControllerThatRejectsTheTemplateFails(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.restart(func() {
			s.haproxy.verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		})
		s.expectCondition(v1alpha1.ConditionStalled, "True CheckFailed")
	})
}

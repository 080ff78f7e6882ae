package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// expectVerdicts checks the reasons of Rendering, Serving and InUse.
func expectVerdicts(s *Scenario, want string) {
	s.T.Helper()
	r := s.Report()
	if got := fmt.Sprint(r.Rendering.Reason, " ", r.Serving.Reason, " ", r.InUse.Reason); got != want {
		s.T.Errorf("verdicts = %s, want %s; report: %s", got, want, r.Encode())
	}
}

const healthyVerdicts = "AsExpected AsExpected Ready"

func kstatusOf(t testing.TB, tree map[string]any) kstatus.Status {
	t.Helper()
	result, err := kstatus.Compute(Decode[unstructured.Unstructured](t, tree))
	if err != nil {
		t.Fatal(err)
	}
	return result.Status
}

// traceKstatus returns a function that checks how kstatus has judged the template since the last call.
func traceKstatus(s *Scenario) func(want ...kstatus.Status) {
	seen := make(chan kstatus.Status, 1000)
	s.Server.Observe(func(c fakeapi.Change) {
		if c.GVR.Resource == "haproxytemplateconfigs" {
			seen <- kstatusOf(s.T, c.New)
		}
	})
	return func(want ...kstatus.Status) {
		s.T.Helper()
		var got []kstatus.Status
		for len(seen) > 0 {
			got = append(got, <-seen)
		}
		if diff := cmp.Diff(want, slices.Compact(got)); diff != "" {
			s.T.Errorf("kstatus (-want +got):\n%s", diff)
		}
	}
}

func TestKstatus_FollowsEachGeneration(t *testing.T) {
	runCanaryScenario(t, func(t *testing.T, s *Scenario) {
		expect := traceKstatus(s)
		s.SetSite("a/site", "a1")
		s.Restart()
		expect(kstatus.InProgressStatus, kstatus.CurrentStatus)

		for _, rejected := range []string{ConfigHead + Typo, harmfulConfig, "{{ fail"} {
			s.SetConfig(rejected)
			Pass(time.Minute)
			expect(kstatus.InProgressStatus, kstatus.FailedStatus)
			s.SetConfig(harmlessConfig)
			Pass(time.Minute)
			expect(kstatus.InProgressStatus, kstatus.CurrentStatus)
		}

		s.SetSite("b/site", "faulty")
		Pass(time.Minute)
		s.ExpectHeld("sites b/site")
		expect(kstatus.CurrentStatus)
	})
}

func TestKstatus_RejectionDuringRolloutIsNotFinal(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.AddControllerPod("c1", "old")
		s.Restart()
		expect := traceKstatus(s)
		s.SetConfig("{{ functionOfTheNextRelease }}")
		Pass(status.StallDelay / 2)
		s.AddControllerPod("c2", "new")
		Pass(5 * time.Minute)
		expect(kstatus.InProgressStatus)

		s.Must(s.Core.CoreV1().Pods(Namespace).Delete(t.Context(), "c2", metav1.DeleteOptions{}))
		Pass(time.Minute)
		expect(kstatus.FailedStatus)
	})
}

func TestReport_SaysThatIntentCannotBeWritten(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		expectVerdicts(s, healthyVerdicts)
		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Writes() && c.Name == RetainedName {
				return apierrors.NewForbidden(coordinationv1.Resource("leases"), c.Name, errors.New("denied by a policy"))
			}
			return nil
		}})
		for i := range 20 {
			s.SetEndpoint(fmt.Sprint("10.0.1.", i))
			Pass(2 * time.Second)
		}
		s.ExpectCondition(v1alpha1.ConditionReady, "False IntentNotRecorded", "denied by a policy")
		expectVerdicts(s, "IntentNotRecorded AsExpected Ready")

		s.Server.Hooks(fakeapi.Hooks{})
		Pass(time.Minute)
		expectVerdicts(s, healthyVerdicts)
	})
}

func TestReport_NamesPodThatStaysBehindWhileEndpointsChange(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		slow := s.AddPod()
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		slow.SetDelay(time.Hour)
		for i := range 20 {
			s.SetEndpoint(fmt.Sprint("10.0.1.", i))
			Pass(2 * time.Second)
		}
		s.ExpectCondition(v1alpha1.ConditionReady, "False ProxiesOverdue", slow.Name)
		slow.SetDelay(0)
		Pass(3 * time.Minute)
		expectVerdicts(s, healthyVerdicts)
	})
}

func TestReport_BlockedLeaderVerifiesRecoveredPods(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.Spec = Broken()
		s.Restart(func() { s.AddPod() })
		r := s.Report()
		if !r.Rendering.IsFalse() || !r.Serving.IsTrue() || r.Source != fleetstatus.SourceCheckpoint || r.Pods[0].Recovered || !r.Pods[1].Recovered {
			t.Errorf("report = %s, want one that serves without rendering, with a recovered second pod", r.Encode())
		}
	})
}

func TestReport_PodThatIsReadyAgainIsUpdatedAtOnce(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		connect := func(ready corev1.ConditionStatus, agents map[string]*ProxyPod) {
			s.Fleet.Mu.Lock()
			s.Fleet.All = agents
			s.Fleet.Mu.Unlock()
			pod, err := s.Core.CoreV1().Pods(Namespace).Get(t.Context(), s.Pod.Name, metav1.GetOptions{})
			s.Must(err)
			pod.Status.Conditions[0].Status = ready
			_, err = s.Core.CoreV1().Pods(Namespace).UpdateStatus(t.Context(), pod, metav1.UpdateOptions{})
			s.Must(err)
		}
		agents := s.Fleet.All
		connect(corev1.ConditionFalse, nil)
		s.SetEndpoint("10.0.0.2")
		Pass(150 * time.Second)
		if got := s.Report().Pods[0].State; got != fleetstatus.PodUnverified {
			t.Errorf("state of the lost pod = %q, want Unverified", got)
		}
		connect(corev1.ConditionTrue, agents)
		Pass(time.Second)
		s.ExpectServed("10.0.0.2")
	})
}

func TestKstatus_NewControllerThatRejectsTheTemplateFails(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.Restart(func() {
			s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Refused, Message: "unknown keyword"})
		})
		s.ExpectCondition(v1alpha1.ConditionStalled, "True CheckFailed")
	})
}

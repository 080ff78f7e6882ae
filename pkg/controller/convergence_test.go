package controller_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestStatus_LeaderRestoresEditedConditions(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		edited := s.Template()
		edited.Status.Conditions = nil
		_, err := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).UpdateStatus(t.Context(), edited, metav1.UpdateOptions{})
		s.Must(err)
		Pass(2 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestStatus_IngressGetsPublishedAddress(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.PutYAML("Service", "edge/proxy", `spec: {externalIPs: [192.0.2.1]}`)
		var patched atomic.Bool
		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if strings.Contains(string(c.Object), `"ingress":[{"ip":"192.0.2.1"}]`) {
				patched.Store(true)
			}
			return nil
		}})
		s.Restart()
		if !patched.Load() {
			t.Error("the address was not written")
		}
	})
}

func TestStatus_AddressIsWrittenAndRestoredWithoutRender(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Objects = nil // the watches must see the controller's writes
		s.UseIngressLibrary("publish: {addresses: [192.0.2.1]}", "[]")
		s.Restart()
		ingresses := s.ClientFor("Ingress", "shop")
		expectAddress := func(when string) {
			t.Helper()
			ingress, err := ingresses.Get(t.Context(), "blog", metav1.GetOptions{})
			s.Must(err)
			if got := fmt.Sprint(ingress.Object["status"]); !strings.Contains(got, "192.0.2.1") {
				t.Errorf("status %s = %s, want the fleet's address", when, got)
			}
		}

		before := s.Renders()
		s.PutYAML("Ingress", "shop/blog", `spec: {ingressClassName: holdfast, rules: [{host: blog.example, http: {paths: [
			{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`)
		Pass(20 * time.Second)
		expectAddress("of a new Ingress")

		cleared := []byte(`{"status": {"loadBalancer": {"ingress": null}}}`)
		_, err := ingresses.Patch(t.Context(), "blog", types.MergePatchType, cleared, metav1.PatchOptions{}, "status")
		s.Must(err)
		Pass(time.Second)
		expectAddress("a second after it was cleared")

		Pass(2 * time.Minute)
		if got := s.Renders() - before; got != 1 {
			t.Errorf("got %d renders, want 1", got)
		}
	})
}

func TestRehearsal_CompleteCheckReportsRejectedCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Refused, Version: "3.0", Message: "unknown keyword"})
		Pass(10 * time.Minute)
		if got := s.Report().Rehearsal; got.Answer != fencing.RehearsalTrue {
			t.Errorf("rehearsal before the complete check = %+v, want the term's verdict", got)
		}

		for _, wait := range []time.Duration{7 * time.Minute, 2 * time.Minute} {
			Pass(wait)
			if got := s.Report().Rehearsal; got.Answer != fencing.RehearsalFalse || got.Reason != "CheckFailed" {
				t.Errorf("rehearsal after the complete check = %+v, want CheckFailed", got)
			}
		}
	})
}

func TestStatus_FailingPodIsReportedWhileOutputsChange(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.Fleet.Mu.Lock()
		clear(s.Fleet.All)
		s.Fleet.Mu.Unlock()
		for n := range 50 {
			s.SetEndpoint(fmt.Sprint("10.0.1.", n))
			Pass(100 * time.Millisecond)
			if got := s.Warnings(status.EventPodFailed); n < 15 && len(got) > 0 {
				t.Fatalf("events %q after %d outputs, want none while the pod may be restarting", got, n)
			}
		}
		if events, failing := s.Warnings(status.EventPodFailed), testutil.ToFloat64(s.Leader.Metrics.Failing); len(events) != 1 || failing != 1 {
			t.Errorf("events = %q, failing pods = %v; want one of each", events, failing)
		}
	})
}

// addUnreachablePod adds a pod whose agent does not respond, and returns its name.
func addUnreachablePod(s *Scenario, ready corev1.ConditionStatus) string {
	s.T.Helper()
	pods := s.Core.CoreV1().Pods(Namespace)
	pod, err := pods.Create(s.T.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "unreachable", Labels: s.Spec.PodSelector.MatchLabels},
		Spec:       corev1.PodSpec{NodeName: "node", Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy"}}},
	}, metav1.CreateOptions{})
	s.Must(err)
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: "10.244.1.1", Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}},
	}
	_, err = pods.UpdateStatus(s.T.Context(), pod, metav1.UpdateOptions{})
	s.Must(err)
	return pod.Name
}

func TestStatus_StartingPodIsReportedOnlyIfItStaysUnreachable(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		addUnreachablePod(s, corev1.ConditionFalse)
		Pass(leader.PodStartLimit - time.Second)
		if got := s.Warnings(status.EventPodFailed); len(got) > 0 {
			t.Errorf("events = %q, want none while the pod is starting", got)
		}
		Pass(leader.PodStartLimit)
		if got := s.Warnings(status.EventPodFailed); len(got) != 1 {
			t.Errorf("events = %q, want one for a pod that did not start", got)
		}
	})
}

func TestStatus_TerminatingPodIsNotReported(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		name := addUnreachablePod(s, corev1.ConditionTrue)
		pods := s.Core.CoreV1().Pods(Namespace)
		s.Must(pods.Delete(t.Context(), name, *metav1.NewDeleteOptions(60)))
		Pass(30 * time.Second)
		_, err := pods.Get(t.Context(), name, metav1.GetOptions{})
		s.Must(err)
		if got := s.Warnings(status.EventPodFailed); len(got) > 0 {
			t.Errorf("events = %q, want none for a pod whose agent has stopped", got)
		}
	})
}

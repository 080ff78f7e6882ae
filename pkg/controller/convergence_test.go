package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func (in *installation) template() *v1alpha1.HAProxyTemplateConfig {
	in.t.Helper()
	template, err := in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(in.t.Context(), tplName, metav1.GetOptions{})
	in.must(err)
	return template
}

func TestStatus_LeaderRestoresEditedConditions(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		edited := s.template()
		edited.Status.Conditions = nil
		_, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).UpdateStatus(t.Context(), edited, metav1.UpdateOptions{})
		s.must(err)
		pass(2 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestStatus_IngressGetsPublishedAddress(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.putYAML("Service", "edge/proxy", `spec: {externalIPs: [192.0.2.1]}`)
		var patched atomic.Bool
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if strings.Contains(string(c.Object), `"ingress":[{"ip":"192.0.2.1"}]`) {
				patched.Store(true)
			}
			return nil
		}})
		s.restart()
		if !patched.Load() {
			t.Error("the address was not written")
		}
	})
}

func TestStatus_AddressIsWrittenAndRestoredWithoutRender(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.objects = nil // the watches must see the controller's writes
		s.useIngressLibrary("publish: {addresses: [192.0.2.1]}", "[]")
		s.restart()
		ingresses := s.clientFor("Ingress", "shop")
		expectAddress := func(when string) {
			t.Helper()
			ingress, err := ingresses.Get(t.Context(), "blog", metav1.GetOptions{})
			s.must(err)
			if got := fmt.Sprint(ingress.Object["status"]); !strings.Contains(got, "192.0.2.1") {
				t.Errorf("status %s = %s, want the fleet's address", when, got)
			}
		}

		before := s.renders()
		s.putYAML("Ingress", "shop/blog", `spec: {ingressClassName: holdfast, rules: [{host: blog.example, http: {paths: [
			{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`)
		pass(20 * time.Second)
		expectAddress("of a new Ingress")

		cleared := []byte(`{"status": {"loadBalancer": {"ingress": null}}}`)
		_, err := ingresses.Patch(t.Context(), "blog", types.MergePatchType, cleared, metav1.PatchOptions{}, "status")
		s.must(err)
		pass(time.Second)
		expectAddress("a second after it was cleared")

		pass(2 * time.Minute)
		if got := s.renders() - before; got != 1 {
			t.Errorf("got %d renders, want 1", got)
		}
	})
}

func TestRehearsal_CompleteCheckReportsRejectedCheckpoint(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.haproxy.verdict.Store(&check.Validation{Outcome: check.Refused, Version: "3.0", Message: "unknown keyword"})
		pass(10 * time.Minute)
		if got := s.report().Rehearsal; got.Answer != fencing.RehearsalTrue {
			t.Errorf("rehearsal before the complete check = %+v, want the term's verdict", got)
		}

		for _, wait := range []time.Duration{7 * time.Minute, 2 * time.Minute} {
			pass(wait)
			if got := s.report().Rehearsal; got.Answer != fencing.RehearsalFalse || got.Reason != "CheckFailed" {
				t.Errorf("rehearsal after the complete check = %+v, want CheckFailed", got)
			}
		}
	})
}

func TestStatus_FailingPodIsReportedWhileOutputsChange(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.fleet.mu.Lock()
		clear(s.fleet.all)
		s.fleet.mu.Unlock()
		for n := range 50 {
			s.setEndpoint(fmt.Sprint("10.0.1.", n))
			pass(100 * time.Millisecond)
			if got := s.warnings(status.EventPodFailed); n < 15 && len(got) > 0 {
				t.Fatalf("events %q after %d outputs, want none while the pod may be restarting", got, n)
			}
		}
		if events, failing := s.warnings(status.EventPodFailed), testutil.ToFloat64(s.leader.metrics.Failing); len(events) != 1 || failing != 1 {
			t.Errorf("events = %q, failing pods = %v; want one of each", events, failing)
		}
	})
}

// addUnreachablePod adds a pod whose agent does not respond, and returns its name.
func (s *scenario) addUnreachablePod(ready corev1.ConditionStatus) string {
	s.t.Helper()
	pods := s.core.CoreV1().Pods(namespace)
	pod, err := pods.Create(s.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "unreachable", Labels: s.spec.PodSelector.MatchLabels},
		Spec:       corev1.PodSpec{NodeName: "node", Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy"}}},
	}, metav1.CreateOptions{})
	s.must(err)
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: "10.244.1.1", Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}},
	}
	_, err = pods.UpdateStatus(s.t.Context(), pod, metav1.UpdateOptions{})
	s.must(err)
	return pod.Name
}

func TestStatus_StartingPodIsReportedOnlyIfItStaysUnreachable(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.addUnreachablePod(corev1.ConditionFalse)
		pass(leader.PodStartLimit - time.Second)
		if got := s.warnings(status.EventPodFailed); len(got) > 0 {
			t.Errorf("events = %q, want none while the pod is starting", got)
		}
		pass(leader.PodStartLimit)
		if got := s.warnings(status.EventPodFailed); len(got) != 1 {
			t.Errorf("events = %q, want one for a pod that did not start", got)
		}
	})
}

func TestStatus_TerminatingPodIsNotReported(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		name := s.addUnreachablePod(corev1.ConditionTrue)
		pods := s.core.CoreV1().Pods(namespace)
		s.must(pods.Delete(t.Context(), name, *metav1.NewDeleteOptions(60)))
		pass(30 * time.Second)
		_, err := pods.Get(t.Context(), name, metav1.GetOptions{})
		s.must(err)
		if got := s.warnings(status.EventPodFailed); len(got) > 0 {
			t.Errorf("events = %q, want none for a pod whose agent has stopped", got)
		}
	})
}

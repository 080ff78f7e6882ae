package controller

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

var outOfMemory = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}}

// restartedController is a controller whose pod has run a container before.
type restartedController struct {
	started time.Time
	// firstList is nil until a watched resource has been listed.
	firstList atomic.Pointer[fleetSnapshot]
}

// fleetSnapshot has the outputs that each pod had loaded at some time.
type fleetSnapshot struct {
	time   time.Time
	loaded map[*proxyPod][]string
}

func (a *proxyPods) snapshot() *fleetSnapshot {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := &fleetSnapshot{time: time.Now(), loaded: map[*proxyPod][]string{}}
	for _, p := range a.all {
		s.loaded[p] = p.loaded()
	}
	return s
}

// startAfter creates a controller pod with the given container status, and starts its controller.
func (s *churnScenario) startAfter(name string, status corev1.ContainerStatus) *restartedController {
	s.t.Helper()
	pods := s.core.CoreV1().Pods(namespace)
	pod, err := pods.Create(s.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "holdfast-controller"}}},
	}, metav1.CreateOptions{})
	s.must(err)
	status.Name = "controller"
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
	_, err = pods.UpdateStatus(s.t.Context(), pod, metav1.UpdateOptions{})
	s.must(err)

	c := &restartedController{started: time.Now()}
	s.objects.client.PrependReactor("list", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		c.firstList.CompareAndSwap(nil, s.fleet.snapshot())
		return false, nil, nil
	})
	s.start(name)
	return c
}

func (s *churnScenario) startAfterCrash(name string) *restartedController {
	s.t.Helper()
	return s.startAfter(name, corev1.ContainerStatus{LastTerminationState: outOfMemory})
}

// expectListWithin advances time until limit after the controller's start.
func (c *restartedController) expectListWithin(t *testing.T, limit time.Duration) {
	t.Helper()
	pass(time.Until(c.started.Add(limit)))
	if first := c.firstList.Load(); first == nil || first.time.Sub(c.started) > limit {
		t.Errorf("the controller did not list its resources within %s", limit)
	}
}

// loadedBeforeList returns what the pod has loaded when the controller first lists a resource.
func (c *restartedController) loadedBeforeList(pod *proxyPod) []string {
	for time.Since(c.started) < 2*time.Minute {
		if first := c.firstList.Load(); first != nil {
			return first.loaded[pod]
		}
		pass(100 * time.Millisecond)
	}
	return []string{"no list"}
}

func TestCrash_WaitingPodStartsBeforeResourcesAreListed(t *testing.T) {
	tests := map[string]corev1.ContainerStatus{
		"the kubelet has reported the restart":    {LastTerminationState: outOfMemory},
		"the kubelet has reported only the crash": {State: outOfMemory},
	}
	for name, status := range tests {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				s.crash()
				intent := s.intent()
				served := s.pod.loaded()
				pod := s.addPod()
				pod.setDelay(4 * time.Second)
				c := s.startAfter("restarted", status)
				if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, c.loadedBeforeList(pod)); diff != "" {
					t.Errorf("outputs of the new pod before the first list (-want +got):\n%s", diff)
				}
				if !pod.serves(s.address() + ":80") {
					t.Errorf("the new pod lacks the newest endpoint %s", s.address())
				}
				if diff := cmp.Diff(served, s.pod.loaded()); diff != "" {
					t.Errorf("outputs of the serving pod (-want +got):\n%s", diff)
				}
				c.expectListWithin(t, 30*time.Second)
				s.expectWarning(selection.EventActive, "ControllerCrashed: container controller of pod restarted exited with code 137 (OOMKilled)")

				// A controller that survives goes on to render.
				pod.setDelay(0)
				s.churn(1)
				if !pod.serves(s.address()+":80") || !s.pod.serves(s.address()+":80") {
					t.Errorf("the pods lack the endpoint %s, which was added afterwards", s.address())
				}
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestCrash_TwoControllersStartPodOnce(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.crash()
		pod := s.addPod()
		c := s.startAfterCrash("first")
		s.startAfterCrash("second")
		if diff := cmp.Diff([]string{"recovered " + s.intent().PlanID}, c.loadedBeforeList(pod)); diff != "" {
			t.Errorf("outputs of the new pod before the first list (-want +got):\n%s", diff)
		}
		pass(time.Minute)
		s.churn(1)
		s.expectServed(s.address() + ":80")
	})
}

func TestCrash_TakesOverFromLeaderThatCrashesToo(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		var pod *proxyPod
		s.restart(func() {
			pod = s.addPod()
			pod.setDelay(time.Hour) // the leader does not get to start it
		})
		c := s.startAfterCrash("restarted")
		pass(5 * time.Second)
		if !s.leading(s.leader.name) {
			t.Error("the leader lost its Lease while it was running")
		}
		s.crash()
		pod.setDelay(0)
		if diff := cmp.Diff([]string{"recovered " + s.intent().PlanID}, c.loadedBeforeList(pod)); diff != "" {
			t.Errorf("outputs of the new pod before the first list (-want +got):\n%s", diff)
		}
	})
}

func TestCrash_WatchesOpenAtOnceIfNothingIsToBeRecovered(t *testing.T) {
	crashed := corev1.ContainerStatus{LastTerminationState: outOfMemory}
	exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Completed"}}
	tests := map[string]struct {
		status        corev1.ContainerStatus
		strict, noPod bool
	}{
		"first start":  {},
		"normal exit":  {status: corev1.ContainerStatus{LastTerminationState: exited}},
		"strict mode":  {status: crashed, strict: true},
		"no pod waits": {status: crashed, noPod: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, tc.strict, func(t *testing.T, s *churnScenario) {
				s.crash()
				if !tc.noPod {
					s.addPod()
				}
				s.startAfter("restarted", tc.status).expectListWithin(t, time.Second)
				pass(time.Minute)
				if events := s.warnings(selection.EventActive); len(events) > 0 {
					t.Errorf("recovery events %q, want none", events)
				}
			})
		})
	}
}

func TestCrash_RefusedRecoveryStartsNoPodAndDoesNotDelayRendering(t *testing.T) {
	tests := map[checkpoint.Reason]func(s *churnScenario){
		checkpoint.ReasonIntentOutranCheckpoint: func(s *churnScenario) { s.deployWithoutCheckpoint() },
		checkpoint.ReasonGateRefused: func(s *churnScenario) {
			s.haproxy.verdict.Store(&haproxycheck.Verdict{Outcome: haproxycheck.Refused, Message: "unknown keyword"})
		},
	}
	for reason, prepare := range tests {
		t.Run(string(reason), func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				prepare(s)
				s.crash()
				pod := s.addPod()
				c := s.startAfterCrash("restarted")
				if loaded := c.loadedBeforeList(pod); len(loaded) > 0 {
					t.Errorf("the new pod loaded %q before the first list, want nothing", loaded)
				}
				s.haproxy.verdict.Store(nil)
				c.expectListWithin(t, 25*time.Second)
				s.expectWarning(selection.EventUnavailable, string(reason))
				pass(time.Minute)
				s.churn(1)
				if !pod.serves(s.address() + ":80") {
					t.Errorf("the new pod loaded %q, want a render with the newest endpoint", pod.loaded())
				}
			})
		})
	}
}

func TestCrash_WatchesOpenWithinAMinute(t *testing.T) {
	tests := map[string]func(s *churnScenario){
		"the pod hangs":                       func(s *churnScenario) { s.crash() },
		"the check hangs":                     func(s *churnScenario) { s.crash(); s.haproxy.setDelay(time.Hour) },
		"another leader cannot start the pod": func(*churnScenario) {},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				prepare(s)
				s.addPod().setDelay(time.Hour)
				s.startAfterCrash("restarted").expectListWithin(t, time.Minute)
			})
		})
	}
}

func TestCrash_SwitchToStrictModeEndsRecovery(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.crash()
		s.addPod()
		c := s.startAfterCrash("restarted")
		pass(2 * time.Second)
		s.spec.Recovery.Strict = true
		s.apply()
		c.expectListWithin(t, 5*time.Second)
	})
}

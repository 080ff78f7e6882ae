package simulation

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// notReadyGrace is how long an unreachable pod must have been not Ready before recovery may ignore
// it.
const notReadyGrace = 10 * time.Second

// agreementChecker checks that every configured pod runs the plan that recovery loads, or may be
// ignored outside strict mode (invariant 1). It skips pods that a later term has updated, because
// recovery could not have known about them.
type agreementChecker struct {
	noopChecker
	w *world
}

func (c *agreementChecker) onLoad(l load) {
	if l.token.RenderSeq != 0 {
		return
	}
	for _, a := range c.w.proxies() {
		state := a.state
		if a.name == l.pod || state.Phase != api.PhaseConfigured || state.AppliedPlanID == l.plan || state.AppliedToken.LeaderEpoch > l.token.LeaderEpoch {
			continue
		}
		if !c.w.process(l.process).sawDefaultMode || !a.mayHaveLookedLost(l.process) && !a.ranCanary() && !a.isBehind(c.w.leases.newestUntil(l.token.LeaderEpoch, l.term)) {
			c.w.violate(invariantTerms, "recovery loaded plan %s on pod %s while pod %s runs plan %s", l.plan, l.pod, a.name, state.AppliedPlanID)
		}
	}
}

// isBehind reports whether the pod got its output before the intent was recorded. The caller must hold the fleet's lock.
func (a *agent) isBehind(intent fencing.Intent) bool {
	return a.state.AppliedToken.Before(api.Token{LeaderEpoch: intent.Recorded.Epoch, RenderSeq: intent.Recorded.Sequence})
}

// mayHaveLookedLost reports whether the controller process may have seen the pod as unreachable and
// as not Ready for notReadyGrace. The process's cache may have missed that the pod became Ready
// again.
func (a *agent) mayHaveLookedLost(process string) bool {
	return a.unanswered[process] && !a.firstNotReady.IsZero() && time.Since(a.firstNotReady) >= notReadyGrace
}

// checkUnreachablePods checks a settled rehearsal result against the unreachable pods. In strict
// mode, every unreachable pod must block recovery. Otherwise only those that are Ready must.
func (s *schedule) checkUnreachablePods(result *fencing.Rehearsal) {
	var blocking []string
	for _, a := range s.proxies() {
		a.mu.Lock()
		if a.unreachable && (s.strict || a.notReady.IsZero()) {
			blocking = append(blocking, a.name)
		}
		a.mu.Unlock()
	}
	if len(blocking) > 0 && result.Answer == fencing.RehearsalTrue || len(blocking) == 0 && result.Reason == string(fleetstatus.ReasonPodUnreachable) {
		s.violate(invariantRehearsal, "the rehearsal result is %s (%s), but the unreachable pods that must block are %v", result.Answer, result.Reason, blocking)
	}
}

// noteMode records that every process may have seen the current value of spec.recovery.strict.
func (w *world) noteMode() {
	for _, p := range w.processes {
		p.sawDefaultMode = p.sawDefaultMode || !w.strict
		p.sawStrictMode = p.sawStrictMode || w.strict
	}
}

// loseNode cuts a pod off and marks it not Ready, as the node controller would.
func (s *schedule) loseNode(pod string) error {
	s.must(s.cutOff(pod))
	return s.markNotReady(pod)
}

func (s *schedule) markNotReady(pod string) error {
	return s.changePod(pod, func(a *agent) {
		if a.notReady.IsZero() {
			a.notReady = time.Now().Truncate(time.Second) // The API stores whole seconds.
		}
		if a.firstNotReady.IsZero() {
			a.firstNotReady = a.notReady
		}
	})
}

// addStuckPod adds a pod whose image cannot be pulled.
func (s *schedule) addStuckPod(string) error {
	name := s.addPod().name
	s.must(s.modifyAgent(name, func(a *agent) { a.imageMissing = true }))
	return s.loseNode(name)
}

// reconnect makes a pod reachable and Ready, and lets its containers start.
func (s *schedule) reconnect(pod string) error {
	return s.changePod(pod, func(a *agent) {
		a.unreachable = false
		a.imageMissing = false
		a.notReady = time.Time{}
	})
}

// changePod changes a pod's agent and then updates the Pod's status to match it.
func (s *schedule) changePod(name string, change func(*agent)) error {
	conditions := podReady
	var containers []corev1.ContainerStatus
	s.must(s.modifyAgent(name, func(a *agent) {
		change(a)
		if !a.notReady.IsZero() {
			conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(a.notReady)}}
		}
		if a.imageMissing {
			waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}
			containers = []corev1.ContainerStatus{{Name: "haproxy", Image: "haproxy", State: waiting}}
		}
	}))
	s.noteNothingServed()
	pods := s.core.CoreV1().Pods(namespace)
	pod, err := pods.Get(s.t.Context(), name, metav1.GetOptions{})
	if err != nil || slices.Equal(conditions, podReady) && slices.Equal(pod.Status.Conditions, podReady) {
		return err
	}
	pod.Status.Conditions = conditions
	pod.Status.ContainerStatuses = containers
	_, err = pods.UpdateStatus(s.t.Context(), pod, metav1.UpdateOptions{})
	return err
}

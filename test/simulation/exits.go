package simulation

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// reportsExits reports whether the controllers of this seed's schedule have pods. That is true of four seeds in thirteen.
func reportsExits(seed uint64) bool { return seed%13 >= 9 }

func exitFaults() []fault {
	return []fault{
		{name: "crash unreported", weight: 10, subjects: (*schedule).activeProcesses, inject: (*schedule).crashUnreported},
		{name: "report exit late", weight: 30, subjects: (*schedule).unreportedExits, inject: (*schedule).reportExitLate},
		{name: "report exit falsely", weight: 20, subjects: (*schedule).activeProcesses, inject: (*schedule).reportExitFalsely},
	}
}

// changeContainer updates the status of a process's container, as a kubelet would. It creates the pod if necessary.
func (w *world) changeContainer(p *process, change func(*corev1.ContainerStatus)) {
	if !w.profile.controllerPods {
		return
	}
	pods := w.core.CoreV1().Pods(namespace)
	pod, err := pods.Get(w.t.Context(), p.pod, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		app := "holdfast-controller"
		if p.pod == recoveryPod {
			app = "holdfast-recovery"
		}
		pod, err = pods.Create(w.t.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: p.pod, Namespace: namespace, Labels: map[string]string{"app.kubernetes.io/name": app}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "controller"}}},
		}, metav1.CreateOptions{})
		pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, StartTime: new(metav1.Now()), ContainerStatuses: []corev1.ContainerStatus{{Name: "controller"}}}
	}
	w.must(err)
	change(&pod.Status.ContainerStatuses[0])
	_, err = pods.UpdateStatus(w.t.Context(), pod, metav1.UpdateOptions{})
	w.must(err)
}

func (w *world) reportStart(p *process) {
	w.changeContainer(p, func(c *corev1.ContainerStatus) {
		if c.State.Terminated != nil {
			c.LastTerminationState = c.State
		}
		c.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}
	})
}

func (w *world) reportExit(p *process, finished time.Time) {
	w.changeContainer(p, func(c *corev1.ContainerStatus) {
		p.exitReported = time.Now()
		c.State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: metav1.NewTime(finished)}}
	})
}

func (s *schedule) crashUnreported(name string) error {
	s.kill(s.process(name))
	return nil
}

func (s *schedule) unreportedExits() (names []string) {
	for _, p := range s.processes {
		if p.exitReported.Before(p.killed) {
			names = append(names, p.name)
		}
	}
	return names
}

// reportExitLate reports an earlier crash. Another process of the same pod may lead by now.
func (s *schedule) reportExitLate(name string) error {
	p := s.process(name)
	s.counter.LateExits++
	s.reportExit(p, p.killed)
	return nil
}

// reportExitFalsely reports the exit of a running process. A renewal would refute that, so the process's traffic is
// held until another one has made its claim. The process then continues with whatever it was doing.
func (s *schedule) reportExitFalsely(name string) error {
	for _, p := range s.running() {
		p.disturbed = true
	}
	s.reportExit(s.process(name), time.Now())
	s.held = func(i *item) bool { return i.process == name }
	s.deliver(overtakeLimit, func(bool) bool { return s.leases.claimant != name })
	s.held = nil
	return nil
}

// takeoverCounter counts the unexpired Leases that were taken from a holder whose exit was reported.
type takeoverCounter struct {
	noopChecker
	w *world
	// holder is nil if the leader-election Lease is free.
	holder *process
	spec   coordinationv1.LeaseSpec
}

func (c *takeoverCounter) onChange(change fakeapi.Change) {
	if change.Name != electionName {
		return
	}
	spec := decode[coordinationv1.Lease](change.JSON).Spec
	next := c.w.process(change.Client)
	if ptr.Deref(spec.HolderIdentity, "") == "" {
		next = nil
	}
	if c.holder != nil && next != nil && next != c.holder {
		c.count()
	}
	c.holder = next
	c.spec = spec
}

func (c *takeoverCounter) count() {
	hasExpired := time.Since(c.spec.RenewTime.Time) >= time.Duration(*c.spec.LeaseDurationSeconds)*time.Second
	if hasExpired || c.holder.exitReported.Before(c.spec.RenewTime.Time) {
		return
	}
	if c.holder.crashed {
		c.w.counter.ExitTakeovers++
	} else {
		c.w.counter.FalseTakeovers++
	}
}

package election

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func TestExits_HasExpired(t *testing.T) {
	// Times are in seconds. The Lease was acquired at 10.5, and it is now 60.
	tests := map[string]struct {
		holder, container                     string
		podStarted, renewed, state, lastState float64
		want                                  bool
	}{
		"terminated":                          {renewed: 20.5, state: 21, lastState: 5, want: true},
		"restarted or in CrashLoopBackOff":    {renewed: 20.5, lastState: 21, want: true},
		"in the second of the last renewal":   {renewed: 20.5, state: 20, want: true},
		"recovery controller":                 {holder: NewIdentity("a" + fencing.RecoveryHolderSuffix), renewed: 20.5, state: 21, want: true},
		"no exit":                             {renewed: 20.5},
		"restarted and leads again":           {renewed: 10.5, lastState: 9},
		"restarted and leads within a second": {renewed: 10.5, lastState: 10},
		"renewed after the exit":              {renewed: 21, state: 20},
		"later pod with the same name":        {podStarted: 21, renewed: 20.5, state: 22},
		"clock was set back":                  {renewed: 59, lastState: 3600},
		"sidecar":                             {container: "mesh", renewed: 20.5, state: 21},
		"another pod":                         {holder: NewIdentity("ab"), renewed: 20.5, state: 21},
		"another product":                     {holder: "a", renewed: 20.5, state: 21},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				at := func(seconds float64) time.Time {
					return time.Now().Add(time.Duration((seconds - 60) * float64(time.Second)))
				}
				finished := func(seconds float64) (state corev1.ContainerState) {
					if seconds > 0 {
						state.Terminated = &corev1.ContainerStateTerminated{FinishedAt: metav1.NewTime(at(seconds))}
					}
					return state
				}
				exits := NewExits(nil, "b")
				exits.Observe(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Status: corev1.PodStatus{
					StartTime: &metav1.Time{Time: at(tc.podStarted)},
					ContainerStatuses: []corev1.ContainerStatus{
						{Name: cmp.Or(tc.container, "controller"), State: finished(tc.state), LastTerminationState: finished(tc.lastState)},
					},
				}})
				lease := &coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{HolderIdentity: new(cmp.Or(tc.holder, NewIdentity("a")))}}
				if exits.HasExpired(lease) {
					t.Error("a Lease without times has expired")
				}
				lease.Spec.AcquireTime = &metav1.MicroTime{Time: at(10.5)}
				lease.Spec.RenewTime = &metav1.MicroTime{Time: at(tc.renewed)}
				if got := exits.HasExpired(lease); got != tc.want {
					t.Errorf("HasExpired() = %t, want %t", got, tc.want)
				}
			})
		})
	}
}

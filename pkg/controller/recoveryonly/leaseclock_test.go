package recoveryonly

import (
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestLeaseClock_WaitsOneDurationForEachVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := &coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{
			LeaseDurationSeconds: new(int32(15)), RenewTime: &metav1.MicroTime{Time: time.Now().Add(-time.Hour)},
		}}
		var clock leaseClock
		for second := range 20 {
			clock.observe(lease)
			if got := clock.hasExpired(lease); got != (second >= 15) {
				t.Errorf("expired after %d s = %t", second, got)
			}
			time.Sleep(time.Second)
		}
		renewed := lease.DeepCopy()
		renewed.ResourceVersion = "2"
		for range 2 {
			if clock.hasExpired(renewed) {
				t.Error("a renewed Lease has expired")
			}
			clock.observe(renewed)
		}
	})
}

//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// TestRehearsal_DetectsQuotaThatBlocksNewPods checks that a ResourceQuota that would prevent
// replacement pods is reported while the fleet is still healthy.
func TestRehearsal_DetectsQuotaThatBlocksNewPods(t *testing.T) {
	s := newScenario(t)
	s.awaitRehearsal(fencing.RehearsalTrue, "Recoverable", "checkpoint")
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "team"}, Spec: corev1.ResourceQuotaSpec{
		Hard: corev1.ResourceList{corev1.ResourceLimitsCPU: resource.MustParse("16")},
	}}
	if _, err := s.core.CoreV1().ResourceQuotas(s.namespace).Create(t.Context(), quota, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	s.awaitRehearsal(fencing.RehearsalFalse, "PodsCannotStart", "ResourceQuota/team: the quota requires limits.cpu on every container")
	s.scale(proxyDeployment, 3)
	s.awaitRehearsal(fencing.RehearsalFalse, "PodsCannotStart", "failed quota: team")
	if err := s.core.CoreV1().ResourceQuotas(s.namespace).Delete(t.Context(), quota.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	s.awaitRehearsal(fencing.RehearsalTrue, "Recoverable", "checkpoint")
}

// awaitRehearsal waits for the given rehearsal result on the report Lease.
func (s *scenario) awaitRehearsal(answer fencing.RehearsalResult, reason, substring string) {
	s.t.Helper()
	began := time.Now()
	s.await("the rehearsal reports "+reason, func(ctx context.Context) error {
		report, err := s.leaderReport(ctx)
		if err != nil {
			return err
		}
		if r := report.Rehearsal; r == nil || r.Answer != answer || r.Reason != reason || !strings.Contains(r.Message, substring) {
			return fmt.Errorf("the rehearsal is %+v, want %s with reason %s and a message that contains %q", r, answer, reason, substring)
		}
		return nil
	})
	recordTiming(s.t, "rehearsed: "+reason, time.Since(began))
}

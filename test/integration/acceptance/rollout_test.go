//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// TestProxyRollout_FailsNoRequest restarts the proxies under load. Clients keep sending requests
// to a terminating proxy for a while, and it must keep serving them. Its agent must stay reachable
// too, so that the new pods are configured without delay.
func TestProxyRollout_FailsNoRequest(t *testing.T) {
	s := newScenario(t)
	before := s.pods.active(proxyName)
	l := s.startLoadOnReady(loadRate)
	l.awaitRequests(s, loadRate)
	l.check(t, "before")
	began := time.Now()
	patch := fmt.Sprintf(`{"spec":{"template":{"metadata":{"annotations":{"restarted":%q}}}}}`, began)
	_, err := s.core.AppsV1().Deployments(s.namespace).Patch(t.Context(), proxyDeployment, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.await("all proxies are replaced and the old pods are gone", func(context.Context) error {
		now := s.pods.named(proxyName)
		if left := slices.DeleteFunc(slices.Clone(now), func(p *corev1.Pod) bool { return !slices.ContainsFunc(before, sameAs(p)) }); len(left) > 0 {
			return fmt.Errorf("%d old proxies are left", len(left))
		}
		return s.pods.allReady(proxyName, len(before))
	})
	recordTiming(t, "rollout of two proxies", time.Since(began))
	l.awaitRequests(s, loadRate)
	l.check(t, "rollout")
}

func sameAs(p *corev1.Pod) func(*corev1.Pod) bool {
	return func(other *corev1.Pod) bool { return p.UID == other.UID }
}

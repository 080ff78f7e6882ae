package controller

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

// heldRenewalEvents counts the RenewalHeldBack events. All must be on shop's Ingress and name the expiry.
func (s *tenants) heldRenewalEvents(expiry time.Time) (count int32) {
	s.t.Helper()
	for _, stored := range s.server.Objects("events") {
		event := decode[corev1.Event](s.t, stored)
		if event.Reason != string(ingress.ReasonRenewalHeldBack) {
			continue
		}
		on := event.InvolvedObject
		if on.Kind != "Ingress" || on.Namespace != "shop" || !strings.Contains(event.Message, expiry.UTC().Format(time.RFC3339)) {
			s.t.Errorf("unexpected event on %s %s/%s: %s", on.Kind, on.Namespace, on.Name, event.Message)
		}
		count += event.Count
	}
	return count
}

func TestHeldRenewal_IsReportedOnTheIngressByEachLeader(t *testing.T) {
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(t *testing.T, s *tenants) {
				expiry := time.Now().Add(24 * time.Hour)
				s.enableTLS("shop")
				s.enableTLS("blog")
				s.restart()
				renew(s)
				for i, d := range []disruption{sameLeader, newLeader} {
					d.do(s)
					pass(time.Minute)
					if got := s.heldRenewalEvents(expiry); int(got) != i+1 {
						t.Errorf("%s: %d events, want %d", d.name, got, i+1)
					}
				}
			})
		})
	}
}

// The API server deletes events after an hour.
func TestHeldRenewal_IsReportedEveryHourUntilFixed(t *testing.T) {
	runTenants(t, func(t *testing.T, s *tenants) {
		expiry := time.Now().Add(24 * time.Hour)
		s.enableTLS("shop")
		s.restart()
		unusableRenewals["wrong key"](s)
		pass(55 * time.Minute)
		if got := s.heldRenewalEvents(expiry); got != 2 {
			t.Errorf("%d events in the first hour, want 2", got)
		}
		s.issue("shop/tls", nil)
		pass(55 * time.Minute)
		if got := s.heldRenewalEvents(expiry); got != 2 {
			t.Errorf("%d events after a valid renewal, want no more than the first 2", got)
		}
	})
}

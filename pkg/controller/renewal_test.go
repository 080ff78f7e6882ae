package controller

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// heldRenewalEvents counts the RenewalHeld events. All must be on shop's Ingress and name the expiry.
func (s *tenants) heldRenewalEvents(expiry time.Time) (count int32) {
	s.t.Helper()
	for _, stored := range s.server.Objects("events") {
		event := decode[corev1.Event](s.t, stored)
		if event.Reason != string(model.ReasonRenewalHeld) {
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

// certificateRejecter stands for an HAProxy that rejects a certificate that Go accepts, such as one signed with SHA-1.
type certificateRejecter struct {
	*tenants
	// only identifies the one certificate that shop may have. If it is nil, all are accepted.
	only atomic.Pointer[string]
}

func (c *certificateRejecter) Check(ctx context.Context, o *checkpoint.Output, p haproxycheck.Priority) (haproxycheck.Verdict, error) {
	only := c.only.Load()
	for _, a := range o.Artifacts {
		if only != nil && strings.Contains(a.Path, "shop_tls") && !bytes.Contains(a.Content, []byte(*only)) {
			return haproxycheck.Verdict{Outcome: haproxycheck.Refused, Message: "ca md too weak"}, nil
		}
	}
	return c.tenants.Check(ctx, o, p)
}

// The API server deletes events after an hour.
func TestHeldRenewal_IsReportedEveryHourUntilFixed(t *testing.T) {
	runTenants(t, func(t *testing.T, s *tenants) {
		expiry := time.Now().Add(24 * time.Hour)
		served := s.enableTLS("shop")
		checker := &certificateRejecter{tenants: s}
		s.checker = checker
		s.restart()
		checker.only.Store(&served)
		s.issue("shop/tls", nil)
		pass(55 * time.Minute)
		if got := s.heldRenewalEvents(expiry); got != 2 {
			t.Errorf("%d events in the first hour, want 2", got)
		}
		checker.only.Store(nil)
		s.issue("shop/tls", nil)
		pass(55 * time.Minute)
		if got := s.heldRenewalEvents(expiry); got != 2 {
			t.Errorf("%d events after a valid renewal, want no more than the first 2", got)
		}
	})
}

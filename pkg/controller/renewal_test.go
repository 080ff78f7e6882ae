package controller_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// heldRenewalEvents counts the RenewalHeld events. All must be on shop's Ingress and name the expiry.
func heldRenewalEvents(s *Tenants, expiry time.Time) (count int32) {
	s.T.Helper()
	for _, stored := range s.Server.Objects("events") {
		event := Decode[corev1.Event](s.T, stored)
		if event.Reason != string(model.ReasonRenewalHeld) {
			continue
		}
		on := event.InvolvedObject
		if on.Kind != "Ingress" || on.Namespace != "shop" || !strings.Contains(event.Message, expiry.UTC().Format(time.RFC3339)) {
			s.T.Errorf("unexpected event on %s %s/%s: %s", on.Kind, on.Namespace, on.Name, event.Message)
		}
		count += event.Count
	}
	return count
}

func TestHeldRenewal_IsReportedOnTheIngressByEachLeader(t *testing.T) {
	effort.SkipIfShort(t)
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				expiry := time.Now().Add(24 * time.Hour)
				s.EnableTLS("shop")
				s.EnableTLS("blog")
				s.Restart()
				renew(s)
				for i, d := range []Disruption{SameLeader, NewLeader} {
					d.Do(s)
					Pass(time.Minute)
					if got := heldRenewalEvents(s, expiry); int(got) != i+1 {
						t.Errorf("%s: %d events, want %d", d.Name, got, i+1)
					}
				}
			})
		})
	}
}

// certificateRejecter stands for an HAProxy that rejects a certificate without naming its file.
type certificateRejecter struct {
	*Tenants
	// only identifies the one certificate that shop may have. If it is nil, all are accepted.
	only atomic.Pointer[string]
}

func (c *certificateRejecter) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	only := c.only.Load()
	for _, a := range o.Artifacts {
		if only != nil && strings.Contains(a.Path, "shop_tls") && !bytes.Contains(a.Content, []byte(*only)) {
			return check.Validation{Outcome: check.Refused, Message: "ca md too weak"}, nil
		}
	}
	return c.Tenants.Check(ctx, o, p)
}

// The API server deletes events after an hour.
func TestHeldRenewal_IsReportedEveryHourUntilFixed(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		expiry := time.Now().Add(24 * time.Hour)
		served := s.EnableTLS("shop")
		checker := &certificateRejecter{Tenants: s}
		s.Checker = checker
		s.Restart()
		checker.only.Store(&served)
		s.Issue("shop/tls", nil)
		Pass(55 * time.Minute)
		if got := heldRenewalEvents(s, expiry); got != 2 {
			t.Errorf("%d events in the first hour, want 2", got)
		}
		checker.only.Store(nil)
		s.Issue("shop/tls", nil)
		Pass(55 * time.Minute)
		if got := heldRenewalEvents(s, expiry); got != 2 {
			t.Errorf("%d events after a valid renewal, want no more than the first 2", got)
		}
	})
}

// weaken marks a certificate as one that Go accepts and the fake HAProxy rejects.
func weaken(c *x509.Certificate) { c.Subject.Organization = []string{WeakMark} }

// refusalCounter counts the checks that fail.
type refusalCounter struct {
	*Tenants
	refused atomic.Int32
}

func (c *refusalCounter) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	verdict, err := c.Tenants.Check(ctx, o, p)
	if verdict.Outcome == check.Refused {
		c.refused.Add(1)
	}
	return verdict, err
}

func TestRejectedCertificate_IsCheckedOnceAndStartsNoSearch(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		served := s.EnableTLS("shop")
		s.EnableTLS("blog")
		checker := &refusalCounter{Tenants: s}
		s.Checker = checker
		s.Restart()
		s.Always("shop.example has its first certificate", Presents("shop.example", served))
		s.Issue("shop/tls", weaken)
		for range 2 {
			s.Within(Promptly, "blog.example has its renewal", Presents("blog.example", s.Issue("blog/tls", nil)))
			Pass(time.Minute)
		}
		if got := checker.refused.Load(); got != 1 {
			t.Errorf("HAProxy saw the certificate %d times, want once", got)
		}
		for _, stored := range s.Server.Objects("events") {
			event := Decode[corev1.Event](t, stored)
			if on := event.InvolvedObject; on.Kind == "Ingress" && on.Namespace == "shop" && strings.Contains(event.Message, "ee key too small") {
				return
			}
		}
		t.Error("no event on the Ingress has HAProxy's reason")
	})
}

package controller

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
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

// certificateRejecter stands for an HAProxy that rejects a certificate without naming its file.
type certificateRejecter struct {
	*tenants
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
	return c.tenants.Check(ctx, o, p)
}

// The API server deletes events after an hour.
func TestHeldRenewal_IsReportedEveryHourUntilFixed(t *testing.T) {
	effort.SkipIfShort(t)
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

const weakMark = "rejected by HAProxy"

// weaken marks a certificate as one that Go accepts and the fake HAProxy rejects.
func weaken(c *x509.Certificate) { c.Subject.Organization = []string{weakMark} }

func weakCertificates(o *checkpoint.Output) map[[sha256.Size]byte]string {
	rejected := map[[sha256.Size]byte]string{}
	for _, a := range o.Artifacts {
		if block, _ := pem.Decode(a.Content); block != nil && bytes.Contains(block.Bytes, []byte(weakMark)) {
			rejected[sha256.Sum256(a.Content)] = "ee key too small"
		}
	}
	return rejected
}

// refusalCounter counts the checks that fail.
type refusalCounter struct {
	*tenants
	refused atomic.Int32
}

func (c *refusalCounter) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	verdict, err := c.tenants.Check(ctx, o, p)
	if verdict.Outcome == check.Refused {
		c.refused.Add(1)
	}
	return verdict, err
}

func TestRejectedCertificate_IsCheckedOnceAndStartsNoSearch(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		served := s.enableTLS("shop")
		s.enableTLS("blog")
		checker := &refusalCounter{tenants: s}
		s.checker = checker
		s.restart()
		s.always("shop.example has its first certificate", presents("shop.example", served))
		s.issue("shop/tls", weaken)
		for range 2 {
			s.within(promptly, "blog.example has its renewal", presents("blog.example", s.issue("blog/tls", nil)))
			pass(time.Minute)
		}
		if got := checker.refused.Load(); got != 1 {
			t.Errorf("HAProxy saw the certificate %d times, want once", got)
		}
		for _, stored := range s.server.Objects("events") {
			event := decode[corev1.Event](t, stored)
			if on := event.InvolvedObject; on.Kind == "Ingress" && on.Namespace == "shop" && strings.Contains(event.Message, "ee key too small") {
				return
			}
		}
		t.Error("no event on the Ingress has HAProxy's reason")
	})
}

package viewfeed

import (
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

func fixtureExpiringAt(t *testing.T, expiry time.Time) *fixture {
	t.Helper()
	certificate, key := certificates.NewAuthority(t, "ca").Issue("a.example", func(c *x509.Certificate) { c.NotAfter = expiry })
	artifacts := fixtureArtifacts()
	artifacts[2].Content = slices.Concat(certificate, key)
	return fixtureWith(t, "one", artifacts)
}

func (p *pipeline) expectExpiry(when string, want time.Time) {
	p.Helper()
	got := p.intent().Status.Certificates
	if got == nil || len(got.ExpiringFirst) != 1 || !got.ExpiringFirst[0].NotAfter.Time.Equal(want) {
		p.Errorf("%s: certificates = %+v, want one that expires at %s", when, got, want)
	}
	p.expectExpiryMetric(float64(want.Unix()))
}

func (p *pipeline) expectExpiryMetric(want ...float64) {
	p.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(p.feed.config.Metrics.fleets)
	families, err := registry.Gather()
	if err != nil {
		p.Error(err)
	}
	var got []float64
	for _, family := range families {
		if family.GetName() == "holdfast_apiserver_certificate_expiration_timestamp_seconds" {
			got = append(got, family.GetMetric()[0].GetGauge().GetValue())
		}
	}
	if !slices.Equal(want, got) {
		p.Errorf("expiry metric = %v, want %v", got, want)
	}
}

func TestFeed_CertificatesFollowRenewalWithoutGap(t *testing.T) {
	first := time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC)
	second := first.AddDate(0, 3, 0)
	renewed := fixtureExpiringAt(t, second)
	withFeed(t, storeFleet(fixtureExpiringAt(t, first), nil, nil), func(p *pipeline) {
		p.expectExpiry("at first", first)
		if diff := cmp.Diff(p.intent().Status.Certificates, p.checkpoint().Status.Certificates); diff != "" {
			p.Errorf("certificates (-intent +checkpoint):\n%s", diff)
		}
		p.put(renewed.retained)
		p.expectExpiry("the new intent has no checkpoint", first)
		uncommitted := renewed.checkpoint.DeepCopy()
		uncommitted.Status.AuxiliaryFiles = nil
		p.put(uncommitted)
		p.expectExpiry("the new checkpoint has no files", first)
		p.put(renewed.certificate)
		p.put(renewed.checkpoint)
		p.put(withPointers(renewed.ordinary, renewed, p.fixture))
		p.expectExpiry("the new checkpoint is promoted", second)
		p.put(p.fixture.retained)
		p.expectExpiry("the intent returns to the predecessor", first)
		p.remove(p.fixture.template)
		p.expectExpiryMetric()
	})
}

func TestFeed_ReplacedCertificateIsUnreadable(t *testing.T) {
	forged := fixtureExpiringAt(t, time.Now().AddDate(10, 0, 0))
	withFeed(t, storeFleet(fixtureExpiringAt(t, time.Now()), nil, nil), func(p *pipeline) {
		secret := p.fixture.certificate.DeepCopy()
		secret.Data = forged.certificate.Data
		p.put(secret)
		if diff := cmp.Diff(&views.Certificates{Count: 1, Unreadable: 1}, p.intent().Status.Certificates); diff != "" {
			p.Errorf("certificates (-want +got):\n%s", diff)
		}
		p.expectExpiryMetric()
	})
}

package apiserver

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	genericapiserver "k8s.io/apiserver/pkg/server"
)

// servingCertificate monitors the server's current TLS certificate. All clients fail at once when
// it expires, so the remaining time is exported as a metric and an expired certificate fails the
// readiness check.
type servingCertificate struct {
	current func() (certificate, key []byte)
	now     func() time.Time
}

func certificateOf(config *genericapiserver.Config) servingCertificate {
	return servingCertificate{current: config.SecureServing.Cert.CurrentCertKeyContent, now: time.Now}
}

// expiry returns the certificate's NotAfter time.
func (c servingCertificate) expiry() (time.Time, error) {
	content, _ := c.current()
	block, _ := pem.Decode(content)
	if block == nil {
		return time.Time{}, errors.New("the serving certificate is missing")
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, fmt.Errorf("parsing the serving certificate: %w", err)
	}
	return leaf.NotAfter, nil
}

// ready returns an error if the certificate has expired or cannot be parsed. It ignores NotBefore,
// because clients check that against their own clocks and the local clock may be behind.
func (c servingCertificate) ready(*http.Request) error {
	expiry, err := c.expiry()
	if err != nil {
		return err
	}
	if c.now().After(expiry) {
		return fmt.Errorf("the serving certificate expired at %s", expiry.UTC().Format(time.RFC3339))
	}
	return nil
}

// register adds a gauge for the remaining validity. The gauge is 0 if the certificate cannot be
// parsed, and the readiness check reports the error.
func (c servingCertificate) register(reg prometheus.Registerer) {
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: "apiserver", Name: "serving_certificate_remaining_seconds",
		Help: "Seconds until the serving certificate expires. Negative if it has expired, 0 if it cannot be read.",
	}, func() float64 {
		expiry, err := c.expiry()
		if err != nil {
			return 0
		}
		return expiry.Sub(c.now()).Seconds()
	}))
}

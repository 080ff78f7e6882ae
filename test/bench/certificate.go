package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const (
	serverName    = "holdfast-apiserver." + systemNamespace + ".svc"
	servingSecret = "holdfast-apiserver-serving"
	// certificateLifetime is that of an ACME certificate, so that nothing warns of its expiry.
	certificateLifetime = 90 * 24 * time.Hour
)

// trustIssuer reads the CA of an installation whose serving certificate comes from holdfast-issuer.
func (c *cluster) trustIssuer(ctx context.Context) error {
	secret, err := c.core.CoreV1().Secrets(systemNamespace).Get(ctx, servingSecret, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the serving certificate: %w", err)
	}
	c.ca = secret.Data["ca.crt"]
	return nil
}

// selfSigned returns a PEM certificate for the DNS name, and its key.
func selfSigned(name string) (certificate, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generating a private key: %w", err)
	}
	return certificates.SelfSigned(private, name, func(c *x509.Certificate) {
		c.NotAfter = time.Now().Add(certificateLifetime)
		c.KeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		c.BasicConstraintsValid = true
		c.IsCA = true
	})
}

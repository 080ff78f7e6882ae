package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const (
	serverName    = "holdfast-apiserver." + systemNamespace + ".svc"
	servingSecret = "holdfast-apiserver-serving"
	// apiServicePath is the APIService whose caBundle the benchmark sets.
	apiServicePath = "/apis/apiregistration.k8s.io/v1/apiservices/v1alpha1.retained.haproxy-haptic.org"
	// certificateLifetime is that of an ACME certificate, so that nothing warns of its expiry.
	certificateLifetime = 90 * 24 * time.Hour
)

// installServingCert creates a self-signed serving certificate and sets it as the APIService's
// caBundle. The benchmarks need no separate CA.
func (c *cluster) installServingCert(ctx context.Context) error {
	certificate, key, err := selfSigned(serverName)
	if err != nil {
		return fmt.Errorf("issuing the serving certificate: %w", err)
	}
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: systemNamespace, Name: servingSecret},
		Type:       corev1.SecretTypeTLS,
		Data:       map[string][]byte{corev1.TLSCertKey: certificate, corev1.TLSPrivateKeyKey: key},
	}
	if _, err := c.core.CoreV1().Secrets(systemNamespace).Create(ctx, secret, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("storing the serving certificate: %w", err)
	}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"caBundle": certificate}})
	if err != nil {
		return fmt.Errorf("encoding the caBundle patch: %w", err)
	}
	err = c.core.Discovery().RESTClient().Patch(types.MergePatchType).AbsPath(apiServicePath).Body(patch).Do(ctx).Error()
	if err != nil {
		return fmt.Errorf("setting the APIService caBundle: %w", err)
	}
	c.ca = certificate
	return nil
}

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

package issuer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
)

const (
	// bundleKey is the Secret key that holds the trusted CA certificate.
	bundleKey = "ca.crt"

	caLifetime          = 10 * 365 * 24 * time.Hour
	certificateLifetime = 90 * 24 * time.Hour
	// renewBefore is how long before expiry a certificate is renewed.
	renewBefore = certificateLifetime / 3
	// backdate is subtracted from NotBefore to tolerate clock skew. It is large because the
	// issuer's own clock may be far ahead.
	backdate = certificateLifetime
)

// certificateSpec describes a certificate that the issuer maintains in one Secret.
type certificateSpec struct {
	secret   string
	dnsNames []string
	// usage is either server or client authentication.
	usage x509.ExtKeyUsage
}

// keyPair is a certificate and its private key.
type keyPair struct {
	certificatePEM, keyPEM []byte
	certificate            *x509.Certificate
	key                    crypto.Signer
}

// parseKeyPair parses the certificate and key in a Secret's data. It returns nil if both are
// empty. Errors never include key material.
func parseKeyPair(data map[string][]byte) (*keyPair, error) {
	certificatePEM := data[corev1.TLSCertKey]
	keyPEM := data[corev1.TLSPrivateKeyKey]
	if len(certificatePEM) == 0 && len(keyPEM) == 0 {
		return nil, nil
	}
	read, err := tls.X509KeyPair(certificatePEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", corev1.TLSCertKey, corev1.TLSPrivateKeyKey, err)
	}
	return &keyPair{certificatePEM, keyPEM, read.Leaf, read.PrivateKey.(crypto.Signer)}, nil // every key type that X509KeyPair accepts is a Signer
}

// validateCA returns an error if the key pair cannot sign certificates at the given time. The time
// check guards against a wrong local clock, which would replace valid certificates with ones that
// no peer accepts.
func (p *keyPair) validateCA(now time.Time) error {
	if !p.certificate.IsCA {
		return errors.New("certificate is not a CA certificate")
	}
	if now.Before(p.certificate.NotBefore) || now.After(p.certificate.NotAfter) {
		return fmt.Errorf("certificate is valid from %s to %s, but the current time is %s",
			p.certificate.NotBefore.Format(time.RFC3339), p.certificate.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// renewalReason returns why the CA must issue a new certificate for a Secret's data, or "" if the
// current certificate is still good.
func (p *keyPair) renewalReason(data map[string][]byte, spec certificateSpec, now time.Time) (reason string) {
	current, err := parseKeyPair(data)
	if err != nil {
		return "invalid key pair: " + err.Error()
	}
	if current == nil {
		return "no certificate"
	}

	leaf := current.certificate
	roots := x509.NewCertPool()
	roots.AddCert(p.certificate)
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{spec.usage}}); err != nil {
		return err.Error()
	}
	if !slices.Equal(leaf.DNSNames, spec.dnsNames) {
		return fmt.Sprintf("DNS names changed from %q", leaf.DNSNames)
	}

	// Renewing cannot extend a certificate that already expires with its CA.
	if leaf.NotAfter.Sub(now) < renewBefore && leaf.NotAfter.Before(p.certificate.NotAfter) {
		return "certificate expires soon"
	}
	return ""
}

// issue creates a certificate signed by the CA. It expires no later than the CA.
func (p *keyPair) issue(spec certificateSpec, now time.Time) (*keyPair, error) {
	template := &x509.Certificate{
		DNSNames: spec.dnsNames, ExtKeyUsage: []x509.ExtKeyUsage{spec.usage}, KeyUsage: x509.KeyUsageDigitalSignature,
		NotAfter: now.Add(certificateLifetime),
	}
	template.Subject.CommonName = spec.dnsNames[0]
	if template.NotAfter.After(p.certificate.NotAfter) {
		template.NotAfter = p.certificate.NotAfter
	}
	return sign(template, p, now)
}

func newCA(now time.Time) (*keyPair, error) {
	template := &x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, NotAfter: now.Add(caLifetime),
	}
	// Include the time, so that TLS errors distinguish a CA from its replacement.
	template.Subject.CommonName = "holdfast authority of " + now.UTC().Format(time.RFC3339)
	return sign(template, nil, now)
}

// sign generates a key and creates a certificate for it with a random serial number. If ca is nil,
// the certificate is self-signed.
func sign(template *x509.Certificate, ca *keyPair, now time.Time) (*keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a private key: %w", err)
	}

	template.NotBefore = now.Add(-backdate)
	parent := template
	signingKey := crypto.Signer(key)
	if ca != nil {
		parent = ca.certificate
		signingKey = ca.key
	}

	raw, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signingKey)
	if err != nil {
		return nil, fmt.Errorf("signing a certificate: %w", err)
	}

	keyPEM, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		return nil, fmt.Errorf("encoding the private key: %w", err)
	}

	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: cert.CertificateBlockType, Bytes: raw})
	return parseKeyPair(map[string][]byte{corev1.TLSCertKey: certificatePEM, corev1.TLSPrivateKeyKey: keyPEM})
}

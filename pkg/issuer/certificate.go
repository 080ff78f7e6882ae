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
	// bundleKey is where a Secret has whom to trust, beside its certificate and key.
	bundleKey = "ca.crt"

	authorityLifetime   = 10 * 365 * 24 * time.Hour
	certificateLifetime = 90 * 24 * time.Hour
	// renewBefore is how long before its end a certificate is renewed.
	renewBefore = certificateLifetime / 3
	// backdated is how far behind the issuer's a clock may be. The issuer's own may be ahead.
	backdated = certificateLifetime
)

// certificate is one to keep, in one Secret.
type certificate struct {
	secret   string
	dnsNames []string
	// usage is which end of a connection shows it.
	usage x509.ExtKeyUsage
}

// pair is a certificate with its key.
type pair struct {
	certificatePEM, keyPEM []byte
	certificate            *x509.Certificate
	key                    crypto.Signer
}

// readPair reads what a Secret holds, nil if that is nothing. Its errors quote no key.
func readPair(data map[string][]byte) (*pair, error) {
	certificatePEM, keyPEM := data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey]
	if len(certificatePEM) == 0 && len(keyPEM) == 0 {
		return nil, nil
	}
	read, err := tls.X509KeyPair(certificatePEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", corev1.TLSCertKey, corev1.TLSPrivateKeyKey, err)
	}
	return &pair{certificatePEM, keyPEM, read.Leaf, read.PrivateKey.(crypto.Signer)}, nil // every key that it reads signs
}

// checkAuthority returns why an authority cannot sign now. By a wrong clock all that is
// good would be replaced by what no other clock accepts.
func (p *pair) checkAuthority(now time.Time) error {
	if !p.certificate.IsCA {
		return errors.New("its certificate is none of an authority")
	}
	if now.Before(p.certificate.NotBefore) || now.After(p.certificate.NotAfter) {
		return fmt.Errorf("it is good from %s to %s, and the clock says %s",
			p.certificate.NotBefore.Format(time.RFC3339), p.certificate.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// due returns why the authority has to issue a certificate again, empty if what the
// Secret holds may stay.
func (p *pair) due(data map[string][]byte, wanted certificate, now time.Time) (reason string) {
	shown, err := readPair(data)
	if err != nil {
		return "it cannot be used: " + err.Error()
	}
	if shown == nil {
		return "there was none"
	}
	leaf, roots := shown.certificate, x509.NewCertPool()
	roots.AddCert(p.certificate)
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{wanted.usage}}); err != nil {
		return err.Error()
	}
	if !slices.Equal(leaf.DNSNames, wanted.dnsNames) {
		return fmt.Sprintf("it was for the names %q", leaf.DNSNames)
	}
	// One that ends with its authority cannot be renewed.
	if leaf.NotAfter.Sub(now) < renewBefore && leaf.NotAfter.Before(p.certificate.NotAfter) {
		return "it ends soon"
	}
	return ""
}

// issue signs a certificate, which does not outlive the authority.
func (p *pair) issue(wanted certificate, now time.Time) (*pair, error) {
	template := &x509.Certificate{
		DNSNames: wanted.dnsNames, ExtKeyUsage: []x509.ExtKeyUsage{wanted.usage}, KeyUsage: x509.KeyUsageDigitalSignature,
		NotAfter: now.Add(certificateLifetime),
	}
	template.Subject.CommonName = wanted.dnsNames[0]
	if template.NotAfter.After(p.certificate.NotAfter) {
		template.NotAfter = p.certificate.NotAfter
	}
	return sign(template, p, now)
}

func newAuthority(now time.Time) (*pair, error) {
	template := &x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, NotAfter: now.Add(authorityLifetime),
	}
	// Its successor has another name, so that errors tell them apart.
	template.Subject.CommonName = "holdfast authority of " + now.UTC().Format(time.RFC3339)
	return sign(template, nil, now)
}

// sign completes a certificate with a new key and a random serial number; without an
// authority it signs itself.
func sign(template *x509.Certificate, authority *pair, now time.Time) (*pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("making a key: %w", err)
	}
	template.NotBefore = now.Add(-backdated)
	parent, by := template, crypto.Signer(key)
	if authority != nil {
		parent, by = authority.certificate, authority.key
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
	if err != nil {
		return nil, fmt.Errorf("signing a certificate: %w", err)
	}
	keyPEM, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		return nil, fmt.Errorf("encoding a key: %w", err)
	}
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: cert.CertificateBlockType, Bytes: raw})
	return readPair(map[string][]byte{corev1.TLSCertKey: certificatePEM, corev1.TLSPrivateKeyKey: keyPEM})
}

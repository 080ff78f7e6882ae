// Package certificates provides a certificate authority (CA) that issues server, client and
// deliberately invalid certificates for tests.
package certificates

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"testing"
	"time"
)

// clockSkew is how far NotBefore is set in the past, to tolerate a verifier whose clock is behind.
const clockSkew = time.Hour

// AuthorityLifetime exceeds the timeout of make e2e, whose scenarios share one CA, and the two days of
// virtual time that the tests of CA rotation take.
const AuthorityLifetime = 72 * time.Hour

// Authority is a CA for one test. Its methods fail the test on error.
type Authority struct {
	// PEM is the PEM-encoded CA certificate.
	PEM         []byte
	t           testing.TB
	key         crypto.Signer
	certificate *x509.Certificate
}

// NewAuthority creates a self-signed CA with the given common name. It is valid for AuthorityLifetime.
func NewAuthority(t testing.TB, name string) *Authority {
	t.Helper()
	return NewAuthorityFor(t, newKey(t), name)
}

// NewAuthorityFor is like NewAuthority but uses the given key.
func NewAuthorityFor(t testing.TB, key crypto.Signer, name string) *Authority {
	t.Helper()
	a := &Authority{t: t, key: key}
	a.certify(name)
	return a
}

// Renew returns a CA with a new certificate for the same key and name.
func (a *Authority) Renew() *Authority {
	a.t.Helper()
	renewed := &Authority{t: a.t, key: a.key}
	renewed.certify(a.certificate.Subject.CommonName)
	return renewed
}

func (a *Authority) certify(name string) {
	a.t.Helper()
	a.certificate = newTemplate(name)
	a.certificate.NotAfter = time.Now().Add(AuthorityLifetime)
	a.certificate.IsCA = true
	a.certificate.BasicConstraintsValid = true
	a.certificate.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	raw := a.sign(a.certificate, a.key.Public())
	a.PEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
	var err error
	a.certificate, err = x509.ParseCertificate(raw)
	if err != nil {
		a.t.Fatal(err)
	}
}

// Issue returns a PEM-encoded certificate and key for the DNS name. The certificate is valid for
// one hour, for both client and server authentication. If change is not nil, it can modify the
// certificate before signing.
func (a *Authority) Issue(name string, change func(*x509.Certificate)) (certificate, key []byte) {
	a.t.Helper()
	return a.IssueFor(newKey(a.t), name, change)
}

// IssueFor is like Issue but uses the given key.
func (a *Authority) IssueFor(private crypto.Signer, name string, change func(*x509.Certificate)) (certificate, key []byte) {
	a.t.Helper()
	template := newTemplate(name)
	template.DNSNames = []string{name}
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	if change != nil {
		change(template)
	}
	certificate, key, err := encodePair(a.sign(template, private.Public()), private)
	if err != nil {
		a.t.Fatal(err)
	}
	return certificate, key
}

// SelfSigned is like Authority.IssueFor, but the certificate signs itself and has no extended key usage. It needs no test.
func SelfSigned(private crypto.Signer, name string, change func(*x509.Certificate)) (certificate, key []byte, err error) {
	template := newTemplate(name)
	template.DNSNames = []string{name}
	if change != nil {
		change(template)
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, err
	}
	return encodePair(raw, private)
}

func encodePair(raw []byte, private crypto.Signer) (certificate, key []byte, err error) {
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), err
}

// Pair is like Issue but returns a tls.Certificate.
func (a *Authority) Pair(name string, change func(*x509.Certificate)) *tls.Certificate {
	a.t.Helper()
	pair, err := tls.X509KeyPair(a.Issue(name, change))
	if err != nil {
		a.t.Fatal(err)
	}
	return &pair
}

// Intermediate returns a CA that this one has signed.
func (a *Authority) Intermediate(name string) *Authority {
	a.t.Helper()
	child := NewAuthority(a.t, name)
	child.PEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.sign(child.certificate, child.key.Public())})
	return child
}

// Revoke returns a PEM-encoded revocation list for the serial numbers.
func (a *Authority) Revoke(serials ...*big.Int) []byte {
	a.t.Helper()
	return a.RevokeUntil(a.certificate.NotAfter, serials...)
}

// RevokeUntil is like Revoke, for a list that expires at the given time.
func (a *Authority) RevokeUntil(nextUpdate time.Time, serials ...*big.Int) []byte {
	a.t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: a.certificate.NotBefore, NextUpdate: nextUpdate}
	for _, serial := range serials {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: serial, RevocationTime: list.ThisUpdate})
	}
	raw, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: raw})
}

// Pool returns a certificate pool that contains only this CA.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.certificate)
	return pool
}

func (a *Authority) sign(template *x509.Certificate, public crypto.PublicKey) []byte {
	a.t.Helper()
	raw, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return raw
}

func newTemplate(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.Add(time.Hour),
	}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

package mtls

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const role = "controller.holdfast.internal"

type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) testCA {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	return testCA{key: key}.renewed(t)
}

// renewed returns a CA with the same key and a new certificate.
func (a testCA) renewed(t *testing.T) testCA {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "authority"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(72 * time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	must(t, err)
	a.cert, err = x509.ParseCertificate(raw)
	must(t, err)
	return a
}

func (a testCA) issue(t *testing.T, change func(*x509.Certificate)) (certificate, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(2), DNSNames: []string{role}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	change(template)
	raw, err := x509.CreateCertificate(rand.Reader, template, a.cert, private.Public(), a.key)
	must(t, err)
	encoded, err := x509.MarshalECPrivateKey(private)
	must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})
}

func (a testCA) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

func unchanged(*x509.Certificate) {}

func writeFiles(t *testing.T, dir string, certificate, key, ca []byte) {
	t.Helper()
	for name, content := range map[string][]byte{CertFile: certificate, KeyFile: key, CAFile: ca} {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAuthorize(t *testing.T) {
	ours := newTestCA(t)
	theirs := newTestCA(t)
	dir := t.TempDir()
	certificate, key := ours.issue(t, unchanged)
	writeFiles(t, dir, certificate, key, ours.pem())
	files, err := Open(dir, 0)
	must(t, err)
	var wrongRole *RoleError
	untrusted := func(err error) bool { return err != nil && strings.Contains(err.Error(), "is not trusted: x509: ") }
	tests := []struct {
		name   string
		from   *testCA
		change func(*x509.Certificate)
		accept func(error) bool
	}{
		{"correct role", &ours, unchanged, func(err error) bool { return err == nil }},
		{"no certificate", nil, nil, func(err error) bool { return err != nil }},
		{"untrusted CA", &theirs, unchanged, untrusted},
		{"wrong role", &ours, func(c *x509.Certificate) { c.DNSNames = []string{"agent.holdfast.internal"} },
			func(err error) bool { return errors.As(err, &wrongRole) }},
		{"wildcard name", &ours, func(c *x509.Certificate) { c.DNSNames = []string{"*.holdfast.internal"} },
			func(err error) bool { return errors.As(err, &wrongRole) }},
		{"an expired certificate", &ours, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, untrusted},
		{"certificate without client auth usage", &ours, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }, untrusted},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			conn := &tls.ConnectionState{}
			if tc.from != nil {
				conn = tc.from.peerConn(t, tc.change)
			}
			if err := files.Authorize(t.Context(), conn, role); !tc.accept(err) {
				t.Errorf("Authorize() returned unexpected result: %v", err)
			}
		})
	}
}

// Invalid files leave the last valid certificate in use, and errors do not quote the key.
func TestReload_KeepsLastValidFiles(t *testing.T) {
	a := newTestCA(t)
	certificate, key := a.issue(t, unchanged)
	_, otherKey := a.issue(t, unchanged)
	secret := strings.Split(string(key), "\n")[1][10:50]
	tests := []struct {
		name                 string
		certificate, key, ca []byte
	}{
		{"key does not match the certificate", certificate, otherKey, a.pem()},
		{"key and certificate switched", key, certificate, a.pem()},
		{"key in ca.crt", certificate, key, key},
		{"truncated key", certificate, key[:len(key)/2], a.pem()},
		{"empty ca.crt", certificate, key, nil},
		{"a file that is too large", certificate, append(key, make([]byte, maxFileBytes)...), a.pem()},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			writeFiles(t, dir, certificate, key, a.pem())
			files, err := Open(dir, 0)
			must(t, err)
			good := files.current.certificate.Leaf
			writeFiles(t, dir, tc.certificate, tc.key, tc.ca)
			err = files.reload()
			if err == nil || strings.Contains(err.Error(), secret) {
				t.Errorf("reload() = %v, want an error that does not quote the key", err)
			}
			if files.current.certificate.Leaf != good {
				t.Error("the last valid certificate was replaced")
			}
			if _, err := Open(dir, 0); err == nil {
				t.Error("Open() accepted invalid files")
			}
		})
	}
}

package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const role = "controller.holdfast.internal"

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
	ours := certificates.NewAuthority(t, "authority")
	theirs := certificates.NewAuthority(t, "authority")
	dir := t.TempDir()
	certificate, key := ours.Issue(role, nil)
	writeFiles(t, dir, certificate, key, ours.PEM)
	files, err := Open(dir, 0)
	must(t, err)
	var wrongRole *RoleError
	untrusted := func(err error) bool { return err != nil && strings.Contains(err.Error(), "is not trusted: x509: ") }
	tests := []struct {
		name   string
		from   *certificates.Authority
		change func(*x509.Certificate)
		accept func(error) bool
	}{
		{"correct role", ours, nil, func(err error) bool { return err == nil }},
		{"no certificate", nil, nil, func(err error) bool { return err != nil }},
		{"untrusted CA", theirs, nil, untrusted},
		{"wrong role", ours, func(c *x509.Certificate) { c.DNSNames = []string{"agent.holdfast.internal"} },
			func(err error) bool { return errors.As(err, &wrongRole) }},
		{"wildcard name", ours, func(c *x509.Certificate) { c.DNSNames = []string{"*.holdfast.internal"} },
			func(err error) bool { return errors.As(err, &wrongRole) }},
		{"an expired certificate", ours, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, untrusted},
		{"certificate without client auth usage", ours, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }, untrusted},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			conn := &tls.ConnectionState{}
			if tc.from != nil {
				conn = peerConn(tc.from, tc.change)
			}
			if err := files.Authorize(t.Context(), conn, role); !tc.accept(err) {
				t.Errorf("Authorize() returned unexpected result: %v", err)
			}
		})
	}
}

// Invalid files leave the last valid certificate in use, and errors do not quote the key.
func TestReload_KeepsLastValidFiles(t *testing.T) {
	a := certificates.NewAuthority(t, "authority")
	certificate, key := a.Issue(role, nil)
	_, otherKey := a.Issue(role, nil)
	secret := strings.Split(string(key), "\n")[1][48:] // what precedes this is the same for all keys
	tests := []struct {
		name                 string
		certificate, key, ca []byte
	}{
		{"key does not match the certificate", certificate, otherKey, a.PEM},
		{"key and certificate switched", key, certificate, a.PEM},
		{"key in ca.crt", certificate, key, key},
		{"truncated key", certificate, key[:len(key)/2], a.PEM},
		{"empty ca.crt", certificate, key, nil},
		{"a file that is too large", certificate, append(key, make([]byte, maxFileBytes)...), a.PEM},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			writeFiles(t, dir, certificate, key, a.PEM)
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

//go:build integration

package aggregation

import (
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// servingName is the DNS name that kube-apiserver verifies in the server's certificate.
const servingName = "holdfast-apiserver." + system + ".svc"

// servingKeyPair issues a serving certificate and returns it as the data of a TLS Secret.
func servingKeyPair(ca *certificates.Authority, serial int64) map[string][]byte {
	certificate, key := ca.Issue(servingName, func(c *x509.Certificate) { c.SerialNumber = big.NewInt(serial) })
	return map[string][]byte{"tls.crt": certificate, "tls.key": key}
}

// secretVolume emulates a mounted Secret. Each file is a symlink through the ..data symlink. An
// update swaps ..data atomically and deletes the previous directory.
type secretVolume struct {
	*testing.T
	dir, current string
}

func newSecretVolume(t *testing.T, content map[string][]byte) *secretVolume {
	t.Helper()
	v := &secretVolume{T: t, dir: t.TempDir()}
	v.set(content)
	for name := range content {
		if err := os.Symlink(filepath.Join("..data", name), v.path(name)); err != nil {
			t.Fatal(err)
		}
	}
	return v
}

func (v *secretVolume) path(name string) string { return filepath.Join(v.dir, name) }

func (v *secretVolume) set(content map[string][]byte) {
	v.Helper()
	next, err := os.MkdirTemp(v.dir, "..2026_")
	if err != nil {
		v.Fatal(err)
	}
	for name, bytes := range content {
		if err := os.WriteFile(filepath.Join(next, name), bytes, 0o600); err != nil {
			v.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Base(next), v.path("..data_tmp")); err != nil {
		v.Fatal(err)
	}
	if err := os.Rename(v.path("..data_tmp"), v.path("..data")); err != nil {
		v.Fatal(err)
	}
	if v.current != "" {
		if err := os.RemoveAll(v.current); err != nil {
			v.Fatal(err)
		}
	}
	v.current = next
}

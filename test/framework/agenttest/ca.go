package agenttest

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/mtls"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// CA is a certificate authority for one test.
type CA struct {
	authority *certificates.Authority
}

// NewCA returns a new self-signed CA.
func NewCA(t testing.TB) *CA {
	t.Helper()
	return &CA{authority: certificates.NewAuthority(t, "agenttest")}
}

// Issue writes tls.crt, tls.key and ca.crt to dir, with a certificate for the given role name.
func (a *CA) Issue(t testing.TB, dir, role string) {
	t.Helper()
	certificate, key := a.authority.Issue(role, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(certificates.AuthorityLifetime) })
	check(t, os.MkdirAll(dir, 0o700))
	for name, content := range map[string][]byte{mtls.CertFile: certificate, mtls.KeyFile: key, mtls.CAFile: a.authority.PEM} {
		check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
}

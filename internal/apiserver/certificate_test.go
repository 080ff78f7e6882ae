package apiserver

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const remainingMetric = "holdfast_apiserver_serving_certificate_remaining_seconds"

// A certificate whose validity starts now would be rejected by a client whose clock is five
// minutes behind.
func TestServingCertificate_SelfSignedToleratesClockSkew(t *testing.T) {
	o := NewOptions()
	if err := o.Complete(); err != nil {
		t.Fatal(err)
	}
	content, _ := o.SecureServing.ServerCert.GeneratedCert.CurrentCertKeyContent()
	block, _ := pem.Decode(content)
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if behind := time.Now().Add(-5 * time.Minute); leaf.NotBefore.After(behind) {
		t.Errorf("NotBefore = %s, want at most %s", leaf.NotBefore, behind)
	}
}

func TestServingCertificate_ReadinessDependsOnlyOnExpiry(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	ca := certificates.NewAuthority(t, "issuer")
	lasting := func(from, to time.Duration) []byte {
		certificate, _ := ca.Issue("server", func(c *x509.Certificate) {
			c.NotBefore = now.Add(from)
			c.NotAfter = now.Add(to)
		})
		return certificate
	}
	tests := []struct {
		name    string
		content []byte
		wantErr string // substring of the expected error; empty if ready
		left    float64
	}{
		{"valid", lasting(-time.Hour, time.Hour), "", 3600},
		{"issued by a clock that is five minutes ahead", lasting(5*time.Minute, time.Hour), "", 3600},
		{"expired", lasting(-time.Hour, -time.Minute), "expired at 2026-03-01T11:59:00Z", -60},
		{"missing", nil, "is missing", 0},
		{"malformed", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("x")}), "parsing the serving certificate", 0},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			c := servingCertificate{func() ([]byte, []byte) { return tc.content, nil }, func() time.Time { return now }}
			err := c.ready(nil)
			if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("ready: %v, want %q", err, tc.wantErr)
			}
			reg := prometheus.NewRegistry()
			c.register(reg)
			want := "# HELP " + remainingMetric + " Seconds until the serving certificate expires. Negative if it has expired, 0 if it cannot be read.\n" +
				"# TYPE " + remainingMetric + " gauge\n" + remainingMetric + " " + strconv.FormatFloat(tc.left, 'f', -1, 64) + "\n"
			if err := testutil.GatherAndCompare(reg, strings.NewReader(want)); err != nil {
				t.Error(err)
			}
		})
	}
}

// When the certificate expires, the server stays live but becomes unready. It becomes ready again
// once the files are renewed.
func TestServingCertificate_ExpiresAndIsRenewedAtRuntime(t *testing.T) {
	ca := certificates.NewAuthority(t, "issuer")
	dir := t.TempDir()
	issue := func(life time.Duration) {
		certificate, key := ca.Issue("server", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(life) })
		for name, content := range map[string][]byte{"tls.key": key, "tls.crt": certificate} {
			fresh := filepath.Join(dir, name+".next")
			if err := os.WriteFile(fresh, content, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(fresh, filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	issue(time.Hour)
	d := newAuthFixture(t)
	d.setAuthConfig(authConfig(nil, ca))
	d.serve(func(o *Options) {
		o.SecureServing.ServerCert.CertKey.CertFile = filepath.Join(dir, "tls.crt")
		o.SecureServing.ServerCert.CertKey.KeyFile = filepath.Join(dir, "tls.key")
	})
	issue(2 * time.Second)
	d.waitForCode("an expired certificate", testRequest{path: "/readyz"}, http.StatusInternalServerError)
	if code, body := d.send(testRequest{path: "/readyz/serving-certificate"}); code != http.StatusInternalServerError {
		t.Errorf("/readyz/serving-certificate: %d %s, want 500", code, body)
	}
	if code, body := d.send(testRequest{path: "/livez"}); code != http.StatusOK {
		t.Errorf("/livez with an expired certificate: %d %s, want 200", code, body)
	}
	issue(time.Hour)
	d.waitForCode("a renewed certificate", testRequest{path: "/readyz"}, http.StatusOK)
}

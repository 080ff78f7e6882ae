package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// output maps the paths of a rendered configuration and its files to their contents.
type output map[string]string

func (p *pod) output(body string) output {
	return output{api.ConfigPath: p.config(body)}
}

func (o output) with(path, content string) output {
	next := maps.Clone(o)
	next[path] = content
	return next
}

func kindOf(path string) string {
	switch {
	case path == api.ConfigPath:
		return plan.FileConfig
	case strings.HasSuffix(path, ".map"):
		return plan.FileMap
	case strings.HasPrefix(path, "auth/"):
		return plan.FileCA
	case strings.HasSuffix(path, ".crtlist"):
		return plan.FileCRTList
	case strings.HasSuffix(path, ".pem"):
		return plan.FileCert
	}
	return plan.FileGeneral
}

// request returns an apply request for the output. The plan is a placeholder, since the agent does
// not parse plans.
func (o output) request(token api.Token) client.ApplyRequest {
	parts := make(map[string][]byte, len(o))
	var files []api.File
	plan := "plan of"
	for _, path := range slices.Sorted(maps.Keys(o)) {
		parts[path] = []byte(o[path])
		file := api.Declare(api.File{Path: path, Kind: kindOf(path), ReloadOnChange: path == sniList}, parts[path])
		files = append(files, file)
		plan += " " + path + "=" + file.Digest
	}
	return client.ApplyRequest{
		Manifest: api.Manifest{
			IdentityVersion: api.IdentityVersion, PlanID: api.Declare(api.File{}, []byte(plan)).Digest, PlanProof: api.PlanProof([]byte(plan)),
			PlanSchemaVersion: api.PlanSchemaVersion, Token: token, Files: files, Mode: api.ModeAuto,
		},
		Plan: []byte(plan), Parts: parts,
	}
}

// testCA issues certificates for tests.
type testCA struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) *testCA {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return &testCA{certificate: certificate, key: key}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// pair returns a PEM-encoded certificate and key for a DNS name.
func (a *testCA) pair(t *testing.T, name string) (certificate, key []byte) {
	t.Helper()
	private := newKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "test authority"}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, a.certificate, private.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})
}

func (a *testCA) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
}

// issue writes tls.crt, tls.key and ca.crt to dir.
func (a *testCA) issue(t *testing.T, dir, name string) {
	t.Helper()
	certificate, key := a.pair(t, name)
	writeSecret(t, dir, map[string][]byte{"tls.crt": certificate, "tls.key": key, "ca.crt": a.pem()})
}

func writeSecret(t *testing.T, dir string, files map[string][]byte) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func wantConflict(t *testing.T, err error, reason api.Reason) {
	t.Helper()
	var conflict *client.ConflictError
	if !errors.As(err, &conflict) {
		t.Errorf("got %v, want conflict %s", err, reason)
	} else if conflict.Conflict.Reason != reason {
		t.Errorf("got conflict %s (%s), want %s", conflict.Conflict.Reason, conflict.Conflict.Message, reason)
	}
}

func parseCertificate(t *testing.T, raw []byte) *x509.Certificate {
	t.Helper()
	certificate, err := x509.ParseCertificate(raw)
	must(t, err)
	return certificate
}

package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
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

// newTestCA returns a new CA. All have the same name, so that a TLS client offers its certificate to any server.
func newTestCA(t *testing.T) *certificates.Authority {
	return certificates.NewAuthority(t, "test authority")
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	return key
}

// issueSecret writes tls.crt, tls.key and ca.crt to dir.
func issueSecret(t *testing.T, a *certificates.Authority, dir, name string) {
	t.Helper()
	certificate, key := a.Issue(name, nil)
	writeSecret(t, dir, map[string][]byte{"tls.crt": certificate, "tls.key": key, "ca.crt": a.PEM})
}

func writeSecret(t *testing.T, dir string, files map[string][]byte) {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	for name, content := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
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

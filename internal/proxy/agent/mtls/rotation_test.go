package mtls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// mountSecret creates or updates a directory the way the kubelet mounts a Secret: it writes a new
// version next to the old one and renames the ..data symlink.
func mountSecret(t *testing.T, dir string, generation int, certificate, key, ca []byte) {
	t.Helper()
	name := fmt.Sprintf("..generation-%d", generation)
	must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
	writeFiles(t, filepath.Join(dir, name), certificate, key, ca)
	must(t, os.Symlink(name, filepath.Join(dir, "..data_tmp")))
	must(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, dataLink)))
	for _, file := range []string{CertFile, KeyFile, CAFile} {
		if err := os.Symlink(filepath.Join(dataLink, file), filepath.Join(dir, file)); err != nil && !errors.Is(err, os.ErrExist) {
			t.Fatal(err)
		}
	}
}

func longLived(c *x509.Certificate) { c.NotAfter = time.Now().Add(72 * time.Hour) }

// peerConn returns the connection state for a peer with a certificate from this CA.
func peerConn(a *certificates.Authority, change func(*x509.Certificate)) *tls.ConnectionState {
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{a.Pair(role, change).Leaf}}
}

// A replaced CA stays trusted until its deadline, and later rotations do not extend the deadline.
func TestPreviousCA_ExpiresAfterGracePeriod(t *testing.T) {
	for _, gracePeriod := range []time.Duration{0, time.Hour, MaxPreviousTrust} {
		t.Run(gracePeriod.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				first := certificates.NewAuthority(t, "authority")
				second := certificates.NewAuthority(t, "authority")
				third := certificates.NewAuthority(t, "authority")
				certificate, key := first.Issue(role, longLived)
				mountSecret(t, dir, 1, certificate, key, first.PEM)
				files, err := Open(dir, gracePeriod)
				must(t, err)
				trusted := func(a *certificates.Authority) bool {
					return files.Authorize(context.Background(), peerConn(a, longLived), role) == nil
				}

				mountSecret(t, dir, 2, certificate, key, second.PEM)
				time.Sleep(recheckInterval)
				if got := trusted(first); got != (gracePeriod > 0) {
					t.Errorf("previous CA trusted = %t", got)
				}
				if !trusted(second) {
					t.Error("new CA is not trusted")
				}
				if gracePeriod == 0 {
					return
				}
				time.Sleep(gracePeriod - 3*recheckInterval)
				mountSecret(t, dir, 3, certificate, key, third.PEM)
				time.Sleep(recheckInterval)
				for i, a := range []*certificates.Authority{first, second, third} {
					if !trusted(a) {
						t.Errorf("CA %d is not trusted before its deadline", i+1)
					}
				}
				time.Sleep(2 * recheckInterval)
				if trusted(first) || !trusted(second) || !trusted(third) {
					t.Errorf("trusted after the first deadline = %t %t %t, want false true true", trusted(first), trusted(second), trusted(third))
				}
				// An unreadable directory must not extend the trust in a previous CA.
				must(t, os.Remove(filepath.Join(dir, dataLink)))
				time.Sleep(gracePeriod)
				if trusted(second) || !trusted(third) {
					t.Errorf("trusted after the second deadline = %t %t, want false true", trusted(second), trusted(third))
				}
			})
		})
	}
}

// The manifests renew the CA with the same key, so agents and controllers trust each other
// whichever side is renewed first.
func TestAuthorize_AcceptsRenewedCA(t *testing.T) {
	first := certificates.NewAuthority(t, "authority")
	renewed := first.Renew()
	for _, pair := range [][2]*certificates.Authority{{first, renewed}, {renewed, first}, {renewed, renewed}} {
		dir := t.TempDir()
		certificate, key := pair[0].Issue(role, longLived)
		mountSecret(t, dir, 1, certificate, key, pair[0].PEM)
		files, err := Open(dir, 0)
		must(t, err)
		if err := files.Authorize(t.Context(), peerConn(pair[1], longLived), role); err != nil {
			t.Error(err)
		}
	}
}

func TestPreviousCA_Limits(t *testing.T) {
	if _, err := Open(t.TempDir(), MaxPreviousTrust+1); err == nil {
		t.Error("Open() accepted a period above MaxPreviousTrust")
	}
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		a := certificates.NewAuthority(t, "authority")
		certificate, key := a.Issue(role, longLived)
		mountSecret(t, dir, 0, certificate, key, a.PEM)
		files, err := Open(dir, time.Hour)
		must(t, err)
		for i := range 3 * maxPreviousCAs {
			mountSecret(t, dir, i+1, certificate, key, certificates.NewAuthority(t, "authority").PEM)
			time.Sleep(recheckInterval)
			files.get(context.Background())
			if len(files.previous) > maxPreviousCAs {
				t.Fatalf("kept %d previous CAs, more than the limit", len(files.previous))
			}
		}
		// A previous CA that becomes current again leaves the list of previous CAs.
		mountSecret(t, dir, 100, certificate, key, files.previous[0].pem)
		time.Sleep(recheckInterval)
		files.get(context.Background())
		if len(files.previous) != maxPreviousCAs {
			t.Errorf("kept %d previous CAs after one became current again", len(files.previous))
		}
	})
}

// All three files must come from the same version of the Secret.
func TestReload_ReadsOneSecretVersion(t *testing.T) {
	dir := t.TempDir()
	a := certificates.NewAuthority(t, "authority")
	b := certificates.NewAuthority(t, "authority")
	certificate, key := a.Issue(role, nil)
	mountSecret(t, dir, 1, certificate, key, a.PEM)
	files, err := Open(dir, 0)
	must(t, err)
	next, nextKey := b.Issue(role, nil)
	// Leave the old key in place, so that reading the files individually would mix two versions.
	must(t, os.Remove(filepath.Join(dir, KeyFile)))
	must(t, os.WriteFile(filepath.Join(dir, KeyFile), key, 0o600))
	mountSecret(t, dir, 2, next, nextKey, b.PEM)
	must(t, files.reload())
	if _, err := files.current.certificate.Leaf.Verify(x509.VerifyOptions{Roots: b.Pool()}); err != nil {
		t.Error("certificate is not from the new version of the Secret")
	}
}

// The metric turns negative at expiry and follows a renewed Secret.
func TestExpiryMetric(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		a := certificates.NewAuthority(t, "authority")
		certificate, key := a.Issue(role, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Hour) })
		mountSecret(t, dir, 1, certificate, key, a.PEM)
		files, err := Open(dir, 0)
		must(t, err)
		registry := prometheus.NewRegistry()
		files.RegisterExpiryMetric(registry, "agent")
		check := func(want time.Duration) {
			t.Helper()
			text := fmt.Sprintf("# HELP %[1]s %[2]s\n# TYPE %[1]s gauge\n%[1]s %[3]v\n", "holdfast_agent_identity_remaining_seconds",
				"Seconds until this process's mutual TLS certificate expires. Negative once it has expired.", want.Seconds())
			if err := testutil.GatherAndCompare(registry, strings.NewReader(text)); err != nil {
				t.Error(err)
			}
		}
		check(time.Hour)
		time.Sleep(2 * time.Hour)
		check(-time.Hour)
		certificate, key = a.Issue(role, longLived)
		mountSecret(t, dir, 2, certificate, key, a.PEM)
		time.Sleep(2 * recheckInterval)
		check(72*time.Hour - 2*recheckInterval)
	})
}

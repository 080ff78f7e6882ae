package inventory

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

func certificateIn(family checkpoint.Family, content []byte) *views.Certificate {
	stored := &checkpoint.StoredChild{Family: family, Text: string(content)}
	found := readCertificates(stored, checkpoint.SummarizeChild(stored))
	if found == nil || len(found.parsed) == 0 {
		return nil
	}
	return &found.parsed[0]
}

func TestReadCertificate_KeepsBoundedPublicFacts(t *testing.T) {
	certificate, key := certificates.NewAuthority(t, "ca").Issue("x", func(c *x509.Certificate) {
		c.DNSNames = []string{"\x1b[2J", strings.Repeat("x", 254), "b", "a", "c", "d", "e", "f"}
		c.NotAfter = created
	})
	block, _ := pem.Decode(certificate)
	want := &views.Certificate{
		Names: []string{"b", "a", "c", "d", "e"}, OmittedNames: 3, NotAfter: metav1.NewTime(created), Fingerprint: fmt.Sprintf("%x", sha256.Sum256(block.Bytes)),
		Checksum: checkpoint.FileChecksum(slices.Concat(key, certificate)),
	}
	if diff := cmp.Diff(want, certificateIn(checkpoint.Certificate, slices.Concat(key, certificate))); diff != "" {
		t.Errorf("certificate (-want +got):\n%s", diff)
	}
	for name, got := range map[string]*views.Certificate{
		"only a key":  certificateIn(checkpoint.Certificate, key),
		"too large":   certificateIn(checkpoint.Certificate, slices.Concat(certificate, bytes.Repeat([]byte("\n"), maxCertificateFileBytes))),
		"secret file": certificateIn(checkpoint.SecretFile, certificate),
	} {
		if got != nil {
			t.Errorf("%s: got %+v, want nil", name, got)
		}
	}
}

// The zero time would be encoded as null, although the field is required.
func TestReadCertificate_ClampsExpiry(t *testing.T) {
	certificate, _ := certificates.NewAuthority(t, "ca").Issue("x", func(c *x509.Certificate) { c.NotAfter = time.Time{} })
	if got := certificateIn(checkpoint.Certificate, certificate).NotAfter; got.Unix() != 0 {
		t.Errorf("notAfter = %v, want the start of 1970", got)
	}
}

func TestCheckpointCertificates_ListsThoseThatExpireFirst(t *testing.T) {
	n := New("edge", nil)
	verdict := &checkpoint.Verification{PlanID: planID}
	add := func(name string, family checkpoint.Family, state checkpoint.State, c *views.Certificate) {
		found := &fileCertificates{count: 1}
		if c != nil {
			c.Path = name
			found.parsed = []views.Certificate{*c}
		}
		n.ensureFile(File{checkpoint.KindSecret, name}).stored = &storedFile{certificates: found}
		verdict.Artifacts = append(verdict.Artifacts, checkpoint.ArtifactVerdict{
			Descriptor: checkpoint.Descriptor{Family: family, Path: name}, Kind: checkpoint.KindSecret, Object: name, State: state,
		})
	}
	expiry := func(day int) metav1.Time { return metav1.NewTime(created.AddDate(0, 0, day)) }
	for i := range 25 {
		day := i * 7 % 25
		add(fmt.Sprint(day), checkpoint.Certificate, checkpoint.Verified, &views.Certificate{NotAfter: expiry(day)})
	}
	add("modified", checkpoint.Certificate, checkpoint.Damaged, &views.Certificate{NotAfter: expiry(-1)})
	add("malformed", checkpoint.Certificate, checkpoint.Verified, nil)
	add("ca", checkpoint.CA, checkpoint.Verified, nil)

	want := &views.Certificates{Count: 27, Unreadable: 2}
	for day := range 25 {
		want.ExpiringFirst = append(want.ExpiringFirst, views.Certificate{Path: fmt.Sprint(day), NotAfter: expiry(day)})
	}
	if diff := cmp.Diff(want, n.checkpointCertificates(verdict)); diff != "" {
		t.Errorf("certificates (-want +got):\n%s", diff)
	}
	want.ExpiringFirst = want.ExpiringFirst[:10]
	want.OmittedCertificates = 15
	stored := []*views.RetainedCheckpoint{{Status: views.RetainedCheckpointStatus{Certificates: n.checkpointCertificates(verdict)}}}
	if diff := cmp.Diff(want, fleetCertificates(stored, "")); diff != "" {
		t.Errorf("certificates of the fleet (-want +got):\n%s", diff)
	}
}

package inventory

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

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

func TestReadCertificates_FindsExpiryOfCAs(t *testing.T) {
	root := certificates.NewAuthority(t, "root")
	soon := time.Now().Add(time.Hour).Truncate(time.Second)
	later := soon.Add(time.Hour)
	intermediate, _ := root.Issue("intermediate", func(c *x509.Certificate) { c.NotAfter = soon })

	shortLived, _ := root.Issue("root", func(c *x509.Certificate) { c.NotAfter = soon }) // it has the name of its issuer
	longLived, _ := root.Issue("root", func(c *x509.Certificate) { c.NotAfter = later })
	outliving, _ := root.Issue("intermediate", func(c *x509.Certificate) { c.NotAfter = later })

	// Version 1, without a next update. Nothing here checks the signature.
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	endless, err := asn1.Marshal([]any{[]any{algorithm, pkix.RDNSequence{}, soon.UTC()}, algorithm, asn1.BitString{}})
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct {
		path    string
		content []byte
		want    []int64
	}{
		"chain":           {"ca/a.crt", slices.Concat(root.PEM, intermediate, root.PEM), []int64{soon.Unix()}},
		"lists":           {"ca/a.crl", slices.Concat(root.RevokeUntil(later), root.RevokeUntil(soon), root.RevokeUntil(later)), []int64{soon.Unix()}},
		"no next update":  {"ca/a.crl", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: endless}), []int64{maxExpiry}},
		"malformed entry": {"ca/a.crl", slices.Concat(root.RevokeUntil(later), pem.EncodeToMemory(&pem.Block{Type: "X509 CRL"})), nil},
		"backend's roots": {"ca/backend.1.crt", slices.Concat(shortLived, longLived, shortLived), []int64{later.Unix()}},
		"backend's chain": {"ca/backend.1.crt", slices.Concat(outliving, shortLived), []int64{soon.Unix()}},
		"other bundle":    {"ssl/roots.pem", root.PEM, nil},
	} {
		t.Run(name, func(t *testing.T) {
			stored := &checkpoint.StoredChild{Family: checkpoint.CA, Path: tc.path, Text: string(tc.content)}
			var got []int64
			for _, c := range ptr.Deref(readCertificates(stored, checkpoint.SummarizeChild(stored)), fileCertificates{}).parsed {
				got = append(got, c.NotAfter.Unix())
			}

			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("expiry (-want +got):\n%s", diff)
			}
		})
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
	add("ssl/roots.pem", checkpoint.CA, checkpoint.Verified, nil)
	add("ca/unread.crl", checkpoint.CA, checkpoint.Unknown, nil)

	want := &views.Certificates{Count: 28, Unreadable: 3}
	for day := range 25 {
		want.ExpiringFirst = append(want.ExpiringFirst, views.Certificate{Path: fmt.Sprint(day), NotAfter: expiry(day)})
	}
	if diff := cmp.Diff(want, n.checkpointCertificates(verdict)); diff != "" {
		t.Errorf("certificates (-want +got):\n%s", diff)
	}
	want.ExpiringFirst = want.ExpiringFirst[:3]
	want.OmittedCertificates = 22
	stored := []*views.RetainedCheckpoint{{Status: views.RetainedCheckpointStatus{Certificates: n.checkpointCertificates(verdict)}}}
	if diff := cmp.Diff(want, fleetCertificates(stored, "")); diff != "" {
		t.Errorf("certificates of the fleet (-want +got):\n%s", diff)
	}
}

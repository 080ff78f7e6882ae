package inventory

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxCertificateNames bounds the memory that the inventory keeps for each certificate.
	maxCertificateNames = 5
	// maxCertificateFileBytes is the size limit of a Secret. A compressed file can be much larger, and
	// is then not parsed.
	maxCertificateFileBytes = 1 << 20
	// maxExpiry is the Unix time of the last second of the year 9999. With a time zone, a certificate can
	// exceed it, and clients could then not decode any list that contains the view.
	maxExpiry = 253402300799
)

// fileCertificates is what one stored file says about certificates. All checkpoints that reference the file share it.
type fileCertificates struct {
	// count is the number of certificate files that the file holds. For the records file (pack.RecordsPath), which
	// is the index of all packs, it is the number that the file lists.
	count int
	// parsed holds the certificates that could be parsed.
	parsed []views.Certificate
}

// readCertificates returns the public properties of the certificates in a stored file. It returns nil for other files,
// and if the file cannot be decoded. The result does not refer to the file's content.
func readCertificates(stored *checkpoint.StoredChild, summary *checkpoint.ChildSummary) *fileCertificates {
	if summary.Sum == nil {
		return nil
	}

	isRecords := pack.IsRecords(stored.Path)
	isCA := isTrustFile(stored.Family, stored.Path)
	isParsable := (isCA || holdsCertificates(stored.Family, stored.Path)) && summary.Sum.Size <= maxCertificateFileBytes
	if !isRecords && !isParsable {
		return nil
	}

	content, err := checkpoint.DecodeContent(stored.Text, stored.Compressed, nil)
	if err != nil {
		return nil
	}
	if isRecords {
		return &fileCertificates{count: len(pack.CertificatePaths(content))}
	}
	if isCA && strings.Contains(stored.Path, plan.BackendCAPrefix) {
		return &fileCertificates{count: 1, parsed: parseBackendCA(stored.Path, content)}
	}
	if isCA {
		return &fileCertificates{count: 1, parsed: parseClientCA(stored.Path, content)}
	}

	files := []checkpoint.Artifact{{Descriptor: checkpoint.Descriptor{Path: stored.Path}, Content: content}}
	if stored.Family != checkpoint.Certificate {
		files, err = pack.Certificates(content)
		if err != nil {
			return nil
		}
	}

	found := &fileCertificates{count: len(files)}
	for _, file := range files {
		if c := parseCertificate(file.Path, file.Content); c != nil {
			found.parsed = append(found.parsed, *c)
		}
	}
	return found
}

func holdsCertificates(family checkpoint.Family, path string) bool {
	isPack := family == checkpoint.SecretFile && pack.IsPack(path)
	return isPack || family == checkpoint.Certificate
}

// isTrustFile reports whether a file has the CAs that verify backends or clients, or the revocation lists for clients.
// Nothing is known about the purpose of a custom template's other CA files.
func isTrustFile(family checkpoint.Family, path string) bool {
	isInCADirectory := strings.Contains("/"+path, "/"+secrets.CADir) // the added slashes make it match a whole segment
	return family == checkpoint.CA && isInCADirectory
}

// parseBackendCA describes the root that expires last in a file, because an expired one is normal in a bundle of public
// roots. The result has at most one entry.
func parseBackendCA(path string, content []byte) (last []views.Certificate) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil
		}

		notAfter := clampExpiry(certificate.NotAfter)
		if secrets.IsRoot(certificate) && (last == nil || last[0].NotAfter.Before(&notAfter)) {
			last = []views.Certificate{{Path: path, NotAfter: notAfter, Fingerprint: fmt.Sprintf("%x", sha256.Sum256(block.Bytes))}}
		}
	}
	return last
}

// parseClientCA describes the CA or the revocation list that expires first in a file. The result has at most one entry.
func parseClientCA(path string, content []byte) (first []views.Certificate) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		notAfter, err := expiryOf(block)
		if err != nil {
			return nil
		}

		if first == nil || notAfter.Before(&first[0].NotAfter) {
			first = []views.Certificate{{Path: path, NotAfter: notAfter, Fingerprint: fmt.Sprintf("%x", sha256.Sum256(block.Bytes))}}
		}
	}
	return first
}

// expiryOf returns the end of a certificate's validity, or the time of a revocation list's next update.
func expiryOf(block *pem.Block) (metav1.Time, error) {
	if block.Type == "CERTIFICATE" {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return metav1.Time{}, err
		}
		return clampExpiry(certificate.NotAfter), nil
	}

	list, err := x509.ParseDERCRL(block.Bytes) //nolint:staticcheck // its successor rejects version 1, which openssl ca writes
	if err != nil {
		return metav1.Time{}, err
	}
	if list.TBSCertList.NextUpdate.IsZero() {
		return clampExpiry(time.Unix(maxExpiry, 0)), nil // it never expires
	}
	return clampExpiry(list.TBSCertList.NextUpdate), nil
}

func clampExpiry(t time.Time) metav1.Time {
	return metav1.NewTime(time.Unix(min(max(t.Unix(), 0), maxExpiry), 0).UTC())
}

// parseCertificate returns nil if a file has no certificate that can be parsed.
func parseCertificate(path string, content []byte) *views.Certificate {
	leaf, names, ok := contents.ParseCertificate(content)
	if !ok {
		return nil
	}

	c := &views.Certificate{
		Path:        path,
		NotAfter:    clampExpiry(leaf.NotAfter),
		Fingerprint: leaf.Fingerprint,
		Checksum:    checkpoint.FileChecksum(content),
	}
	for _, name := range names {
		if len(c.Names) < maxCertificateNames && isPrintableName(name) {
			c.Names = append(c.Names, name)
		}
	}

	c.OmittedNames = int32(len(names) - len(c.Names))
	return c
}

// isPrintableName reports whether a name is safe to show in a terminal. Tenants choose these names.
func isPrintableName(name string) bool {
	return len(name) <= validation.DNS1123SubdomainMaxLength && !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r > '~' })
}

// checkpointCertificates summarizes the certificate files of a checkpoint. It returns nil if the plan cannot be
// read. It describes only verified files, because no proxy has served the content of a modified one.
func (n *Namespace) checkpointCertificates(verdict *checkpoint.Verification) *views.Certificates {
	if verdict.PlanID == "" {
		return nil
	}

	// A certificate is stored either in its own Secret or in a pack, a Secret that holds several. The records file lists
	// the packed certificates, and is not a Secret.
	var single, packed, recorded int
	var lists [][]views.Certificate
	for i := range verdict.Artifacts {
		a := &verdict.Artifacts[i]
		found := n.verifiedCertificates(a)
		lists = append(lists, found.parsed)
		switch {
		case pack.IsRecords(a.Path):
			recorded += found.count
		case a.Family == checkpoint.Certificate, isTrustFile(a.Family, a.Path):
			single++
		case holdsCertificates(a.Family, a.Path):
			packed += max(found.count, 1) // an unreadable pack has at least one
		}
	}

	parsed := slices.Concat(lists...)
	slices.SortFunc(parsed, compareExpiry)

	// packed and recorded count the same certificates. Either is too low if its files are unreadable, so use the larger.
	count := single + max(packed, recorded)
	return &views.Certificates{Count: int32(count), ExpiringFirst: parsed, Unreadable: int32(count - len(parsed))}
}

// verifiedCertificates returns the zero value unless the file is verified.
func (n *Namespace) verifiedCertificates(a *checkpoint.ArtifactVerdict) fileCertificates {
	key := File{a.Kind, a.Object}
	if a.State != checkpoint.Verified || !n.IsKnown(key) {
		return fileCertificates{}
	}
	return ptr.Deref(n.files[key].stored.certificates, fileCertificates{})
}

// firstCertificates cuts a checkpoint's list after maxListedCertificates entries.
func firstCertificates(all *views.Certificates) *views.Certificates {
	if all == nil || len(all.ExpiringFirst) <= maxListedCertificates {
		return all
	}
	first := *all
	first.ExpiringFirst = slices.Clone(all.ExpiringFirst[:maxListedCertificates])
	first.OmittedCertificates = int32(len(all.ExpiringFirst) - maxListedCertificates)
	return &first
}

func compareExpiry(a, b views.Certificate) int {
	return cmp.Or(a.NotAfter.Compare(b.NotAfter.Time), cmp.Compare(a.Path, b.Path))
}

// fleetCertificates returns the certificates of the checkpoint that intendedName names. Until that checkpoint is
// stored and its files have been read, it returns those of the newest promoted one, so that a deployment does
// not interrupt the metric and reset its alert.
func fleetCertificates(checkpoints []*views.RetainedCheckpoint, intendedName string) *views.Certificates {
	indexOf := func(position views.Position) int {
		return slices.IndexFunc(checkpoints, func(v *views.RetainedCheckpoint) bool { return v.Status.Position == position })
	}
	intended := slices.IndexFunc(checkpoints, func(v *views.RetainedCheckpoint) bool { return v.Name == intendedName })
	var incomplete *views.Certificates
	for _, i := range []int{intended, indexOf(views.PositionNewest), indexOf(views.PositionPredecessor)} {
		if i < 0 || checkpoints[i].Status.Certificates == nil {
			continue
		}

		found := firstCertificates(checkpoints[i].Status.Certificates)
		mayStillBeLoading := found.Unreadable != 0 && StateOf(checkpoints[i]) == checkpoint.Unknown
		if !mayStillBeLoading {
			return found
		}

		incomplete = cmp.Or(incomplete, found)
	}
	return incomplete
}

// Fingerprints maps the TLS names of a checkpoint's certificates to their fingerprints. It covers at most
// maxCertificateNames names per certificate. If certificates share a name, all but the first get the key "NAME (PATH)".
func Fingerprints(v *views.RetainedCheckpoint) map[string]string {
	byName := map[string]string{}
	comparePaths := func(a, b views.Certificate) int { return cmp.Compare(a.Path, b.Path) }
	for _, c := range slices.SortedFunc(slices.Values(CertificatesOf(v)), comparePaths) {
		for _, name := range c.Names {
			if byName[name] != "" {
				name += " (" + c.Path + ")"
			}

			byName[name] = c.Fingerprint
		}
	}
	return byName
}

// CertificatesOf returns the certificates that a view lists. The caller must not modify them.
func CertificatesOf(v *views.RetainedCheckpoint) []views.Certificate {
	return ptr.Deref(v.Status.Certificates, views.Certificates{}).ExpiringFirst
}

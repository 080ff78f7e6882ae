package inventory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxListedCertificates bounds the size of a DeploymentIntent. A checkpoint lists all, as it does its files.
	maxListedCertificates = 10
	// maxCertificateNames bounds the memory that the inventory keeps for each certificate.
	maxCertificateNames = 5
	// maxCertificateFileBytes is the size limit of a Secret. A compressed file can be much larger, and
	// is then not parsed.
	maxCertificateFileBytes = 1 << 20
	// maxExpiry is the Unix time of the last second of the year 9999. With a time zone, a certificate can
	// exceed it, and clients could then not decode any list that contains the view.
	maxExpiry = 253402300799
)

// readCertificate returns the public properties of a certificate file, without its path. It returns nil for
// other files, and if no certificate can be parsed. The result does not refer to the file's content.
func readCertificate(stored *checkpoint.StoredChild, summary *checkpoint.ChildSummary) *views.Certificate {
	if stored.Family != checkpoint.Certificate || summary.Sum == nil || summary.Sum.Size > maxCertificateFileBytes {
		return nil
	}
	content, err := checkpoint.DecodeContent(stored.Text, stored.Compressed, nil)
	if err != nil {
		return nil
	}
	leaf, names, ok := routing.ParseCertificate(content)
	if !ok {
		return nil
	}
	expiry := min(max(leaf.NotAfter.Unix(), 0), maxExpiry)
	c := &views.Certificate{NotAfter: metav1.NewTime(time.Unix(expiry, 0).UTC()), Fingerprint: leaf.Fingerprint}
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
func (n *Namespace) checkpointCertificates(verdict *checkpoint.Verdict) *views.Certificates {
	if verdict.PlanID == "" {
		return nil
	}
	summary := &views.Certificates{}
	for i := range verdict.Artifacts {
		a := &verdict.Artifacts[i]
		if a.Family != checkpoint.Certificate {
			continue
		}
		summary.Count++
		key := File{a.Kind, a.Object}
		if a.State != checkpoint.Verified || !n.IsKnown(key) || n.files[key].child.certificate == nil {
			summary.Unreadable++
			continue
		}
		c := *n.files[key].child.certificate
		c.Path = a.Path
		summary.ExpiringFirst = append(summary.ExpiringFirst, c)
	}
	slices.SortFunc(summary.ExpiringFirst, compareExpiry)
	return summary
}

// firstCertificates limits a checkpoint's list to maxListedCertificates.
func firstCertificates(all *views.Certificates) *views.Certificates {
	if len(all.ExpiringFirst) <= maxListedCertificates {
		return all
	}
	first := *all
	first.ExpiringFirst = slices.Clone(all.ExpiringFirst[:maxListedCertificates])
	first.Omitted = int32(len(all.ExpiringFirst) - maxListedCertificates)
	return &first
}

func compareExpiry(a, b views.Certificate) int {
	return cmp.Or(a.NotAfter.Compare(b.NotAfter.Time), cmp.Compare(a.Path, b.Path))
}

// fleetCertificates returns the certificates of the checkpoint with the name intended. Until that checkpoint is
// stored and its files have been read, it returns those of the newest promoted one, so that a deployment does
// not interrupt the metric and reset its alert.
func fleetCertificates(checkpoints []*views.RetainedCheckpoint, intended string) *views.Certificates {
	at := func(position views.Position) int {
		return slices.IndexFunc(checkpoints, func(v *views.RetainedCheckpoint) bool { return v.Status.Position == position })
	}
	exact := slices.IndexFunc(checkpoints, func(v *views.RetainedCheckpoint) bool { return v.Name == intended })
	var incomplete *views.Certificates
	for _, i := range []int{exact, at(views.PositionNewest), at(views.PositionPredecessor)} {
		if i < 0 || checkpoints[i].Status.Certificates == nil {
			continue
		}
		found := firstCertificates(checkpoints[i].Status.Certificates)
		if found.Unreadable == 0 || StateOf(checkpoints[i]) != checkpoint.Unknown {
			return found
		}
		incomplete = cmp.Or(incomplete, found)
	}
	return incomplete
}

// Fingerprints maps the first names of each certificate of a checkpoint to its fingerprint. If certificates share a
// name, the later ones have their path appended to it.
func (n *Namespace) Fingerprints(v *views.RetainedCheckpoint) map[string]string {
	byName := map[string]string{}
	for i := range v.Status.StoredFiles {
		f := &v.Status.StoredFiles[i]
		if f.Object == nil || !n.IsKnown(File{f.Object.Kind, f.Object.Name}) {
			continue
		}
		child := n.files[File{f.Object.Kind, f.Object.Name}].child
		if child.certificate == nil || child.Sum.FileChecksum() != f.Checksum {
			continue
		}
		for _, name := range child.certificate.Names {
			if byName[name] != "" {
				name += " (" + f.Path + ")"
			}
			byName[name] = child.certificate.Fingerprint
		}
	}
	return byName
}

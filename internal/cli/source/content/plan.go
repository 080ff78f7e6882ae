package content

import (
	"errors"
	"path"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// inexactPrefix marks a placeholder digest for a certificate whose pack could not be read. A pack is a Secret that
// stores several certificates, so the placeholder also changes when one of the others does.
const inexactPrefix = "packs:"

// ProvesChange reports whether two different versions of a file prove that it has changed. A version is one of these:
//   - "sha256:...", the checksum of the content.
//   - "packs:...", which proves nothing (see inexactPrefix).
//   - Any other value that changes with the content, such as the name of the file's Secret.
//
// Versions of different forms differ even for the same content, so they prove nothing either.
func ProvesChange(before, after string) bool {
	const checksumPrefix = "sha256:"
	isInexact := strings.HasPrefix(before, inexactPrefix) || strings.HasPrefix(after, inexactPrefix)
	haveSameForm := strings.HasPrefix(before, checksumPrefix) == strings.HasPrefix(after, checksumPrefix)
	return !isInexact && haveSameForm
}

var (
	errOnlyViews  = errors.New("comparing checkpoints requires permission to read the stored objects")
	errIncomplete = errors.New("the complete list of files could not be read")
)

// Plan returns the plan of a checkpoint with all its backends, map entries and files, without reading Secrets. The digests
// of its certificates are only useful for comparison with another result of Plan.
func Plan(in *source.Input, v *views.RetainedCheckpoint) (*plan.Plan, error) {
	p, _, err := unpackedPlan(in, v)
	return p, err
}

// unpackedPlan is like Plan, and also returns the entries of the packed certificates.
//
// The stored plan lists packs instead of the certificates in them. Each of those is added with a placeholder digest,
// which its checksum replaces if the view has one.
func unpackedPlan(in *source.Input, v *views.RetainedCheckpoint) (p *plan.Plan, packed []plan.File, err error) {
	cfg := in.CheckpointIn(v.Namespace, v.Status.StoredName)
	if cfg == nil {
		return nil, nil, errOnlyViews
	}
	if !inventory.IsComplete(v) {
		return nil, nil, errIncomplete
	}

	budget := checkpoint.NewLargeBudget()
	p, certificates, err := inventory.UnpackedPlan(cfg, func(path string) ([]byte, error) { return in.ReadVerified(v, path, budget) })
	if err != nil {
		return nil, nil, err
	}

	firstPacked := len(p.Files)
	for _, name := range certificates {
		p.Files = append(p.Files, plan.File{Path: name, Kind: plan.FileCert, Digest: inexactVersion(v, name)})
	}

	checksums := certificateChecksums(v)
	for i := range p.Files {
		if checksum := checksums[p.Files[i].Path]; checksum != "" {
			p.Files[i].Digest = checksum
		}
	}
	return p, p.Files[firstPacked:], nil
}

// certificateChecksums returns the checksums of the readable certificates by path.
func certificateChecksums(v *views.RetainedCheckpoint) map[string]string {
	checksums := map[string]string{}
	for _, c := range inventory.CertificatesOf(v) {
		checksums[c.Path] = c.Checksum
	}
	return checksums
}

// inexactVersion returns the placeholder digest of a certificate. It hashes the object names of all packs that may
// hold the certificate, because those names change with the content.
func inexactVersion(v *views.RetainedCheckpoint, certificate string) string {
	bucket := pack.BucketPrefix(certificate)
	var objects []string
	for i := range v.Status.StoredFiles {
		if f := &v.Status.StoredFiles[i]; f.Object != nil && strings.HasPrefix(f.Path, bucket) {
			objects = append(objects, f.Object.Name)
		}
	}
	return inexactPrefix + plan.LinesDigest(objects)
}

// placeholderFor returns a packed certificate that has its digest in place of its content.
func placeholderFor(f plan.File) checkpoint.Artifact {
	d := checkpoint.Descriptor{Family: checkpoint.Certificate, Name: path.Base(f.Path), Path: f.Path, RuntimePath: f.Path}
	return checkpoint.Artifact{Descriptor: d, Content: []byte(f.Digest)}
}

package inventory

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// IsPacked reports whether the checkpoint of a complete view is packed. See package pack.
func IsPacked(v *views.RetainedCheckpoint) bool { return len(PartsOf(v, pack.RecordsPath)) > 0 }

// PartsOf returns the stored files of a complete view that hold the file at path: that file itself, or its chunks in order.
func PartsOf(v *views.RetainedCheckpoint, path string) (parts []views.ArtifactStatus) {
	for _, f := range v.Status.StoredFiles {
		if f.Path == path || pack.WholePath(f.Path) == path {
			parts = append(parts, f)
		}
	}
	return parts
}

// UnpackedFiles returns the files of a complete view as pods have them, in canonical order. A packed certificate has no
// object or size. If a certificate is unreadable, the packs are listed too, so that a comparison misses no change. The
// chunks of a large file stay separate, because each has its own object. The caller must not modify the result.
func UnpackedFiles(v *views.RetainedCheckpoint) []views.ArtifactStatus {
	if !IsPacked(v) {
		return v.Status.StoredFiles
	}

	allReadable := v.Status.Certificates != nil && v.Status.Certificates.Unreadable == 0
	files := make([]views.ArtifactStatus, 0, len(v.Status.StoredFiles)+len(CertificatesOf(v)))
	stored := sets.New[string]()
	for _, f := range v.Status.StoredFiles {
		stored.Insert(f.Path)
		isUnpacked := allReadable && pack.IsPack(f.Path)
		if !isUnpacked && !pack.IsRecords(f.Path) {
			files = append(files, f)
		}
	}

	for _, c := range CertificatesOf(v) {
		if !stored.Has(c.Path) {
			files = append(files, views.ArtifactStatus{
				Family: views.FamilyCertificate, Name: path.Base(c.Path), Path: c.Path, Checksum: c.Checksum, Verdict: views.FileVerified,
			})
		}
	}

	slices.SortFunc(files, func(a, b views.ArtifactStatus) int {
		byFamily := cmp.Compare(checkpoint.ParseFamily(string(a.Family)), checkpoint.ParseFamily(string(b.Family)))
		return cmp.Or(byFamily, cmp.Compare(a.Name, b.Name), cmp.Compare(a.Path, b.Path))
	})
	return files
}

// VersionOf returns a value that changes with a file's content, and reveals no more than the view.
func VersionOf(f *views.ArtifactStatus) string {
	if f.Checksum == "" && f.Object != nil {
		return f.Object.Name // the Secret cannot be read, but its name depends on its content
	}
	return f.Checksum
}

// UnpackedPlan returns the plan of a checkpoint with its backends and map entries. read returns the verified content of a
// file, and is never called for one in a Secret. The plan lacks the packed certificates, whose paths are returned instead.
func UnpackedPlan(cfg *v1alpha1.HAProxyCfg, read func(path string) ([]byte, error)) (p *plan.Plan, certificates []string, err error) {
	p, files, err := checkpoint.DecodePlan(cfg.Spec.RetainedPlan)
	if err != nil || !pack.IsPacked(p) {
		return p, nil, err
	}

	stored := &checkpoint.Output{Plan: p}
	stored.Configuration, err = checkpoint.DecodeContent(cfg.Spec.Content, cfg.Spec.Compressed, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding the configuration: %w", err)
	}

	for _, file := range files {
		if !pack.IsPartOfPlan(p, file) {
			continue
		}

		content, err := read(file.Path)
		if err != nil {
			return nil, nil, err
		}

		stored.Artifacts = append(stored.Artifacts, checkpoint.Artifact{Descriptor: file, Content: content})
	}

	output, certificates, err := pack.UnpackRecords(stored)
	if err != nil {
		return nil, nil, err
	}
	return output.Plan, certificates, nil
}

package store

import (
	"bytes"
	"encoding/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Revision is a revision of the template as it is stored. It is never modified.
type Revision struct {
	// Spec has the fields of the user's spec that affect the output (see RenderSpec). It does not contain the Ingress library.
	Spec *v1alpha1.HAProxyTemplateConfigSpec
	// Hash identifies Spec together with the digest of its expansion, and the release that renders it.
	Hash string
	// content is the stored JSON. Encoding Spec again could give other bytes, if another release wrote it.
	content []byte
}

// storedRevision is the encoding of a Revision. That of a custom template is just its spec.
type storedRevision struct {
	v1alpha1.HAProxyTemplateConfigSpec
	// LibraryDigest also has the release. A field of its own would fail CheckFields after a downgrade.
	LibraryDigest string `json:"libraryDigest,omitempty"`
}

// NewRevision returns the revision of a result of RenderSpec. libraryDigest is a result of library.Digest, or empty if the spec has no expansion.
// The release is part of an expanded revision, because Go code writes the rows that the library's rules read.
func NewRevision(spec *v1alpha1.HAProxyTemplateConfigSpec, libraryDigest, release string) *Revision {
	if libraryDigest == "" {
		return &Revision{Spec: spec, Hash: SpecHash(spec), content: encode(spec)}
	}

	content := encode(storedRevision{HAProxyTemplateConfigSpec: *spec, LibraryDigest: libraryDigest + " " + release})
	return &Revision{Spec: spec, Hash: digest(content), content: content}
}

// CheckFields returns an error if Spec lacks a stored field, because only another release knows it.
func (r *Revision) CheckFields() error {
	decoder := json.NewDecoder(bytes.NewReader(r.content))
	decoder.DisallowUnknownFields()
	return decoder.Decode(&storedRevision{})
}

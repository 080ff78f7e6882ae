package inputstore

import (
	"bytes"
	"encoding/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Template is one version of the template, in the form in which it is stored. It is never modified.
type Template struct {
	// Spec has the fields of the user's spec that affect the output (see RenderSpec). spec.ingress is not expanded.
	Spec *v1alpha1.HAProxyTemplateConfigSpec
	// Hash identifies the revision. With spec.ingress, it also changes with the built-in template and the release.
	Hash string
	// content is the stored JSON. If another release wrote it, it may have fields that Spec lacks.
	content []byte
}

// templateJSON is the JSON form of a Template.
type templateJSON struct {
	v1alpha1.HAProxyTemplateConfigSpec
	// LibraryAndRelease is "DIGEST RELEASE", and is omitted for a custom template. Do not add a field: the
	// previous release would find it with CheckFields, and refuse the revision after a downgrade.
	LibraryAndRelease string `json:"libraryDigest,omitempty"`
}

// NewTemplate returns the revision of a spec from RenderSpec. libraryDigest is the library.Digest of the expanded
// spec.ingress, or empty if nothing was expanded. The same built-in template can route differently in another release, whose Go
// code writes the map rows, so the release counts too.
func NewTemplate(spec *v1alpha1.HAProxyTemplateConfigSpec, libraryDigest, release string) *Template {
	if libraryDigest == "" {
		return &Template{Spec: spec, Hash: SpecHash(spec), content: encode(spec)}
	}

	content := encode(templateJSON{HAProxyTemplateConfigSpec: *spec, LibraryAndRelease: libraryDigest + " " + release})
	return &Template{Spec: spec, Hash: digest(content), content: content}
}

// CheckFields returns an error if the stored JSON has a field that this release does not know.
func (r *Template) CheckFields() error {
	decoder := json.NewDecoder(bytes.NewReader(r.content))
	decoder.DisallowUnknownFields()
	return decoder.Decode(&templateJSON{})
}

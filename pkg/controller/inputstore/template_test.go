package inputstore

import (
	"bytes"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestRevision_CustomTemplateIsStoredAsItsSpec(t *testing.T) {
	spec := &v1alpha1.HAProxyTemplateConfigSpec{HAProxyConfig: v1alpha1.Template{Template: "global"}}
	if r := NewTemplate(spec, "", "v1"); !bytes.Equal(r.content, encode(spec)) || r.Hash != digest(r.content) {
		t.Errorf("revision %s is stored as %s, want %s", r.Hash, r.content, encode(spec))
	}
}

func TestRevision_CheckFieldsFindsSettingOfAnotherRelease(t *testing.T) {
	r := NewTemplate(&v1alpha1.HAProxyTemplateConfigSpec{Ingress: &v1alpha1.IngressConfig{}}, "digest", "v1")
	if err := r.CheckFields(); err != nil {
		t.Errorf("CheckFields() = %v for a revision of this release", err)
	}
	r.content = bytes.Replace(r.content, []byte(`"ingress":{}`), []byte(`"ingress":{"firewall":true}`), 1)
	if r.CheckFields() == nil {
		t.Errorf("CheckFields() accepts %s", r.content)
	}
}

// The previous release refuses to render a revision with a field that it does not know.
func TestRevision_ReleaseAddsNoField(t *testing.T) {
	spec := &v1alpha1.HAProxyTemplateConfigSpec{Ingress: &v1alpha1.IngressConfig{}}
	content := NewTemplate(spec, "digest", "v1").content
	if rest := bytes.Replace(content, []byte(`,"libraryDigest":"digest v1"`), nil, 1); !bytes.Equal(rest, encode(spec)) {
		t.Errorf("the revision is stored as %s, want only the spec and libraryDigest", content)
	}
}

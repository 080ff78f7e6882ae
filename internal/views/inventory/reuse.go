package inventory

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// reuseUnchanged replaces unchanged parts of v with those of the previous view, so that the watch
// history does not hold duplicate copies. There can be thousands of files and certificates, so it
// compares them without reflection.
func reuseUnchanged(v, before *views.RetainedCheckpoint) {
	if before == nil {
		return
	}
	if ptr.Equal(v.Status.Configuration, before.Status.Configuration) {
		v.Status.Configuration = before.Status.Configuration
	}
	if equalCertificates(v.Status.Certificates, before.Status.Certificates) {
		v.Status.Certificates = before.Status.Certificates
	}
	if equalArtifacts(v.Status.StoredFiles, before.Status.StoredFiles) {
		v.Status.StoredFiles = before.Status.StoredFiles
	}
	if equality.Semantic.DeepEqual(v.Status.Conditions, before.Status.Conditions) {
		v.Status.Conditions = before.Status.Conditions
	}
}

func equalArtifacts(a, b []views.ArtifactStatus) bool {
	isShared := len(a) == len(b) && len(a) > 0 && &a[0] == &b[0]
	return isShared || slices.EqualFunc(a, b, equalArtifact)
}

func equalArtifact(a, b views.ArtifactStatus) bool {
	if !ptr.Equal(a.Size, b.Size) || !ptr.Equal(a.Object, b.Object) {
		return false
	}
	// The pointers have equal targets. Make them identical, so that == compares the other fields.
	a.Size = b.Size
	a.Object = b.Object
	return a == b
}

func equalCertificates(a, b *views.Certificates) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	return a.Count == b.Count && a.OmittedCertificates == b.OmittedCertificates && a.Unreadable == b.Unreadable &&
		slices.EqualFunc(a.ExpiringFirst, b.ExpiringFirst, equalCertificate)
}

func equalCertificate(a, b views.Certificate) bool {
	sameFile := a.Path == b.Path && a.Checksum == b.Checksum
	sameNames := a.OmittedNames == b.OmittedNames && slices.Equal(a.Names, b.Names)
	sameLeaf := a.Fingerprint == b.Fingerprint && a.NotAfter.Equal(&b.NotAfter)
	return sameFile && sameNames && sameLeaf
}

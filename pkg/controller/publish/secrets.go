package publish

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// secretVersions remembers which versions of Secrets were read and found to store their file. An
// output can have thousands of Secrets, and most changes affect none of them.
//
// The name of a Secret contains the digest of its file, so it always stands for the same content.
type secretVersions struct {
	// maxAge is the interval of the periodic verification, which reads all content again.
	maxAge time.Duration
	readAt time.Time
	// verified maps names to versions.
	verified map[string]objectVersion
}

// objectVersion identifies one state of an object. The resourceVersion alone does not, because it
// can repeat after etcd was restored.
type objectVersion struct {
	uid             types.UID
	resourceVersion string
}

func versionOf(object metav1.Object) objectVersion {
	return objectVersion{uid: object.GetUID(), resourceVersion: object.GetResourceVersion()}
}

// list returns the selected Secrets. If all Secrets in needed still have their verified version, it
// reads only metadata, and the other Secrets are returned without content.
func (v *secretVersions) list(ctx context.Context, k *kindClient, selector string, needed map[string]*encodedFile) ([]*storedObject, error) {
	now := time.Now()
	if now.Sub(v.readAt) < v.maxAge && v.knowsAll(needed) {
		items, err := k.listMetadata(ctx, selector)
		if err != nil {
			return nil, err
		}
		if found, unchanged := v.withContent(k, items, needed); unchanged {
			return found, nil
		}
	}
	found, err := k.list(ctx, selector)
	if err != nil {
		return nil, err
	}
	v.readAt = now
	v.verified = make(map[string]objectVersion, len(needed))
	for _, c := range found {
		if f := needed[c.GetName()]; f != nil && storesFile(c.file, f) {
			v.verified[c.GetName()] = versionOf(c)
		}
	}
	return found, nil
}

func (v *secretVersions) knowsAll(needed map[string]*encodedFile) bool {
	for name := range needed {
		if _, ok := v.verified[name]; !ok {
			return false
		}
	}
	return true
}

// withContent turns listed metadata into Secrets, and gives each needed one the content of its
// file. unchanged is false if a needed Secret does not have its verified version.
func (v *secretVersions) withContent(k *kindClient, items []metav1.PartialObjectMetadata, needed map[string]*encodedFile) (found []*storedObject, unchanged bool) {
	found = make([]*storedObject, len(items))
	for i := range items {
		secret := &corev1.Secret{ObjectMeta: items[i].ObjectMeta, Type: corev1.SecretTypeOpaque}
		if f := needed[secret.Name]; f != nil {
			if v.verified[secret.Name] != versionOf(secret) {
				return nil, false
			}
			secret.Data = secretData(f, f.content)
		}
		found[i] = k.wrap(secret)
		found[i].file.Compressed = false // The annotation describes the stored data, not f.content.
	}
	return found, true
}

// secretsByName returns the files that are stored in Secrets, by the name of their object.
func (e *encodedOutput) secretsByName(name func(*encodedFile) string) map[string]*encodedFile {
	secrets := map[string]*encodedFile{}
	for i := range e.files {
		if f := &e.files[i]; f.Family.IsSecret() {
			secrets[name(f)] = f
		}
	}
	return secrets
}

package inputstore

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/klauspost/compress/gzip"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// maxContentBytes bounds the decompressed size of one Secret's content.
const maxContentBytes = 64 << 20

func secretName(template *v1alpha1.HAProxyTemplateConfig, reference string) string {
	return convert.InputSecretName(string(template.UID), reference)
}

// compressors holds gzip writers for reuse, because each allocates almost a megabyte.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func compress(content []byte) []byte {
	var compressed bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&compressed)
	_, _ = w.Write(content) // writing to a buffer cannot fail
	_ = w.Close()
	return bytes.Clone(compressed.Bytes()) // without spare capacity, because parts keep it
}

// newSecret returns the Secret that stores a part. It fails if the content is too large.
func newSecret(template *v1alpha1.HAProxyTemplateConfig, p part) (*corev1.Secret, error) {
	compressed := p.compressed()
	if len(compressed) > corev1.MaxSecretSize || p.size > maxContentBytes {
		return nil, fmt.Errorf("%d bytes (%d compressed) do not fit into a Secret", p.size, len(compressed))
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Name:      secretName(template, p.reference),
			Namespace: template.Namespace,
			Labels:    map[string]string{v1alpha1.LabelInputsFor: string(template.UID)},
			OwnerReferences: []metav1.OwnerReference{
				*metav1.NewControllerRef(template, v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig)),
			},
		},
		Type:      corev1.SecretTypeOpaque,
		Immutable: new(true),
		Data:      map[string][]byte{convert.InputSecretKey: compressed},
	}, nil
}

// ifUnchanged returns the options for deleting exactly this revision of a Secret.
func ifUnchanged(secret *corev1.Secret) metav1.DeleteOptions {
	return metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &secret.UID, ResourceVersion: &secret.ResourceVersion}}
}

func isIntact(secret *corev1.Secret, reference string) bool {
	_, err := convert.InputContent(secret, reference, maxContentBytes)
	return err == nil && secret.DeletionTimestamp == nil
}

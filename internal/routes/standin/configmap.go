package standin

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// ConfigMap returns a ConfigMap for the first of its uses. It has either a CA or a header. The header depends on the
// name, so that a preview shows a switch to another ConfigMap.
func ConfigMap(uses []routes.Dependency, now time.Time) (*corev1.ConfigMap, error) {
	meta := metav1.ObjectMeta{Namespace: uses[0].Namespace, Name: uses[0].Name}
	if uses[0].HasHeaders {
		return &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"Stand-In": model.Digest(meta.Name)}}, nil
	}

	secret, err := Secret(uses, now)
	if err != nil {
		return nil, err
	}
	return &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{secrets.CAKey: string(secret.Data[secrets.CAKey])}}, nil
}

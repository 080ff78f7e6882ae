package parse

import (
	"encoding/json"
	"maps"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Digest identifies a revision of an Ingress. It omits labels and unrelated annotations, so editing them changes no output.
func Digest(i *networkingv1.Ingress) string { return digestOf(&i.Spec, i.Annotations) }

func digestOf(spec any, annotations map[string]string) string {
	parts := []any{spec}
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		isKnown := key == ClassAnnotation || key == AnnotationWaiver || annotationsByKey[key] != nil
		if isKnown || hasVendorPrefix(key) {
			parts = append(parts, key, annotations[key])
		}
	}
	text, _ := json.Marshal(parts) // these types always encode
	return model.Digest(string(text))
}

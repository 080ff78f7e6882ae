package preview

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// builtInTypes has the API versions of Kubernetes that a preview reads.
var builtInTypes = sync.OnceValue(func() *runtime.Scheme {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(appsv1.AddToScheme, corev1.AddToScheme, networkingv1.AddToScheme)
	utilruntime.Must(builder.AddToScheme(scheme))
	return scheme
})

// describeUnknownKind returns "" unless an object has a name and one of the versions in builtInTypes, but no kind of that
// version. For example, INGRESS or Ingres must not be mistaken for an unrelated kind.
func describeUnknownKind(o metav1.TypeMeta, document []byte) string {
	isBuiltIn := func(apiVersion string) bool {
		version, err := schema.ParseGroupVersion(strings.ToLower(apiVersion))
		return err == nil && builtInTypes().IsVersionRegistered(version)
	}
	if o.Kind != "" && (!isBuiltIn(o.APIVersion) || builtInTypes().Recognizes(o.GroupVersionKind())) {
		return ""
	}

	var fields struct {
		APIVersion string
		Metadata   struct{ Name string }
	}
	_ = json.Unmarshal(document, &fields) // a field of another type counts as absent
	switch {
	case fields.Metadata.Name == "": // for example, a kubeconfig
		return ""
	case o.Kind != "":
		return fmt.Sprintf("whose kind %.63q is unknown in apiVersion %s", o.Kind, o.APIVersion)
	case isBuiltIn(fields.APIVersion):
		return "which has no kind"
	}
	return ""
}

package parse

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// References are the objects that one revision names, such as Services and Secrets. The scope and the watches decide from
// them which objects to read, so they must include every object that a decision looks up. The names are valid, and may be repeated.
type References struct {
	// InAnnotations omits the Secrets of other namespaces, which only Options.NamedObjects can make available.
	InAnnotations []model.Object
	// InSpec also has the objects of other namespaces for which no ReferenceGrant exists.
	InSpec []model.Object
}

// NewReferences returns the references of an object of any front end, given those in its spec. It modifies inSpec.
func NewReferences(meta *metav1.ObjectMeta, inSpec []model.Object, options *Options) References {
	annotation := func(name string) string { return strings.TrimSpace(meta.Annotations[ingressNginx+name]) }
	annotated := append(annotatedSecrets(meta), model.Object{Kind: "Service", Namespace: meta.Namespace, Name: annotation("default-backend")})
	annotated = append(annotated, annotatedConfigMaps(meta)...)
	if u, _ := parseAuthURL(annotation("auth-url")); u != nil { // an invalid URL names nothing
		if service, ok := u.Service(meta.Namespace, options); ok {
			annotated = append(annotated, service)
		}
	}

	isInvalid := func(o model.Object) bool { return o.Name == "" || !IsValidName(o) }
	return References{InAnnotations: slices.DeleteFunc(annotated, isInvalid), InSpec: slices.DeleteFunc(inSpec, isInvalid)}
}

// ReferencesOf returns the references of an Ingress.
func ReferencesOf(i *networkingv1.Ingress, options *Options) References {
	inSpec := tlsSecrets(i.Namespace, i.Spec.TLS)
	for _, port := range servicePortsOf(i) {
		inSpec = append(inSpec, model.Object{Kind: "Service", Namespace: i.Namespace, Name: port.Name})
	}
	return NewReferences(&i.ObjectMeta, inSpec, options)
}

// All returns both lists.
func (r References) All() []model.Object { return slices.Concat(r.InAnnotations, r.InSpec) }

// OfKind returns the references to objects of one kind.
func (r References) OfKind(kind string) References {
	isOther := func(o model.Object) bool { return o.Kind != kind }
	return References{
		InAnnotations: slices.DeleteFunc(slices.Clone(r.InAnnotations), isOther),
		InSpec:        slices.DeleteFunc(slices.Clone(r.InSpec), isOther),
	}
}

// annotatedSecrets returns the Secrets of its own namespace that an object names in annotations.
func annotatedSecrets(meta *metav1.ObjectMeta) (secrets []model.Object) {
	for _, key := range []string{ingressNginx + "auth-secret", ingressNginx + "auth-tls-secret", backendSecretKey} {
		if secret := secretName(meta.Namespace, meta.Annotations[key]); secret.Name != "" && secret.Namespace == meta.Namespace {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// tlsSecrets returns the Secrets in spec.tls that have a valid name.
func tlsSecrets(namespace string, entries []networkingv1.IngressTLS) (secrets []model.Object) {
	for _, entry := range entries {
		if len(validation.IsDNS1123Subdomain(entry.SecretName)) == 0 {
			secrets = append(secrets, model.Object{Kind: "Secret", Namespace: namespace, Name: entry.SecretName})
		}
	}
	return secrets
}

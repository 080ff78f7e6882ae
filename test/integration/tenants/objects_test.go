package tenants

import (
	"encoding/base64"
	"encoding/pem"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/render"
)

// class is the IngressClass that the built-in template serves.
var class = "holdfast"

func rule(host string, paths ...networkingv1.HTTPIngressPath) networkingv1.IngressRule {
	return networkingv1.IngressRule{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{HTTP: &networkingv1.HTTPIngressRuleValue{Paths: paths}}}
}

func path(path string, kind networkingv1.PathType, to string) networkingv1.HTTPIngressPath {
	return networkingv1.HTTPIngressPath{Path: path, PathType: &kind, Backend: service(to)}
}

func service(name string) networkingv1.IngressBackend {
	return networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: name, Port: networkingv1.ServiceBackendPort{Number: 80}}}
}

func serviceObject(namespace, name string) *corev1.Service {
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
	}
}

func slice(namespace, name string, addresses ...string) *discoveryv1.EndpointSlice {
	s := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}},
		Ports:      []discoveryv1.EndpointPort{{Port: ptr.To[int32](8080)}},
	}
	for _, address := range addresses {
		s.Endpoints = append(s.Endpoints, discoveryv1.Endpoint{Addresses: []string{address}})
	}
	return s
}

// secret returns a TLS Secret. An annotation describes the certificate for failure messages.
func secret(namespace, name string, pair keyPair) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Annotations: map[string]string{"certificate": pair.description}},
		Type:       corev1.SecretTypeTLS,
		Data:       map[string][]byte{corev1.TLSCertKey: pair.certificate, corev1.TLSPrivateKeyKey: pair.key},
	}
}

const passwordHash = "$apr1$abcdefgh$0123456789abcdefghijk."

// credentials returns a Secret for basic authentication and client certificates.
func credentials(namespace string, ca []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "credentials"},
		Data:       map[string][]byte{"auth": []byte("user:" + passwordHash), "ca.crt": ca},
	}
}

// toUnstructured converts an object to the form in which the controller's informers deliver it.
func toUnstructured(o runtime.Object) *unstructured.Unstructured {
	kinds, _, err := scheme.Scheme.ObjectKinds(o)
	if err != nil {
		panic(err)
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		panic(err)
	}
	out := &unstructured.Unstructured{Object: content}
	out.SetGroupVersionKind(kinds[0])
	return out
}

// resources maps kinds to their names in the built-in template's watchedResources.
var resources = map[string]string{
	"IngressClass": "classes", "Ingress": "ingresses", "Service": "services", "EndpointSlice": "endpoints", "Secret": "certificates", "Namespace": "terminating",
	"Gateway": "holdfast.gateways", "ListenerSet": "holdfast.listenersets",
	"HTTPRoute": "holdfast.httproutes", "GRPCRoute": "holdfast.grpcroutes", "TLSRoute": "holdfast.tlsroutes",
	"ReferenceGrant": "holdfast.referencegrants", "ConfigMap": "holdfast.ca-configmaps",
}

// stateLabel is "waiting" or "held" on the revisions that belong in those fields of render.Kind.
const stateLabel = "state"

func snapshotOf(objects []*unstructured.Unstructured) render.Snapshot {
	out := render.Snapshot{}
	for _, resource := range resources {
		out[resource] = render.Kind{}
	}
	for _, o := range objects {
		kind := out[resources[o.GetKind()]]
		switch o.GetLabels()[stateLabel] {
		case "waiting":
			kind.Waiting = append(kind.Waiting, o)
		case "held":
			kind.Held = append(kind.Held, o)
		default:
			kind.Objects = append(kind.Objects, o)
		}
		out[resources[o.GetKind()]] = kind
	}
	return out
}

// leakBytes is the number of consecutive base64 characters of a key that count as a leak.
const leakBytes = 12

// keyOf returns a Secret's private key as base64 without line breaks, or "" if it has none.
func keyOf(o *unstructured.Unstructured) string {
	data, _, err := unstructured.NestedString(o.Object, "data", corev1.TLSPrivateKeyKey)
	if err != nil {
		panic(err)
	}
	block, _ := pem.Decode(must(base64.StdEncoding.DecodeString(data)))
	if block == nil {
		return ""
	}
	return base64.StdEncoding.EncodeToString(block.Bytes)
}

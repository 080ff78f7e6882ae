package render

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// A Snapshot holds unstructured objects, but package routes and strict mode need typed ones. This file converts them,
// and caches the results from one render to the next.

// convert returns the typed objects of each watched resource, in the order of their names.
func (r *Renderer) convert(s Snapshot) (kinds []*typedKind, err error) {
	converted := make(map[string]*typedKind, len(s))
	for _, name := range slices.Sorted(maps.Keys(s)) {
		kind, err := convertKind(s[name], r.typedObjects[name], r.converted)
		if err != nil {
			return nil, err
		}

		converted[name] = kind
		kinds = append(kinds, kind)
	}

	r.typedObjects = converted
	return kinds, nil
}

// typedKind holds the results of ToTyped for the objects of one watched resource.
// An element of waiting or held is nil if that object is malformed.
type typedKind struct {
	source                 Kind
	objects, waiting, held []any
	// byObject is keyed by pointer, because an informer replaces an object when it changes.
	byObject map[*unstructured.Unstructured]any
}

// conversions holds the results of ToTyped that a ChangeFilter has needed, so that the render does not repeat them.
type conversions map[*unstructured.Unstructured]any

func (c conversions) toTyped(o *unstructured.Unstructured) (any, error) {
	if typed, known := c[o]; known {
		return typed, nil
	}
	return ToTyped(o)
}

// convertKind converts only the objects that neither previous, which may be nil, nor converted has.
func convertKind(kind Kind, previous *typedKind, converted conversions) (*typedKind, error) {
	if previous == nil {
		previous = &typedKind{}
	}
	if kind.equal(previous.source) {
		return previous, nil
	}

	all := slices.Concat(kind.Objects, kind.Waiting, kind.Held)
	values := make([]any, len(all))
	byObject := make(map[*unstructured.Unstructured]any, len(all))
	for i, o := range all {
		value, known := previous.byObject[o]
		if !known {
			var err error
			value, err = converted.toTyped(o)
			isRendered := i < len(kind.Objects)
			if err != nil && isRendered {
				return nil, fmt.Errorf("%s %s/%s: %w", o.GetKind(), o.GetNamespace(), o.GetName(), err)
			}
			if err != nil {
				continue // a malformed object that is waiting or held must not fail the render
			}
		}

		values[i] = value
		byObject[o] = value
	}

	// values has the same order as all: rendered, waiting, held.
	pending := values[len(kind.Objects):]
	return &typedKind{
		source: kind, byObject: byObject,
		objects: values[:len(kind.Objects)], waiting: pending[:len(kind.Waiting)], held: pending[len(kind.Waiting):],
	}, nil
}

// AddObjects adds results of ToTyped to a group.
func AddObjects(in *routes.Objects, values ...any) {
	for _, value := range values {
		switch o := value.(type) {
		case *networkingv1.Ingress:
			in.Ingresses = append(in.Ingresses, o)
		case *networkingv1.IngressClass:
			in.Classes = append(in.Classes, o)
		case *corev1.Namespace:
			in.Namespaces = append(in.Namespaces, o)
		case *corev1.Service:
			in.Services = append(in.Services, o)
		case *gateway.Gateway:
			in.GatewayAPI.Gateways = append(in.GatewayAPI.Gateways, o)
		case *gateway.Route:
			in.GatewayAPI.Routes = append(in.GatewayAPI.Routes, o)
		case *gateway.Policy:
			in.GatewayAPI.Policies = append(in.GatewayAPI.Policies, o)
		case *gateway.BackendTLSPolicy:
			in.GatewayAPI.BackendTLS = append(in.GatewayAPI.BackendTLS, o)
		case *gateway.Grant:
			in.GatewayAPI.Grants = append(in.GatewayAPI.Grants, o)
		case *secrets.Secret:
			in.Secrets = append(in.Secrets, o)
		}
	}
}

// ToTyped converts an object to the type that package routes expects. It returns nil for kinds
// that affect neither routes nor servers.
func ToTyped(o *unstructured.Unstructured) (any, error) {
	if IsGatewayAPI(o.GetAPIVersion()) {
		return gateway.Decode(o.Object)
	}
	if gateway.IsPolicy(o.GroupVersionKind()) {
		return gateway.DecodePolicy(o.Object), nil
	}

	var out any
	switch o.GroupVersionKind() {
	case networkingv1.SchemeGroupVersion.WithKind("Ingress"):
		out = &networkingv1.Ingress{}
	case networkingv1.SchemeGroupVersion.WithKind("IngressClass"):
		out = &networkingv1.IngressClass{}
	case corev1.SchemeGroupVersion.WithKind("Namespace"):
		out = &corev1.Namespace{}
	case corev1.SchemeGroupVersion.WithKind("Service"):
		out = &corev1.Service{}
	case discoveryv1.SchemeGroupVersion.WithKind("EndpointSlice"):
		out = &discoveryv1.EndpointSlice{}
	case corev1.SchemeGroupVersion.WithKind("Secret"):
		out = &corev1.Secret{}
	case corev1.SchemeGroupVersion.WithKind("ConfigMap"):
		data, _, _ := unstructured.NestedStringMap(o.Object, "data")
		return secrets.FromConfigMap(o.GetNamespace(), o.GetName(), string(o.GetUID()), data), nil
	default:
		return nil, nil
	}

	err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, out)
	if secret, ok := out.(*corev1.Secret); ok && err == nil {
		return secrets.Parse(secret), nil
	}
	return out, err
}

package model

import (
	"cmp"
	"strings"
)

// The kinds of the objects that declare routes or TLS names.
const (
	KindIngress   = "Ingress"
	KindGateway   = "Gateway"
	KindHTTPRoute = "HTTPRoute"
	KindGRPCRoute = "GRPCRoute"
)

// Object identifies a Kubernetes object.
type Object struct{ Kind, Namespace, Name string }

func (o Object) String() string {
	if o.Namespace == "" {
		return o.Kind + " " + o.Name
	}
	return o.Kind + " " + o.Namespace + "/" + o.Name
}

// Compare orders objects by kind, namespace and name.
func (o Object) Compare(other Object) int {
	return cmp.Or(cmp.Compare(o.Kind, other.Kind), cmp.Compare(o.Namespace, other.Namespace), cmp.Compare(o.Name, other.Name))
}

// Sibling returns another object in the same namespace.
func (o Object) Sibling(kind, name string) Object { return Object{kind, o.Namespace, name} }

// Clone copies the names. If they are substrings of a large file, the garbage collector can then free that file.
func (o Object) Clone() Object {
	return Object{o.Kind, strings.Clone(o.Namespace), strings.Clone(o.Name)}
}

const httpRoutePrefix, grpcRoutePrefix = "httproute:", "grpcroute:"

// RowName encodes the kind and the name for map rows, other stored data, metrics and the plugin's tables. It returns
// "httproute:shop" for the HTTPRoute shop, and "shop" for the Ingress.
func (o Object) RowName() string {
	switch o.Kind {
	case KindHTTPRoute:
		return httpRoutePrefix + o.Name
	case KindGRPCRoute:
		return grpcRoutePrefix + o.Name
	}
	return o.Name
}

// ParseRowName is the inverse of RowName.
func ParseRowName(namespace, rowName string) Object {
	if name, found := strings.CutPrefix(rowName, httpRoutePrefix); found {
		return Object{Kind: KindHTTPRoute, Namespace: namespace, Name: name}
	}
	if name, found := strings.CutPrefix(rowName, grpcRoutePrefix); found {
		return Object{Kind: KindGRPCRoute, Namespace: namespace, Name: name}
	}
	return Object{Kind: KindIngress, Namespace: namespace, Name: rowName}
}

// QualifiedName returns the namespace and the RowName, such as "web/httproute:shop".
func (o Object) QualifiedName() string { return o.Namespace + "/" + o.RowName() }

// ParseQualifiedName is the inverse of QualifiedName.
func ParseQualifiedName(text string) Object {
	namespace, rowName, _ := strings.Cut(text, "/")
	return ParseRowName(namespace, rowName)
}

// HasName reports whether a name that a user has typed selects the object. A name without a kind selects all kinds.
func (o Object) HasName(name string) bool { return name == o.Name || name == o.RowName() }

// ByRowName orders objects as the plugin's tables do: by namespace, and then by RowName.
func ByRowName(a, b Object) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.RowName(), b.RowName()))
}

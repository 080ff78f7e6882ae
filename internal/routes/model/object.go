package model

import (
	"cmp"
	"strings"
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

// RowName encodes the kind and the name for map rows, other stored data, metrics and the plugin's tables. It returns
// "httproute:shop" for the HTTPRoute shop, and "shop" for the Ingress.
func (o Object) RowName() string {
	if _, found := GatewayKind(o.Kind); found {
		return strings.ToLower(o.Kind) + ":" + o.Name
	}
	return o.Name
}

// ParseRowName is the inverse of RowName. If the prefix is not that of one of GatewayKinds, the result has KindUnknown, and
// keeps the prefix in its name. Such a name is invalid, so it cannot be mistaken for that of another object.
func ParseRowName(namespace, rowName string) Object {
	prefix, name, hasPrefix := strings.Cut(rowName, ":")
	if !hasPrefix {
		return Object{Kind: KindIngress, Namespace: namespace, Name: rowName}
	}

	for _, k := range GatewayKinds {
		if prefix == strings.ToLower(k.Name) {
			return Object{Kind: k.Name, Namespace: namespace, Name: name}
		}
	}
	return Object{Kind: KindUnknown, Namespace: namespace, Name: rowName}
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

package parse

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
)

// ClassAnnotation is the deprecated way to set the class of an Ingress.
const ClassAnnotation = "kubernetes.io/ingress.class"

// Class is the class that an Ingress requests. The zero value requests the cluster's default class.
type Class struct {
	Name string
	// IsSet is also true for an empty annotation, which matches no class.
	IsSet bool
}

// NewClass returns the class for an Ingress's annotations and its spec.ingressClassName. The annotation takes
// precedence, as the Ingress API recommends.
func NewClass(annotations map[string]string, ingressClassName string) Class {
	if name, found := annotations[ClassAnnotation]; found {
		return Class{Name: name, IsSet: true}
	}
	return Class{Name: ingressClassName, IsSet: ingressClassName != ""}
}

// ClassOf returns the class that an Ingress requests.
func ClassOf(i *networkingv1.Ingress) Class {
	return NewClass(i.Annotations, ptr.Deref(i.Spec.IngressClassName, ""))
}

// IsAmong reports whether one of the named classes gets the Ingress. isDefault reports whether a class is a default of the cluster.
func (c Class) IsAmong(names []string, isDefault func(name string) bool) bool {
	if c.IsSet {
		return slices.Contains(names, c.Name)
	}
	return slices.ContainsFunc(names, isDefault)
}

// IsDefaultClass reports whether a class gets the Ingresses that request none.
func IsDefaultClass(c *networkingv1.IngressClass) bool {
	return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
}

// HasClass reports whether an Ingress has a served class. classes are those of the cluster.
func HasClass(i *networkingv1.Ingress, served []string, classes []*networkingv1.IngressClass) bool {
	return ClassOf(i).IsServed(served, classes)
}

// IsServed is HasClass for an Ingress with this class.
func (c Class) IsServed(served []string, classes []*networkingv1.IngressClass) bool {
	return c.IsAmong(served, func(name string) bool {
		return slices.ContainsFunc(classes, func(other *networkingv1.IngressClass) bool { return other.Name == name && IsDefaultClass(other) })
	})
}

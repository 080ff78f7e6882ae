package gateway

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// namespaceFilter is the field namespaces of allowedRoutes or allowedListeners. The zero value admits nothing.
type namespaceFilter struct {
	// own is the namespace of the object that has the field.
	own      string
	from     v1.FromNamespaces
	selector labels.Selector
}

// newNamespaceFilter returns the zero value and an error if the selector is in use and invalid.
func newNamespaceFilter(own string, from v1.FromNamespaces, selector *metav1.LabelSelector) (namespaceFilter, error) {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil && from == v1.NamespacesFromSelector {
		return namespaceFilter{}, err
	}
	return namespaceFilter{own: own, from: from, selector: parsed}, nil
}

func (f namespaceFilter) admitsAll() bool { return f.from == v1.NamespacesFromAll }

// admits takes the name of a Namespace and its revisions.
func (f namespaceFilter) admits(name string, revisions []*corev1.Namespace) bool {
	return f.admitsAll() || f.from == v1.NamespacesFromSame && name == f.own || f.selects(revisions)
}

// selects reports whether the filter has a selector that matches all revisions of a Namespace.
func (f namespaceFilter) selects(revisions []*corev1.Namespace) bool {
	isExcluded := func(n *corev1.Namespace) bool { return !f.selector.Matches(labels.Set(n.Labels)) }
	return f.from == v1.NamespacesFromSelector && len(revisions) > 0 && !slices.ContainsFunc(revisions, isExcluded)
}

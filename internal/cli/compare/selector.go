package compare

import (
	"errors"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// Selector is the value of the flag --route. See model.Object.HasName for Name. The zero value matches every object.
type Selector struct{ Namespace, Name string }

// ParseSelector parses NAMESPACE/NAME. It returns the zero value for "".
func ParseSelector(text string) (Selector, error) {
	namespace, name, _ := strings.Cut(text, "/")
	if text != "" && (namespace == "" || name == "") {
		return Selector{}, errors.New("--route must have the form NAMESPACE/NAME")
	}
	return Selector{Namespace: namespace, Name: name}, nil
}

// Matches reports whether an Ingress or a route is selected.
func (s Selector) Matches(o model.Object) bool {
	return s == Selector{} || o.Namespace == s.Namespace && o.HasName(s.Name)
}

func (s Selector) matchesAny(routes []*rows.DescribedRoute) bool {
	return slices.ContainsFunc(routes, func(r *rows.DescribedRoute) bool { return s.Matches(r.Object) })
}

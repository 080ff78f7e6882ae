package compare

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// selection has the objects and hosts of one site in both outputs. A nil *selection has all.
type selection struct {
	objects sets.Set[model.Object]
	hosts   sets.Set[string]
}

func newSelection(selector site.Selector, outputs ...*index) *selection {
	if selector.IsZero() {
		return nil
	}

	s := &selection{objects: sets.New[model.Object](), hosts: sets.New[string]()}
	if selector.Host != "" {
		s.hosts.Insert(selector.Host)
	}

	for _, x := range outputs {
		for _, r := range x.routesOf(selector) {
			s.objects.Insert(r.Object)
			if selector.Host == "" {
				s.hosts.Insert(r.Host)
			}
		}
	}
	return s
}

// routesOf returns the routes of a site. A host that no route names has the routes for all hosts.
func (x *index) routesOf(selector site.Selector) (found []*rows.DescribedRoute) {
	for _, r := range x.Routes {
		if selector.Names(r.Object) || selector.IsCoveredBy(r.Object.Kind, r.Host) {
			found = append(found, r)
		}
	}

	if len(found) == 0 && selector.Host != "" {
		return x.byHost[model.AnyHost]
	}
	return found
}

func (s *selection) hasObject(o model.Object) bool { return s == nil || s.objects.Has(o) }

// hasHostOf reports whether a hostname, which may be a wildcard, covers a selected host.
func (s *selection) hasHostOf(hostname string) bool {
	return s == nil || slices.ContainsFunc(s.hosts.UnsortedList(), func(host string) bool { return model.Covers(hostname, host) })
}

// ServicesOf returns the Services that the selected sites use in an output.
func ServicesOf(output *Side, selector site.Selector) sets.Set[model.Object] {
	x := newIndex(output, false)
	s := newSelection(selector, x)

	services := sets.New[model.Object]()
	for _, r := range x.Routes {
		if s.hasObject(r.Object) {
			services.Insert(r.Row.ServiceObject())
		}
	}

	// The rows lack the Services of custom templates and of auth-url.
	references, _ := endpoints.References(x.Files[plan.ConfigPath]) // a malformed comment names no Service
	for backend, r := range references {
		if s == nil || s.objects.HasAny(x.users[backend].UnsortedList()...) {
			services.Insert(model.Object{Kind: "Service", Namespace: r.Namespace, Name: r.Service})
		}
	}
	return services
}

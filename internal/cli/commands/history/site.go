package history

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Site has the names by which a record can refer to one site.
type Site struct {
	site.Selector
	// hosts has model.AnyHost only if the site gets its requests through that.
	hosts []string
	// objects are its Ingresses, routes and Services, and namespaces those of the first two.
	objects    sets.Set[model.Object]
	namespaces sets.Set[string]
	// isMissing means that the routes were read, and that none has the name or the host.
	isMissing bool
}

// NewSite finds a site among the current views. If it has none, for example after its deletion, it is known only by the selector.
func NewSite(selector site.Selector, all []*views.ServedRoute) *Site {
	s := &Site{Selector: selector, objects: sets.New[model.Object](), namespaces: sets.New(selector.Namespace).Delete("")}
	found, isNamed := site.Select(all, selector)
	s.isMissing = len(all) > 0 && !isNamed
	if selector.Host != "" {
		s.hosts = append(s.hosts, selector.Host)
	}
	if selector.Host != "" && !isNamed {
		s.hosts = append(s.hosts, model.AnyHost)
	}

	for _, v := range found {
		s.objects.Insert(model.ParseRowName(v.Namespace, v.Name))
		s.namespaces.Insert(v.Namespace)
		if selector.Host == "" {
			s.hosts = append(s.hosts, v.Status.Hosts...)
		}

		for _, f := range v.Status.Fleets {
			for _, r := range f.Routes {
				s.objects.Insert(rows.ParseServicePort(v.Namespace, r.Service))
				for _, split := range r.Splits {
					s.objects.Insert(rows.ParseServicePort(v.Namespace, split.Service))
				}
			}
		}
	}
	return s
}

// relevance says whether a record concerns a site.
type relevance int

const (
	unrelated relevance = iota
	undecided
	// fleetWide is an edit of the template or an upgrade. It can affect every site, but is not known to affect this one.
	fleetWide
	related
)

// relevanceOf judges a record by its hosts, and otherwise by the objects that it names.
func (s *Site) relevanceOf(c *views.ChangeRecordStatus) relevance {
	r := c.Reported
	switch {
	case c.Type == views.ChangeUnverified:
		return related
	case c.Type == views.ChangeGap, c.Type == views.ChangeDeployed && r == nil:
		return undecided
	case r == nil:
		return unrelated
	case c.Type == views.ChangeWeakened:
		return s.relevanceOfWeakening(r)
	}

	diff := ptr.Deref(r.Diff, views.RoutingDiff{})
	if slices.ContainsFunc(slices.Concat(diff.Hosts, diff.Certificates), s.isCoveredBy) {
		return related
	}

	omitsCauses := r.OmittedCauses > 0 && len(diff.Hosts) == 0
	result := unrelated
	if omitsHosts(&diff) || omitsCauses || r.Incomplete {
		result = undecided
	}

	for _, cause := range r.Causes {
		result = max(result, s.relevanceOfCause(changes.ObjectOf(cause), &diff))
	}
	return result
}

// omitsHosts reports whether a change had too many hosts, or is from a release or a template that lists none.
func omitsHosts(d *views.RoutingDiff) bool {
	changesRoutes := d.Routes != views.ChangeCounts{}
	listsNoHosts := changesRoutes && len(d.Hosts) == 0
	return d.HasMoreHosts || listsNoHosts
}

// relevanceOfCause judges a cause of a record that does not list the site's host.
func (s *Site) relevanceOfCause(o model.Object, diff *views.RoutingDiff) relevance {
	role := model.RoleOf(o.Kind)
	isShared := role == model.RoleGateways || role == model.RoleGrants
	isOfFleet := o.Kind == v1alpha1.KindTemplateConfig || o.Kind == fencing.KindRelease
	isSitesNamespace := o.Kind == "Namespace" && s.namespaces.Has(o.Name)
	isNeighbor := s.namespaces.Has(o.Namespace) || isSitesNamespace
	switch {
	case s.has(o):
		return related
	case isOfFleet && s.isMissing:
		return undecided
	case isOfFleet:
		return fleetWide
	case role == model.RoleRoutes, o.Kind == "Service":
		return unrelated
	case omitsHosts(diff) && (isNeighbor || isShared): // a Gateway or a Secret can serve more hosts than a record lists
		return related
	case isNeighbor && len(diff.Certificates) == 0: // for example, a new password in a Secret changes no route
		return undecided
	case isShared && len(diff.Hosts) == 0:
		return undecided
	}
	return unrelated
}

// relevanceOfWeakening judges a record that names Ingresses and routes, but no hosts.
func (s *Site) relevanceOfWeakening(r *views.ReportedChange) relevance {
	if slices.ContainsFunc(r.Weakened, func(w views.WeakenedRoute) bool { return s.has(model.ParseRowName(r.Namespace, w.Name)) }) {
		return related
	}
	if r.Incomplete || len(s.namespaces) == 0 {
		return undecided
	}
	return unrelated
}

func (s *Site) has(o model.Object) bool {
	return s.objects.Has(o) || model.RoleOf(o.Kind) != model.RoleOther && s.Names(o)
}

// isCoveredBy reports whether a host or a wildcard in a record stands for a host of the site.
func (s *Site) isCoveredBy(listed string) bool {
	if listed == model.AnyHost {
		return slices.Contains(s.hosts, model.AnyHost)
	}
	return slices.ContainsFunc(s.hosts, func(host string) bool { return model.Covers(listed, host) })
}

// withoutAuditDetails returns a copy of a record without the details that say nothing about a site.
func withoutAuditDetails(s *views.ChangeRecordStatus) *views.ChangeRecordStatus {
	s = s.DeepCopy()
	s.NoContent = ""
	if s.Outcome == views.OutcomeAcknowledged {
		s.Outcome = ""
	}
	if s.Reported != nil && s.Reported.Diff != nil && len(s.Reported.Diff.Hosts) > 0 {
		s.Reported.Diff.Certificates = nil
	}
	return s
}

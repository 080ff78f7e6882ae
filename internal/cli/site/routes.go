package site

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Select returns the views of a site. If none names its host, isNamed is false, and the result has the views without a
// host of their own, because those may get its requests.
func Select(all []*views.ServedRoute, selector Selector) (found []*views.ServedRoute, isNamed bool) {
	if selector.IsZero() {
		return all, true
	}

	var hostless []*views.ServedRoute
	for _, v := range all {
		o := model.ParseRowName(v.Namespace, v.Name)
		covers := func(host string) bool { return selector.IsCoveredBy(o.Kind, host) }
		if selector.Names(o) || slices.ContainsFunc(v.Status.Hosts, covers) {
			found = append(found, v)
		} else if len(v.Status.Hosts) == 0 || slices.Contains(v.Status.Hosts, model.AnyHost) {
			hostless = append(hostless, v)
		}
	}

	if len(found) == 0 && selector.Host != "" {
		return hostless, false
	}
	return found, len(found) > 0
}

package admit

import (
	"cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxScannedRoutes is the size up to which the routes of a site are compared one by one. That is cheaper than hashing their keys.
const maxScannedRoutes = 8

// RouteIndex finds the routes that compete for the same requests. While it is in use, routes may only be appended to sites.
type RouteIndex struct {
	hosts *Hosts
	large map[*model.Site]*siteIndex
}

// siteIndex has the first count routes of a site.
type siteIndex struct {
	count int
	byKey map[model.Key]Competitors
}

// Competitors are the first and the last route of a site with some key. Both are nil if there is none. They differ
// if a match has several backends, for example.
type Competitors struct{ First, Last *model.Route }

func (c Competitors) with(r *model.Route) Competitors {
	return Competitors{First: cmp.Or(c.First, r), Last: r}
}

// NewRouteIndex returns an index of the routes in all sites.
func (h *Hosts) NewRouteIndex() RouteIndex {
	return RouteIndex{hosts: h, large: map[*model.Site]*siteIndex{}}
}

// Find returns the routes that have the same key as a route or a draft. It ignores shadows.
func (x RouteIndex) Find(like *model.Route) Competitors {
	site := x.hosts.siteOrChallengeSite(like.Site)
	if site == nil {
		return Competitors{}
	}
	return x.findIn(site, like)
}

func (x RouteIndex) findIn(site *model.Site, like *model.Route) (found Competitors) {
	if len(site.Routes) > maxScannedRoutes {
		return x.indexOf(site).byKey[like.Key()]
	}

	for _, r := range site.Routes {
		hasOtherPath := r.Path.Kind != model.Expression && r.Path.Value != like.Path.Value
		if !hasOtherPath && !r.Path.Shadow && r.Key() == like.Key() {
			found = found.with(r)
		}
	}
	return found
}

// indexOf returns the index of a site, after adding the routes that it lacks.
func (x RouteIndex) indexOf(site *model.Site) *siteIndex {
	index := x.large[site]
	if index == nil {
		index = &siteIndex{byKey: make(map[model.Key]Competitors, len(site.Routes))}
		x.large[site] = index
	}

	for _, r := range site.Routes[index.count:] {
		if key := r.Key(); !r.Path.Shadow {
			index.byKey[key] = index.byKey[key].with(r)
		}
	}
	index.count = len(site.Routes)
	return index
}

// siteOrChallengeSite is like Site, but also finds a site that has only ACME challenges.
func (h *Hosts) siteOrChallengeSite(name model.SiteName) *model.Site {
	if site := h.Site(name); site != nil {
		return site
	}
	return h.challengeSites[name]
}

package served

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Past collects the most open access that each object had in a series of outputs. The zero value is empty.
//
// It reads only map rows, because the change log lacks the outcomes file. An entry therefore has the state Unknown, no
// certificates, and only the paths that its object served. An object that served none has no entry.
type Past struct {
	entries map[model.Object]*Entry
	// last is the previous output. Consecutive outputs are nearly equal, so only their differences are evaluated.
	last pastOutput
	// placements has an element for each route of the last output.
	placements []placement
}

// pastOutput holds the maps of one output.
type pastOutput struct {
	// files has the text of each map.
	files map[string][]byte
	maps  rows.Maps
	// table may have only some of the sites.
	table    *access.Table
	isCustom bool
}

// placement says that an object has a path in a site, which is a key of rows.Maps.Sites.
type placement struct {
	object model.Object
	site   string
}

// Add evaluates the next output, whose files may be hostile. It keeps no reference to them. The maps of a custom
// template prove no protection, so all its access is Unknown.
//
// isListed is false if the maps do not have the layout of the built-in template, so that routes may be missing.
func (p *Past) Add(files map[string][]byte, isCustom bool) (isListed bool, err error) {
	next, differs, err := p.last.next(files)
	if err != nil {
		return false, err
	}

	isListed = next.maps.AreOfLibrary()
	next.isCustom = isCustom || !isListed
	if !differs && next.isCustom == p.last.isCustom {
		return isListed, nil
	}

	splits := next.maps.Splits()
	objects := p.updatePlacements(&next, splits)
	next.table = p.tableFor(next.maps, objects)
	l := loader{table: next.table, splits: splits, tls: &tlsIndex{}, routesLeft: Large.routes}
	paths := l.pathsByObject()

	// The work and the number of routes are limited, so the order matters.
	for _, o := range slices.SortedFunc(maps.Keys(objects), model.ByRowName) {
		if len(paths[o]) > 0 && mayHaveView(o) {
			p.merge(l.loadPastEntry(o, paths[o], next.isCustom))
		}
	}

	p.last = next
	return isListed, nil
}

// Entries returns the entries, sorted by model.ByRowName.
func (p *Past) Entries() (entries []Entry) {
	for _, o := range slices.SortedFunc(maps.Keys(p.entries), model.ByRowName) {
		entries = append(entries, *p.entries[o])
	}
	return entries
}

// next returns the maps in the files of the next output, and whether they differ. It parses only those that do.
func (o *pastOutput) next(files map[string][]byte) (next pastOutput, differs bool, err error) {
	next = pastOutput{files: map[string][]byte{}, maps: rows.Maps{}}
	changed := map[string][]byte{}
	for path, text := range files {
		if earlier, exists := o.files[path]; exists && bytes.Equal(earlier, text) {
			next.files[path] = earlier
			next.maps[path] = o.maps[path]
		} else if rows.IsLibraryMap(path) {
			changed[path] = bytes.Clone(text)
		}
	}

	parsed, err := parseMaps(changed, Large)
	maps.Copy(next.files, changed)
	maps.Copy(next.maps, parsed)
	return next, len(changed) > 0 || len(next.files) != len(o.files), err
}

// changedSites returns a test for the sites whose routes or settings may differ in the next output.
func (o *pastOutput) changedSites(next *pastOutput) (hasChanged func(site string) bool) {
	changesAll := o.maps == nil || o.isCustom != next.isCustom
	for _, path := range append([]string{rows.ProtectedMatchesMap}, rows.TableScanMaps...) { // ChangedHosts ignores these
		changesAll = changesAll || !bytes.Equal(o.files[path], next.files[path])
	}
	if changesAll {
		return func(string) bool { return true }
	}

	changed := rows.ChangedHosts(o.maps, next.maps)
	return func(site string) bool { return changed[site] }
}

// updatePlacements moves p.placements on to the next output, and returns the objects whose entry that output can change.
func (p *Past) updatePlacements(next *pastOutput, splits map[string][]rows.Split) sets.Set[model.Object] {
	hasChanged := p.last.changedSites(next)
	objects := sets.New[model.Object]()

	// Losing a path can open an object too. For example, its public redirect counts once it has no route to a Service.
	kept := p.placements[:0]
	for _, at := range p.placements {
		if hasChanged(at.site) {
			objects.Insert(at.object)
			continue
		}

		// A route of another site can take the requests of a Gateway's route, and so bypass its protection.
		if at.object.Kind != model.KindIngress && !p.isFullyPublic(at.object) {
			objects.Insert(at.object)
		}

		kept = append(kept, at)
	}
	p.placements = kept

	place := func(o model.Object, site string) {
		p.placements = append(p.placements, placement{o.Clone(), strings.Clone(site)})
		objects.Insert(o)
	}
	for site, route := range next.maps.RoutesOf(hasChanged) {
		if route.Namespace != "" {
			place(route.Object(), site)
		}

		// A canary Ingress has the paths whose traffic it splits.
		for _, split := range splits[route.PathID] {
			if split.IsCanary() {
				place(route.Object().Sibling(model.KindIngress, split.Object().Name), site)
			}
		}
	}
	return objects
}

// isFullyPublic reports whether all paths of an object have been public.
func (p *Past) isFullyPublic(o model.Object) bool {
	e := p.entries[o]
	return e != nil && e.Status.OmittedRoutes == 0 && !slices.ContainsFunc(e.Status.Routes, isProtected)
}

// tableFor returns a table that can judge all paths of some objects.
func (p *Past) tableFor(m rows.Maps, objects sets.Set[model.Object]) *access.Table {
	sites := map[string]bool{}
	for _, at := range p.placements {
		if !objects.Has(at.object) {
			continue
		}
		if at.object.Kind != model.KindIngress {
			return access.New(m)
		}

		sites[at.site] = true
	}
	return access.NewPartial(m, sites, p.last.table)
}

// loadPastEntry is like loadEntry, but keeps only what the rows prove.
func (l *loader) loadPastEntry(o model.Object, paths []rows.Row, isCustom bool) *Entry {
	loaded := l.loadEntry(&routes.StoredObject{Object: o}, paths)
	status := views.RouteFleet{
		RouteSummary: views.RouteSummary{State: views.RouteUnknown, Access: loaded.Status.Access},
		Routes:       loaded.Status.Routes, OmittedRoutes: loaded.Status.OmittedRoutes,
	}

	switch {
	case isCustom:
		withdrawProtections(&status, views.AccessUnknown)
		status.Reason = ReasonLibraryModified
		status.Message = "access is unknown because the fleet had a custom template instead of spec.ingress"
	case status.Access == views.AccessUnknown:
		status.Reason = ReasonAccessNotComputed
		status.Message = "the routes of this namespace take too long to evaluate"
	}
	return &Entry{Object: loaded.Object, Hosts: loaded.Hosts, Status: status}
}

// merge adds a later entry of an object. The object and each of its paths keep their most open access.
func (p *Past) merge(later *Entry) {
	e := p.entries[later.Object]
	if e == nil {
		if p.entries == nil {
			p.entries = map[model.Object]*Entry{}
		}
		p.entries[later.Object] = later
		return
	}

	e.Hosts = MergeHosts(e.Hosts, later.Hosts)
	if compareOpenness(later.Status.Access, e.Status.Access) < 0 {
		e.Status.RouteSummary = later.Status.RouteSummary
	}

	// Of two versions of a path, the more open one comes first, or else the one with fewer protections.
	all := slices.Concat(e.Status.Routes, later.Status.Routes)
	slices.SortStableFunc(all, func(a, b views.RoutePath) int {
		return cmp.Or(compareOpenness(a.Access, b.Access), cmp.Compare(len(a.Protections), len(b.Protections)))
	})

	listed := sets.New[string]()
	all = slices.DeleteFunc(all, func(r views.RoutePath) bool {
		key := strings.Join(append([]string{r.Scheme, r.Host, r.Path, string(r.PathType), string(r.Action), r.Service}, r.Matches...), "\n")
		isRepeated := listed.Has(key)
		listed.Insert(key)
		return isRepeated
	})

	// Omitted routes cannot be told apart, so their number is a lower bound.
	e.Status.Routes = all[:min(len(all), maxRoutes)]
	e.Status.OmittedRoutes = max(e.Status.OmittedRoutes, later.Status.OmittedRoutes, int32(len(all)-maxRoutes))
}

// compareOpenness is negative if a is more open than b.
func compareOpenness(a, b views.Access) int {
	return slices.Index(mostOpenFirst, a) - slices.Index(mostOpenFirst, b)
}

package routes

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// OwnersOf returns the namespace that owns each host of a stored output, which may be nil. It reads no file that is
// stored in a Secret. If the output records no owners, they are derived from its routes.
func OwnersOf(o *checkpoint.Output) model.Owners {
	if o == nil {
		return nil
	}
	for _, a := range o.Artifacts {
		if a.RuntimePath != plan.OutcomesPath {
			continue
		}
		if owners := recordedOwners(a.Content); owners != nil {
			return owners
		}
	}
	routeMaps := rows.Maps{}
	for _, a := range o.Artifacts {
		if rows.IsLibraryMap(a.RuntimePath) {
			routeMaps[a.RuntimePath] = plan.Map{Path: a.RuntimePath, Entries: plan.MapEntries(a.Content)}
		}
	}
	return ownersOfRoutes(routeMaps)
}

func hostsByNamespace(owners model.Owners) map[string][]string {
	byNamespace := map[string][]string{}
	for host, namespace := range owners {
		byNamespace[namespace] = append(byNamespace[namespace], host)
	}
	for _, hosts := range byNamespace {
		slices.Sort(hosts)
	}
	return byNamespace
}

// recordedOwners reads the owners from the first line of the file plan.OutcomesPath. It returns nil if that line has
// no owners, is malformed or is too large.
func recordedOwners(outcomes []byte) model.Owners {
	line, _, _ := bytes.Cut(outcomes, []byte("\n"))
	if countSeparators(string(line)) > maxObjects {
		return nil
	}
	var header storedHeader
	if err := json.Unmarshal(line, &header); err != nil || header.Hosts == nil {
		return nil
	}
	owners := model.Owners{}
	for stored, hosts := range header.Hosts {
		owner, _, _ := strings.Cut(stored, "@") // older checkpoints append the ID of a Gateway
		for _, host := range hosts {
			owners[host] = owner
		}
	}
	return owners
}

// ownersOfRoutes returns the hosts whose routes are all from one namespace. The rows do not show who owns a shared host.
func ownersOfRoutes(routeMaps rows.Maps) model.Owners {
	owners := model.Owners{}
	for host, site := range routeMaps.Sites(func(host string) bool { return host != model.AnyHost }) {
		if model.IsTable(host) {
			continue // outputs with tables record their owners
		}

		namespaces := sets.New[string]()
		for _, row := range site.Rows() {
			if route := rows.ReadRoute(row.Route); route.RowName != "" { // the operator's default backend has no Ingress
				namespaces.Insert(route.Namespace)
			}
		}
		// A guest is a namespace with routes on a shared host that it does not own. Package protect closes the ACME
		// directory if a guest's route would serve it, so the only namespace here need not be the owner.
		hasGuest := rows.ReadRoute(site.Prefixes[urlpath.ACME+"/"]).Backend == rows.ClosedBackend
		if len(namespaces) == 1 && !hasGuest {
			owners[host], _ = namespaces.PopAny()
		}
	}
	return owners
}

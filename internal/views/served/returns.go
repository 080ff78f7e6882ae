package served

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// applyReturns gives a path the route of the snippet that responds to all its requests, and omits that snippet's own row if
// it says nothing more. It reports a refusal. A server error, as for maintenance, also changes the state, because the site is
// down. Any other status is a protection that works as declared, like "deny all".
func (l *loader) applyReturns(entry *loadedEntry, paths []rows.Row) []rows.Row {
	repeated := sets.New[model.Key]()
	var reported rows.Route
	isDown := false
	for i, row := range paths {
		directive, isSamePath := l.table.Directives(row.Site).ResponderOf(row)
		if directive == nil || isClosed(row) {
			continue
		}

		paths[i].Route = directive.Value
		if isSamePath {
			repeated.Insert(model.Key{Site: row.Site, Kind: model.Expression, Value: rows.ReadKey(directive.Key)})
		}

		if isClosed(paths[i]) && !isDown {
			reported = rows.ReadRoute(directive.Value)
			isDown = strings.HasPrefix(reported.Status(), "5")
		}
	}

	paths = slices.DeleteFunc(paths, func(row rows.Row) bool { return repeated.Has(row.Key) })
	if reported.Backend == "" {
		return paths
	}

	status := &entry.Status
	refusesAll := !slices.ContainsFunc(paths, func(row rows.Row) bool { return !isClosed(row) })
	problem := refusalProblem(entry.Object, reported, refusesAll)
	if isDown {
		if refusesAll {
			status.State = views.RouteUnavailable
		} else if status.State == views.RouteServed {
			status.State = views.RouteDegraded
		}

		prependProblem(status, problem)
	} else {
		appendProblem(status, problem)
	}
	return paths
}

func isClosed(row rows.Row) bool { return rows.ReadRoute(row.Route).Backend == rows.ClosedBackend }

func refusalProblem(object model.Object, refusal rows.Route, refusesAll bool) views.RouteProblem {
	requests := "all requests for some paths"
	if refusesAll {
		requests = "all requests"
	}

	response := refusal.Status()
	if refusal.PathID != "" {
		response += " and a fixed text"
	}

	source := "a snippet"
	if other := refusal.Object(); other != object && other.Namespace == object.Namespace {
		source += " of " + other.String()
	}
	return views.RouteProblem{
		Reason:  ReasonRefusedBySnippet,
		Message: clean(fmt.Sprintf("%s get %s from %s", requests, response, source), maxTextBytes),
		Fix:     "to serve them again, remove that directive",
	}
}

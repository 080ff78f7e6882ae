package served

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file decides whether a revision is Served, Degraded, Unavailable or Closed. The state says what requests get.
// Other files only add problems, and a problem alone changes no state.

// stateOf returns the state of an object with the given served paths, as far as its stored outcome tells.
func stateOf(outcome *routes.StoredObject, paths []rows.Row) views.RouteState {
	failsOtherwise := func(row rows.Row) bool { return !rows.ReadRoute(row.Route).Refuses() }
	refusesEveryPath := len(paths) > 0 && len(outcome.Unserved) == 0 && !slices.ContainsFunc(paths, failsOtherwise)
	switch {
	case outcome.Closed && refusesEveryPath:
		return views.RouteClosed
	case outcome.Closed:
		return views.RouteUnavailable
	case outcome.Differs:
		return views.RouteDegraded
	}
	return views.RouteServed
}

// currentState adds the health of the backends and the expiry of the certificates to the result of stateOf.
// empty has the backends without endpoints.
func (e *loadedEntry) currentState(empty sets.Set[string], failures map[string]proxyFailure, now time.Time) views.RouteState {
	stored := e.Status.State
	if stored == views.RouteClosed {
		return stored
	}

	backendFails := slices.ContainsFunc(e.forwards, func(f forward) bool { return empty.Has(f.backend) })
	anyWorks := false
	for _, u := range e.upstreams {
		if !e.sendsRequestsTo(u, empty) {
			continue
		}

		failed := u.failedServers(failures)
		isReached := !slices.ContainsFunc(failed, failedServer.stopsAllRequests)
		backendFails = backendFails || len(failed) > 0
		anyWorks = anyWorks || isReached && !empty.Has(u.authBackend)
	}

	hasExpired := slices.ContainsFunc(e.expiries[:], func(x expiry) bool { return x.isReachedAt(now) })
	switch {
	case !anyWorks && (backendFails || stored == views.RouteUnavailable):
		return views.RouteUnavailable
	case backendFails, hasExpired, e.lacksCertificate, stored != views.RouteServed:
		return views.RouteDegraded
	}
	return views.RouteServed
}

// sendsRequestsTo reports whether an upstream has endpoints, and the proxies choose it for some requests.
func (e *loadedEntry) sendsRequestsTo(u upstream, empty sets.Set[string]) bool {
	// If the outcome says that no path reaches its own Service, only a canary or a default-backend can take the requests.
	ownServicesFail := e.Status.State == views.RouteUnavailable
	switch {
	case empty.Has(u.backend), ownServicesFail && !u.isSplit:
		return false
	case u.fullCanary != "" && !empty.Has(u.fullCanary):
		return false
	}
	return u.standsInFor == "" || empty.Has(u.standsInFor) || ownServicesFail
}

func reachesNoService(state views.RouteState) bool {
	return state == views.RouteClosed || state == views.RouteUnavailable
}

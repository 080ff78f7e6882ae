package protect

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// refuseSiblings makes a route refuse the protected paths of its Service that it could deliver, unless it has the same
// checks or its author has spelled them out. It closes a route that cannot test them.
//
// For a protected /admin, / refuses /ADMIN, but /admin/public refuses nothing. A rewrite to /$1 refuses /admin too,
// however long the route's own path is, but one to /admin/$1 does not.
func (p *protector) refuseSiblings(s *site, r *model.Route) {
	if r.Action.Kind != model.Forward || len(p.siblings.paths) == 0 {
		return
	}

	start, spelledBytes := p.spelledStart(r)
	checks := p.checksOf(r)
	out := model.Siblings{SpelledBytes: spelledBytes, Rewritten: r.Traffic.Rewrite != nil || r.Traffic.NewPath != nil}
	for path := range p.siblings.paths.near(s.servicesOf(r), r.Site) {
		mayOverlap := path.isReceived == out.Rewritten && overlap(start, path.start)
		if !mayOverlap && path.Path.Conditions == nil || path.checks == checks || !p.concerns(path, r) {
			continue
		}

		// Only a rewrite concerns the routes of other namespaces, which reach the Service through a ReferenceGrant.
		mayDeliver := mayOverlap && (out.Rewritten || path.isOf(r.From.Namespace) && !path.escapes(r))
		isSamePath := mayDeliver && p.isOnOtherListener(path, r)
		if isSamePath {
			out.SpelledBytes = max(0, len(strings.TrimSuffix(start, "/"))-1)
		}

		var list, obstacle string
		if isSamePath || mayDeliver && path.exceeds(r, spelledBytes) {
			list = listOf(path, r)
			obstacle = p.enter(path, r, list)
			if obstacle == "" {
				obstacle = p.reportHidden(s, path, r)
			}
		} else if path.isMisreadable(r) {
			obstacle = p.enter(path, r, "")
		}

		if obstacle != "" {
			p.problems.Report(r.From, model.ReasonPathTaken, "host %s, path %s: requests get 403, because they could bypass the protection of %s, and %s",
				r.Site.Host, model.Quote(r.Path.Declared), path.ProtectedBy, obstacle)
			closeRoute(r)
			return
		}
		if list != "" && !slices.Contains(out.Lists, list) {
			out.Lists = append(out.Lists, list)
		}
	}

	if len(out.Lists) > 0 {
		out.Checks = shortChecks(checks)
		r.Access.Siblings = &out
	}
}

// spelledStart returns the start of the paths that a route delivers, and how many of their bytes its author has chosen.
func (p *protector) spelledStart(r *model.Route) (start string, bytes int) {
	switch t := &r.Traffic; {
	case t.Rewrite != nil:
		fixed, _, _ := strings.Cut(t.Rewrite.Path+"/", "$")
		return urlpath.CleanPrefix(fixed), t.Rewrite.FixedBytes
	case t.NewPath != nil:
		start = model.Prefix(urlpath.Normalize(t.NewPath.Value + "/")).Start()
	case r.Path.Snippet != nil:
		start = model.Prefix(r.Path.Value).Start()
	case r.Path.Kind == model.Expression && hasMember(r) && p.selectsClients(r):
		return r.Path.Start(), len(r.Path.Declared) + 1 // it keeps the requests that it gets by its length; see mustPrecede
	default:
		start = r.Path.Start()
	}
	return start, len(start)
}

// concerns reports whether a route with other checks could get requests that the path's route would refuse.
func (p *protector) concerns(path *protectedPath, r *model.Route) bool {
	switch {
	case path.isIgnored:
		// The routes that already select their clients keep working while their replacements wait for the host.
		return path.isOf(r.From.Namespace) && path.draft.Site.Host == r.Site.Host && p.isWeaker(r, path)
	case path.isPending && path.ProtectedBy == r.From.Object:
		return false // an edit restricts its own routes only once it is deployed or held
	case path.onlyLimitsRate && !path.isReceived && r.Site != path.draft.Site && hasMember(r) && p.selectsClients(r):
		return false // a rate limit excludes nobody, so it is no reason to refuse the clients that the route has admitted
	case r.PassesThrough() && !p.isWeaker(r, path):
		return false
	}
	return path.draft.Site.SharesHostsWith(r.Site)
}

// isWeaker reports whether a route is open, or has only a rate limit where the path has a source list or authentication.
func (p *protector) isWeaker(r *model.Route, path *protectedPath) bool {
	return !p.mayDeny(r) || path.selectsClients && !p.selectsClients(r)
}

func (path *protectedPath) isOf(namespace string) bool {
	return path.ProtectedBy.Namespace == namespace
}

// escapes reports whether a route gets none of the path's requests, although their starts overlap.
func (path *protectedPath) escapes(r *model.Route) bool {
	isShorterExact := r.Path.Kind == model.Exact && len(r.Path.Start()) < len(path.start)
	return isShorterExact || r.Path.Conditions.Excludes(path.Path.Conditions)
}

// isMisreadable reports whether a route gets the requests that fail the path's conditions, although an application may
// think that they meet them. For example, it can read the header X-Admin from X_Admin, or from a second value.
func (path *protectedPath) isMisreadable(r *model.Route) bool {
	if path.isReceived || path.Path.Conditions.Searches() == 0 {
		return false
	}

	start := r.Path.Start()
	isNoLonger := len(start) <= len(path.start) || path.Path.Expression != nil
	return isNoLonger && overlap(start, path.start) && !r.Site.IsMoreSpecificThan(path.draft.Site)
}

// exceeds reports whether the path is longer than what a route spells out. Within one site, an expression is tried in its
// place and ignores case, so no other route gets its requests by mistake.
func (path *protectedPath) exceeds(r *model.Route, spelledBytes int) bool {
	namesMethod := path.Path.Conditions != nil && path.Path.Conditions.RPC != "" // which is the next segment
	if path.isReceived && (path.Path.Expression != nil || namesMethod || path.IsUnserved) {
		return true // only the request tells
	}
	if e := path.Path.Expression; e != nil {
		isSame := r.Path.Expression != nil && r.Path.Expression.Pattern == e.Pattern
		return r.Site != path.draft.Site && !isSame && spelledBytes <= len(path.Path.Declared)
	}

	return len(path.start) > spelledBytes || namesMethod && spelledBytes == len(path.start) && r.Path.Conditions == nil
}

// isOnOtherListener reports whether a route has the same path as a stricter one that is not attached to its listener.
func (p *protector) isOnOtherListener(path *protectedPath, r *model.Route) bool {
	protected := path.draft
	isAttached := p.siblings.schemes.Has(originScheme{protected.From, r.Site.Scheme})
	areRoutes := r.Site.IsTable() && protected.Site.IsTable()
	return areRoutes && !isAttached && r.Path.Start() == protected.Path.Start() && !r.Site.IsMoreSpecificThan(protected.Site) && p.isWeaker(r, path)
}

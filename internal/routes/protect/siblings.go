package protect

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// maxUncountedBytes bounds the rows for one namespace's protected paths that package admit does not count: those of
// pending revisions, the copies for other Services, and the closed routes of reportHidden.
const maxUncountedBytes = 32 << 10

// siblings has the protected paths that other routes may have to refuse.
type siblings struct {
	paths byService[*protectedPath]
	// served has the matches of served revisions, and schemes the listeners on which each match is protected.
	served  sets.Set[ownMatch]
	schemes sets.Set[originScheme]
	// listed has the paths that are in a list, and exceptions the routes that are below a protected prefix of another site.
	listed         sets.Set[listedPath]
	exceptions     sets.Set[*model.Route]
	uncountedBytes map[string]int
	// lacksMap is parse.Options.LacksProtectedPaths.
	lacksMap bool
}

type originScheme struct {
	model.Origin
	scheme string
}

type listedPath struct {
	*protectedPath
	list string
}

func newSiblings(lacksMap bool) siblings {
	return siblings{
		paths: byService[*protectedPath]{}, served: sets.New[ownMatch](), schemes: sets.New[originScheme](),
		listed: sets.New[listedPath](), exceptions: sets.New[*model.Route](), uncountedBytes: map[string]int{}, lacksMap: lacksMap,
	}
}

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
	isRewritten := r.Traffic.Rewrite != nil || r.Traffic.NewPath != nil
	checks := p.checksOf(r)
	out := model.Siblings{SpelledBytes: spelledBytes, Rewritten: isRewritten}
	for _, path := range p.siblings.paths.near(servicesOf(s, r), r.Site) {
		if path.isReceived != isRewritten || !overlap(start, path.start) || path.checks == checks || !path.concerns(r) {
			continue
		}

		if path.onlyLimitsRate && !isRewritten && hasMember(r) && p.selectsClients(r) {
			continue // a rate limit excludes nobody, so it is no reason to refuse the clients that the route has admitted
		}

		isWeaker := !p.mayDeny(r) || path.selectsClients && !p.selectsClients(r)
		isRefused := path.exceeds(r, spelledBytes)
		if isWeaker && p.isOnOtherListener(path, r) {
			isRefused = true
			out.SpelledBytes = max(0, len(strings.TrimSuffix(start, "/"))-1)
		}

		// An application can read a match of the header X-Admin from X_Admin, which the router leaves to the same path.
		isRival := len(start) <= len(path.start) && r.Site.Scheme == path.draft.Site.Scheme && !isMoreSpecific(r.Site, path.draft.Site)
		searchesRequest := isRival && path.Path.Conditions.Searches() > 0
		if !isRefused && len(start) > len(path.start) && !isRewritten && r.Site != path.draft.Site {
			p.siblings.exceptions.Insert(r)
		}
		if !isRefused && !searchesRequest || r.PassesThrough() && !isWeaker {
			continue
		}

		list, obstacle := p.list(path, r, isWeaker, isRefused)
		if isRefused && obstacle == "" {
			obstacle = p.reportHidden(s, path, r)
		}
		if obstacle != "" {
			p.problems.Report(r.From, model.ReasonPathTaken, "host %s, path %s: requests get 403, because they could bypass the protection of %s, and %s",
				r.Site.Host, model.Quote(r.Path.Declared), path.ProtectedBy, obstacle)
			closeRoute(r)
			return
		}
		if isRefused && !slices.Contains(out.Lists, list) {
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

// concerns reports whether a route could get the requests for the path. Only a rewrite concerns the routes of other
// namespaces, which reach the Service through a ReferenceGrant.
func (path *protectedPath) concerns(r *model.Route) bool {
	isOwnEdit := path.isPending && path.ProtectedBy == r.From.Object
	isOfNamespace := path.isReceived || path.ProtectedBy.Namespace == r.From.Namespace
	return isOfNamespace && !isOwnEdit && sharesHosts(r, path.draft.Site) && !excludeEachOther(r.Path.Conditions, path.Path.Conditions)
}

// exceeds reports whether the path is longer than what a route spells out. Within one site, an expression is tried in its
// place and ignores case, so no other route gets its requests by mistake.
func (path *protectedPath) exceeds(r *model.Route, spelledBytes int) bool {
	if e := path.Path.Expression; e != nil {
		isSame := r.Path.Expression != nil && r.Path.Expression.Pattern == e.Pattern
		return r.Site != path.draft.Site && !isSame && spelledBytes <= len(path.Path.Declared)
	}

	namesMethod := path.Path.Conditions != nil && path.Path.Conditions.RPC != "" // which is the next segment
	return len(path.start) > spelledBytes || namesMethod && spelledBytes == len(path.start) && r.Path.Conditions == nil
}

// isOnOtherListener reports whether a route has the same path as a protected one that is not attached to its listener.
func (p *protector) isOnOtherListener(path *protectedPath, r *model.Route) bool {
	protected := path.draft
	isAttached := p.siblings.schemes.Has(originScheme{protected.From, r.Site.Scheme})
	areRoutes := r.Site.IsTable() && protected.Site.IsTable()
	return areRoutes && !isAttached && r.Path.Start() == protected.Path.Start() && !isMoreSpecific(r.Site, protected.Site)
}

func isMoreSpecific(a, b model.SiteName) bool {
	if a.Host != b.Host {
		return model.Covers(b.Host, a.Host)
	}
	return a.Hostname != b.Hostname && model.Covers(b.Hostname, a.Hostname)
}

// list adds a path to the list in which a route looks for it, and returns its ID. One list has the paths of the route's host,
// and another those of all broader hostnames. obstacle says why the route cannot test the path, and how to correct that.
func (p *protector) list(path *protectedPath, r *model.Route, isWeaker, isRefused bool) (list, obstacle string) {
	if r.PassesThrough() {
		return "", "the proxies cannot read them; give this route a source list, or a Service of its own"
	}

	protected := path.draft.Site
	host := r.Site.Host
	if host != protected.Host && protected.Covers(host) {
		host = model.AnyHost
	}

	entry := model.ProtectedPath{ProtectedMatch: path.ProtectedMatch, Checks: shortChecks(path.checks), Rewritten: path.isReceived}
	entry.Service = r.Service()
	if path.checks == refusesAll {
		entry.Path.Conditions = entry.Path.Conditions.WithoutExpressions() // they are not within the limit on backtracking
	}
	if !p.countConditions(serviceMatch{service: r.Service(), Key: path.draft.Key()}, entry.Path.Conditions) {
		if isWeaker {
			return "", "its Service has too many or too long protected conditions to test them; protect paths instead of headers and query parameters"
		}

		entry.Path.Conditions = nil
	}

	entry.NeedsMatch = entry.Path.Expression != nil || entry.Path.Conditions != nil || host != protected.Host
	if isRefused {
		entry.List = listID(r, host, path.isReceived)
	}
	if p.siblings.listed.Has(listedPath{path, entry.List}) {
		return entry.List, ""
	}

	s := p.siteFor(protected)
	isCounted := !path.isPending && entry.Service == path.Service
	if !isCounted && !p.reserveUncounted(s, path) {
		return "", "the namespace has too many protected paths that are held, or that lead to a canary; correct or combine them"
	}

	p.siblings.listed.Insert(listedPath{path, entry.List})
	if isRefused {
		s.ProtectedPaths = append(s.ProtectedPaths, entry)
	} else if entry.Path.Conditions != nil {
		s.ProtectedMatches = append(s.ProtectedMatches, entry.ProtectedMatch)
	}
	return entry.List, ""
}

func listID(r *model.Route, host string, isRewritten bool) string {
	if isRewritten {
		return model.Digest(r.Service().String(), host)
	}
	return model.Digest(r.Service().String(), host, r.From.Namespace)
}

func shortChecks(checks string) string {
	if checks == noChecks || checks == refusesAll {
		return checks
	}
	return model.Digest(checks)[:8]
}

func (p *protector) reserveUncounted(s *site, path *protectedPath) (fits bool) {
	namespace := path.ProtectedBy.Namespace
	p.siblings.uncountedBytes[namespace] += rowSize(s, path.ProtectedBy, path.Path) + len(path.Path.TableKey())
	return p.siblings.uncountedBytes[namespace] <= maxUncountedBytes
}

// reportHidden tells a protected route that even its own clients are refused, because a more specific hostname takes their
// requests. For a template that has no lists, it adds a closed route that refuses them. The result is like that of list.
func (p *protector) reportHidden(s *site, path *protectedPath, r *model.Route) (obstacle string) {
	protected := path.draft
	if path.isReceived || r.Site == protected.Site || !slices.Contains(p.hosts.Broader(r.Site), p.hosts.SiteFor(protected.Site)) {
		return ""
	}

	action := model.Action{Kind: model.Close, Suspended: true, Revision: path.Revision}
	closed := &model.Route{From: protected.From, Site: s.Name, Path: path.Path, Action: action, Rank: path.rank, Sequence: p.nextSequence()}
	s = p.siteFor(s.Name)
	isTaken := s.byKey[closed.Key()] != nil
	for other, prefix := *closed, strings.TrimSuffix(path.Path.Value, "/")+"/"; len(prefix) > len(r.Path.Value); prefix = parentOf(prefix) {
		other.Path = model.Prefix(prefix)
		isTaken = isTaken || s.byKey[other.Key()] != nil
	}
	if isTaken {
		return "" // another route gets the requests
	}

	if p.siblings.lacksMap {
		if !p.reserveUncounted(s, path) {
			return "this route hides too many protected paths; add the host to that route's hostnames"
		}

		s.add(closed)
	}

	p.problems.Report(protected.From.At("spec.hostnames"), model.ReasonPathTaken,
		"host %s, path %s: requests get 403, because %s has a more specific hostname and would serve them without protection; "+
			"add the host to hostnames",
		r.Site.Host, model.Quote(cmp.Or(path.Path.Declared, path.Path.Value)), r.From.Object)
	return ""
}

// excludeEachOther reports whether no request meets both conditions. Either may be nil.
func excludeEachOther(a, b *model.Conditions) bool {
	if a == nil || b == nil {
		return false
	}

	differ := func(x, y string) bool { return x != "" && y != "" && !strings.EqualFold(x, y) }
	return differ(a.Method, b.Method) || differ(a.RPC, b.RPC)
}

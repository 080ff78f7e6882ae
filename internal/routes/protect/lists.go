package protect

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// maxServiceConditions bounds the conditions that one namespace protects for a Service, because each searches the request.
const maxServiceConditions = 256

// maxUncountedBytes bounds the rows for one namespace's protected paths that package admit does not count: those of
// pending revisions and ignored rules, the copies for other Services, and the closed routes of reportHidden.
const maxUncountedBytes = 32 << 10

// siblings has the protected paths that other routes may have to refuse.
type siblings struct {
	paths byService[*protectedPath]
	// served has the matches of served revisions, and schemes the listeners on which each match is protected.
	served  sets.Set[match]
	schemes sets.Set[originScheme]
	listed  sets.Set[listedPath]
	// counted has the matches that countConditions has accepted, and conditions their sum.
	counted        sets.Set[match]
	conditions     map[namespaceService]int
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
	service model.Object
	list    string
}

func newSiblings(lacksMap bool) siblings {
	return siblings{
		paths: byService[*protectedPath]{}, served: sets.New[match](), schemes: sets.New[originScheme](),
		listed: sets.New[listedPath](), counted: sets.New[match](), conditions: map[namespaceService]int{},
		uncountedBytes: map[string]int{}, lacksMap: lacksMap,
	}
}

type match struct {
	object, service model.Object
	model.Key
}

func matchOf(draft *parse.Draft) match { return match{draft.From.Object, draft.Target(), draft.Key()} }

type namespaceService struct {
	namespace string
	service   model.Object
}

// listedHost returns the host of the list in which a route finds a path: its own, or model.AnyHost for all broader ones.
func listedHost(path *protectedPath, r *model.Route) string {
	if protected := path.draft.Site; protected.Host != r.Site.Host && protected.Covers(r.Site.Host) {
		return model.AnyHost
	}
	return r.Site.Host
}

func listOf(path *protectedPath, r *model.Route) string {
	if path.isReceived {
		return model.Digest(r.Service().String(), listedHost(path, r))
	}
	return model.Digest(r.Service().String(), listedHost(path, r), r.From.Namespace)
}

// enter adds a path to a list of a route or, without one, only to the protected matches. If the route cannot test the path,
// the result says why, and how to correct that.
func (p *protector) enter(path *protectedPath, r *model.Route, list string) (obstacle string) {
	if r.PassesThrough() && list != "" {
		return "the proxies cannot read them; give this route a source list, or a Service of its own"
	}

	entry := model.ProtectedPath{ProtectedMatch: path.ProtectedMatch, List: list, Checks: shortChecks(path.checks), Rewritten: path.isReceived}
	entry.Service = r.Service()
	if path.checks == refusesAll {
		entry.Path.Conditions = entry.Path.Conditions.WithoutExpressions() // they are not within the limit on backtracking
	}
	if !p.countConditions(path, &entry) {
		if !path.isReceived && path.isOf(r.From.Namespace) && p.isWeaker(r, path) {
			return "its Service has too many or too long protected conditions to test them; protect paths instead of headers and query parameters"
		}

		entry.Path.Conditions = &model.Conditions{RPC: entry.Path.Conditions.RPC} // refuse the whole path
	}

	key := listedPath{path, entry.Service, list}
	if p.siblings.listed.Has(key) {
		return ""
	}

	name := path.draft.Site
	if path.isIgnored {
		name = r.Site
	}

	s := p.siteFor(name)
	isCounted := !path.isPending && !path.isIgnored && entry.Service == path.Service
	if !isCounted && !p.reserveUncounted(s, path) {
		return "too many protected paths are held, or lead to a Service that shares these requests; correct or combine them"
	}

	p.siblings.listed.Insert(key)
	isOnlyText := entry.Path.Expression == nil && entry.Path.Conditions == nil && !entry.IsUnserved
	entry.NeedsMatch = !isOnlyText || len(path.start) > rows.MaxListedBytes || listedHost(path, r) != s.Name.Host
	if list == "" {
		s.ProtectedMatches = append(s.ProtectedMatches, entry.ProtectedMatch)
	} else {
		s.ProtectedPaths = append(s.ProtectedPaths, entry)
	}
	return ""
}

// countConditions counts the conditions of an entry toward maxServiceConditions, and reports whether they can be tested.
func (p *protector) countConditions(path *protectedPath, entry *model.ProtectedPath) bool {
	key := matchOf(path.draft)
	key.service = entry.Service
	key.Site = model.HostSite(key.Site.Host) // a match usually has the same row for both schemes, which counts once
	conditions := entry.Path.Conditions
	if conditions.Searches() == 0 || p.siblings.counted.Has(key) {
		return true
	}

	account := namespaceService{path.ProtectedBy.Namespace, entry.Service}
	if p.siblings.conditions[account]+conditions.Searches() > maxServiceConditions || !rows.FitsProtectedMatch(conditions) {
		return false
	}

	p.siblings.counted.Insert(key)
	p.siblings.conditions[account] += conditions.Searches()
	return true
}

func shortChecks(checks string) string {
	if checks == noChecks || checks == refusesAll {
		return checks
	}
	return model.Digest(checks)[:8]
}

func (p *protector) reserveUncounted(s *site, path *protectedPath) (fits bool) {
	namespace := path.ProtectedBy.Namespace
	p.siblings.uncountedBytes[namespace] += s.withAliases(rowSize(s, path.ProtectedBy, path.Path) + len(path.Path.TableKey()))
	return p.siblings.uncountedBytes[namespace] <= maxUncountedBytes
}

// reportHidden tells a protected route that even its own clients are refused, because a more specific hostname takes their
// requests. For a template that has no lists, it adds a closed route that refuses them. The result is like that of enter.
func (p *protector) reportHidden(s *site, path *protectedPath, r *model.Route) (obstacle string) {
	protected := path.draft
	if path.isReceived || r.Site == protected.Site || !slices.Contains(p.hosts.Broader(r.Site), p.hosts.SiteFor(protected.Site)) {
		return ""
	}

	action := model.Action{Kind: model.Close, Suspended: true, Revision: path.Revision}
	closed := &model.Route{From: protected.From, Site: s.Name, Path: path.Path, Action: action, Rank: path.rank, Sequence: p.nextSequence()}
	s = p.siteFor(s.Name)
	hasOtherCase := r.Path.Kind != model.Expression && !overlap(path.Path.Value+"/", r.Path.Value) && path.Path.Expression == nil
	isTaken := hasOtherCase || s.byKey[closed.Key()] != nil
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

package protect

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// In the routing tables of the Gateway API, a request could bypass a protected route in two ways. This file closes them:
//
//   - The route's match is unsupported, so a broader route would get its requests (closeUnmatchable, closeCompetitors).
//   - The route does not fit into its map row, so a broader route would get its requests (fitRows).

// scopedPath is a path that concerns one namespace, or allNamespaces.
type scopedPath struct{ namespace, path string }

const allNamespaces = ""

// unmatchable indexes a table by model.Path.TableKey, because a held route can have thousands of unsupported matches.
type unmatchable struct {
	// routed has the path of each route for its namespace, and for all namespaces if it has no conditions.
	routed sets.Set[scopedPath]
	// drafts has one unsupported match for each path, preferably an uncertain one.
	drafts map[scopedPath]*parse.Draft
}

// indexUnmatchable builds the index on first use. Routes that are added later are not in it.
func (s *site) indexUnmatchable() *unmatchable {
	if s.unmatchable == nil {
		s.unmatchable = &unmatchable{routed: sets.New[scopedPath](), drafts: map[scopedPath]*parse.Draft{}}
		for _, r := range s.Routes {
			if r.Path.Kind == model.Expression {
				s.unmatchable.routed.Insert(scopedPath{r.From.Namespace, "/"}) // it may match any path
				continue
			}

			s.unmatchable.routed.Insert(scopedPath{r.From.Namespace, r.Path.TableKey()})
			if r.Path.Conditions == nil {
				s.unmatchable.routed.Insert(scopedPath{allNamespaces, r.Path.TableKey()})
			}
		}
	}
	return s.unmatchable
}

// closeUnmatchable closes the requests that a draft may have been meant for, as far as its own namespace would get them.
// For example, the expression /api/v[12] closes /api/v. The expression /(a|b) does not close another namespace's /.
func (c closer) closeUnmatchable(s *site, draft *parse.Draft) {
	key := scopedPath{c.revision.Namespace, draft.Path.TableKey()}
	if drafts := s.indexUnmatchable().drafts; drafts[key] == nil || !drafts[key].Path.Uncertain {
		drafts[key] = draft
	}

	path := model.Path{Kind: draft.Path.Kind, Value: draft.Path.Value}
	samePath := model.Route{From: draft.From, Site: s.Name, Path: path}
	if s.byKey[samePath.Key()] != nil || c.fallsToStranger(s, key.path) {
		return
	}
	if added := c.closePath(s, draft.From, path); added != nil {
		added.Action.Status = http.StatusInternalServerError
	}
}

// fallsToStranger reports whether another namespace has a route for all requests for a path, and the revision's has none.
// An own route counts even if it comes later, because a host does not get the broader routes of strangers.
func (c closer) fallsToStranger(s *site, key string) (hasStranger bool) {
	for _, table := range append([]*model.Site{s.Site}, c.hosts.Broader(s.Name)...) {
		routed := c.siteFor(table.Name).indexUnmatchable().routed
		for prefix := key; prefix != ""; prefix = parentOf(prefix) {
			if routed.Has(scopedPath{c.revision.Namespace, prefix}) {
				return false
			}
			hasStranger = hasStranger || routed.Has(scopedPath{allNamespaces, prefix})
		}
	}
	return hasStranger
}

// parentOf removes the last segment of a path. For example, /a/b/ becomes /a/, and / becomes "".
func parentOf(path string) string { return path[:strings.LastIndex(path[:len(path)-1], "/")+1] }

// closeCompetitors closes the routes that could get the requests for an unsupported match of their namespace.
func (p *protector) closeCompetitors(s *site) {
	if s.unmatchable == nil {
		return
	}

	for _, r := range s.Routes {
		key := r.Path.TableKey()
		if r.Path.Kind == model.Expression {
			key = r.Path.Value
		}

		for prefix := key; prefix != "" && !r.IsClosed(); prefix = prefix[:len(prefix)-1] {
			draft := s.unmatchable.drafts[scopedPath{r.From.Namespace, prefix}]
			// A match with a known path competes only for that path. An uncertain one may mean any path that starts with it.
			competes := draft != nil && (prefix == key || draft.Path.Uncertain)
			if competes && !r.ServesChallenges() {
				p.problems.Report(r.From, model.ReasonPathTaken,
					"host %s, path %s: requests get 500, because an unsupported match of %s may be meant for them; correct that match",
					s.Name.Host, model.Quote(r.Path.Declared), draft.From.Object)
				closeRoute(r)
				r.Action.Status = http.StatusInternalServerError
			}
		}
	}
}

// fitRows sorts the routes of a table, and removes some until each row is within its limits.
func (p *protector) fitRows(s *site) {
	slices.SortFunc(s.Routes, model.ByPrecedence)
	hasConditionsOrWeight := func(r *model.Route) bool { return r.Path.Conditions != nil || r.Weight != nil }
	if !slices.ContainsFunc(s.Routes, hasConditionsOrWeight) {
		return // excessOf would find no route that it can remove
	}

	table := rows.NewTable(s.Routes)
	loads := map[*model.Route]load{}
	keys := slices.Sorted(maps.Keys(table))
	for _, key := range keys {
		for excess := excessOf(table.Row(key), loads); len(excess) > 0; excess = excessOf(table.Row(key), loads) {
			for _, path := range slices.Sorted(maps.Keys(excess)) {
				table[path] = p.evict(table[path], sets.New(excess[path]...))
			}
		}
	}

	s.Routes = nil
	for _, key := range keys {
		s.Routes = append(s.Routes, slices.Concat(table[key]...)...)
	}

	slices.SortFunc(s.Routes, model.ByPrecedence)
}

// load has the results of rows.Match.Load. Each is a fraction of a limit of the row, so a sum above 1 does not fit.
type load struct{ bytes, conditions float64 }

func (l load) plus(other load) load {
	return load{l.bytes + other.bytes, l.conditions + other.conditions}
}
func (l load) fraction() float64 { return max(l.bytes, l.conditions) }

// excessOf returns the routes without which a row fits, by model.Path.RowKey. Each is the newest remaining route of the
// namespace that then takes most of the row.
func excessOf(row []rows.Match, loads map[*model.Route]load) map[string][]*model.Route {
	var total load
	var removable []*model.Route
	byNamespace := map[string]load{}
	for _, m := range row {
		r := m[0]
		if _, known := loads[r]; !known {
			bytes, conditions := m.Load()
			loads[r] = load{bytes, conditions}
		}

		// Removing a plain route would not shorten the row, because a closed one takes its place.
		if r.Path.Conditions != nil || len(m) > 1 {
			removable = append(removable, r)
		} else {
			total = loads[r]
			byNamespace[r.From.Namespace] = total
		}
	}

	// share is the part of the row that a route takes together with the older ones of its namespace.
	share := make(map[*model.Route]float64, len(removable))
	slices.SortFunc(removable, model.ByAge)
	for _, r := range removable {
		byNamespace[r.From.Namespace] = byNamespace[r.From.Namespace].plus(loads[r])
		share[r] = byNamespace[r.From.Namespace].fraction()
	}

	slices.SortStableFunc(removable, func(a, b *model.Route) int { return cmp.Compare(share[a], share[b]) })

	// Fill the row in that order, which serves the namespaces with small shares first. The routes that overflow it are the excess.
	excess := map[string][]*model.Route{}
	for _, r := range removable {
		total = total.plus(loads[r])
		if key := r.Path.RowKey(); total.fraction() > 1 {
			excess[key] = append(excess[key], r)
		}
	}
	return excess
}

// evict removes some matches of one path. Unless a loser is an open route with conditions, its requests must not fall to a
// broader rule, so one closed route then replaces the namespace's remaining matches.
func (p *protector) evict(matches []rows.Match, losers sets.Set[*model.Route]) (kept []rows.Match) {
	var closedRoute *model.Route
	closedNamespaces := sets.New[string]()
	for _, m := range matches {
		r := m[0]
		if !losers.Has(r) && !closedNamespaces.Has(r.From.Namespace) {
			kept = append(kept, m)
			continue
		}

		p.problems.Report(r.From, model.ReasonCapacityExceeded,
			"host %s, path %s: the rules for this path have too many conditions or backends together; "+
				"use fewer, or spread them over several paths",
			r.Site.Host, model.Quote(r.Path.Declared))
		if p.mayDeny(r) || r.Path.Conditions == nil {
			closedNamespaces.Insert(r.From.Namespace)
			action := model.Action{Kind: model.Close}
			closedRoute = cmp.Or(closedRoute, &model.Route{
				From:     r.From,
				Site:     r.Site,
				Path:     r.Path,
				Action:   action,
				Rank:     r.Rank,
				Sequence: r.Sequence,
			})
		}
	}

	// The closed route stands for all requests that no kept match takes. If a kept match has no conditions, there are none.
	isUnconditional := func(m rows.Match) bool { return m[0].Path.Conditions == nil }
	if closedRoute != nil && !slices.ContainsFunc(kept, isUnconditional) {
		if !closedRoute.Path.Conditions.HasPatterns() { // such a match has a row of its own
			closedRoute.Path.Conditions = nil
		}

		kept = append(kept, rows.Match{closedRoute})
	}
	return kept
}

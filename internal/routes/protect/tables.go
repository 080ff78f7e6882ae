package protect

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// This file handles the bypasses that involve conditions, replaced prefixes, and the limits of a row.

// closeUnmatchable closes the requests that a draft may have been meant for, as far as its own namespace would get them.
// For example, the expression /api/v[12] closes /api/v. The expression /(a|b) does not close another namespace's /.
func (c closer) closeUnmatchable(s *site, draft *parse.Draft) {
	key := draft.Path.TableKey()
	isOwn := func(r *model.Route) bool { return r.From.Namespace == c.revision.Namespace }

	// receiver is the unconditional route that would get the requests instead.
	var receiver *model.Route
	for _, each := range append([]*model.Site{s.Site}, c.hosts.Broader(s.Host)...) {
		var enclosing []*model.Route
		for _, r := range each.Routes {
			if strings.HasPrefix(key, r.Path.TableKey()) && (r.Path.Conditions == nil || isOwn(r)) {
				enclosing = append(enclosing, r)
			}
		}
		if receiver == nil && len(enclosing) > 0 {
			receiver = slices.MinFunc(enclosing, model.ByPrecedence)
		}
	}
	if receiver == nil || isOwn(receiver) {
		before := len(s.Routes)
		if path := (model.Path{Kind: draft.Path.Kind, Value: draft.Path.Value}); s.byKey[model.Key{Host: s.Host, Kind: path.Kind, Value: path.Value}] == nil {
			c.closePath(s, draft.From, path)
		}
		for _, added := range s.Routes[before:] {
			added.Action.Status = http.StatusInternalServerError
		}
	}

	for _, r := range s.Routes {
		competes := r.Path.TableKey() == key || draft.Path.Uncertain && strings.HasPrefix(r.Path.TableKey(), key)
		if competes && isOwn(r) && !r.IsClosed() && !r.ServesChallenges() && !c.budget.isDryRun {
			c.problems.Report(r.From, model.ReasonPathTaken, "host %s, path %s: requests get 500, because an unsupported match of %s may be meant for them; correct that match",
				model.HostOf(s.Host), model.Quote(r.Path.Declared), c.revision.Object)
			closeRoute(r)
			r.Action.Status = http.StatusInternalServerError
		}
	}
}

// closeDetours closes the paths that a replaced prefix would turn into a protected path of the same host and Service.
// For example, if /public is rewritten to /, and /admin has a password, it closes /public/admin. A rewrite to /admin
// itself is allowed, because its author chose that path, and not the client.
func (p *protector) closeDetours(s *site) {
	for _, r := range s.Routes {
		if r.Traffic.NewPath == nil || !r.Traffic.NewPath.KeepsRest || r.Action.Kind != model.Forward {
			continue
		}

		detours := p.detoursOf(r)
		if len(detours) > model.MaxDetours {
			p.problems.Report(r.From, model.ReasonPathTaken, "path %s: requests get 403, because its rewrite leads to more than %d protected paths; replace the prefix with a longer one",
				model.Quote(r.Path.Declared), model.MaxDetours)
			closeRoute(r)
			continue
		}
		for _, path := range detours {
			p.sequence++
			path.Conditions = r.Path.Conditions
			closed := &model.Route{From: r.From, Host: s.Host, Path: path, Action: model.Action{Kind: model.Close, Status: http.StatusForbidden}, Rank: r.Rank, Sequence: p.sequence}
			if !slices.ContainsFunc(s.Routes, func(other *model.Route) bool { return other.Path.Value == path.Value && other.Key() == closed.Key() }) {
				s.Routes = append(s.Routes, closed)
			}
		}
	}
}

// detoursOf returns the paths that closeDetours must close for a route, but at most one more than model.MaxDetours.
func (p *protector) detoursOf(r *model.Route) (detours []model.Path) {
	host := model.HostOf(r.Host)
	replacement := urlpath.Normalize(r.Traffic.NewPath.Value + "/")
	for _, draft := range p.protectedDrafts[r.Service()] {
		other := model.HostOf(draft.Host)
		hasSameChecks := draft.From.Object == r.From.Object && !draft.IsClosed()
		target := receivedPath(draft)
		rest, isBelow := strings.CutPrefix(target.Value, replacement)
		if !isBelow || rest == "" || hasSameChecks || !model.Covers(host, other) && !model.Covers(other, host) {
			continue
		}

		// A shorter prefix covers all spellings of the reserved characters.
		path := model.Path{Kind: target.Kind, Value: r.Path.Value + rest}
		if plain := urlpath.CommonPrefix(append(urlpath.Respellings(rest), rest[:min(len(rest), model.MaxDetourBytes)])); plain != rest {
			path = model.Prefix(r.Path.Value + plain)
		}
		if path.Value == r.Path.Value {
			return make([]model.Path, model.MaxDetours+1)
		}
		if len(detours) <= model.MaxDetours && !slices.Contains(detours, path) {
			detours = append(detours, path)
		}
	}
	return detours
}

// receivedPath returns the paths that the Service of a draft receives.
func receivedPath(draft *parse.Draft) model.Path {
	switch replaced := draft.Traffic.NewPath; {
	case draft.Path.Kind == model.Expression:
		return model.Prefix(draft.Path.Value)
	case replaced == nil:
		return draft.Path
	case replaced.KeepsRest:
		return model.Prefix(urlpath.Normalize(replaced.Value + "/"))
	default:
		return model.Path{Kind: model.Exact, Value: urlpath.Normalize(replaced.Value)}
	}
}

// fitRows sorts the routes of a table, and removes some until each row is within its limits.
func (p *protector) fitRows(s *site) {
	slices.SortFunc(s.Routes, model.ByPrecedence)
	if !slices.ContainsFunc(s.Routes, func(r *model.Route) bool { return r.Path.Conditions != nil || r.Weight != nil }) {
		return
	}

	table := rows.NewTable(s.Routes)
	loads := map[*model.Route]load{}
	keys := slices.Sorted(maps.Keys(table))
	for _, key := range keys {
		for loser := excessOf(table.Row(key), loads); loser != nil; loser = excessOf(table.Row(key), loads) {
			p.evict(table, loser)
		}
	}

	s.Routes = nil
	for _, key := range keys {
		s.Routes = append(s.Routes, slices.Concat(table[key]...)...)
	}
	slices.SortFunc(s.Routes, model.ByPrecedence)
}

// load has the results of rows.Candidate.Load.
type load struct{ bytes, conditions float64 }

func (l load) plus(other load) load {
	return load{l.bytes + other.bytes, l.conditions + other.conditions}
}
func (l load) fraction() float64 { return max(l.bytes, l.conditions) }

// excessOf returns nil if a row fits, and otherwise the newest route of the namespace that takes most of it.
func excessOf(row []rows.Candidate, cache map[*model.Route]load) *model.Route {
	var total load
	var removable []*model.Route
	byNamespace := map[string]load{}
	for _, c := range row {
		r := c[0]
		if _, known := cache[r]; !known {
			bytes, conditions := c.Load()
			cache[r] = load{bytes, conditions}
		}
		total = total.plus(cache[r])
		byNamespace[r.From.Namespace] = byNamespace[r.From.Namespace].plus(cache[r])
		// Removing a plain route would not shorten the row, because a closed one takes its place.
		if r.Path.Conditions != nil || len(c) > 1 {
			removable = append(removable, r)
		}
	}
	if total.fraction() <= 1 || len(removable) == 0 {
		return nil
	}
	return slices.MaxFunc(removable, func(a, b *model.Route) int {
		return cmp.Or(cmp.Compare(byNamespace[a.From.Namespace].fraction(), byNamespace[b.From.Namespace].fraction()), model.ByAge(a, b))
	})
}

// evict removes a candidate. Unless it is an open route with conditions, its requests must not fall to a broader rule,
// so one closed route then replaces the namespace's remaining candidates for that path.
func (p *protector) evict(table rows.Table, loser *model.Route) {
	key := loser.Path.TableKey()
	mustClose := p.isProtected(loser) || loser.Path.Conditions == nil
	table[key] = slices.DeleteFunc(table[key], func(c rows.Candidate) bool {
		r := c[0]
		isEvicted := r == loser || mustClose && r.From.Namespace == loser.From.Namespace && model.ByPrecedence(loser, r) < 0
		if isEvicted {
			p.problems.Report(r.From, model.ReasonCapacityExceeded, "host %s, path %s: the rules for this path have too many conditions or backends together; use fewer, or spread them over several paths",
				model.HostOf(r.Host), model.Quote(r.Path.Declared))
		}
		return isEvicted
	})

	if mustClose && !slices.ContainsFunc(table[key], func(c rows.Candidate) bool { return c[0].Path.Conditions == nil }) {
		closed := &model.Route{From: loser.From, Host: loser.Host, Path: loser.Path, Action: model.Action{Kind: model.Close}, Rank: loser.Rank, Sequence: loser.Sequence}
		closed.Path.Conditions = nil
		table[key] = append(table[key], rows.Candidate{closed})
	}
}

package admit

import (
	"cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// PlaceRoutes adds the routes to their sites. If several have the same key, the first wins, and the others are reported
// unless they treat requests the same way. Routes without an action are skipped.
//
// A route that stands for a directive of an nginx snippet goes to Site.Snippets instead, and is closed if it has no action.
func (h *Hosts) PlaceRoutes(routes []*model.Route, problems model.Problems) {
	placed := make(map[model.Key]*model.Route, len(routes))
	inBroadTable := map[model.Key]*model.Route{}
	steps := stepBudget{}
	for _, r := range routes {
		site := h.sites[r.Host]
		if r.Path.Snippet != nil {
			r.Action.Kind = cmp.Or(r.Action.Kind, model.Close)
			site.Snippets = append(site.Snippets, r)
			continue
		}
		first := placed[r.Key()]
		if first != nil && r.SharesMatchWith(first) {
			site.Routes = append(site.Routes, r)
			continue
		}

		isDefaultBackendOfNonOwner := r.Path.Kind == model.Fallback && r.Host != model.AnyHost && site.Owner != r.From.Namespace
		isTaken := first != nil && conflict(first, r)
		if isDefaultBackendOfNonOwner || isTaken {
			problems.Add(PathTaken(r, first))
			continue
		}

		if first != nil || r.Action.Kind == "" {
			continue
		}
		if r.Path.Expression != nil && !steps.spend(r) {
			problems.Report(r.From, model.ReasonPathUnsupported, "host %s, path %s: the regular expressions of this host take too long to match; use fewer or simpler ones",
				r.Host, model.Quote(r.Path.Declared))
			continue
		}

		if model.IsBroadTable(r.Host) {
			// The loser stays in the table, because it still serves its namespace's hosts.
			key := r.Key()
			key.Namespace = ""
			inBroadTable[key] = cmp.Or(inBroadTable[key], r)
			if inBroadTable[key] != r {
				problems.Add(PathTaken(r, inBroadTable[key]))
			}
		}

		placed[r.Key()] = r
		site.Routes = append(site.Routes, r)
	}

	for _, site := range h.ordered {
		widen(site)
	}
}

// conflict reports whether two routes with the same key may treat requests differently.
func conflict(a, b *model.Route) bool {
	if rows.BackendOf(a) != rows.BackendOf(b) {
		return true
	}
	if a.From.Object == b.From.Object {
		return false
	}
	hasRules := func(r *model.Route) bool { return r.HasSnippets || r.Weight != nil || rows.HasSettings(r) }
	return a.IsClosed() || hasRules(a) || hasRules(b)
}

// PathTaken returns the problem of a route that loses to another one. winner may be nil if the loser is a defaultBackend.
func PathTaken(loser, winner *model.Route) model.Problem {
	if loser.Path.Kind == model.Fallback {
		return model.NewProblem(loser.From, model.ReasonPathTaken, "host %s: defaultBackend is ignored because the host already has one or belongs to another namespace", loser.Host)
	}

	return model.NewProblem(loser.From, model.ReasonPathTaken, "host %s, path %s: already used by %s", model.HostOf(loser.Host), model.Quote(loser.Path.Declared), winner.From.Object)
}

// maxHostSteps bounds the backtracking for one request among the expressions of one namespace on one host. Each
// expression counts as at least minExpressionSteps, which bounds their number.
const (
	maxHostSteps       = 1_000_000
	minExpressionSteps = 2000
)

// stepBudget has the backtracking steps that each namespace has spent on each host.
type stepBudget map[model.NamespaceHost]int

// spend counts the expression of a route if it fits, and reports whether it does.
func (b stepBudget) spend(r *model.Route) bool {
	key := model.NamespaceHost{Namespace: r.From.Namespace, Host: r.Host}
	total := b[key] + max(r.Path.Expression.Steps, minExpressionSteps)
	if total > maxHostSteps {
		return false
	}
	b[key] = total
	return true
}

// widen lets paths match as string prefixes, unless they could take requests from another namespace. For example, on a
// shared host, /app must not get the requests for another tenant's /apple.
func widen(site *model.Site) {
	if site.Shared || site.Host == model.AnyHost {
		return
	}
	// As in ingress-nginx, some paths are always string prefixes, and others only on a host with regular expressions.
	hasExpressions := site.HasExpressions()
	for _, r := range site.Routes {
		isBesideExpressions := hasExpressions && r.Path.Widening == model.WidenBesideExpressions
		r.Path.Widened = r.Path.Widening == model.WidenAlways || isBesideExpressions
	}
}

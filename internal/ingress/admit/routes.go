package admit

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
)

// maxHostSteps bounds the backtracking for one request among the expressions of one namespace on one host. Each
// expression counts as at least minExpressionSteps, which bounds their number.
const (
	maxHostSteps       = 1_000_000
	minExpressionSteps = 2000
)

// PlaceRoutes adds the routes to their sites. If several have the same key, the first wins, and the others are reported
// unless they treat requests the same way. Routes without an action are skipped.
//
// A route that stands for a directive of an nginx snippet goes to Site.Snippets instead, and is closed if it has no action.
func (h *Hosts) PlaceRoutes(routes []*model.Route, problems model.Problems) {
	placed := make(map[model.Key]*model.Route, len(routes))
	steps := map[model.NamespaceHost]int{}
	for _, r := range routes {
		site := h.sites[r.Host]
		if r.Path.Snippet != nil {
			r.Action.Kind = cmp.Or(r.Action.Kind, model.Close)
			site.Snippets = append(site.Snippets, r)
			continue
		}
		first := placed[r.Key()]
		isDefaultBackendOfNonOwner := r.Path.Kind == model.Fallback && r.Host != model.AnyHost && site.Owner != r.From.Namespace
		isTaken := first != nil && conflict(first, r)
		if isDefaultBackendOfNonOwner || isTaken {
			problems.Add(PathTaken(r, first))
			continue
		}

		if first != nil || r.Action.Kind == "" {
			continue
		}
		if e := r.Path.Expression; e != nil {
			owner := model.NamespaceHost{Namespace: r.From.Namespace, Host: r.Host}
			total := steps[owner] + max(e.Steps, minExpressionSteps)
			if total > maxHostSteps {
				problems.Report(r.From, model.ReasonPathUnsupported, "host %s, path %s: the regular expressions of this host take too long to match; use fewer or simpler ones",
					r.Host, model.Quote(r.Path.Declared))
				continue
			}

			steps[owner] = total
		}

		placed[r.Key()] = r
		site.Routes = append(site.Routes, r)
	}

	for _, site := range h.ordered {
		widen(site)
	}
}

// PathTaken returns the problem of a route that loses to another one. winner may be nil if the loser is a defaultBackend.
func PathTaken(loser, winner *model.Route) model.Problem {
	if loser.Path.Kind == model.Fallback {
		return model.NewProblem(loser.From, model.ReasonPathTaken, "host %s: defaultBackend is ignored because the host already has one or belongs to another namespace", loser.Host)
	}

	return model.NewProblem(loser.From, model.ReasonPathTaken, "host %s, path %s: already used by %s", loser.Host, model.Quote(loser.Path.Declared), winner.From.Object)
}

// conflict reports whether two routes with the same key may treat requests differently.
func conflict(a, b *model.Route) bool {
	if rows.BackendOf(a) != rows.BackendOf(b) {
		return true
	}
	if a.From.Object == b.From.Object {
		return false
	}
	hasRules := func(r *model.Route) bool { return r.HasSnippets || rows.HasSettings(r) }
	return a.IsClosed() || hasRules(a) || hasRules(b)
}

// widen lets paths match as string prefixes, unless they could take requests from another namespace. For example, on a
// shared host, /app must not get the requests for another tenant's /apple.
func widen(site *model.Site) {
	if site.Shared || site.Host == model.AnyHost {
		return
	}
	// As in ingress-nginx, some paths are always string prefixes, and others only on a host with regular expressions.
	// WidenAlways is the larger value, so it passes both thresholds.
	threshold := model.WidenAlways
	if site.HasExpressions() {
		threshold = model.WidenBesideExpressions
	}
	for _, r := range site.Routes {
		r.Path.Widened = r.Path.Widening >= threshold
	}
}

// AddAliases adds the sites that redirect from or to "www.". They get only names that no rule has claimed. They have no
// protections, because a redirect reveals only the name of the host.
func (h *Hosts) AddAliases(ingresses []*Ingress, problems model.Problems) {
	for _, i := range ingresses {
		if !i.Served || !i.RedirectsWWW {
			continue
		}
		i.Aliases = map[string]string{}
		from := i.At(parse.AnnotationsField)
		for _, rule := range i.Rules {
			alias := wwwAliasOf(rule.Host)
			if alias == "" || h.OwnerOf(rule.Host) != i.Namespace {
				continue
			}
			switch owner := h.OwnerOf(alias); {
			case owner != "" && owner != i.Namespace:
				problems.Report(from, model.ReasonAnnotationNotApplied, "from-to-www-redirect has no effect for %s, which belongs to namespace %s", alias, owner)
			case h.isFreeForAlias(i.Namespace, alias):
				i.Aliases[rule.Host] = alias
				h.oldest[alias] = i
				site := h.addSite(alias)
				site.Routes = append(site.Routes, &model.Route{
					From: from, Host: alias, Path: model.Path{Kind: model.Fallback, Value: "/"}, Rank: i.Rank,
					Action: model.Action{Kind: model.Redirect, Backend: rows.RedirectBackend(i.Namespace), ToHost: rule.Host},
				})
			}
		}
	}
}

// isFreeForAlias reports whether namespace may use host for a redirect. The caller has checked that no other namespace
// owns the host. It is free if no Ingress has a rule for it. It also counts as free if the oldest rule is from another
// namespace and the host is not shared, because that rule is not served. That happens if hostOwners assigns the host.
func (h *Hosts) isFreeForAlias(namespace, host string) bool {
	first := h.oldest[host]
	if first == nil {
		return true
	}
	return first.Namespace != namespace && !h.options.IsShared(host)
}

// wwwAliasOf returns host with "www." added or removed, or "" if that is not a name that an Ingress could have.
func wwwAliasOf(host string) string {
	alias, hasWWW := strings.CutPrefix(host, "www.")
	if !hasWWW {
		alias = "www." + host
	}
	if _, err := netip.ParseAddr(alias); err == nil || host == "" {
		return ""
	}
	return parse.RuleHost(alias)
}

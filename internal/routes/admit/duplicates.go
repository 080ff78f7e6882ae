package admit

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// The oldest object gets a path, with one exception: a newer object of its namespace takes the path if only that object
// checks the clients of their common Service. Otherwise the protection would have no effect. It does so even while it is
// closed or not served yet, and package protect then closes the path.
//
// If their Services differ, the older object keeps the path, but no canary or standby may lead from there to the newer
// object's Service. See ProtectedDuplicate.

// pathClaim is the drafts of one revision for one path. There are several if they are weighted backends.
type pathClaim struct {
	member   *Member
	revision *parse.Declaration
	drafts   []*parse.Draft
}

// declaredPath identifies a path of an object on one site. The routes of its configuration-snippet have the same value.
type declaredPath struct {
	from model.Origin
	site model.SiteName
}

// checkersByService has, for one path, the oldest object that checks the clients of each Service.
type checkersByService map[model.Object]model.Object

// preferProtected takes the drafts that lose to a newer object out of Member.Admitted, and reports them.
func (h *Hosts) preferProtected(members []*Member, problems model.Problems) {
	winners := map[model.Key]*parse.Draft{}
	for key, claims := range h.claimsOnCheckedPaths(members) {
		h.recordDuplicates(claims)
		if at := slices.IndexFunc(claims, func(c pathClaim) bool { return c.overrides(claims[0]) }); at > 0 {
			winners[key] = claims[at].drafts[0]
			h.ceded.Insert(key)
		}
	}
	if len(winners) == 0 {
		return
	}

	for _, m := range members {
		m.Admitted = slices.DeleteFunc(m.Admitted, func(draft *parse.Draft) bool {
			winner := winners[draft.Key()]
			if winner == nil || winner.From.Object == m.Object || draft.Path.Snippet != nil {
				return false
			}

			problems.Report(draft.From, model.ReasonPathTaken,
				"host %s, path %s: used by %s, which protects it; remove the path from one of the two",
				draft.Site.Host, model.Quote(draft.Path.Declared), winner.From.Object)
			return true
		})
	}
}

// recordDuplicates takes the claims on one path, and records the results of ProtectedDuplicate.
func (h *Hosts) recordDuplicates(claims []pathClaim) {
	if len(claims) < 2 {
		return
	}

	checkers := checkersByService{}
	for _, c := range slices.Backward(claims) {
		for _, draft := range c.drafts {
			if !c.revision.ChecksClients() {
				h.duplicates[declaredPath{from: draft.From, site: draft.Site}] = checkers
			} else if draft.To != nil {
				checkers[draft.Target()] = c.member.Object
			}
		}
	}
}

// ProtectedDuplicate returns an object that declares the route's path for a Service, and checks its clients although the
// route does not. That object may be closed or not served yet.
func (h *Hosts) ProtectedDuplicate(r *model.Route, service model.Object) (duplicate model.Object, found bool) {
	duplicate, found = h.duplicates[declaredPath{from: r.From, site: r.Site}][service]
	return duplicate, found
}

// IsCeded reports whether a path has gone to a newer object, because only that one protects it.
func (h *Hosts) IsCeded(key model.Key) bool { return h.ceded.Has(key) }

// claimsOnCheckedPaths returns all claims, oldest first, on the paths for which some revision checks clients.
func (h *Hosts) claimsOnCheckedPaths(members []*Member) map[model.Key][]pathClaim {
	checked := sets.New[model.Key]()
	checkedSites := sets.New[model.SiteName]() // most sites have no checks, and need no keys
	pending := map[*Member][]*parse.Draft{}
	for _, m := range members {
		drafts := h.pendingCheckedDrafts(m)
		if len(drafts) > 0 {
			pending[m] = drafts
		}
		if m.ChecksClients() {
			drafts = slices.Concat(drafts, m.Admitted)
		}

		for _, draft := range drafts {
			checked.Insert(draft.Key())
			checkedSites.Insert(draft.Site)
		}
	}

	claims := map[model.Key][]pathClaim{}
	add := func(m *Member, revision *parse.Declaration, drafts []*parse.Draft) {
		for _, draft := range drafts {
			getsNoRoute := draft.To == nil && !needsNoService(draft) && !draft.IsClosed() && !revision.Protects()
			if !checkedSites.Has(draft.Site) || draft.Path.Snippet != nil || getsNoRoute {
				continue
			}

			key := draft.Key()
			others := claims[key]
			last := len(others) - 1
			switch {
			case !checked.Has(key):
			case last >= 0 && others[last].revision == revision && others[last].drafts[0].From == draft.From:
				others[last].drafts = append(others[last].drafts, draft)
			default:
				claims[key] = append(others, pathClaim{member: m, revision: revision, drafts: []*parse.Draft{draft}})
			}
		}
	}
	for _, m := range members {
		add(m, m.Declaration, m.Admitted)
		add(m, m.Pending, pending[m])
	}
	return claims
}

// pendingCheckedDrafts returns the drafts of a pending revision that checks clients. It omits the paths that the served
// revision keeps open meanwhile.
func (h *Hosts) pendingCheckedDrafts(m *Member) (drafts []*parse.Draft) {
	if m.Pending == nil || !m.Pending.ChecksClients() {
		return nil
	}

	open := sets.New[model.Key]()
	if !m.Withdrawn {
		for _, draft := range m.Admitted {
			open.Insert(draft.Key())
		}
	}

	for _, rule := range m.Pending.Rules {
		if rule.Site.IsZero() || !h.MayUse(m.Namespace, rule.Site) {
			continue
		}

		for at := range rule.Drafts {
			if draft := &rule.Drafts[at]; draft.Err == nil && !draft.Unmatchable && !open.Has(draft.Key()) {
				drafts = append(drafts, draft)
			}
		}
	}
	return drafts
}

// overrides reports whether a claim takes a path from an older one. It never does so if that could admit a request that
// the older one refuses.
func (c pathClaim) overrides(older pathClaim) bool {
	isOnlyCheck := c.revision.ChecksClients() && !older.revision.ChecksClients()
	if !isOnlyCheck || c.member.Namespace != older.member.Namespace || !c.revision.InheritsAllOf(older.revision) || older.refusesRequests() {
		return false
	}

	// A certificate authority must be able to reach the solver, whichever Ingress has a copy of its path.
	if c.drafts[0].Path.Challenge() != "" {
		return false
	}
	return slices.ContainsFunc(older.drafts, c.hasServiceOf)
}

func (c pathClaim) hasServiceOf(other *parse.Draft) bool {
	return other.To != nil && slices.ContainsFunc(c.drafts, func(own *parse.Draft) bool { return own.Target() == other.Target() })
}

// refusesRequests reports whether the path is closed, or has a configuration-snippet that refuses a part of it.
func (c pathClaim) refusesRequests() bool {
	isOpen := func(draft *parse.Draft) bool { return !draft.IsClosed() }
	if c.revision.Closed || c.member.Withdrawn || !slices.ContainsFunc(c.drafts, isOpen) {
		return true
	}
	return c.revision.Refusals != "" && slices.ContainsFunc(c.member.Admitted, func(draft *parse.Draft) bool {
		return draft.Path.Snippet != nil && draft.Path.Snippet.Refuses && draft.From == c.drafts[0].From
	})
}

package admit

import (
	"reflect"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Member is an Ingress, a route, a Gateway or a ListenerSet of the fleet. It has a served revision, a pending revision or
// both, which are never merged.
type Member struct {
	// Declaration is the served revision or, if there is none, the same as Pending.
	*parse.Declaration
	Served bool
	// Pending is the newest revision, unless that is served. It can reserve hosts and close paths, but serves nothing.
	// Held is true if it failed, and false if it only waits for its turn.
	Pending *parse.Declaration
	Held    bool
	// Withdrawn closes the served revision, because a held edit removes a path, changes a protection or leaves the fleet.
	// For example, an edit that adds an allow list and exceeds the capacity must not leave the site public.
	Withdrawn bool
	// Rank is the index among all members, oldest first.
	Rank int
	// Admitted are the drafts on hosts that the namespace may use. HasHost is true if there is such a host.
	Admitted []*parse.Draft
	HasHost  bool
	// Aliases maps hosts to the names that redirect to them.
	Aliases map[string]string
	// exposedAliases are the names in the server-alias of Pending whose host is protected, and whose requests a wildcard or
	// a hostless rule of the namespace would get meanwhile. UnreservedAliases are those for which there is no room.
	exposedAliases, UnreservedAliases []string
}

// Revisions pairs each rendered object with its waiting or held revision, and adds the pending objects for which inFleet
// is true. The result is sorted oldest first. It omits canary Ingresses, because one that is older than its main Ingress
// would win its hosts and paths.
func Revisions(rendered, waiting, held []*parse.Declaration, inFleet func(*parse.Declaration) bool, problems model.Problems) []*Member {
	all := make([]*Member, 0, len(rendered))
	hasPending := make(map[model.Object]bool, len(held)+len(waiting))
	for _, d := range slices.Concat(held, waiting) {
		hasPending[d.Object] = true
	}

	servedWithEdit := map[model.Object]*Member{}
	for _, d := range rendered {
		problems.Add(d.Problems...)
		if d.Canary {
			continue
		}

		served := &Member{Declaration: d, Served: true}
		all = append(all, served)
		if hasPending[d.Object] {
			servedWithEdit[d.Object] = served
		}
	}

	addPending := func(p pendingDeclaration) {
		p.inFleet = inFleet(p.Declaration) && !p.Canary
		if served := servedWithEdit[p.Object]; served != nil {
			served.addEdit(p, problems)
		} else if p.inFleet {
			all = append(all, &Member{Declaration: p.Declaration, Pending: p.Declaration, Held: p.held})
		}
	}
	for _, d := range held {
		addPending(pendingDeclaration{Declaration: d, held: true})
	}

	for _, d := range waiting {
		addPending(pendingDeclaration{Declaration: d})
	}

	slices.SortFunc(all, func(a, b *Member) int { return parse.ByAge(a.Declaration, b.Declaration) })
	for rank, m := range all {
		m.Rank = rank
	}
	return all
}

// pendingDeclaration is a revision that is not rendered: it is held, or waits for its turn.
type pendingDeclaration struct {
	*parse.Declaration
	held bool
	// inFleet is false if the revision does not belong to the fleet, or is a canary Ingress.
	inFleet bool
}

// addEdit records the pending edit of a served member. Only a held edit can withdraw the served revision.
func (m *Member) addEdit(edit pendingDeclaration, problems model.Problems) {
	edit.Declaration = edit.WithoutTypo(m.Declaration) // a typo closes paths only once it is deployed
	if edit.inFleet {
		m.Pending = edit.Declaration
	}

	m.Held = edit.held
	if edit.held {
		m.Withdrawn = !edit.inFleet || comparePaths(m.Declaration, edit.Declaration).removesPath || changesProtection(m.Declaration, edit.Declaration)
	}
	if m.Withdrawn {
		problems.Report(m.Origin, model.ReasonAccessRuleRejected,
			"requests get 403 because the newest revision is held, and removes a path or adds or changes an access rule; see the ChangeHeld event")
	}
}

// changesProtection reports whether an edit adds or changes a protection.
// It is false for an edit that only lifts protections, because the served revision is then stricter.
func changesProtection(before, after *parse.Declaration) bool {
	// With "satisfy: any", the allow list and authentication are alternatives, so removing one locks clients out.
	hadAllowList := before.Sources != nil && len(before.Sources.Allow) > 0
	hadAlternatives := hadAllowList && before.Auth != nil && before.Auth.Policy.Any
	keepsOnlyOne := (after.Auth == nil) != (after.Sources == nil)
	if hadAlternatives && keepsOnlyOne {
		return true
	}

	// Inherited.Kinds are the fleet's default protections that apply. An edit restores one if it stops overriding it.
	// Closed means that the edit has an invalid or unsupported annotation, which may be meant as a protection.
	restoresDefault := before.Inherited.Overridden.Has(after.Inherited.Kinds)
	changesSatisfy := before.Inherited.Kinds != 0 && before.Inherited.Satisfy != after.Inherited.Satisfy
	if after.Closed || restoresDefault || changesSatisfy {
		return true
	}

	changesAddressRules := isAddedOrChanged(before.Sources, after.Sources) || isAddedOrChanged(before.Limits, after.Limits)
	changesAuthentication := isAddedOrChanged(before.Auth, after.Auth) || isAddedOrChanged(before.Client, after.Client)

	// Refusals is a digest of the snippets, and is empty unless they deny some paths.
	changesRefusals := after.Refusals != "" && after.Refusals != before.Refusals
	changesBackendChecks := isAddedOrChanged(before.BackendChecks(), after.BackendChecks())
	return changesAddressRules || changesAuthentication || changesRefusals || changesBackendChecks
}

// isAddedOrChanged reports whether a protection was added or changed. Its removal does not count.
func isAddedOrChanged[T any](before, after *T) bool {
	return after != nil && !reflect.DeepEqual(before, after)
}

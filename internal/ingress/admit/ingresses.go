// Package admit decides between competitors: which revision of an Ingress counts, which namespace owns a host,
// which Ingress gets a path, and which changes there is room for. A served host keeps its owner. Otherwise the older
// Ingress wins.
package admit

import (
	"reflect"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
)

// Ingress is an Ingress of the fleet. It has a served revision, a pending revision or both, which are never merged.
type Ingress struct {
	// Ingress is the served revision or, if there is none, the same as Pending.
	*parse.Ingress
	Served bool
	// Pending is the newest revision, unless that is served. It can reserve hosts and close paths, but serves nothing.
	// Held is true if it failed, and false if it only waits for its turn.
	Pending *parse.Ingress
	Held    bool
	// Withdrawn closes the served revision, because a held edit removes a path, changes a protection or leaves the fleet.
	// For example, an edit that adds an allow list and a typo must not leave the site public.
	Withdrawn bool
	// Rank is the index among all Ingresses, oldest first.
	Rank int
	// Admitted are the claims on hosts that the namespace may use. HasHost is true if there is such a host.
	Admitted []*parse.Claim
	HasHost  bool
	// Aliases maps hosts to the names that redirect to them.
	Aliases map[string]string
}

// Revisions pairs each rendered Ingress with its waiting or held revision, and adds the pending Ingresses for which inFleet
// is true. The result is sorted oldest first. It omits canary Ingresses, because one that is older than its main Ingress
// would win its hosts and paths.
func Revisions(rendered, waiting, held []*parse.Ingress, inFleet func(*networkingv1.Ingress) bool, problems model.Problems) []*Ingress {
	all := make([]*Ingress, 0, len(rendered))
	pending := slices.Concat(held, waiting)
	// served has a key for each Ingress with a pending revision. The value is its served revision, or nil if it has none.
	served := make(map[model.Object]*Ingress, len(pending))
	for _, i := range pending {
		served[i.Object] = nil
	}
	for _, i := range rendered {
		problems.Add(i.Problems...)
		if i.Canary {
			continue
		}
		all = append(all, &Ingress{Ingress: i, Served: true})
		if _, isPending := served[i.Object]; isPending {
			served[i.Object] = all[len(all)-1]
		}
	}

	for at, newest := range pending {
		isHeld := at < len(held)
		staysInFleet := inFleet(newest.Source) && !newest.Canary
		i := served[newest.Object]
		if i == nil {
			if staysInFleet {
				all = append(all, &Ingress{Ingress: newest, Pending: newest, Held: isHeld})
			}
			continue
		}

		if staysInFleet {
			i.Pending = newest
		}
		i.Held = isHeld
		if isHeld {
			i.Withdrawn = !staysInFleet || removesPath(i.Ingress, newest) || changesProtection(i.Ingress, newest)
		}
		if i.Withdrawn {
			problems.Report(i.Origin, model.ReasonAccessRuleRejected,
				"requests get 403 because the newest revision is held, and removes a path or adds or changes an access rule; see the ChangeHeld event")
		}
	}

	slices.SortFunc(all, func(a, b *Ingress) int { return parse.ByAge(a.Source, b.Source) })
	for rank, i := range all {
		i.Rank = rank
	}
	return all
}

// removesPath reports whether an edit removes or narrows a path or a default backend.
// A path is narrowed if its Widening decreases, for example if /app no longer matches /apple.
func removesPath(before, after *parse.Ingress) bool {
	remaining := map[model.Key]model.Widening{}
	for c := range after.Claims {
		if c.Err == nil {
			remaining[c.Key()] = max(remaining[c.Key()], c.Path.Widening)
		}
	}

	for c := range before.Claims {
		if widening, remains := remaining[c.Key()]; c.Err == nil && (!remains || widening < c.Path.Widening) {
			return true
		}
	}

	return false
}

// changesProtection reports whether an edit adds or changes a protection.
// It is false for an edit that only lifts protections, because the served revision is then stricter.
func changesProtection(before, after *parse.Ingress) bool {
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
	return changesAddressRules || changesAuthentication || changesRefusals
}

// isAddedOrChanged reports whether a protection was added or changed. Its removal does not count.
func isAddedOrChanged[T any](before, after *T) bool {
	return after != nil && !reflect.DeepEqual(before, after)
}

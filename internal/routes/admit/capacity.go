package admit

import (
	"cmp"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
)

// A mark is the fraction of the fleet's capacity up to which a kind of change is admitted. More urgent kinds have higher
// marks, so that new routes cannot block edits, and edits cannot block certificate renewals. For example, a fleet that is
// 96% full refuses a new object, but admits an ACME challenge.
type mark struct {
	// changes names the kind of change in messages.
	changes  string
	fullness float64
	// largeMargin lowers the mark for a namespace that has more than largeFraction of the fleet. For example, its
	// new routes stop at 93.5% instead of 95%, which leaves the rest to small namespaces.
	largeMargin float64
}

var (
	routeMark            = mark{changes: "new routes", fullness: 0.95, largeMargin: 0.015}
	editMark             = mark{changes: "edits", fullness: 0.97, largeMargin: 0.015}
	furtherChallengeMark = mark{changes: "further ACME challenges", fullness: 0.985}
	firstChallengeMark   = mark{changes: "ACME challenges", fullness: 1}
	servedMark           = mark{changes: "served routes", fullness: 1}
)

const largeFraction = 0.05

// maxChallenges is how many challenges a namespace may have beyond its limit and its mark.
const maxChallenges = 16

// Room has the limits for one change. Routes is the limit of the namespace, or zero if it has no limit.
type Room struct {
	Routes int
	Fleet  Capacity
}

// AdmitSecret counts a new size of a Secret, or explains to its owner why there is no room. A Secret counts as one more
// route for each parse.FileBytes of data, so its growth is checked like new routes.
func (l *Ledger) AdmitSecret(secret model.Object, bytes int, room Room) error {
	return l.tryResize(secret, bytes, func() error {
		routes := parse.SecretUse{}.Size(bytes).Routes
		return cmp.Or(l.checkNewRoutes(secret, routes, room), l.checkBorrowed(secret, room))
	})
}

// AdmitServedSecret is like AdmitSecret for a Secret that may be in use, but whose earlier size is unknown.
//
// For example, a CA bundle is replaced while no controller leads, and its namespace is at its limit. Refusing the bundle
// would take a site down, although it may not have grown. So it is refused only if the data of the namespace's Secrets
// alone exceeds the limit, without the routes.
func (l *Ledger) AdmitServedSecret(secret model.Object, bytes int, room Room) error {
	return l.tryResize(secret, bytes, func() error {
		return cmp.Or(l.checkSecretData(secret.Namespace, room), l.checkBorrowed(secret, room))
	})
}

// tryResize counts a new size of a Secret. If that adds routes, it calls check, and restores the earlier size on an error.
func (l *Ledger) tryResize(secret model.Object, bytes int, check func() error) error {
	before := l.secretBytes[secret]
	routesBefore := l.Routes
	l.resize(secret, bytes)
	if l.Routes <= routesBefore {
		return nil
	}

	err := check()
	if err != nil {
		l.resize(secret, before)
	}
	return err
}

// checkSecretData applies a namespace's limit to the data of the Secrets that it uses.
func (l *Ledger) checkSecretData(namespace string, room Room) error {
	hasLimit := room.Routes > 0
	if !hasLimit {
		return nil
	}

	routes := 0
	for use, users := range l.uses {
		if users > 0 && use.namespace == namespace {
			routes += use.Size(l.secretBytes[use.Object]).Routes
		}
	}

	if routes > room.Routes {
		return fmt.Errorf("the Secrets and ConfigMaps of namespace %s would exceed its limit of %d routes; "+
			"make them smaller, or ask the operator to raise spec.ingress.limits.namespaces", namespace, room.Routes)
	}
	return nil
}

// checkBorrowed limits the total size of a namespace's Secrets that only other namespaces use, if secret is one of them.
//
// For example, a ListenerSet in team uses a Secret in certs. The Secret counts toward the limit of team. But that limit
// must not stop its growth, or any tenant could block a renewal by naming the Secret. So the limit of certs applies.
func (l *Ledger) checkBorrowed(secret model.Object, room Room) error {
	hasLimit := room.Routes > 0
	if !hasLimit {
		return nil
	}

	usedByOwner := sets.New[model.Object]()
	usedByOthers := sets.New[model.Object]()
	for use, users := range l.uses {
		if users == 0 || use.IsForbidden || use.Namespace != secret.Namespace {
			continue
		}

		if use.namespace == secret.Namespace {
			usedByOwner.Insert(use.Object)
		} else {
			usedByOthers.Insert(use.Object)
		}
	}

	routes := 0
	for name := range usedByOthers.Difference(usedByOwner) {
		routes += parse.SecretUse{}.Size(l.secretBytes[name]).Routes
	}

	if routes > room.Routes && !usedByOwner.Has(secret) {
		return fmt.Errorf("the Secrets of namespace %s that other namespaces use would exceed its limit of %d routes; "+
			"make them smaller, or ask the operator to raise spec.ingress.limits.namespaces", secret.Namespace, room.Routes)
	}
	return nil
}

// AdmitRevision counts a new revision, or explains to its owner why there is no room. before may be nil.
func (l *Ledger) AdmitRevision(before, after *parse.Declaration, room Room) error {
	var costBefore parse.Cost
	if before != nil {
		costBefore = before.Cost
	}

	sizeBefore := l.Size
	copiedBefore := l.copiedChallenges
	l.Replace(before, after)
	total := l.Sub(sizeBefore)
	challenges := after.Cost.ChallengeSize().Sub(costBefore.ChallengeSize()).Add(l.copiedChallenges.Sub(copiedBefore))
	err := l.checkRevision(after, growth{total: total, lasting: total.Sub(challenges)}, room)
	if err != nil {
		l.Replace(after, before)
	}
	return err
}

// AdmitGateway checks a change of a Gateway that is already counted, with its effect on all routes. Only the fleet's limit
// applies, because other namespaces own those routes. before returns the size without the change.
func (l *Ledger) AdmitGateway(gateway model.Object, before func() parse.Size, room Room) error {
	err := l.checkMark(gateway, editMark, room)
	if err != nil && l.fractionOf(l.Sub(before()), room.Fleet) > 0 {
		return err
	}
	return nil
}

// Replacement has two declarations of one object. Before is nil if the ledger lacks the object.
type Replacement struct{ Before, After *parse.Declaration }

// AdmitSet counts a new revision of a tenant's ListenerSet and its effect on the routes that name it, or explains to its
// owner why there is no room. Every namespace that gains routes must stay within its limit.
func (l *Ledger) AdmitSet(set Replacement, routes []Replacement, roomFor func(namespace string) Room) error {
	all := append([]Replacement{set}, routes...)
	sizeBefore := l.Size
	routesBefore := map[string]int{}
	for _, r := range all {
		routesBefore[r.After.Namespace] = l.Namespaces[r.After.Namespace].Routes
	}

	for _, r := range all {
		l.Replace(r.Before, r.After)
	}

	err := l.checkSet(set.After.Object, sizeBefore, routesBefore, roomFor)
	if err != nil {
		for _, r := range all {
			l.Replace(r.After, r.Before)
		}
	}
	return err
}

// checkSet checks a ListenerSet that is already counted. routesBefore has the namespaces that it affects.
func (l *Ledger) checkSet(set model.Object, sizeBefore parse.Size, routesBefore map[string]int, roomFor func(string) Room) error {
	room := roomFor(set.Namespace)
	if added := l.Namespaces[set.Namespace].Routes - routesBefore[set.Namespace]; added > 0 {
		if err := l.checkNewRoutes(set, added, room); err != nil {
			return err
		}
	}

	for namespace, before := range routesBefore {
		limit := roomFor(namespace).Routes
		if routes := l.Namespaces[namespace].Routes; limit > 0 && routes > max(limit, before) {
			return errors.New("a namespace whose routes this ListenerSet admits would exceed its limit, because a route counts once for each listener; " +
				"add fewer listeners, or ask the operator to raise spec.ingress.limits.namespaces")
		}
	}

	switch added := l.Sub(sizeBefore); {
	case added.Routes > 0:
		return l.checkMark(set, routeMark, room)
	case l.fractionOf(added, room.Fleet) > 0:
		return l.checkMark(set, editMark, room)
	}
	return nil
}

// growth is the size that a revision and its Secrets add to the fleet.
type growth struct {
	total parse.Size
	// lasting is the part that remains when the ACME challenges are over.
	lasting parse.Size
}

// checkRevision checks a revision that is already counted against the mark for its kind of growth.
func (l *Ledger) checkRevision(d *parse.Declaration, added growth, room Room) error {
	addsRoutes := added.lasting.Routes > 0 || added.total.Routes > 0 && !l.isRenewal(d)
	switch {
	case addsRoutes:
		return l.checkNewRoutes(d.Object, d.Cost.Routes+l.copiedRoutes(d), room)
	case l.fractionOf(added.lasting, room.Fleet) > 0: // for example, a longer annotation
		return l.checkMark(d.Object, editMark, room)
	case l.fractionOf(added.total, room.Fleet) <= 0: // nothing has grown
		return nil
	case l.challenges[d.Namespace] > 1: // from here on, only ACME challenges have grown
		return l.checkMark(d.Object, furtherChallengeMark, room)
	default:
		return l.checkMark(d.Object, firstChallengeMark, room)
	}
}

// isRenewal reports whether the challenges of an object are for hosts that its namespace already uses, in another path or
// in spec.tls. It returns false if the namespace has more than maxChallenges. Such challenges are not checked as new
// routes, so that a namespace at its limit can still renew its certificates.
func (l *Ledger) isRenewal(d *parse.Declaration) bool {
	if l.challenges[d.Namespace] > maxChallenges {
		return false
	}

	usedHosts := sets.New[string]()
	for _, other := range l.declarations[d.Namespace] {
		for c := range other.Drafts {
			if !c.IsChallenge() {
				usedHosts.Insert(c.Site.Host)
			}
		}

		usedHosts.Insert(other.TLSNames()...)
		usedHosts.Insert(other.ServerAliases.Names...)
	}

	for _, host := range d.Cost.Challenges {
		names := []string{host, model.WildcardOf(host)}
		if d.Kind != model.KindIngress {
			names = model.Covering(host) // for example, the listener for the certificate has no hostname
		}
		if !usedHosts.HasAny(names...) {
			return false
		}
	}
	return true
}

// AdmitServed admits an object that the fleet already serves, but whose served revision is unknown. For example, a new
// leader finds an Ingress in the proxies' routes after the stored inputs were lost.
//
// Refusing the object would take a site down, so the limits are looser than for a change. It is refused only if the fleet
// would be more than 100% full, or if this object alone has more routes than its namespace may have.
func (l *Ledger) AdmitServed(d *parse.Declaration, room Room) error {
	return l.admitServedUpTo(servedMark, d, room)
}

// AdmitOutgrown is like AdmitServed for an edit that takes its namespace beyond its limit. It fills the fleet only as far
// as new routes may, so that the other namespaces can still make changes.
func (l *Ledger) AdmitOutgrown(d *parse.Declaration, room Room) error {
	return l.admitServedUpTo(routeMark, d, room)
}

func (l *Ledger) admitServedUpTo(m mark, d *parse.Declaration, room Room) error {
	l.Replace(nil, d)

	// The routes may have been admitted before strict mode was turned on, so measure them as in the default mode.
	packed := *l
	packed.mode = fleetmode.Default
	var err error
	if packed.checkMark(d.Object, m, room) != nil {
		err = l.checkMark(d.Object, m, room)
	}
	if room.Routes > 0 && RoutesTowardLimit(d) > room.Routes {
		err = l.checkNewRoutes(d.Object, d.Cost.Routes, room)
	}
	if err != nil {
		l.Replace(d, nil)
	}
	return err
}

// RoutesTowardLimit returns how many routes an object counts as, without the challenges that may exceed its namespace's limit.
func RoutesTowardLimit(d *parse.Declaration) int {
	if len(d.Cost.Challenges) > maxChallenges {
		return d.Cost.Routes
	}
	return d.Cost.Lasting.Routes
}

// checkNewRoutes checks a change that is already counted against the namespace's limit and routeMark. routes is only for the message.
func (l *Ledger) checkNewRoutes(o model.Object, routes int, room Room) error {
	own := l.Namespaces[o.Namespace]
	if room.Routes > 0 && own.Routes > room.Routes {
		return fmt.Errorf("namespace %s would exceed its limit of %d routes, and this %s counts as %d; delete unused routes, or ask the operator to raise spec.ingress.limits.namespaces",
			o.Namespace, room.Routes, o.Kind, routes)
	}

	return l.checkMark(o, routeMark, room)
}

func (l *Ledger) checkMark(o model.Object, m mark, room Room) error {
	allowed := m.fullness
	if l.fractionOf(l.Namespaces[o.Namespace], room.Fleet) > largeFraction {
		allowed -= m.largeMargin
	}
	if l.Fullness(room.Fleet) <= allowed {
		return nil
	}
	return fmt.Errorf("the fleet is full: %s of namespace %s may fill it to %.3g%%; delete unused routes, or ask the operator for the class of another fleet", m.changes, o.Namespace, 100*allowed)
}

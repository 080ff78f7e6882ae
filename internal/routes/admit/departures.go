package admit

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// departures has the deletionTimestamp of each object with which a namespace names a host. That of a live object is nil.
//
// An object that is deleted in the foreground, or that has a finalizer, keeps its hosts until it is gone. Whoever moves
// the site has seen the deletion succeed by then, and must not be refused for good.
type departures map[namespaceHost][]*metav1.Time

func (h *Hosts) indexDepartures(members []*Member) departures {
	all := departures{}
	add := func(namespace, host string, deleted *metav1.Time) {
		key := namespaceHost{namespace, host}
		all[key] = append(all[key], deleted)
	}
	for _, c := range h.claims {
		add(c.namespace(), c.Claim(), c.member.deletionOf(c.isRendered))
	}

	for _, m := range members {
		for _, host := range m.DetachedHosts {
			add(m.Namespace, host, m.deletionOf(true))
		}
	}

	for _, canary := range h.rendered {
		for _, rule := range canary.Rules {
			if canary.Canary { // it is no member, but keeps its hosts
				add(canary.Namespace, rule.Claim(), canary.Meta.DeletionTimestamp)
			}
		}
	}
	return all
}

// deletionOf returns the deletionTimestamp of the served or the pending revision. The edit that sets it may still wait in the queue.
func (m *Member) deletionOf(isRendered bool) *metav1.Time {
	if m.Pending != nil && (!isRendered || m.Pending.Meta.UID == m.Meta.UID) {
		return m.Pending.Meta.DeletionTimestamp
	}
	return m.Meta.DeletionTimestamp
}

// hadLeft reports whether a namespace has objects for a host, and had deleted them all when the newcomer was created.
func (d departures) hadLeft(namespace, host string, newcomer *parse.Declaration) bool {
	deletions := d[namespaceHost{namespace, host}]
	stays := func(deleted *metav1.Time) bool {
		return deleted == nil || deleted.After(newcomer.Meta.CreationTimestamp.Time)
	}
	return len(deletions) > 0 && !slices.ContainsFunc(deletions, stays)
}

type objectHost struct {
	object model.Object
	host   string
}

// findWaiting fills h.departures and h.waiting. It must follow the decision about the owners of all rules.
func (h *Hosts) findWaiting(members []*Member) {
	isDeleted := func(m *Member) bool { return m.deletionOf(true) != nil || m.deletionOf(false) != nil }
	isDeletedCanary := func(d *parse.Declaration) bool { return d.Canary && d.Meta.DeletionTimestamp != nil }
	if !slices.ContainsFunc(members, isDeleted) && !slices.ContainsFunc(h.rendered, isDeletedCanary) {
		return // avoids the indexes
	}

	h.departures = h.indexDepartures(members)
	h.waiting = sets.New[objectHost]()
	wildcards := h.indexWildcards(members, h.owners(members))
	for _, c := range slices.Concat(h.claims, challengesOf(members)) {
		if name := h.obstacleOf(c, wildcards); name != "" && h.awaitsDeparture(c, name, wildcards) {
			h.waiting.Insert(objectHost{c.member.Object, c.Claim()})
		}
	}
}

// awaitsDeparture reports whether only departing owners are in the way of a claim. obstacle is one of their names.
func (h *Hosts) awaitsDeparture(c claim, obstacle string, w wildcardIndex) bool {
	if h.departures == nil || h.earlierObstacle(c.member, c.Claim()) != "" {
		return false // an earlier refusal stays, because it may be for an object that is being reinstalled
	}

	names := []string{obstacle}
	if wildcard := w.above(c.bid()); wildcard != "" {
		names = append(names, wildcard)
	}
	if w.namesExclusiveWildcard(c) {
		names = append(names, w.allForeignBelow(c.bid(), model.Owner{})...)
	}

	newcomer := c.member.Declaration
	if !c.isRendered {
		newcomer = c.member.Pending
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !h.departures.hadLeft(w.owners[name].Namespace, name, newcomer) })
}

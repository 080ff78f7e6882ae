package admit

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// These limits bound the hosts that appear only in pending revisions, which are held or queued. Such a revision may have
// been refused for its size, so it must not fill the fleet. A host beyond the byte limits keeps its owner, but
// is routed as if no Ingress named it.
const (
	maxPendingRules              = 1000
	maxPendingHostBytes          = 16 << 10
	maxNamespacePendingHostBytes = 4 << 10
)

// reserveHosts returns the hosts for which pending revisions may add a site, which holds the routes of one host.
//
// The requests for a host without a site fall through to a wildcard or a hostless rule. For example, those for a held
// admin.example.org with a password would reach *.example.org, whose routes would then have to be closed. Such hosts are
// urgent, and are reserved before all others. Within each group, the namespaces take turns.
func reserveHosts(ingresses []*Ingress) sets.Set[model.NamespaceHost] {
	if !slices.ContainsFunc(ingresses, func(i *Ingress) bool { return i.Pending != nil }) {
		return nil
	}
	// The hosts of served revisions need no further room.
	reserved := sets.New[model.NamespaceHost]()
	for _, i := range ingresses {
		if !i.Served {
			continue
		}
		for _, rule := range i.Rules {
			reserved.Insert(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host})
		}
	}

	needs := hostNeeds{byNamespace: map[string]int{}, upTo: map[model.NamespaceHost]int{}}
	urgent, others := pendingHosts(ingresses, reserved)
	total := 0
	for _, group := range [][]model.NamespaceHost{urgent, others} {
		for _, key := range needs.takeTurns(group) {
			total += len(key.Host)
			if total > maxPendingHostBytes {
				return reserved
			}
			reserved.Insert(key)
		}
	}
	return reserved
}

// hostNeeds counts the bytes of the host names that pending revisions ask for.
type hostNeeds struct {
	byNamespace map[string]int
	// upTo has the bytes that a namespace needs up to and including a host.
	upTo map[model.NamespaceHost]int
}

// takeTurns counts hosts, and orders them so that the namespaces that ask for the most are cut off first. For example,
// a1 a2 a3 b1 becomes a1 b1 a2 a3. It drops repeated hosts, and those beyond the limit of their namespace.
func (n *hostNeeds) takeTurns(hosts []model.NamespaceHost) (queue []model.NamespaceHost) {
	for _, key := range hosts {
		isCounted := n.upTo[key] > 0
		bytes := n.byNamespace[key.Namespace] + len(key.Host)
		if isCounted || bytes > maxNamespacePendingHostBytes {
			continue
		}
		n.byNamespace[key.Namespace] = bytes
		n.upTo[key] = bytes
		queue = append(queue, key)
	}
	slices.SortStableFunc(queue, func(a, b model.NamespaceHost) int { return n.upTo[a] - n.upTo[b] })
	return queue
}

// pendingHosts returns the unserved hosts in two groups. urgent has the protected hosts whose requests would fall through
// to a wildcard or a hostless rule of their namespace.
func pendingHosts(ingresses []*Ingress, served sets.Set[model.NamespaceHost]) (urgent, others []model.NamespaceHost) {
	for _, i := range ingresses {
		if i.Pending == nil {
			continue
		}
		own := func(host string) model.NamespaceHost { return model.NamespaceHost{Namespace: i.Namespace, Host: host} }
		for _, rule := range i.Pending.Rules[:min(len(i.Pending.Rules), maxPendingRules)] {
			if served.Has(own(rule.Host)) {
				continue
			}
			fallsThrough := served.HasAny(own(model.WildcardOf(rule.Host)), own(model.AnyHost))
			if fallsThrough && i.Pending.Protects() {
				urgent = append(urgent, own(rule.Host))
			} else {
				others = append(others, own(rule.Host))
			}
		}
	}
	return urgent, others
}

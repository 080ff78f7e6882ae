package admit

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// These limits bound the hosts that appear only in pending revisions. Such a revision may have been refused for its size, so
// it must not fill the fleet. A host beyond the byte limits keeps its owner, but is routed as if no Ingress named it.
const (
	maxPendingRules              = 1000
	maxPendingHostBytes          = 16 << 10
	maxNamespacePendingHostBytes = 4 << 10
)

// reserveHosts returns the hosts for which pending revisions may add a site. Protected hosts go first if a wildcard or
// a hostless rule of their namespace would have to be closed otherwise. Namespaces get equal room.
// For example, without a site of its own, a held admin.example.org with a password would be served by *.example.org.
func reserveHosts(ingresses []*Ingress) sets.Set[model.NamespaceHost] {
	if !slices.ContainsFunc(ingresses, func(i *Ingress) bool { return i.Pending != nil }) {
		return nil
	}
	reserved := sets.New[model.NamespaceHost]()
	for _, i := range ingresses {
		if !i.Served {
			continue
		}
		for _, rule := range i.Rules {
			reserved.Insert(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host})
		}
	}

	// end is the number of bytes that a namespace needs up to and including a host. Sorting by it makes the namespaces
	// take turns, so those that ask for the most are cut off first. It is zero for a host that has not been queued.
	end := map[model.NamespaceHost]int{}
	needed := map[string]int{}
	total := 0
	for _, group := range pendingHosts(ingresses, reserved) {
		var queue []model.NamespaceHost
		for _, key := range group {
			if bytes := needed[key.Namespace] + len(key.Host); end[key] == 0 && bytes <= maxNamespacePendingHostBytes {
				needed[key.Namespace] = bytes
				end[key] = bytes
				queue = append(queue, key)
			}
		}
		slices.SortStableFunc(queue, func(a, b model.NamespaceHost) int { return end[a] - end[b] })
		for _, key := range queue {
			total += len(key.Host)
			if total > maxPendingHostBytes {
				return reserved
			}
			reserved.Insert(key)
		}
	}
	return reserved
}

// pendingHosts returns the unserved hosts in two groups. The first has the protected hosts whose requests would fall through
// to a wildcard or a hostless rule of their namespace.
func pendingHosts(ingresses []*Ingress, served sets.Set[model.NamespaceHost]) [2][]model.NamespaceHost {
	var first, others []model.NamespaceHost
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
				first = append(first, own(rule.Host))
			} else {
				others = append(others, own(rule.Host))
			}
		}
	}
	return [2][]model.NamespaceHost{first, others}
}

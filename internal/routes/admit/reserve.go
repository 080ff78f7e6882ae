package admit

import (
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// These limits bound the hosts that appear only in pending revisions, which are held or queued. Such a revision may have
// been refused for its size, so it must not fill the fleet. A host beyond the byte limits keeps its owner, but
// is routed as if no object named it.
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
//
// The aliases in exposedAliases are urgent too. reserveHosts sets that field.
func reserveHosts(members []*Member) sets.Set[model.NamespaceSite] {
	if !slices.ContainsFunc(members, func(m *Member) bool { return m.Pending != nil }) {
		return nil
	}

	reserved := servedHosts(members) // these need no further room
	findExposedAliases(members, reserved)
	urgent, others := pendingHosts(members, reserved)

	queue := hostQueue{queued: sets.New[model.NamespaceSite](), bytesByNamespace: map[string]int{}}
	queue.addGroup(urgent)
	queue.addGroup(others)

	totalBytes := 0
	for _, entry := range queue.entries {
		totalBytes += len(entry.Site.String())
		if totalBytes > maxPendingHostBytes {
			break
		}

		reserved.Insert(entry.NamespaceSite)
	}
	return reserved
}

func servedHosts(members []*Member) sets.Set[model.NamespaceSite] {
	hosts := sets.New[model.NamespaceSite]()
	for _, m := range members {
		if !m.Served {
			continue
		}
		for _, rule := range m.Rules {
			hosts.Insert(model.NamespaceSite{Namespace: m.Namespace, Site: rule.Site})
		}
	}
	return hosts
}

// pendingHosts returns the unserved hosts in two groups. urgent has the protected hosts whose requests would fall through
// to a wildcard or a hostless rule of their namespace.
func pendingHosts(members []*Member, served sets.Set[model.NamespaceSite]) (urgent, others []model.NamespaceSite) {
	for _, m := range members {
		if m.Pending == nil {
			continue
		}

		own := func(site model.SiteName) model.NamespaceSite {
			return model.NamespaceSite{Namespace: m.Namespace, Site: site}
		}
		for _, rule := range m.pendingRules() {
			if served.Has(own(rule.Site)) {
				continue
			}

			fallsThrough := rule.Site.IsTable() || hasBroaderRule(served, m.Namespace, rule.Site.Host)
			if fallsThrough && m.Pending.Protects() {
				urgent = append(urgent, own(rule.Site))
			} else {
				others = append(others, own(rule.Site))
			}
		}

		for _, name := range m.exposedAliases {
			urgent = append(urgent, own(model.HostSite(name)))
		}
	}
	return urgent, others
}

// hasBroaderRule reports whether a namespace serves the wildcard above a host, or has a rule without a host.
func hasBroaderRule(served sets.Set[model.NamespaceSite], namespace, host string) bool {
	return served.HasAny(namespaceHostSite(namespace, model.WildcardOf(host)), namespaceHostSite(namespace, model.AnyHost))
}

func namespaceHostSite(namespace, host string) model.NamespaceSite {
	return model.NamespaceSite{Namespace: namespace, Site: model.HostSite(host)}
}

// findExposedAliases sets Member.exposedAliases.
func findExposedAliases(members []*Member, served sets.Set[model.NamespaceSite]) {
	protected := sync.OnceValue(func() sets.Set[model.NamespaceSite] { return protectedHosts(members) })
	for _, m := range members {
		if m.Pending == nil {
			continue
		}

		host := m.Pending.ServerAliases.Host
		for _, name := range m.Pending.ServerAliases.Names {
			fallsToOwnHost := model.WildcardOf(name) == host
			if fallsToOwnHost || !hasBroaderRule(served, m.Namespace, name) {
				continue
			}
			if protected().HasAny(namespaceHostSite(m.Namespace, host), namespaceHostSite(m.Namespace, model.WildcardOf(host))) {
				m.exposedAliases = append(m.exposedAliases, name)
			}
		}
	}
}

// protectedHosts returns the hosts on which a served or a pending revision of a namespace has a protection.
func protectedHosts(members []*Member) sets.Set[model.NamespaceSite] {
	hosts := sets.New[model.NamespaceSite]()
	add := func(m *Member, rules []parse.Rule) {
		for _, rule := range rules {
			hosts.Insert(model.NamespaceSite{Namespace: m.Namespace, Site: rule.Site})
		}
	}
	for _, m := range members {
		if m.Served && (m.Protects() || m.Withdrawn) {
			add(m, m.Rules)
		}
		if m.Pending != nil && m.Pending.Protects() {
			add(m, m.Pending.Rules)
		}
	}
	return hosts
}

func (m *Member) pendingRules() []parse.Rule {
	if m.Pending == nil {
		return nil
	}
	return m.Pending.Rules[:min(len(m.Pending.Rules), maxPendingRules)]
}

// hostQueue has the pending hosts in the order in which they get room.
type hostQueue struct {
	entries          []queuedHost
	queued           sets.Set[model.NamespaceSite]
	bytesByNamespace map[string]int
}

type queuedHost struct {
	model.NamespaceSite
	// namespaceBytes is the length of this host and of its namespace's earlier hosts.
	namespaceBytes int
}

// addGroup appends hosts so that their namespaces take turns. For example, a1 a2 a3 b1 becomes a1 b1 a2 a3.
func (q *hostQueue) addGroup(hosts []model.NamespaceSite) {
	groupStart := len(q.entries)
	for _, key := range hosts {
		namespaceBytes := q.bytesByNamespace[key.Namespace] + len(key.Site.String())
		if q.queued.Has(key) || namespaceBytes > maxNamespacePendingHostBytes {
			continue
		}

		q.queued.Insert(key)
		q.bytesByNamespace[key.Namespace] = namespaceBytes
		q.entries = append(q.entries, queuedHost{NamespaceSite: key, namespaceBytes: namespaceBytes})
	}

	slices.SortStableFunc(q.entries[groupStart:], func(a, b queuedHost) int { return a.namespaceBytes - b.namespaceBytes })
}

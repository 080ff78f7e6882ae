package admit

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Hosts records the owner of each host. Options.HostOwners decides first, then the served output, and then the oldest
// Ingress that has a rule for the host. A host without a rule belongs to the owner of its wildcard.
//
// A site holds the routes of one host. Requests for a host without a site fall through to its wildcard, or else to the
// rules without a host. A pending revision of an Ingress (one that waits in the queue or is held) serves nothing, but can
// reserve a host: the host gets a site, so that its requests no longer fall through.
type Hosts struct {
	options *parse.Options
	// kept has the hosts that stay with their owner in the served output, because it still has a rule for them.
	kept model.Owners
	// oldest has the oldest Ingress with a rule for each host. For a kept host, only the owner's Ingresses count.
	oldest  map[string]*Ingress
	sites   map[string]*model.Site
	ordered []*model.Site
	// below lists the sites that match each wildcard. Those in Options.HostOwners come first, and the rest oldest first.
	below map[string][]string
	// belowByOwner is the cache of OwnedBelow.
	belowByOwner map[string]map[string][]string
	// reserved has the hosts that pending revisions may reserve. See reserveHosts.
	reserved sets.Set[model.NamespaceHost]
}

// AssignHosts gives each host an owner, and sets the admitted drafts of each served Ingress. Unlike ingresses, rendered
// includes the canary Ingresses. served has the owners of the served output, and may be nil.
func AssignHosts(ingresses []*Ingress, rendered []*parse.Declaration, served model.Owners, options *parse.Options, problems model.Problems) *Hosts {
	h := &Hosts{
		options: options, oldest: make(map[string]*Ingress, len(ingresses)), sites: make(map[string]*model.Site, len(ingresses)),
		below: map[string][]string{}, belowByOwner: map[string]map[string][]string{}, reserved: reserveHosts(ingresses),
		kept: make(model.Owners, len(served)),
	}
	h.keepOwners(rendered, served)

	h.addSite(model.AnyHost)
	for _, host := range slices.Sorted(maps.Keys(options.HostOwners)) {
		h.addSite(host)
	}
	for _, i := range ingresses {
		if i.Declaration == i.Pending {
			h.addPendingHosts(i)
		} else {
			h.addServedHosts(i)
		}
	}
	// Pending edits come last, so that they take no host that is being served.
	for _, i := range ingresses {
		if i.Served && i.Pending != nil {
			h.addPendingHosts(i)
		}
	}

	for _, i := range ingresses {
		if i.Served {
			h.admitDrafts(i, problems)
		}
	}

	return h
}

func (h *Hosts) addServedHosts(i *Ingress) {
	for _, rule := range i.Rules {
		if !isNamed(rule.Host) {
			continue
		}
		h.recordOldest(i, rule.Host)
		if h.MayUse(i.Namespace, rule.Host) {
			h.addSite(rule.Host)
		}
	}
}

func (h *Hosts) addPendingHosts(i *Ingress) {
	for _, rule := range i.pendingRules() {
		if !isNamed(rule.Host) {
			continue
		}
		if i.Served && !h.editMayReserve(i.Pending, rule.Host) {
			continue
		}
		h.recordOldest(i, rule.Host)
		hasRoom := h.reserved.Has(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host})
		if hasRoom && h.MayUse(i.Namespace, rule.Host) {
			h.addSite(rule.Host)
		}
	}
}

func (h *Hosts) recordOldest(i *Ingress, host string) {
	mayOwn := h.kept[host] == "" || h.kept[host] == i.Namespace
	if mayOwn && h.oldest[host] == nil {
		h.oldest[host] = i
	}
}

// editMayReserve reports whether a pending edit may reserve a host. It may if the host has no owner, or is kept by the
// edit's namespace. Otherwise the edit must have a protection. For example, *.example.org keeps serving a.example.org
// while an edit that adds this host waits, unless the edit also protects it.
func (h *Hosts) editMayReserve(edit *parse.Declaration, host string) bool {
	if h.OwnerOf(host) == "" || h.kept[host] == edit.Namespace {
		return true
	}
	return edit.Protects() && h.MayUse(edit.Namespace, host)
}

func (h *Hosts) addSite(host string) *model.Site {
	if site := h.sites[host]; site != nil {
		return site
	}
	site := &model.Site{Host: host, Owner: h.OwnerOf(host), Shared: h.options.IsShared(host)}
	h.sites[host] = site
	h.ordered = append(h.ordered, site)
	if wildcard := model.WildcardOf(host); wildcard != host {
		h.below[wildcard] = append(h.below[wildcard], host)
		delete(h.belowByOwner, wildcard)
	}

	return site
}

// OwnerOf returns the namespace that owns a host, or "".
func (h *Hosts) OwnerOf(host string) string {
	if site := h.sites[host]; site != nil {
		return site.Owner
	}
	if owner := cmp.Or(h.assignedOwner(host), h.ownerByRule(host)); owner != "" {
		return owner
	}
	return h.ownerByRule(model.WildcardOf(host))
}

// assignedOwner returns the namespace to which the operator has assigned a host or its wildcard, or "".
func (h *Hosts) assignedOwner(host string) string {
	if len(h.options.HostOwners) == 0 {
		return "" // avoids building the wildcard
	}
	return cmp.Or(h.options.HostOwners[host], h.options.HostOwners[model.WildcardOf(host)])
}

// ownerByRule returns the namespace that wins among those with a rule for exactly this host, or "".
func (h *Hosts) ownerByRule(host string) string {
	if i := h.oldest[host]; i != nil {
		return i.Namespace
	}
	return h.kept[host]
}

// MayUse reports whether a namespace may have paths on a host.
func (h *Hosts) MayUse(namespace, host string) bool {
	if host == model.AnyHost {
		return h.options.Tenants.HostlessNamespaces.Has(namespace)
	}
	return h.OwnerOf(host) == namespace || h.options.IsShared(host)
}

// SiteFor returns the site that gets the requests for a host.
func (h *Hosts) SiteFor(host string) *model.Site {
	if site := h.sites[host]; site != nil {
		return site
	}
	return cmp.Or(h.sites[model.WildcardOf(host)], h.sites[model.AnyHost])
}

// Sites returns all sites: model.AnyHost, those in Options.HostOwners, and then the rest, oldest first.
func (h *Hosts) Sites() []*model.Site { return h.ordered }

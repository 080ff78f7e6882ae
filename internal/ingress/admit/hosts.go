package admit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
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
	// owned divides the entries of below by owner. OwnedBelow fills it on demand.
	owned map[string]map[string][]string
	// reserved has the hosts that pending revisions may reserve. See reserveHosts.
	reserved sets.Set[model.NamespaceHost]
}

// AssignHosts gives each host an owner, and sets the admitted claims of each served Ingress. Unlike ingresses, rendered
// includes the canary Ingresses. served has the owners of the served output, and may be nil.
func AssignHosts(ingresses []*Ingress, rendered []*parse.Ingress, served model.Owners, options *parse.Options, problems model.Problems) *Hosts {
	h := &Hosts{
		options: options, oldest: make(map[string]*Ingress, len(ingresses)), sites: make(map[string]*model.Site, len(ingresses)),
		below: map[string][]string{}, owned: map[string]map[string][]string{}, reserved: reserveHosts(ingresses),
		kept: make(model.Owners, len(served)),
	}
	h.keepOwners(rendered, served)

	h.addSite(model.AnyHost)
	for _, host := range slices.Sorted(maps.Keys(options.HostOwners)) {
		h.addSite(host)
	}
	for _, i := range ingresses {
		h.claim(i, i.Ingress)
	}
	// The loop above covered served revisions, and Ingresses that have only a pending one. Pending edits of served
	// Ingresses come last, so that they take no host that is being served.
	for _, i := range ingresses {
		if i.Served && i.Pending != nil {
			h.claim(i, i.Pending)
		}
	}

	for _, i := range ingresses {
		if i.Served {
			h.admitClaims(i, problems)
		}
	}

	return h
}

// claim records the hosts of one revision of an Ingress, and adds a site for each host that it may use.
func (h *Hosts) claim(i *Ingress, revision *parse.Ingress) {
	isPending := revision == i.Pending
	for at, rule := range revision.Rules {
		if isPending && at == maxPendingRules {
			return
		}
		if !isNamed(rule.Host) {
			continue
		}
		isPendingEdit := isPending && i.Served
		if isPendingEdit && !h.editMayClaim(revision, rule.Host) {
			continue
		}

		isKeptByOther := h.kept[rule.Host] != "" && h.kept[rule.Host] != i.Namespace
		if h.oldest[rule.Host] == nil && !isKeptByOther {
			h.oldest[rule.Host] = i
		}
		// Pending revisions may add only a limited number of sites, which reserveHosts has chosen.
		mayAddSite := !isPending || h.reserved.Has(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host})
		if mayAddSite && h.MayUse(i.Namespace, rule.Host) {
			h.addSite(rule.Host)
		}
	}
}

// editMayClaim reports whether a pending edit may reserve a host. It may if the host has no owner, or is kept by the
// edit's namespace. Otherwise the edit must have a protection. For example, *.example.org keeps serving a.example.org
// while an edit that adds this host waits, unless the edit also protects it.
func (h *Hosts) editMayClaim(edit *parse.Ingress, host string) bool {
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
		delete(h.owned, wildcard)
	}

	return site
}

func (h *Hosts) admitClaims(i *Ingress, problems model.Problems) {
	for _, rule := range i.Rules {
		isEmpty := rule.Implicit && len(rule.Claims) == 0
		hasInvalidHost := rule.Host == "" // a rule without a host has model.AnyHost
		if hasInvalidHost || isEmpty {
			continue
		}
		switch {
		case h.MayUse(i.Namespace, rule.Host):
			i.HasHost = true
			for at := range rule.Claims {
				h.admitClaim(i, &rule.Claims[at], problems)
			}
			for at := range rule.Snippets {
				h.admitClaim(i, &rule.Snippets[at], problems)
			}
		case rule.Host == model.AnyHost:
			problems.Report(rule.From, model.ReasonHostMissing, "rules without a host are not allowed in namespace %s; set a host, or add the namespace to hostlessNamespaces", i.Namespace)
		default:
			problems.Add(h.Taken(rule.From, rule.Host))
		}
	}
}

func (h *Hosts) admitClaim(i *Ingress, c *parse.Claim, problems model.Problems) {
	switch {
	case c.Err != nil && !c.Listed:
		problems.Report(c.From, model.ReasonPathUnsupported, "host %s: %v", c.Host, c.Err)
	case c.Err != nil:
		problems.Report(c.From, model.ReasonPathUnsupported, "host %s, path %s: %v", c.Host, model.Quote(c.Path.Declared), c.Err)
	case c.Path.Kind != model.Expression && h.IsReserved(i.Namespace, c.Host, c.Path.Value):
		problems.Report(c.From, model.ReasonHostTaken, "host %s, path %s: ACME challenge paths are reserved for namespace %s, which owns the shared host",
			c.Host, model.Quote(c.Path.Declared), h.OwnerOf(c.Host))
	default:
		i.Admitted = append(i.Admitted, c)
	}
}

// Taken returns the problem of a field that names another namespace's host.
func (h *Hosts) Taken(from model.Origin, host string) model.Problem {
	p := model.NewProblem(from, model.ReasonHostTaken, "host %s belongs to namespace %s, so this Ingress is ignored for that host", host, h.OwnerOf(host))
	p.Host = host
	return p
}

// OwnerOf returns the namespace that owns a host, or "".
func (h *Hosts) OwnerOf(host string) string {
	if site := h.sites[host]; site != nil {
		return site.Owner
	}
	if owner := cmp.Or(h.assignedOwner(host), h.claimant(host)); owner != "" {
		return owner
	}
	return h.claimant(model.WildcardOf(host))
}

// assignedOwner returns the namespace to which the operator has assigned a host or its wildcard, or "".
func (h *Hosts) assignedOwner(host string) string {
	if len(h.options.HostOwners) == 0 {
		return "" // avoids building the wildcard
	}
	return cmp.Or(h.options.HostOwners[host], h.options.HostOwners[model.WildcardOf(host)])
}

// claimant returns the namespace that wins among those with a rule for exactly this host, or "".
func (h *Hosts) claimant(host string) string {
	if i := h.oldest[host]; i != nil {
		return i.Namespace
	}
	return h.kept[host]
}

// MayUse reports whether a namespace may have paths on a host.
func (h *Hosts) MayUse(namespace, host string) bool {
	if host == model.AnyHost {
		return h.options.HostlessNamespaces.Has(namespace)
	}
	return h.OwnerOf(host) == namespace || h.options.IsShared(host)
}

// IsReserved reports whether a path is for ACME challenges, and the host belongs to another namespace. It is
// unrelated to the hosts that pending revisions reserve.
func (h *Hosts) IsReserved(namespace, host, path string) bool {
	return strings.HasPrefix(path, urlpath.ACME) && host != model.AnyHost && h.OwnerOf(host) != namespace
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

// Below returns the hosts that match a wildcard and have a site, in the order of Sites.
func (h *Hosts) Below(wildcard string) []string { return h.below[wildcard] }

// OwnedBelow is Below for the hosts of one namespace.
func (h *Hosts) OwnedBelow(namespace, wildcard string) []string {
	if len(h.below[wildcard]) > 0 && h.owned[wildcard] == nil {
		byOwner := map[string][]string{}
		for _, host := range h.below[wildcard] {
			owner := h.sites[host].Owner
			byOwner[owner] = append(byOwner[owner], host)
		}
		h.owned[wildcard] = byOwner
	}
	return h.owned[wildcard][namespace]
}

// ReportWildcardExceptions tells the owner of a wildcard that other namespaces have taken hosts below it, unless the
// operator has arranged that.
func (h *Hosts) ReportWildcardExceptions(problems model.Problems) {
	for _, wildcard := range slices.Sorted(maps.Keys(h.below)) {
		i := h.oldest[wildcard]
		if i == nil || !i.Served || h.options.HostOwners[wildcard] != "" {
			continue
		}
		for _, host := range slices.Backward(h.below[wildcard]) {
			site := h.sites[host]
			arrangedByOperator := h.options.HostOwners[host] != "" || site.Shared
			if site.Owner != i.Namespace && !arrangedByOperator {
				problems.Add(model.NewProblem(i.At("spec.rules"), model.ReasonHostTaken,
					"host %s does not get the requests for %s, which belongs to namespace %s; to reserve the domain, ask the operator to add the wildcard to hostOwners",
					wildcard, host, site.Owner).AsDifference())
			}
		}
	}
}

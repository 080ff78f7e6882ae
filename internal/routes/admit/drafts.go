package admit

import (
	"cmp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

func (h *Hosts) admitDrafts(i *Ingress, problems model.Problems) {
	for _, rule := range i.Rules {
		isEmpty := rule.Implicit && len(rule.Drafts) == 0
		hasInvalidHost := rule.Host == "" // a rule without a host has model.AnyHost
		if hasInvalidHost || isEmpty {
			continue
		}
		switch {
		case h.MayUse(i.Namespace, rule.Host):
			i.HasHost = true
			if model.IsTable(rule.Host) && h.BelongsToIngresses(rule.Claim()) {
				problems.Add(h.Taken(rule.From, rule.Claim())) // the route still serves the Gateways' hosts below this wildcard
			}
			for at := range rule.Drafts {
				h.admitDraft(i, &rule.Drafts[at], problems)
			}
			for at := range rule.Snippets {
				h.admitDraft(i, &rule.Snippets[at], problems)
			}
		case rule.Host == model.AnyHost:
			problems.Report(rule.From, model.ReasonHostMissing, "rules without a host are not allowed in namespace %s; set a host, or add the namespace to spec.ingress.tenants.hostlessNamespaces", i.Namespace)
		case !rule.ClaimsNothing:
			problems.Add(h.Taken(rule.From, rule.Claim()))
		}
	}
}

func (h *Hosts) admitDraft(i *Ingress, c *parse.Draft, problems model.Problems) {
	switch {
	case c.Unmatchable: // package protect closes its requests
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

// IsReserved reports whether a path is for ACME challenges, and the host belongs to another namespace. It is
// unrelated to the hosts that pending revisions reserve.
func (h *Hosts) IsReserved(namespace, host, path string) bool {
	return strings.HasPrefix(path, urlpath.ACME) && host != model.AnyHost && !model.IsTable(host) && h.OwnerOf(host) != namespace
}

// Taken returns the problem of a field that names another namespace's host.
func (h *Hosts) Taken(from model.Origin, host string) model.Problem {
	owner := h.OwnerOf(host)
	p := model.NewProblem(from, model.ReasonHostTaken, "host %s belongs to namespace %s, so this %s is ignored for that host", host, cmp.Or(h.assignedOwner(host), owner), from.Kind)
	isKeptWithoutRule := h.kept[host] != "" && h.oldest[host].Ingress == nil
	switch isIngress := from.Kind == model.KindIngress; {
	case isIngress && model.IsGatewayTenant(owner) && isKeptWithoutRule:
		p.Message = "host " + host + " is kept for routes that have lost their listener, so this Ingress is ignored for that host"
		p.Fix = "ask the operator to assign it in spec.ingress.tenants.hostOwners"
	case isIngress && model.IsGatewayTenant(owner):
		p.Message = "host " + host + " belongs to the fleet's Gateways, so this Ingress is ignored for that host"
		p.Fix = "delete the host's routes to move it, or use a route, also for cert-manager's solver"
	case !isIngress && cmp.Or(h.assignedOwner(host), from.Namespace) != from.Namespace:
		p.Fix = "ask the operator to change spec.ingress.tenants.hostOwners"
	case !isIngress:
		p.Message = "host " + host + " belongs to the Ingresses of namespace " + owner + ", so this route is ignored for that host"
		p.Fix = "delete the host's Ingresses to move it, or use an Ingress, also for cert-manager's solver"
	}
	p.Host = host
	return p
}

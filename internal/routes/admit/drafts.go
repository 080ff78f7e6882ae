package admit

import (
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
			for at := range rule.Drafts {
				h.admitDraft(i, &rule.Drafts[at], problems)
			}
			for at := range rule.Snippets {
				h.admitDraft(i, &rule.Snippets[at], problems)
			}
		case rule.Host == model.AnyHost:
			problems.Report(rule.From, model.ReasonHostMissing, "rules without a host are not allowed in namespace %s; set a host, or add the namespace to spec.ingress.tenants.hostlessNamespaces", i.Namespace)
		default:
			problems.Add(h.Taken(rule.From, rule.Host))
		}
	}
}

func (h *Hosts) admitDraft(i *Ingress, c *parse.Draft, problems model.Problems) {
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

// IsReserved reports whether a path is for ACME challenges, and the host belongs to another namespace. It is
// unrelated to the hosts that pending revisions reserve.
func (h *Hosts) IsReserved(namespace, host, path string) bool {
	return strings.HasPrefix(path, urlpath.ACME) && host != model.AnyHost && h.OwnerOf(host) != namespace
}

// Taken returns the problem of a field that names another namespace's host.
func (h *Hosts) Taken(from model.Origin, host string) model.Problem {
	p := model.NewProblem(from, model.ReasonHostTaken, "host %s belongs to namespace %s, so this Ingress is ignored for that host", host, h.OwnerOf(host))
	p.Host = host
	return p
}

package resolve

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// servicePort is a port of a Service, as an Ingress spells it.
type servicePort struct {
	service model.Object
	port    networkingv1.ServiceBackendPort
}

// passthroughPorts returns the ports that ssl-passthrough names for its hosts. Their pods expect TLS, even while a protection
// keeps the connections from passing through.
func (r *resolver) passthroughPorts() sets.Set[servicePort] {
	drafts := map[model.SiteName][]*parse.Draft{}
	for _, m := range r.Members {
		for _, rule := range m.Rules {
			if m.Served && m.AsksForPassthrough && r.Hosts.IsOnlyOf(m.Namespace, rule.Site) {
				drafts[rule.Site] = nil
			}
		}
	}
	if len(drafts) == 0 {
		return nil
	}

	for _, m := range r.Members {
		for _, draft := range m.Admitted {
			if earlier, isAsked := drafts[draft.Site]; isAsked {
				drafts[draft.Site] = append(earlier, draft)
			}
		}
	}

	ports := sets.New[servicePort]()
	for _, all := range drafts {
		if root, found := parse.RootOf(all, func(c *parse.Draft) *model.Route { return &c.Route }); found && root.To != nil {
			ports.Insert(servicePort{root.Target(), root.To.Port})
		}
	}
	return ports
}

// encryptForPassthrough makes the route of an Ingress use TLS if it leads to one of the passthroughPorts. As in ingress-nginx,
// that applies on all hosts.
func (r *resolver) encryptForPassthrough(route *model.Route, draft *parse.Draft) {
	if !r.needsTLSForPassthrough(draft) {
		return
	}

	switch route.Traffic.Protocol {
	case "GRPC", "GRPCS":
		route.Traffic.Protocol = "GRPCS"
	default:
		route.Traffic.Protocol = "HTTPS"
	}
}

func (r *resolver) needsTLSForPassthrough(draft *parse.Draft) bool {
	expectsTLS := draft.To != nil && draft.From.Kind == model.KindIngress && r.tlsPorts.Has(servicePort{draft.Target(), draft.To.Port})
	return expectsTLS && !slices.Contains(r.Options.Defaults.Locked, "backend-protocol")
}

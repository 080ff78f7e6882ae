package protect

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// This file decides which hosts with ssl-passthrough get their connections without decryption.
//
// The client of such a connection chooses both the path and the Host header. The connection therefore stands in for every
// route of its host, and for every route of the namespace to the same Service. It gets the source lists and limits of the
// route for "/". If one of those routes has any other protection, the proxies terminate TLS.

// passthroughs is the state of one call of PassThrough.
type passthroughs struct {
	members []*admit.Member
	hosts   *admit.Hosts
	options *parse.Options
	// byService has the routes to each Service from its own namespace, even if they are closed.
	byService map[model.Object][]*model.Route
	// obstacles has the results of checkHost.
	obstacles map[model.SiteName]error
	// bypassed has the results of bypassedElsewhere.
	bypassed map[serviceChecks]*model.Route
}

// serviceChecks identifies the checks with which connections reach a Service.
type serviceChecks struct {
	service model.Object
	checks  string
}

var errWildcard = errors.New("ingress-nginx passes no wildcard through either; add a rule for each host")

// PassThrough sets model.Site.Passthrough, or reports why it cannot. It must follow Apply, which closes routes.
func PassThrough(members []*admit.Member, hosts *admit.Hosts, options *parse.Options, problems model.Problems) {
	asking := slices.DeleteFunc(slices.Clone(members), func(m *admit.Member) bool { return !m.Served || !m.AsksForPassthrough })
	if len(asking) == 0 {
		return
	}

	p := &passthroughs{
		members: members, hosts: hosts, options: options,
		obstacles: map[model.SiteName]error{}, bypassed: map[serviceChecks]*model.Route{},
	}
	p.indexServices()

	for _, m := range asking {
		for _, rule := range m.Rules {
			isEmpty := rule.Implicit && len(rule.Drafts) == 0
			if isEmpty || rule.Site.IsZero() || !hosts.MayUse(m.Namespace, rule.Site) {
				continue // package admit has reported the rule
			}
			if err := p.passHost(m.Namespace, rule.Site, problems); err != nil {
				problems.Add(terminated(m, rule.Site, err))
			}
		}
	}
}

func terminated(m *admit.Member, site model.SiteName, cause error) model.Problem {
	problem := model.NewProblem(m.At(parse.AnnotationsField), model.ReasonAnnotationNotApplied,
		"host %s: the proxy terminates TLS despite ssl-passthrough, because %v", site, cause)
	problem.Annotation = parse.AnnotationPassthrough
	if errors.Is(cause, errWildcard) {
		return problem.AsTuning()
	}
	return problem
}

// indexServices fills byService. A server-snippet that refuses a path counts for all Services of its host.
func (p *passthroughs) indexServices() {
	listed := p.options.Tenants.PassthroughNamespaces
	declared := map[model.Origin]model.Object{}
	for _, m := range p.members {
		if listed.Has(m.Namespace) {
			for draft := range m.Drafts {
				declared[draft.From] = draft.Target()
			}
		}
	}

	p.byService = map[model.Object][]*model.Route{}
	for _, site := range p.hosts.Sites() {
		services := sets.New[model.Object]()
		hostRefusals := map[string]*model.Route{}
		for _, r := range site.WithSnippets() {
			if s := r.Path.Snippet; s != nil && s.WholeHost && s.Refuses {
				hostRefusals[r.From.Namespace] = r
			}

			for _, service := range append(r.Canaries(), cmp.Or(r.Service(), declared[r.From])) {
				if service.Namespace == r.From.Namespace && listed.Has(service.Namespace) {
					p.byService[service] = append(p.byService[service], r)
					services.Insert(service)
				}
			}
		}

		for service := range services {
			if refusal := hostRefusals[service.Namespace]; refusal != nil {
				p.byService[service] = append(p.byService[service], refusal)
			}
		}
	}
}

// passHost lets the connections for a host pass through, or returns why they are decrypted.
func (p *passthroughs) passHost(namespace string, name model.SiteName, problems model.Problems) error {
	switch {
	case name == model.AnySite:
		return errors.New("the rule has no host; set one")
	case !p.hosts.IsOnlyOf(namespace, name):
		return errors.New("the host is shared; use a host that is not in spec.ingress.tenants.sharedHosts")
	case strings.HasPrefix(name.Host, "*"):
		return errWildcard
	}

	if err, isDecided := p.obstacles[name]; isDecided {
		return err
	}

	site := p.hosts.Site(name)
	var root *model.Route
	if site != nil {
		root, _ = parse.RootOf(site.Routes, func(r *model.Route) *model.Route { return r })
	}

	p.obstacles[name] = p.checkHost(site, root, namespace)
	if p.obstacles[name] == nil {
		site.Passthrough = connectionRoute(root)
		reportPlainPaths(site, problems)
	}
	return p.obstacles[name]
}

// checkHost returns why the connections of a site cannot go to the Service of root. Both may be nil.
func (p *passthroughs) checkHost(site *model.Site, root *model.Route, namespace string) error {
	if locked := p.options.Defaults.LockedForRequests(); locked != "" {
		return model.Errorf("the fleet's default %s is locked, and needs decryption; ask the operator to unlock it", locked)
	}
	if root == nil {
		return model.DependentError(errors.New("the host has neither the prefix / nor a default backend; add one of them"))
	}

	bypassed := p.firstBypassed(root, append([]*model.Route{root}, site.WithSnippets()...))
	if bypassed == nil {
		bypassed = p.bypassedElsewhere(root)
	}

	hasSourceList := root.Access.Sources != nil || root.Access.Defaults.Allow || root.Access.Defaults.Deny
	switch {
	case bypassed != nil:
		return model.Errorf("the connections would bypass a protection or a closed path of %s on host %s; "+
			"remove that if the pods enforce it, or move it to another host and Service", bypassed.From.Object, bypassed.Site.Host)
	case root.Action.Kind != model.Forward, root.Action.ExternalName != "", root.From.Namespace != namespace:
		return errors.New("the path / does not lead to the pods of a Service; remove its redirect or fixed response, or use a Service with endpoints")
	case root.Action.Backend.Verification != nil:
		return errors.New("the proxy cannot enforce proxy-ssl-verify on a connection that passes through; remove one of the two annotations")
	case hasSourceList && len(p.options.TrustedProxies) > 0:
		return errors.New("its source list applies to the address that a trusted proxy sends in a header; " +
			"let the pods enforce the list, or use a fleet without spec.ingress.listeners.trustedProxies")
	}
	return nil
}

// bypassedElsewhere is firstBypassed for all routes to the Service of root. Many hosts can have the same Service.
func (p *passthroughs) bypassedElsewhere(root *model.Route) *model.Route {
	key := serviceChecks{root.Service(), fmt.Sprint(root.Access.Sources, root.Access.Limits, root.Access.Defaults)}
	if _, isKnown := p.bypassed[key]; !isKnown {
		p.bypassed[key] = p.firstBypassed(root, p.byService[key.service])
	}
	return p.bypassed[key]
}

// firstBypassed returns the first route with a protection that the connections for root would lack, or nil. It skips ACME
// challenges, so that renewing a certificate changes nothing.
func (p *passthroughs) firstBypassed(root *model.Route, routes []*model.Route) *model.Route {
	for _, r := range routes {
		refusesPaths := r.Access.Siblings != nil || hasMember(r) && p.members[r.Rank].Refusals != ""
		readsRequests := r.Access.Authentication != nil || r.Access.ClientPolicy != nil || r.Access.ForgedHeaders != nil
		isBypassed := r.IsClosed() || refusesPaths || readsRequests || !includesAddressRules(&root.Access, &r.Access)
		if isBypassed && r.Path.Challenge() == "" {
			return r
		}
	}
	return nil
}

// includesAddressRules reports whether a has all source lists and rate limits of other.
func includesAddressRules(a, other *model.Access) bool {
	hasSources := other.Sources == nil || reflect.DeepEqual(a.Sources, other.Sources)
	hasLimits := other.Limits == nil || reflect.DeepEqual(a.Limits, other.Limits)
	lacksDefault := other.Defaults.Allow && !a.Defaults.Allow || other.Defaults.Deny && !a.Defaults.Deny
	return hasSources && hasLimits && !lacksDefault
}

// connectionRoute returns the route for the connections of a host, with the checks and the Service of root.
func connectionRoute(root *model.Route) *model.Route {
	a := &root.Access
	return &model.Route{
		From: root.From, Site: root.Site, Path: model.Prefix("/"), Rank: root.Rank,
		Access: model.Access{Sources: a.Sources, Limits: a.Limits, Defaults: a.Defaults, Revision: a.Revision},
		Action: model.Action{Kind: model.Forward, Backend: rows.StreamBackend(root.Action.Backend)},
	}
}

// reportPlainPaths notes the paths that HTTPS no longer reaches, because they lead elsewhere than the connections.
func reportPlainPaths(site *model.Site, problems model.Problems) {
	to := site.Passthrough.Action.Backend
	for _, r := range site.Routes {
		hasSamePort := r.Action.Kind == model.Forward && r.Action.Backend.Reference.Key == to.Reference.Key
		if !hasSamePort && r.Path.Declared != "" && r.Path.Challenge() == "" {
			problem := model.NewProblem(r.From, model.ReasonAnnotationIgnored,
				"host %s, path %s: only plain HTTP uses this path, because ssl-passthrough sends all TLS connections to %s; use another host for it",
				site.Name, model.Quote(r.Path.Declared), to.Service)
			problems.Add(problem.AsDependent())
		}
	}
}

package protect

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// maxForgedHeaders keeps the headers that one route removes within a row.
const maxForgedHeaders = 64

// keptHeaders are never removed. An open API needs the client's credentials, and the proxies set the others.
var keptHeaders = []string{
	"authorization", "cookie", "x-request-id", "x-real-ip", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port", "x-forwarded-proto",
}

// identity has the headers that an authentication server sets on a route, and that its Service therefore trusts.
type identity struct {
	route   *model.Route
	headers []string
}

func identityHeadersOf(a *model.Authentication) (names []string) {
	if a != nil && a.Policy.External != nil {
		for _, name := range a.Policy.External.IdentityHeaders {
			names = append(names, rows.Dashed(name))
		}
	}
	return names
}

func (p *protector) addIdentity(r *model.Route, service model.Object, a *model.Authentication) {
	headers := identityHeadersOf(a)
	isSame := func(other identity) bool {
		return other.route.Site == r.Site && other.route.From.Namespace == r.From.Namespace && slices.Equal(other.headers, headers)
	}
	if len(headers) > 0 && !slices.ContainsFunc(p.identities[service][r.Site.Host], isSame) {
		p.identities.add(service, r.Site.Host, identity{route: r, headers: headers})
	}
}

// recordIdentity records the headers of a draft, even if it is not served.
func (c closer) recordIdentity(draft *parse.Draft) {
	if c.revision.Auth != nil && draft.To != nil && !c.pendingBudget.isDryRun {
		c.addIdentity(&draft.Route, draft.Target(), &c.revision.Auth.Authentication)
	}
}

// recordServedIdentities adds the headers of the fleet's default authentication, and those that canaries receive.
func (p *protector) recordServedIdentities() {
	fleet := model.Fleet{Sites: p.hosts.Sites()}
	for r := range fleet.Routes {
		if r.Access.Authentication != nil && r.Action.Kind == model.Forward {
			for _, service := range append(r.Canaries(), r.Service()) {
				p.addIdentity(r, service, r.Access.Authentication)
			}
		}
	}
}

// removeForgedHeaders makes a route remove the headers that its Service trusts on that host, unless it sets them itself.
func (p *protector) removeForgedHeaders(s *site, r *model.Route) {
	if r.Action.Kind != model.Forward || r.PassesThrough() || len(p.identities) == 0 {
		return
	}

	names := sets.New[string]()
	for each := range p.identities.near(s.servicesOf(r), r.Site) {
		if each.route.From.Namespace == r.From.Namespace && each.route.Site.SharesHostsWith(r.Site) {
			names.Insert(each.headers...)
		}
	}

	names.Delete(keptHeaders...).Delete(identityHeadersOf(r.Access.Authentication)...)
	if names.Len() > maxForgedHeaders {
		p.problems.Report(r.From, model.ReasonPathTaken, "host %s, path %s: requests get 403, because other routes to its Service have more than %d "+
			"different auth-response-headers, which clients could forge here; use fewer", r.Site.Host, model.Quote(r.Path.Declared), maxForgedHeaders)
		closeRoute(r)
	} else if names.Len() > 0 {
		r.Access.ForgedHeaders = sets.List(names)
	}
}

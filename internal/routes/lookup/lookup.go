// Package lookup turns admitted drafts into routes. It looks up their Services, Secrets and authentication
// servers. A protection that cannot be enforced closes its routes.
package lookup

import (
	"cmp"
	"sync"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// Input holds the admitted Ingresses and the objects that they can refer to.
type Input struct {
	Ingresses []*admit.Ingress
	Hosts     *admit.Hosts
	Services  *Services
	Secrets   *secrets.Index
	Options   *parse.Options
}

// Result has the routes, oldest first, with their backends and files. Several routes can still have the same path.
type Result struct {
	Routes         []*model.Route
	AuthBackends   []*model.Backend
	ClientPolicies []*model.ClientPolicy
	Defaults       model.Defaults
	// ClientCAs is keyed by host, and PasswordFiles by path.
	ClientCAs     map[string]*secrets.ClientCA
	PasswordFiles map[string][]byte
}

type resolver struct {
	Input
	out      Result
	problems model.Problems

	// defaultAuthErr says why the default authentication cannot be enforced.
	defaultAuthErr   error
	usageByNamespace map[string]usage
	clientCerts      clientCerts

	secretCache   cache[model.Object, *secrets.Secret]
	passwordCache cache[passwordKey, secrets.Passwords]
	// declared caches the results of declaredPathsOf, by namespace.
	declared map[string]map[model.SiteName]*declaredPaths
}

// Routes resolves the operator's default backend, and the admitted drafts of all served Ingresses.
func Routes(in Input, problems model.Problems) Result {
	r := &resolver{
		Input: in, problems: problems, out: Result{ClientCAs: map[string]*secrets.ClientCA{}, PasswordFiles: map[string][]byte{}},
		usageByNamespace: map[string]usage{}, clientCerts: newClientCerts(), declared: map[string]map[model.SiteName]*declaredPaths{},
	}

	r.defaultAuthErr = r.resolveDefaults()
	if in.Options.DefaultBackend.Name != "" {
		r.addDefaultBackend()
	}

	// Client policies come first, because a newer Ingress also protects the routes of older ones.
	clientCertErrors := r.chooseClientPolicies()
	for _, i := range in.Ingresses {
		if i.Served {
			r.addRoutes(i, clientCertErrors[i])
		}
	}

	return r.out
}

func (r *resolver) addDefaultBackend() {
	to := &networkingv1.IngressServiceBackend{Name: r.Options.DefaultBackend.Name, Port: r.Options.DefaultBackendPort}
	from := model.Origin{Object: r.Options.DefaultBackend, Field: "defaultBackend"}
	route := &model.Route{From: from, Site: model.AnySite, Path: model.Path{Kind: model.Fallback, Value: "/"}, Rank: model.NoRank}
	err := r.applyDefaults(route, r.Options.Defaults.ForOperator())
	r.setAction(route, to, parse.HasValidNames(to))
	if err != nil {
		r.reportClosed(from, err)
		route.Action = model.Action{Kind: model.Close, Suspended: true}
	}
	r.out.Routes = append(r.out.Routes, route)
}

// addRoutes turns the admitted drafts of an Ingress into routes. clientCertErr says why its client certificate policy
// cannot be enforced, or is nil.
func (r *resolver) addRoutes(i *admit.Ingress, clientCertErr error) {
	auth, ingressErr := r.resolveProtections(i, clientCertErr)
	r.reportClosed(i.Origin, ingressErr)
	isIngressRefused := i.Closed || i.Withdrawn
	closesAllRoutes := isIngressRefused || ingressErr != nil
	for _, draft := range i.Admitted {
		// A draft that comes from the app-root annotation instead of http.paths has no declared path to close.
		onlyRedirectsToAppRoot := !draft.Listed && draft.Action.AppRoot != nil
		if closesAllRoutes && onlyRedirectsToAppRoot {
			continue
		}
		route := &model.Route{
			From: draft.From, Site: draft.Site, Path: draft.Path, ServiceNamespace: draft.ServiceNamespace, Weight: draft.Weight,
			HasSnippets: draft.HasSnippets, Rank: i.Rank, Sequence: len(r.out.Routes),
		}
		var routeErr error
		if !closesAllRoutes {
			route.Access = draft.Access
			route.Traffic = draft.Traffic
			route.Action = draft.Action
			r.applyAuthentication(route, auth)
			routeErr = cmp.Or(r.applyClientPolicy(route), r.applyDefaults(route, i.Inherited))
		}

		// This also reports the problems of a closed route's Service.
		r.setAction(route, draft.To, draft.ValidNames)
		if draft.UnresolvedStatus != 0 && route.Action.Kind == model.Forward && !r.Resolves(draft.Target(), draft.To.Port) {
			route.Action = model.Action{Kind: model.Close, Status: draft.UnresolvedStatus, Suspended: true, Revision: draft.Access.Revision}
		}
		routeErr = cmp.Or(routeErr, rows.Validate(route))
		r.reportClosed(route.From, routeErr)
		// If a protected /admin had no route, an open / would get its requests.
		protectedWithoutBackend := route.Action.Kind == "" && i.Protects()
		if closesAllRoutes || routeErr != nil || protectedWithoutBackend {
			// Unless the Ingress or the draft itself is refused, the route is only suspended: it is closed until its
			// protections can be enforced, for example until its password Secret exists.
			isRefused := isIngressRefused || draft.IsClosed()
			route.Action = model.Action{Kind: model.Close, Suspended: !isRefused, Revision: draft.Access.Revision}
		}
		r.out.Routes = append(r.out.Routes, route)
	}
}

// resolveProtections resolves the authentication of an Ingress, and counts its networks toward its namespace's limit. It
// returns an error unless all protections can be enforced.
func (r *resolver) resolveProtections(i *admit.Ingress, clientCertErr error) (auth *authentication, err error) {
	if i.Closed {
		return nil, nil
	}
	if i.Sources != nil {
		err = r.reserveNetworks(i.Namespace, len(i.Sources.Allow)+len(i.Sources.Deny))
	}
	if err == nil && i.Auth != nil {
		auth, err = r.authentication(i)
	}
	err = cmp.Or(err, clientCertErr)
	if err == nil && i.Limits != nil {
		err = r.reserveNetworks(i.Namespace, len(i.Limits.Exempt))
	}
	return auth, err
}

func (r *resolver) reportClosed(from model.Origin, err error) {
	if err != nil {
		r.problems.Report(from.At(cmp.Or(from.Field, parse.AnnotationsField)), model.ReasonAnnotationInvalid, "requests get 403 because %v", err)
	}
}

// cache computes each value once.
type cache[K comparable, V any] struct{ values map[K]func() (V, error) }

func (c *cache[K, V]) get(key K, compute func() (V, error)) (V, error) {
	if c.values == nil {
		c.values = map[K]func() (V, error){}
	}
	if c.values[key] == nil {
		c.values[key] = sync.OnceValues(compute)
	}
	return c.values[key]()
}

// Package lookup turns admitted claims into routes. It looks up their Services, Secrets and authentication
// servers. A protection that cannot be enforced closes its routes.
package lookup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-project/holdfast/internal/ingress/admit"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/secrets"
)

const (
	// MaxSecrets bounds the Secrets of one namespace that are watched by name, and those that its protections use.
	// Each costs a watch on the API server and a file in the output.
	MaxSecrets = 100
	// maxSecretBytes bounds the data of all Secrets that the protections of one namespace use.
	maxSecretBytes = 1 << 20
	// maxNamespaceNetworks bounds the source lists of one namespace.
	maxNamespaceNetworks = 50000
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
	// defaultsErr says why the default authentication cannot be enforced.
	defaultsErr error
	// used is keyed by namespace.
	used map[string]usage
	// policies is keyed by namespace too, because a tenant of a shared host must not lock out another's clients.
	policies map[model.NamespaceHost]*clientPolicy
	// depths has the values of auth-tls-verify-depth with which a namespace uses a Secret, up to maxVerifyDepths.
	depths map[secretUse][]int

	secretCache   cache[model.Object, *secrets.Secret]
	passwordCache cache[passwordKey, secrets.Passwords]
	caCache       cache[caKey, *secrets.ClientCA]
	// declared caches the results of declaredPathsOf, by namespace.
	declared map[string]map[string]*declaredPaths
}

type usage struct{ networks, secrets, secretBytes int }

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

// Routes resolves the operator's default backend, and the admitted claims of all served Ingresses.
func Routes(in Input, problems model.Problems) Result {
	r := &resolver{
		Input: in, problems: problems, out: Result{ClientCAs: map[string]*secrets.ClientCA{}, PasswordFiles: map[string][]byte{}},
		used: map[string]usage{}, policies: map[model.NamespaceHost]*clientPolicy{}, depths: map[secretUse][]int{}, declared: map[string]map[string]*declaredPaths{},
	}

	r.defaultsErr = r.resolveDefaults()
	if to := in.Options.DefaultBackend; to.Service != "" {
		from := model.Origin{Object: model.Object{Kind: "Service", Namespace: to.Namespace, Name: to.Service}, Field: "defaultBackend"}
		route := &model.Route{From: from, Host: model.AnyHost, Path: model.Path{Kind: model.Fallback, Value: "/"}, Rank: -1}
		err := r.applyDefaults(route, in.Options.Defaults.ForOperator())
		r.setAction(route, to.Backend(), parse.HasValidNames(to.Backend()))
		if err != nil {
			r.reportClosed(from, err)
			route.Action = model.Action{Kind: model.Close, Suspended: true}
		}
		r.out.Routes = append(r.out.Routes, route)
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

// addRoutes turns the admitted claims of an Ingress into routes. clientCertErr says why its client certificate policy
// cannot be enforced, or is nil.
func (r *resolver) addRoutes(i *admit.Ingress, clientCertErr error) {
	auth, err := r.protections(i, clientCertErr)
	r.reportClosed(i.Origin, err)
	closed := i.Closed || i.Withdrawn || err != nil
	for _, claim := range i.Admitted {
		// A claim that comes from the app-root annotation instead of http.paths has no declared path to close.
		onlyRedirectsToAppRoot := !claim.Listed && claim.Action.AppRoot != nil
		if closed && onlyRedirectsToAppRoot {
			continue
		}
		route := &model.Route{From: claim.From, Host: claim.Host, Path: claim.Path, HasSnippets: claim.HasSnippets, Rank: i.Rank, Sequence: len(r.out.Routes)}
		var err error
		if !closed {
			route.Access = claim.Access
			route.Traffic = claim.Traffic
			route.Action = claim.Action
			r.applyAuthentication(route, auth)
			err = cmp.Or(r.applyClientPolicy(route), r.applyDefaults(route, i.Inherited))
		}

		// This also reports the problems of a closed route's Service.
		r.setAction(route, claim.To, claim.ValidNames)
		err = cmp.Or(err, rows.Validate(route))
		r.reportClosed(route.From, err)
		// If a protected /admin had no route, an open / would get its requests.
		protectedWithoutBackend := route.Action.Kind == "" && i.Protects()
		if closed || err != nil || protectedWithoutBackend {
			// Unless the Ingress or the claim itself is refused, the route is only suspended: it is closed until its
			// protections can be enforced, for example until its password Secret exists.
			isRefused := i.Closed || i.Withdrawn || claim.IsClosed()
			route.Action = model.Action{Kind: model.Close, Suspended: !isRefused, Revision: claim.Access.Revision}
		}
		r.out.Routes = append(r.out.Routes, route)
	}
}

func (r *resolver) reportClosed(from model.Origin, err error) {
	if err != nil {
		r.problems.Report(from.At(cmp.Or(from.Field, parse.AnnotationsField)), model.ReasonAnnotationInvalid, "requests get 403 because %v", err)
	}
}

// protections resolves the authentication of an Ingress, and counts its networks toward its namespace's limit. It
// returns an error unless all protections can be enforced.
func (r *resolver) protections(i *admit.Ingress, clientCertErr error) (auth *authentication, err error) {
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

func (r *resolver) reserveNetworks(namespace string, count int) error {
	if _, err := r.Options.TrustedProxies(); err != nil {
		return fmt.Errorf("source lists and rate limits need the client's address, and the template's trustedProxies is invalid: %w", err)
	}

	used := r.used[namespace]
	used.networks += count
	if used.networks > maxNamespaceNetworks {
		return fmt.Errorf("the source lists of this namespace have more than %d entries", maxNamespaceNetworks)
	}
	r.used[namespace] = used
	return nil
}

// secret returns a Secret with passwords or a CA, and counts it once toward its namespace's limits.
func (r *resolver) secret(name model.Object) (*secrets.Secret, error) {
	return r.secretCache.get(name, func() (*secrets.Secret, error) {
		used := r.used[name.Namespace]
		used.secrets++
		r.used[name.Namespace] = used
		secret := r.Secrets.Current[name]
		switch held := r.Secrets.Held[name]; {
		case used.secrets > MaxSecrets:
			return nil, fmt.Errorf("the annotations in namespace %s name more than %d Secrets", name.Namespace, MaxSecrets)
		case secret == nil:
			return nil, fmt.Errorf("%s does not exist", name)
		case held != nil && (secret.Data == nil || !maps.EqualFunc(held.Data, secret.Data, slices.Equal)):
			// The held revision may revoke a password or a CA, so an earlier one cannot stand in for it.
			return nil, fmt.Errorf("%s is held; see its ChangeHeld event", name)
		case secret.Data == nil:
			return nil, fmt.Errorf("%s %s", name, secret.InvalidReason)
		}

		for key, value := range secret.Data {
			used.secretBytes += len(key) + len(value)
		}
		if used.secretBytes > maxSecretBytes {
			return nil, fmt.Errorf("with %s, the Secrets that annotations name in its namespace exceed %d bytes", name, maxSecretBytes)
		}
		r.used[name.Namespace] = used
		return secret, nil
	})
}

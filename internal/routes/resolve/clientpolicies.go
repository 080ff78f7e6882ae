package resolve

import (
	"errors"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// A client policy is the result of the auth-tls annotations. Clients present certificates before the path is known, so
// the policy of one Ingress applies to all routes of its namespace on the host. chooseClientPolicies picks the policies,
// and applyClientPolicy then gives them to each route. An unenforceable one closes the routes.

// maxVerifyDepths bounds the values of auth-tls-verify-depth with which a namespace uses one Secret,
// because each needs its own files.
const maxVerifyDepths = 4

// clientCerts holds the chosen client policies and their CAs.
type clientCerts struct {
	// policies is keyed by namespace too, because a tenant of a shared host must not lock out another's clients.
	policies map[model.NamespaceSite]*clientPolicy
	// depths has the values of auth-tls-verify-depth, up to maxVerifyDepths.
	depths  map[secretUse][]int
	caCache cache[caKey, *secrets.ClientCA]
}

type secretUse struct {
	secret    *secrets.Secret
	namespace string
}

type caKey struct {
	secret *secrets.Secret
	depth  int
}

func newClientCerts() clientCerts {
	return clientCerts{policies: map[model.NamespaceSite]*clientPolicy{}, depths: map[secretUse][]int{}}
}

type clientPolicy struct {
	model.ClientPolicy
	access parse.ClientAccess
	ca     *secrets.ClientCA
}

func newClientPolicy(d *parse.Declaration, ca *secrets.ClientCA) *clientPolicy {
	a := d.Client
	p := model.ClientPolicy{From: d.Origin, Mode: a.Mode, Subject: a.Subject, ErrorPage: a.ErrorPage, PassCertificate: a.PassCertificate}
	if ca != nil {
		p.CA = ca.ID
	}
	return &clientPolicy{ClientPolicy: p, access: a.ClientAccess, ca: ca}
}

func unenforceablePolicy(d *parse.Declaration) *clientPolicy { return newClientPolicy(d, nil) }

func (p *clientPolicy) isEnforceable() bool { return p.ca != nil }

// chooseClientPolicies gives each host the policy of its oldest Ingress that has one. It returns an error for each
// Ingress whose own policy is not enforced.
func (r *resolver) chooseClientPolicies() map[*admit.Member]error {
	failures := map[*admit.Member]error{}
	for _, m := range r.Members {
		if !m.Served || m.Client == nil {
			continue
		}
		if err := r.assignClientPolicy(m.Declaration); err != nil {
			failures[m] = parse.ClientCAError(err)
		}
	}

	for _, m := range r.Members {
		if m.Pending != nil && m.Pending.Client != nil {
			r.closePendingHosts(m)
		}
	}

	for key, p := range r.clientCerts.policies {
		if p.isEnforceable() {
			r.out.ClientCAs[key.Site.Host] = p.ca
			for _, alias := range r.Hosts.AliasesOf(key.Site.Host) {
				r.out.ClientCAs[alias] = p.ca
			}
		}
	}

	return failures
}

// assignClientPolicy gives the policy of an Ingress to those of its hosts that have none yet. A policy that cannot be
// enforced is recorded too, without a CA, so that applyClientPolicy closes the namespace's routes on those hosts.
func (r *resolver) assignClientPolicy(d *parse.Declaration) error {
	ca, err := r.clientCA(d.Namespace, d.Client)
	p := newClientPolicy(d, ca)
	isUsed := false
	for _, key := range r.policyHosts(d) {
		switch older := r.clientCerts.policies[key]; {
		case key.Site.IsTable(), r.Hosts.OwnerOf(key.Site.Host) != model.IngressesOf(d.Namespace):
			r.clientCerts.policies[key] = unenforceablePolicy(d)
			err = errors.New("client certificates need a host that the namespace owns; set such a host in every rule")
		case older == nil:
			r.clientCerts.policies[key] = p
			isUsed = true
		case older.access != p.access:
			err = model.Errorf("the older %s has other auth-tls annotations for host %s; make them equal", older.From.Object, key.Site)
		}
	}

	if isUsed && p.isEnforceable() {
		r.out.ClientPolicies = append(r.out.ClientPolicies, &p.ClientPolicy)
	}
	return err
}

func (r *resolver) clientCA(namespace string, a *parse.ClientAuth) (*secrets.ClientCA, error) {
	switch {
	case r.Options.Listeners.TLSAtLoadBalancer:
		return nil, errors.New("the fleet's load balancer ends TLS, so no client certificate arrives; use a fleet without spec.ingress.listeners.tlsAtLoadBalancer")
	case a.Invalid:
		return nil, errors.New("an auth-tls annotation is invalid")
	case a.CA.Name == "" || a.Mode == "off":
		return nil, errors.New("no client certificate can be verified; set auth-tls-secret to the name of a Secret, and do not turn auth-tls-verify-client off")
	case !r.Options.MayUseCA(namespace, a.CA):
		return nil, errors.New("auth-tls-secret names a Secret of another namespace; copy it, or ask the operator to add it to spec.ingress.tenants.sharedClientCAs")
	}

	secret, err := r.secret(a.CA)
	if err != nil {
		return nil, err
	}
	if err := r.clientCerts.reserveDepth(secretUse{secret: secret, namespace: namespace}, a.Depth); err != nil {
		return nil, err
	}
	return r.clientCerts.caCache.get(caKey{secret, a.Depth}, func() (*secrets.ClientCA, error) {
		return r.Secrets.ClientCA(secret, a.Depth)
	})
}

func (c *clientCerts) reserveDepth(use secretUse, depth int) error {
	if slices.Contains(c.depths[use], depth) {
		return nil
	}
	if len(c.depths[use]) == maxVerifyDepths {
		return model.Errorf("%s is used with more than %d values of auth-tls-verify-depth; use fewer", use.secret, maxVerifyDepths)
	}
	c.depths[use] = append(c.depths[use], depth)
	return nil
}

// policyHosts returns the hosts in an Ingress's rules that its namespace may use.
func (r *resolver) policyHosts(d *parse.Declaration) (out []model.NamespaceSite) {
	for _, rule := range d.Rules {
		if r.Hosts.MayUse(d.Namespace, rule.Site) {
			out = append(out, model.NamespaceSite{Namespace: d.Namespace, Site: rule.Site})
		}
	}

	return out
}

// closePendingHosts closes the hosts whose policy would be added or changed by m.Pending, the newest revision, which is
// not served. If that is an edit that has not failed and only waits for its turn, the hosts of the served revision are
// left as they are.
func (r *resolver) closePendingHosts(m *admit.Member) {
	wanted := m.Pending.Client
	isWaitingEdit := m.Served && !m.Held
	for _, key := range r.policyHosts(m.Pending) {
		if isWaitingEdit && m.Names(key.Site) {
			continue
		}

		current := r.clientCerts.policies[key]
		changesPolicy := current == nil || wanted.Invalid || current.access != wanted.ClientAccess
		if changesPolicy {
			r.clientCerts.policies[key] = unenforceablePolicy(m.Pending)
		}
	}
}

// applyClientPolicy gives a route the policy of its host. An error closes the route.
func (r *resolver) applyClientPolicy(route *model.Route) error {
	p := r.clientCerts.policies[model.NamespaceSite{Namespace: route.From.Namespace, Site: route.Site}]
	if p == nil {
		return nil
	}
	route.Access.ClientPolicy = &p.ClientPolicy
	if !p.isEnforceable() && !urlpath.InACME(route.Path.Value) {
		return model.Errorf("%s requires client certificates on host %s, but they cannot be verified; see its events", p.From.Object, route.Site)
	}

	return nil
}

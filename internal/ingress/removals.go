package ingress

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// This file makes the removals of a quarantined revision take effect. The result depends only on the accepted and the
// newest revision, so a new leader computes the same routes.

// applyRemovals reduces an Ingress to the parts that its quarantined revision still has.
func (d *decision) applyRemovals(c *ingressInfo) {
	newest := d.rejectedIngresses[c.object()]
	if newest == nil || c.omitted {
		return
	}
	c.Ingress = new(*c.accepted)
	c.Spec = networkingv1.IngressSpec{IngressClassName: c.Spec.IngressClassName}
	if !d.matchesClass(newest) {
		return
	}
	accepted := &c.accepted.Spec
	c.Spec.Rules = remainingRules(accepted.Rules, newest.Spec.Rules)
	c.newestModes = stringPrefixModesOf(newest.Spec.Rules)
	c.Spec.TLS = remainingTLS(accepted, &newest.Spec)
	if d.options.TLSForUnlistedHosts {
		c.Spec.TLS = append(c.Spec.TLS, remainingUnlistedTLS(accepted, &newest.Spec, c.Spec.TLS)...)
	}
	// Without rules, a default backend serves all hosts. Removing the last rule must not have that effect.
	if newest.Spec.DefaultBackend != nil && (len(c.Spec.Rules) > 0 || len(accepted.Rules)+len(newest.Spec.Rules) == 0) {
		c.Spec.DefaultBackend = accepted.DefaultBackend
	}
}

// foldHost is enough to compare hosts that the API server accepts. Unlike canonicalHost, it is cheap even for a
// revision that was quarantined for its size.
func foldHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// pathKey is equal for paths that match the same whole segments.
type pathKey struct {
	host, path string
	exact      bool
}

func keyOfPath(host string, p *networkingv1.HTTPIngressPath) pathKey {
	path, exact, err := canonicalPath(p)
	if err != nil {
		path = p.Path
	}
	return pathKey{foldHost(host), path, exact}
}

func remainingRules(accepted, newest []networkingv1.IngressRule) (remaining []networkingv1.IngressRule) {
	hosts := sets.New[string]()
	paths := sets.New[pathKey]()
	for _, rule := range newest {
		hosts.Insert(foldHost(rule.Host))
		for _, p := range pathsOf(&rule) {
			paths.Insert(keyOfPath(rule.Host, &p))
		}
	}
	// An exact path that becomes a prefix is not removed.
	added := paths.Clone()
	for _, rule := range accepted {
		for _, p := range pathsOf(&rule) {
			added.Delete(keyOfPath(rule.Host, &p))
		}
	}
	for _, rule := range accepted {
		if !hosts.Has(foldHost(rule.Host)) {
			continue
		}
		if rule.HTTP != nil {
			rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: slices.DeleteFunc(slices.Clone(rule.HTTP.Paths), func(p networkingv1.HTTPIngressPath) bool {
				key := keyOfPath(rule.Host, &p)
				return !paths.Has(key) && !added.Has(pathKey{host: key.host, path: strings.TrimSuffix(key.path, "/") + "/"})
			})}
		}
		remaining = append(remaining, rule)
	}
	return remaining
}

// remainingTLS returns the accepted TLS entries with the hosts for which the newest revision still asks for TLS.
// Replacing a Secret is not a removal, so a host keeps its certificate until the replacement is accepted.
func remainingTLS(accepted, newest *networkingv1.IngressSpec) (remaining []networkingv1.IngressTLS) {
	before := tlsSecretsByHost(accepted)
	after := tlsSecretsByHost(newest)
	keeps := func(secret, host string) bool {
		secrets := after[host].Union(after[wildcardOf(host)])
		return secrets.Has(secret) || !before[host].Union(before[wildcardOf(host)]).IsSuperset(secrets)
	}
	// An accepted wildcard still applies to those accepted rules that the newest revision lists instead.
	below := map[string][]string{}
	for _, rule := range accepted.Rules {
		host := foldHost(rule.Host)
		below[wildcardOf(host)] = append(below[wildcardOf(host)], host)
	}
	names, _ := tlsNamesOf(accepted)
	for at, entry := range accepted.TLS {
		entry.Hosts = nil
		for _, host := range names[at] {
			if keeps(entry.SecretName, host) {
				entry.Hosts = append(entry.Hosts, host)
				continue
			}
			for _, exact := range below[host] {
				if keeps(entry.SecretName, exact) {
					entry.Hosts = append(entry.Hosts, exact)
				}
			}
		}
		// An entry without hosts would apply to all rules.
		if len(entry.Hosts) > 0 {
			remaining = append(remaining, entry)
		}
	}
	return remaining
}

// remainingUnlistedTLS returns entries without hosts for the Secrets that have lost all of their listed hosts, but that
// the newest revision keeps or replaces. With Options.TLSForUnlistedHosts, the remaining rules still need them.
func remainingUnlistedTLS(accepted, newest *networkingv1.IngressSpec, listed []networkingv1.IngressTLS) (remaining []networkingv1.IngressTLS) {
	kept := tlsSecretNames(accepted.TLS)
	if after := tlsSecretNames(newest.TLS); kept.IsSuperset(after) {
		kept = after
	}
	for _, name := range sets.List(kept.Difference(tlsSecretNames(listed))) {
		remaining = append(remaining, networkingv1.IngressTLS{SecretName: name})
	}
	return remaining
}

func tlsSecretNames(entries []networkingv1.IngressTLS) sets.Set[string] {
	names := sets.New[string]()
	for _, entry := range entries {
		names.Insert(entry.SecretName)
	}
	return names
}

func tlsSecretsByHost(spec *networkingv1.IngressSpec) map[string]sets.Set[string] {
	secrets := map[string]sets.Set[string]{}
	names, _ := tlsNamesOf(spec)
	for at, hosts := range names {
		for _, host := range hosts {
			if secrets[host] == nil {
				secrets[host] = sets.New[string]()
			}
			secrets[host].Insert(spec.TLS[at].SecretName)
		}
	}
	return secrets
}

// closeRemoved closes the protected paths that quarantined revisions remove, so that they do not fall through to an
// open route before the rest of the edit takes effect. It runs last, because such a path may have moved to another Ingress.
func (d *decision) closeRemoved(created []*ingressInfo) {
	for _, c := range created {
		if c.isServed() && c.Ingress != c.accepted {
			d.closeRevision(c.accepted, &c.parsed, c.closed || c.parsed.protects(), false)
		}
	}
}

package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/net/idna"
	"k8s.io/apimachinery/pkg/util/validation"
)

// canonicalHost returns host in lower-case ASCII (Punycode) without a trailing dot. An empty host
// is valid and stays empty.
func canonicalHost(host string) (string, error) {
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	name, err := idna.ToASCII(name)
	if err != nil {
		return "", fmt.Errorf("%q is not a valid DNS name", host)
	}
	errs := validation.IsDNS1123Subdomain(strings.TrimPrefix(name, "*."))
	if host != "" && len(errs) > 0 {
		return "", fmt.Errorf("%q is not a valid DNS name; expected a name such as shop.example.org or *.example.org", host)
	}
	return name, nil
}

// wildcardOf returns the wildcard that matches host, such as *.example.org for a.example.org. A
// wildcard or a single label is returned unchanged.
func wildcardOf(host string) string {
	if _, domain, ok := strings.Cut(host, "."); ok {
		return "*." + domain
	}
	return host
}

// hostOwners maps hosts to namespaces. A host belongs to the namespace of the oldest Ingress that
// has a rule for it, or to the owner of its wildcard if there is none. Options.HostOwners overrides both.
type hostOwners struct {
	pinned map[string]string
	// oldest is the oldest Ingress with a rule for each host.
	oldest map[string]*ingressInfo
	// below has the exact hosts that a namespace owns below a wildcard.
	below map[namespaceHost][]string
}

// ownerOf returns the namespace that owns host, or "" if there is none.
func (o *hostOwners) ownerOf(host string) string {
	wildcard := wildcardOf(host)
	for _, name := range []string{host, wildcard} {
		if namespace, ok := o.pinned[name]; ok {
			return namespace
		}
	}
	own := cmp.Or(o.oldest[host], o.oldest[wildcard])
	if own == nil {
		return ""
	}
	return own.Namespace
}

// claimHosts registers the hosts of new Ingresses, which must be sorted oldest first and be newer
// than all known ones. A host is added to the result once its owner has a rule for it, or any
// namespace if it is shared.
func (d *decision) claimHosts(created []*ingressInfo) {
	for _, c := range created {
		d.ingresses = append(d.ingresses, c)
		if c.ignored {
			continue
		}
		for i := range c.Spec.Rules {
			if c.omitted && i == maxHeldRules {
				break
			}
			host, err := canonicalHost(c.Spec.Rules[i].Host)
			if err != nil && !c.omitted {
				d.report(c.object(), ReasonHostInvalid, "spec.rules[%d].host: %v", i, err)
			}
			c.hosts = append(c.hosts, host)
			if host == "" {
				continue
			}
			if d.owners.oldest[host] == nil {
				d.owners.oldest[host] = c
			}
			if (d.owners.ownerOf(host) == c.Namespace || d.options.isShared(host)) && (!c.omitted || d.reserveHeldHost(c.Namespace, host)) {
				d.addHost(host)
			}
		}
	}
}

// reportWildcardExceptions tells the owner of a wildcard that other namespaces have taken hosts below it, unless the
// operator has arranged that.
func (d *decision) reportWildcardExceptions() {
	for _, wildcard := range slices.Sorted(maps.Keys(d.byWildcard)) {
		c := d.owners.oldest[wildcard]
		if c == nil || !c.isServed() || d.owners.pinned[wildcard] != "" {
			continue
		}
		for _, host := range slices.Backward(d.byWildcard[wildcard]) {
			if owner := d.owners.ownerOf(host); owner != c.Namespace && d.owners.pinned[host] == "" && !d.options.isShared(host) {
				d.report(c.object(), ReasonHostTaken, "host %s does not get the requests for %s, which belongs to namespace %s; to reserve the domain, ask the operator to add the wildcard to hostOwners", wildcard, host, owner)
			}
		}
	}
}

// maxHeldRules bounds the rules with which an omitted Ingress claims hosts. It may have been refused for its size.
const maxHeldRules = 1000

// These limits bound the total length of the host names that only omitted Ingresses use. Such Ingresses may have
// been refused because the fleet is full, and must not fill it further. A host beyond the limits keeps its owner, but
// its requests are routed as if no Ingress named it.
const (
	maxHeldHostBytes          = 16 << 10
	maxNamespaceHeldHostBytes = 4 << 10
)

// reserveHeldHost reports whether the result has room for the host of an omitted Ingress.
func (d *decision) reserveHeldHost(namespace, host string) bool {
	if d.hosts[host] != nil {
		return true
	}
	if d.heldHostBytes[namespace]+len(host) > maxNamespaceHeldHostBytes || d.allHeldHostBytes+len(host) > maxHeldHostBytes {
		return false
	}
	d.heldHostBytes[namespace] += len(host)
	d.allHeldHostBytes += len(host)
	return true
}

func (d *decision) addHost(host string) {
	if d.hosts[host] != nil {
		return
	}
	d.hosts[host] = &Host{Name: host}
	if wildcard := wildcardOf(host); wildcard != host {
		d.byWildcard[wildcard] = append(d.byWildcard[wildcard], host)
		key := namespaceHost{d.owners.ownerOf(host), wildcard}
		d.owners.below[key] = append(d.owners.below[key], host)
	}
}

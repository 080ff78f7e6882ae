package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// ingress-nginx merges the paths and certificates of all namespaces. Holdfast gives a host to one namespace, by default
// the oldest, and serves only that namespace's certificate. This file chooses the owners that keep the certificates.

const (
	optionHostOwners  = "tenants.hostOwners"
	optionSharedHosts = "tenants.sharedHosts"
)

// hostUse has the namespaces whose Ingresses name a host.
type hostUse struct {
	// oldest is the namespace that gets the host unless it is assigned.
	oldest string
	// users have a rule that ingress-nginx applies. The other sets are subsets of it.
	users sets.Set[string]
	// withPaths get requests, withTLS list the host in spec.tls, and withCertificate also have a Secret for it.
	withPaths, withTLS, withCertificate sets.Set[string]
}

// candidates returns the namespaces with the best claim to the host.
func (u *hostUse) candidates() sets.Set[string] {
	switch {
	case len(u.withCertificate) > 0:
		return u.withCertificate
	case len(u.withTLS) > 0:
		return u.withTLS
	}
	return u.users
}

// findHostUses fills hostUses. It needs ignoredFields and keyPairs.
func (p *preview) findHostUses() {
	for _, i := range p.ingresses {
		if isTrue(annotation(i, "canary")) {
			continue
		}

		for n, rule := range i.Spec.Rules {
			host := parse.RuleHost(rule.Host)
			paths := ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths
			isOrdinary := func(path networkingv1.HTTPIngressPath) bool { return !location{path, i}.isChallenge() }
			hasOnlyChallenges := len(paths) > 0 && !slices.ContainsFunc(paths, isOrdinary)
			if host == "" || host == model.AnyHost || hasOnlyChallenges {
				continue
			}

			use := p.hostUses[host]
			if use == nil {
				use = &hostUse{
					oldest: i.Namespace, users: sets.New[string](),
					withPaths: sets.New[string](), withTLS: sets.New[string](), withCertificate: sets.New[string](),
				}
				p.hostUses[host] = use
			}
			if p.isDisabledCatchAll(i) || p.ignoredFields[fieldOf(i, fmt.Sprintf("spec.rules[%d]", n))] != "" {
				continue
			}

			use.users.Insert(i.Namespace)
			if len(paths) > 0 || i.Spec.DefaultBackend != nil {
				use.withPaths.Insert(i.Namespace)
			}

			p.recordTLS(use, i, host)
		}
	}
}

// recordTLS adds the namespace of an Ingress to withTLS and withCertificate, if they apply. A Secret that could not be
// read counts as valid for the hosts of its entry.
func (p *preview) recordTLS(use *hostUse, i *networkingv1.Ingress, host string) {
	namesHost := func(name string) bool {
		return parse.RuleHost(name) == host || parse.RuleHost(name) == model.WildcardOf(host)
	}
	for _, entry := range i.Spec.TLS {
		isListed := len(entry.Hosts) == 0 || slices.ContainsFunc(entry.Hosts, namesHost)
		if isListed {
			use.withTLS.Insert(i.Namespace)
		}

		pair, mayExist := p.keyPairs[model.Object{Kind: "Secret", Namespace: i.Namespace, Name: entry.SecretName}]
		isAssumed := mayExist && pair == nil && isListed
		if isAssumed || (pair != nil && pair.Covers(host)) {
			use.withCertificate.Insert(i.Namespace)
		}
	}
}

// ownerIn returns the namespace of the most specific entry that covers a host, or "".
func ownerIn(owners map[string]string, host string) string {
	for _, name := range model.Covering(host) {
		if owners[name] != "" {
			return owners[name]
		}
	}
	return ""
}

// chooseOwners returns the entries that tenants.hostOwners lacks. It omits the hosts that have several candidates.
func (p *preview) chooseOwners() map[string]string {
	chosen := map[string]string{}
	uncontested := map[string]string{}
	for host, use := range p.hostUses {
		candidates := sets.List(use.candidates())
		switch {
		case len(candidates) != 1 || ownerIn(p.options.HostOwners, host) != "":
		case len(use.users) > 1 || candidates[0] != use.oldest:
			chosen[host] = candidates[0]
		default:
			uncontested[host] = candidates[0]
		}
	}

	// An entry for a wildcard covers all names below it, so those need their own entries.
	for host, namespace := range uncontested {
		if ownerIn(chosen, host) != "" {
			chosen[host] = namespace
		}
	}
	return chosen
}

// compareOwners reports the hosts that need an owner or guests, and suggests the settings for them.
func (p *preview) compareOwners() {
	owners := map[string]string{}
	var shared []string
	for _, host := range slices.Sorted(maps.Keys(p.hostUses)) {
		use := p.hostUses[host]
		chosen := p.chosenOwners[host]
		if chosen != "" {
			owners[host] = chosen
		}
		if !slices.ContainsFunc(sets.List(use.users), p.shows) {
			continue
		}

		owner := cmp.Or(chosen, ownerIn(p.options.HostOwners, host))
		users := strings.Join(sets.List(use.users), ", ")
		switch {
		case chosen != "":
			message := fmt.Sprintf("host %s must be assigned to the namespace %s, because only its owner's certificate is served", host, chosen)
			p.addGlobal(newFinding(Differs, findingHostOwner, message, installValues).about("owner/" + host))
		case owner == "" && len(use.users) > 1:
			message := fmt.Sprintf("host %s has no clear owner among the namespaces %s, because %d of them have its certificate", host, users, len(use.withCertificate))
			const fix = "assign the host in spec.ingress." + optionHostOwners + "; only its owner's certificate is served and renewed"
			p.addGlobalWithValues(newFinding(Differs, findingHostOwner, message, fix).about("owner/" + host))
		}

		guests := use.withPaths.Clone().Delete(cmp.Or(owner, use.oldest))
		if len(guests) == 0 {
			continue
		}
		if !p.options.IsShared(host) {
			shared = append(shared, host)
		}

		message := fmt.Sprintf("host %s must be shared for the paths of %s, which lets every namespace add paths to it", host, strings.Join(sets.List(guests), ", "))
		const fix = "accept that if you trust all namespaces, or else move the host's Ingresses and their Services to one namespace"
		p.addGlobalWithValues(newFinding(Differs, findingSharedHost, message, fix).about("shared/" + host))
	}

	if len(owners) > 0 {
		p.suggested[optionHostOwners] = owners
	}
	if len(shared) > 0 {
		p.suggested[optionSharedHosts] = shared
	}
}

// needsSharing reports whether several namespaces use a host that is not shared.
func (p *preview) needsSharing(host string) bool {
	use := p.hostUses[host]
	return use != nil && len(use.users) > 1 && !p.options.IsShared(host)
}

// adviseOnOwner returns the fix for a host whose spec.tls has no effect because another namespace owns it, or "".
func (p *preview) adviseOnOwner(host string) string {
	use := p.hostUses[host]
	if use == nil || len(use.withTLS)+len(use.withCertificate) == 0 || use.candidates().Has(p.decision.Owners.Hosts[host].Namespace) {
		return ""
	}
	return fmt.Sprintf("assign the host to the namespace %s in spec.ingress.%s", strings.Join(sets.List(use.candidates()), " or "), optionHostOwners)
}

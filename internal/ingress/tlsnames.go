package ingress

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// maxSecretsPerName bounds the Secrets that one Ingress may offer for one TLS name, and its entries without hosts.
// A wildcard and an entry without hosts each stand for many hosts, so the work would otherwise be quadratic.
const maxSecretsPerName = 16

// tlsNamesOf returns the names of each entry of spec.tls, without repetitions. An entry without hosts has the hosts
// of the rules. complete is false if names were left out because of maxSecretsPerName.
func tlsNamesOf(spec *networkingv1.IngressSpec) (names [][]string, complete bool) {
	type offer struct{ secret, name string }
	const allRules = "*"
	offers := sets.New[offer]()
	counts := map[string]int{}
	complete = true
	admit := func(o offer) bool {
		if offers.Has(o) {
			return false
		}
		if counts[o.name] == maxSecretsPerName {
			complete = false
			return false
		}
		offers.Insert(o)
		counts[o.name]++
		return true
	}
	names = make([][]string, len(spec.TLS))
	for at, entry := range spec.TLS {
		hosts := entry.Hosts
		if len(hosts) == 0 && admit(offer{entry.SecretName, allRules}) {
			hosts = make([]string, len(spec.Rules))
			for i, rule := range spec.Rules {
				hosts[i] = rule.Host
			}
		}
		for _, host := range hosts {
			if name := foldHost(host); admit(offer{entry.SecretName, name}) {
				names[at] = append(names[at], name)
			}
		}
	}
	return names, complete
}

// parseTLSNames sets the canonical names of each entry of spec.tls, and reports the invalid ones.
func (d *decision) parseTLSNames(c *ingressInfo) {
	names, complete := tlsNamesOf(&c.Spec)
	if !complete {
		d.report(c.object(), ReasonCertificateInvalid, "spec.tls has more than %d Secrets for one host, and the others are ignored; list the hosts of each Secret", maxSecretsPerName)
	}
	c.tlsNames = make([][]string, len(names))
	for at := range names {
		for _, given := range names[at] {
			host, err := canonicalHost(given)
			switch {
			case host != "":
				c.tlsNames[at] = append(c.tlsNames[at], host)
			case err == nil:
				d.report(c.object(), ReasonHostMissing, "spec.tls[%d] has no host; a rule without a host can use only the default certificate", at)
			case len(c.Spec.TLS[at].Hosts) > 0:
				d.report(c.object(), ReasonHostInvalid, "spec.tls[%d].hosts: %v", at, err)
			}
		}
	}
}

// unlistedHosts returns the hosts that ask for TLS only because of Options.TLSForUnlistedHosts.
func (d *decision) unlistedHosts(c *ingressInfo) []string {
	if !d.options.TLSForUnlistedHosts || len(c.Spec.TLS) == 0 {
		return nil
	}
	isListed := tlsMatcher(c.Ingress)
	return slices.DeleteFunc(sets.List(sets.New(c.hosts...)), func(host string) bool { return isListed(host) || d.owners.ownerOf(host) != c.Namespace })
}

// coveredHosts returns the hosts for which a Secret has a certificate. The Secret may be nil.
func (d *decision) coveredHosts(secret *Secret, hosts []string) (covered []string) {
	for _, host := range hosts {
		if pair := d.candidateFor(secret, host, false).pair; pair != nil && pair.covers(host) {
			covered = append(covered, host)
		}
	}
	return covered
}

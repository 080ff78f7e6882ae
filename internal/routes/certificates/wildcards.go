package certificates

import (
	"crypto/x509"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// keyPreference ranks the key types as HAProxy does. Other types come last.
var keyPreference = map[x509.PublicKeyAlgorithm]int{x509.ECDSA: 2, x509.RSA: 1}

// hostsBelow returns the hosts that the filters of a wildcard may have to exclude. A listener's hostname has a certificate
// even if no route names it.
func (d *chooser) hostsBelow(wildcard string) []string {
	return slices.Concat(d.listenersBelow[wildcard], d.Hosts.Below(wildcard))
}

// dropOverreachingWildcards removes a tenant's certificate for a wildcard if it would replace those of hosts below it.
// HAProxy prefers a wildcard's ECDSA certificate to a host's RSA certificate, and the filters can exclude only so many hosts.
// Removing a certificate can change which hosts other wildcards must exclude, so the filters are computed again afterwards.
func (d *chooser) dropOverreachingWildcards(chosen map[string][]choice) {
	hasNoHosts := func(name string) bool { return len(d.hostsBelow(name)) == 0 }
	wildcards := slices.DeleteFunc(slices.Collect(maps.Keys(chosen)), hasNoHosts)
	slices.Sort(wildcards)

	for _, wildcard := range wildcards {
		choices := chosen[wildcard]
		var kept []choice
		for _, c := range choices {
			if d.isOperatorsChoice(wildcard, c) || !d.overreaches(wildcard, c, chosen) {
				kept = append(kept, c)
			} else {
				d.reportOverreach(wildcard, c)
			}
		}

		if len(kept) == len(choices) {
			continue
		}

		for _, host := range d.Hosts.Below(wildcard) {
			if len(chosen[host]) == 0 && d.usesListenerWildcard(host) {
				chosen[host] = choices
			}
		}

		chosen[wildcard] = kept
		if len(kept) == 0 {
			delete(d.best, wildcard)
			d.unusable.Insert(wildcard)
		}
	}
}

// isOperatorsChoice reports whether the operator or the writer of a Gateway has given a wildcard's domain to the source of c.
func (d *chooser) isOperatorsChoice(wildcard string, c choice) bool {
	isAssigned := slices.ContainsFunc(model.Covering(wildcard), func(name string) bool { return d.Options.HostOwners[name] != "" })
	if d.asksForTLS.Has(wildcard) || c.isDefault {
		return isAssigned
	}

	_, isOfTenant := d.tenantSecrets[c.secret]
	return !isOfTenant || isAssigned && c.secret.Namespace == d.Hosts.OwnerOf(wildcard).Namespace
}

// overreaches reports whether HAProxy prefers c to the certificates of some hosts that its line has no room to exclude.
func (d *chooser) overreaches(wildcard string, c choice, chosen map[string][]choice) bool {
	_, omitted := d.fitExclusions(wildcard, c, chosen)
	return slices.ContainsFunc(omitted, func(host string) bool { return replaces(c, chosen[host]) })
}

// replaces reports whether a host has certificates, and HAProxy prefers that of its wildcard to all of them.
func replaces(wildcard choice, ofHost []choice) bool {
	winsOverWildcard := func(own choice) bool {
		return keyPreference[own.pair.Algorithm] >= keyPreference[wildcard.pair.Algorithm]
	}
	return len(ofHost) > 0 && !slices.ContainsFunc(ofHost, winsOverWildcard)
}

// reportOverreach reports a dropped certificate on the listener or the Ingresses that ask for it.
func (d *chooser) reportOverreach(wildcard string, c choice) {
	const format = "the %s certificate for %s is not served, because it would replace the certificates of too many hosts below it; " +
		"use their key type, or ask the operator to assign the wildcard with spec.ingress.tenants.hostOwners"
	if listener, found := d.tenantSecrets[c.secret]; found && !d.asksForTLS.Has(wildcard) {
		d.report(listener, model.ReasonCertificateInvalid, format, c.pair.Algorithm, wildcard)
	}

	for _, from := range d.wildcardEntries[wildcard] {
		d.report(from, model.ReasonCertificateInvalid, format, c.pair.Algorithm, wildcard)
	}
}

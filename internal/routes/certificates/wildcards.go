package certificates

import (
	"cmp"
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

// fitExclusions divides the hosts that must not get the certificate of a wildcard into those that fit into its line, and the
// others. HAProxy applies negative filters only within one line.
func (d *chooser) fitExclusions(wildcard string, c choice, chosen map[string][]choice) (excluded, omitted []string) {
	urgent, others := d.excludedHosts(wildcard, c, chosen)
	d.interleaveOwners(urgent)
	d.interleaveOwners(others)

	lineBytes := len(wildcard)
	for _, host := range slices.Concat(urgent, others) {
		filterBytes := len(" !") + len(host)
		if lineBytes+filterBytes > maxFilterBytes {
			omitted = append(omitted, host)
			continue
		}

		lineBytes += filterBytes
		excluded = append(excluded, host)
	}
	return excluded, omitted
}

// excludedHosts returns the hosts below a wildcard that must not get its certificate c. The urgent ones would lose their
// own certificate, get one that is not valid for them, or get the wildcard's client CA. The wildcard of a Gateway's own
// listener is meant for the routes of all namespaces, so their hosts do not count as foreign.
//
// HAProxy prefers a wildcard's ECDSA certificate to a host's RSA certificate. The crt-list entry of a wildcard
// therefore excludes such hosts, including the hostname of a Gateway's listener that no route names.
func (d *chooser) excludedHosts(wildcard string, c choice, chosen map[string][]choice) (urgent, others []string) {
	listener, _ := d.Hosts.ListenerFor(model.HTTPS, wildcard)
	isOfTenant := d.asksForTLS.Has(wildcard) || listener.Tenant != ""
	hasClientCA := d.ClientCAs[wildcard] != nil

	for _, below := range d.hostsBelow(wildcard) {
		// HAProxy looks for each key type separately, so a wildcard's ECDSA certificate beats an exact RSA one.
		hasSameKeyType := slices.ContainsFunc(chosen[below], func(own choice) bool { return own.pair.Algorithm == c.pair.Algorithm })
		isExposed := !hasSameKeyType && (len(chosen[below]) > 0 || hasClientCA)
		isForeign := d.Hosts.OwnerOf(below) != d.Hosts.OwnerOf(wildcard) && (isOfTenant || d.Hosts.BelongsToIngresses(below))
		getsInvalid := isForeign && len(chosen[below]) == 0 && !c.isDefault && !c.pair.Covers(below)

		switch {
		case getsInvalid, isExposed && (hasClientCA || replaces(c, chosen[below])):
			urgent = append(urgent, below)
		case isExposed, isForeign:
			others = append(others, below)
		}
	}
	return urgent, others
}

// interleaveOwners reorders hosts so that their namespaces take turns. For example, a1 a2 b1 becomes a1 b1 a2.
func (d *chooser) interleaveOwners(hosts []string) {
	// offset is the position of a host's filter among those of its namespace, in bytes.
	offset := map[string]int{}
	used := map[model.Owner]int{}
	for _, host := range hosts {
		owner := d.Hosts.OwnerOf(host)
		offset[host] = used[owner]
		used[owner] += len(" !") + len(host)
	}
	slices.SortStableFunc(hosts, func(a, b string) int { return cmp.Compare(offset[a], offset[b]) })
}

// dropOverreachingWildcards removes a tenant's certificate for a wildcard if its line cannot exclude all foreign hosts below it.
// Removing a certificate can change which hosts other wildcards must exclude, so the filters are computed again afterwards.
//
// Its Ingress or listener reports CertificateInvalid. The certificate stays if its namespace is in hostlessNamespaces, if
// hostOwners assigns the wildcard, or if it belongs to a Gateway's own listener whose Secrets are all in one namespace. The
// remaining hosts then get it, first those without a certificate of their own. In any case, a client that supports only RSA
// can get a wildcard's RSA certificate for a host that has none.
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
	owner := d.Hosts.OwnerOf(wildcard).Namespace
	isAssigned := slices.ContainsFunc(model.Covering(wildcard), func(name string) bool { return d.Options.HostOwners[name] != "" })
	isGiven := isAssigned || d.Options.Tenants.HostlessNamespaces.Has(cmp.Or(owner, c.secret.Namespace))
	if d.asksForTLS.Has(wildcard) || c.isDefault {
		return isGiven
	}

	_, isOfTenant := d.tenantSecrets[c.secret]
	return !isOfTenant || isGiven && c.secret.Namespace == owner
}

// overreaches reports whether c would be served for a host of another namespace, or replace the certificate of any host.
func (d *chooser) overreaches(wildcard string, c choice, chosen map[string][]choice) bool {
	_, omitted := d.fitExclusions(wildcard, c, chosen)
	return slices.ContainsFunc(omitted, func(host string) bool {
		isForeign := !c.isDefault && d.Hosts.OwnerOf(host).Namespace != c.secret.Namespace
		return isForeign || replaces(c, chosen[host])
	})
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
	const format = "the %s certificate for %s is not served, because too many hosts below it must not get it; " +
		"ask the operator to add this namespace to spec.ingress.tenants.hostlessNamespaces, or to assign the wildcard with spec.ingress.tenants.hostOwners"
	if listener, found := d.tenantSecrets[c.secret]; found && !d.asksForTLS.Has(wildcard) {
		d.report(listener, model.ReasonCertificateInvalid, format, c.pair.Algorithm, wildcard)
	}

	for _, from := range d.wildcardEntries[wildcard] {
		d.report(from, model.ReasonCertificateInvalid, format, c.pair.Algorithm, wildcard)
	}
}

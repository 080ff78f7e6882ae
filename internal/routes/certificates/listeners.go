package certificates

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// addListeners considers the Secrets of the Gateways' HTTPS listeners. It must follow the offers of all Ingresses.
func (d *chooser) addListeners(gateways []*admit.Member) {
	claimed := map[string][]string{}
	for _, site := range d.Hosts.Sites() {
		if site.Owner.ByRoutes {
			listener, _ := d.Hosts.Listeners().For(model.HTTPS, site.Name.Host)
			claimed[listener.Host] = append(claimed[listener.Host], site.Name.Host)
		}
	}

	byHostname := map[string][]listenerSecret{}
	for _, gateway := range gateways {
		for _, entry := range gateway.TLS {
			hostname := entry.Names[0].Host
			if secret := d.secretOf(entry); secret != nil {
				byHostname[hostname] = append(byHostname[hostname], listenerSecret{Secret: secret, from: entry.From})
			}
		}
	}

	d.hostlessSecrets = byHostname[model.AnyHost]
	for _, hostname := range slices.Sorted(maps.Keys(byHostname)) {
		d.addListener(hostname, byHostname[hostname], claimed[hostname])
	}
}

// listenerSecret is a Secret that a listener names.
type listenerSecret struct {
	*secrets.Secret
	from model.Origin
}

// addListener chooses among the Secrets of one listener. claimed has the hosts that its routes claim.
func (d *chooser) addListener(hostname string, all []listenerSecret, claimed []string) {
	names := sets.New(hostname)
	for _, s := range all {
		names.Insert(d.namesOf(s.Secret, claimed)...)
		hasSeveralNamespaces := slices.ContainsFunc(all, func(other listenerSecret) bool { return other.Namespace != s.Namespace })
		if hasSeveralNamespaces && s.Namespace != s.from.Namespace {
			d.tenantSecrets[s.Secret] = s.from
		}
	}

	chosen := map[string][]choice{}
	for _, name := range sets.List(names) {
		if d.isNameOfListener(name, hostname) {
			chosen[name] = d.preferredFor(name, all)
		}
	}

	for _, host := range claimed {
		// Most hosts need no name of their own, so a new route changes no certificate.
		own := d.preferredFor(host, all)
		sharesWildcard := len(own) > 0 && slices.Equal(own, chosen[model.WildcardOf(host)])
		if !sharesWildcard && d.isNameOfListener(host, hostname) {
			chosen[host] = own
		}
	}

	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		for _, c := range chosen[name] {
			d.rank(name, c)
		}

		if len(chosen[name]) == 0 {
			d.serveMismatch(name, all)
		}
	}
}

// preferredFor returns the certificates of a listener that cover a host and have the highest precedence for it.
func (d *chooser) preferredFor(host string, all []listenerSecret) (preferred []choice) {
	highest := 0
	var covering []choice
	for _, s := range all {
		own := d.currentOrKept(ownContent(s.Secret), host)
		if !own.covers(host) {
			own = d.currentOrKept(ownContent(s.Secret), model.WildcardOf(host))
		}
		if !own.covers(host) {
			continue
		}
		if own.isOutdated(d.Secrets.Held) {
			d.reportHeldRenewal(s.from, s.Object, own.pair)
		}

		covering = append(covering, own)
		switch precedence := d.precedence(host, s, own.pair); {
		case precedence > highest:
			highest = precedence
			preferred = []choice{own}
		case precedence == highest:
			preferred = append(preferred, own)
		}
	}

	for _, other := range covering {
		if !slices.Contains(preferred, other) {
			d.scheduleSwitch(preferred[0].pair, other.pair)
		}
	}
	return preferred
}

// precedence ranks a certificate of a listener for a host. A tenant whose Secret the listener names can put any host into
// it, so the Secrets of the host's owner come first, and then the Gateway's.
func (d *chooser) precedence(host string, s listenerSecret, pair *secrets.KeyPair) (precedence int) {
	isOfOwner := s.Namespace == d.Hosts.OwnerOf(host).Namespace
	isOfGateway := s.Namespace == s.from.Namespace
	_, namesHost := slices.BinarySearch(pair.Names(), host)

	// Each criterion outweighs all later ones.
	for _, isMet := range []bool{isOfOwner || isOfGateway, d.isValidNow(pair), isOfOwner, namesHost} {
		precedence *= 2
		if isMet {
			precedence++
		}
	}
	return precedence
}

// serveMismatch handles a name that no Secret of its listener covers. A certificate for other names is better than none,
// because some clients and CDNs do not check the name.
func (d *chooser) serveMismatch(host string, all []listenerSecret) {
	for _, s := range all {
		if s.Pair == nil {
			d.unusable.Insert(host)
			continue
		}
		if d.best[host].exists() {
			continue
		}

		d.report(s.from, model.ReasonCertificateInvalid, "the certificate of %s is not valid for host %s", s.Secret, host)
		d.best[host] = ownContent(s.Secret)
		if fallback := d.defaultFor(host); fallback.covers(host) {
			d.best[host] = fallback
		}
	}
}

// usesListenerWildcard reports whether a host needs no TLS name, because its listener serves a certificate for its wildcard.
func (d *chooser) usesListenerWildcard(host string) bool {
	if !d.Hosts.OwnerOf(host).ByRoutes {
		return false
	}

	wildcard := model.WildcardOf(host)
	listener, _ := d.Hosts.Listeners().For(model.HTTPS, host)
	isOfListener := listener.Host != host && !d.asksForTLS.Has(wildcard) && !d.best[wildcard].isDefault
	return isOfListener && d.best[wildcard].covers(host)
}

// isNameOfListener reports whether the listener with a hostname chooses the certificate of a TLS name.
func (d *chooser) isNameOfListener(name, hostname string) bool {
	listener, _ := d.Hosts.Listeners().For(model.HTTPS, name)
	// A namespace with hostless rules can have TLS for names without an owner.
	isForHostlessIngress := d.Hosts.OwnerOf(name).IsZero() && d.asksForTLS.HasAny(name, model.WildcardOf(name))
	isValid := name != model.AnyHost && parse.RuleHost(name) == name
	return isValid && listener.Host == hostname && !d.Hosts.BelongsToIngresses(name) && !isForHostlessIngress
}

// namesOf returns the names in a Secret's certificate or, if it is unusable, those that are served from it. It adds the
// wildcards that the Secret has lost, if claimed hosts keep its earlier certificate through them.
func (d *chooser) namesOf(secret *secrets.Secret, claimed []string) (names []string) {
	for _, host := range claimed {
		if wildcard := model.WildcardOf(host); !ownContent(secret).covers(host) && d.provides(secret, wildcard) {
			names = append(names, wildcard)
		}
	}

	if secret.Pair != nil {
		return append(names, secret.Pair.Names()...)
	}

	for host := range d.Served.orEmpty().byHost {
		if d.Served.earlierFile(host, ownContent(secret)) != nil {
			names = append(names, host)
		}
	}
	return names
}

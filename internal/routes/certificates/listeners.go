package certificates

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// addListeners considers the Secrets of the Gateways' HTTPS listeners. It must follow the offers of all Ingresses.
func (d *chooser) addListeners(gateways []*admit.Ingress) {
	claimed := map[string][]string{}
	for _, site := range d.Hosts.Sites() {
		if model.IsGatewayTenant(site.Owner) {
			listener, _ := d.Hosts.Listeners().For(model.HTTPS, site.Host)
			claimed[listener.Host] = append(claimed[listener.Host], site.Host)
		}
	}

	var mismatches []mismatch
	for _, gateway := range gateways {
		for _, entry := range gateway.TLS {
			secret := d.secretOf(entry)
			hostname := entry.Names[0].Host
			for _, host := range d.namesOf(hostname, claimed[hostname], secret) {
				if own := d.offerForListener(entry, host, secret); own.exists() && !own.covers(host) {
					mismatches = append(mismatches, mismatch{choice: own, from: entry.From, host: host})
				}
			}
		}
	}

	for _, m := range mismatches {
		if d.best[m.host].exists() || d.usesListenerWildcard(m.host) {
			continue // another Secret of the listener serves the host
		}

		// A certificate for other names is better than none, because some clients and CDNs do not check the name.
		d.report(m.from, model.ReasonCertificateInvalid, "the certificate of %s is not valid for host %s", m.secret, m.host)
		d.best[m.host] = m.choice
		if fallback := d.defaultFor(m.host); fallback.covers(m.host) {
			d.best[m.host] = fallback
		}
	}
}

// mismatch is a certificate of a listener that does not cover one of its hosts.
type mismatch struct {
	choice
	from model.Origin
	host string
}

// usesListenerWildcard reports whether a host needs no TLS name, because its listener serves a certificate for its wildcard.
func (d *chooser) usesListenerWildcard(host string) bool {
	if !model.IsGatewayTenant(d.Hosts.OwnerOf(host)) {
		return false
	}

	wildcard := model.WildcardOf(host)
	listener, _ := d.Hosts.Listeners().For(model.HTTPS, host)
	isOfListener := listener.Host != host && !d.asksForTLS.Has(wildcard) && !d.best[wildcard].isDefault
	return isOfListener && d.best[wildcard].covers(host)
}

// namesOf returns the TLS names that a listener needs for a Secret, which may be nil: its hostname, the names in the
// certificate, and the hosts that routes claim. HAProxy's wildcards match only one label.
func (d *chooser) namesOf(hostname string, claimed []string, secret *secrets.Secret) []string {
	names := sets.New[string]()
	add := func(name string) {
		listener, _ := d.Hosts.Listeners().For(model.HTTPS, name)
		// A namespace with hostless rules can have TLS for names without an owner.
		isForHostlessIngress := d.Hosts.OwnerOf(name) == "" && d.asksForTLS.HasAny(name, model.WildcardOf(name))
		isValid := name != model.AnyHost && parse.RuleHost(name) == name
		if isValid && listener.Host == hostname && !d.Hosts.BelongsToIngresses(name) && !isForHostlessIngress {
			names.Insert(name)
		}
	}

	add(hostname)
	for _, name := range d.certifiedNames(secret) {
		add(name)
	}
	for _, host := range claimed {
		wildcard := model.WildcardOf(host)
		if !ownContent(secret).covers(host) && d.provides(secret, wildcard) {
			add(wildcard) // the Secret has lost this name, and its earlier certificate is kept
		}
		// Most hosts need no name of their own, so a new route changes no certificate.
		if !names.Has(wildcard) || !d.provides(secret, wildcard) {
			add(host)
		}
	}
	return sets.List(names)
}

// certifiedNames returns the names in a Secret's certificate or, if it is unusable, those that are served from it.
func (d *chooser) certifiedNames(secret *secrets.Secret) (names []string) {
	switch {
	case secret == nil:
		return nil
	case secret.Pair != nil:
		return secret.Pair.Names()
	}

	for host := range d.Served.orEmpty().byHost {
		if d.Served.earlierFile(host, ownContent(secret)) != nil {
			names = append(names, host)
		}
	}
	return names
}

// offerForListener ranks the certificate of a Secret if it covers host, and returns it even if it does not.
func (d *chooser) offerForListener(entry parse.TLSEntry, host string, secret *secrets.Secret) choice {
	current := ownContent(secret)
	own := d.currentOrKept(current, host)
	if current.exists() && !own.covers(host) {
		own = current
	}

	switch {
	case own.covers(host):
		d.rank(host, own)
	case secret != nil && !own.exists():
		d.unusable.Insert(host)
	}
	if own.exists() && own.isOutdated(d.Secrets.Held) {
		d.reportHeldRenewal(entry.From, secret.String(), own.pair)
	}
	return own
}

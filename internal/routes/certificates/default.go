package certificates

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// keepDefault lets the routed hosts without a certificate of their own keep the earlier default certificate. For example,
// shop.example.org has no spec.tls, and the Secret with *.example.org is overwritten with *.example.net. The host
// then keeps the certificate for *.example.org.
func (d *chooser) keepDefault() {
	if !d.defaultCert.exists() {
		return
	}

	var onCurrentDefault []string
	for _, site := range d.Hosts.Sites() {
		host := site.Name.Host
		isIngressHost := host != model.AnyHost && !site.Name.IsTable() && !site.OnlyChallenges
		if !isIngressHost || d.usesListenerWildcard(host) {
			continue
		}

		if d.best[host].exists() {
			continue
		}
		if c := d.defaultFor(host); c != d.defaultCert {
			d.best[host] = c
		} else {
			onCurrentDefault = append(onCurrentDefault, host)
		}
	}

	// A kept certificate for a wildcard would also match the hosts below it, so they need their own entry for the new default.
	for _, host := range onCurrentDefault {
		wildcard := d.best[model.WildcardOf(host)]
		isBelowKeptWildcard := wildcard.isDefault && wildcard != d.defaultCert
		if isBelowKeptWildcard && d.defaultCert.pair.Covers(host) {
			d.best[host] = d.defaultCert
		}
		if d.Served.hasDefaultOfOtherSecret(host, d.defaultCert.secret) {
			d.unusable.Insert(host) // the operator has named another Secret, so the removal check must not count this name as lost
		}
	}
}

// reportLostDefault sets LostDefaultCertificate if a default certificate is served, but the Secret of
// Options.DefaultCertificate provides none for the next output. Losing the generated fallback certificate does not count,
// so that a new fleet may name a Secret that is yet to be issued.
func (d *chooser) reportLostDefault() {
	if d.defaultCert.exists() {
		return
	}

	servedDefault := d.Served.orEmpty().defaultCert
	if !servedDefault.hasPair() {
		return
	}

	fallback := d.Secrets.Current[d.Options.FallbackCertificate]
	if fallback == nil || servedDefault.pair().SecretID != fallback.ID {
		d.result.LostDefaultCertificate = d.Options.DefaultCertificate.String()
	}
}

// defaultFor returns the default certificate, or the earlier one that the host keeps.
func (d *chooser) defaultFor(host string) choice {
	if c := d.currentOrKept(defaultContent(d.defaultCert.secret), host); c.kept != nil {
		return c
	}
	return d.defaultCert
}

// replaceInvalid gives a host the default certificate if that is valid now and its own is not. It also requests a render
// for the time at which a host's choice can change.
func (d *chooser) replaceInvalid() {
	for host, best := range d.best {
		for _, runnerUp := range d.runnersUp[host] {
			d.scheduleSwitch(best.pair, runnerUp.pair)
		}

		if best.isDefault {
			continue
		}
		if defaultCert := d.defaultFor(host); defaultCert.covers(host) {
			d.scheduleSwitch(best.pair, defaultCert.pair)
			if !d.isValidNow(best.pair) && d.isValidNow(defaultCert.pair) {
				d.best[host] = defaultCert
			}
		}
	}
}

// scheduleSwitch requests a render for the next time at which the choice between two certificates can change.
func (d *chooser) scheduleSwitch(preferred, other *secrets.KeyPair) {
	for _, pair := range []*secrets.KeyPair{preferred, other} {
		if d.Now.Before(pair.NotBefore) {
			d.result.renderAgainBy(pair.NotBefore)
		}
	}
	if d.isValidNow(preferred) && other.NotAfter.After(preferred.NotAfter) {
		d.result.renderAgainBy(preferred.NotAfter.Add(time.Second))
	}
}

// useFallbackDefault chooses the certificate for the clients that send no server name, or an unknown one. Unless the
// fleet names a default certificate, they belong to the listener without a hostname. The generated certificate comes last.
func (d *chooser) useFallbackDefault() {
	for _, s := range d.listenerSecrets[model.AnyHost] {
		if !d.defaultCert.exists() && d.Options.DefaultCertificate.Name == "" {
			d.defaultCert = d.currentOrKept(defaultContent(s.Secret), unknownHost)
		}
	}

	if generated := d.Secrets.Current[d.Options.FallbackCertificate]; !d.defaultCert.exists() && generated != nil {
		d.defaultCert = defaultContent(generated)
	}
}

// addClientCAHosts gives each host that verifies clients a crt-list line, even if it has no certificate of its own.
func (d *chooser) addClientCAHosts() {
	for host := range d.ClientCAs {
		if !d.best[host].exists() && d.defaultCert.exists() {
			d.best[host] = d.defaultCert
		}
	}
}

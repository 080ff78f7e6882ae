package certificates

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// offerToAliases offers the Secret of a host, which may be nil, to those of its aliases that it covers.
func (d *chooser) offerToAliases(name parse.TLSName, secret *secrets.Secret) {
	for _, alias := range d.Hosts.AliasesOf(name.Host) {
		if d.provides(secret, alias) {
			d.offer(parse.TLSName{From: name.From, Host: alias}, secret)
		}
	}
}

// secureAliases makes an alias ask for TLS if its host does, even if no certificate covers it. It would otherwise serve
// over plain HTTP what the host does not. It must follow all offers.
func (d *chooser) secureAliases() {
	for _, site := range d.Hosts.Sites() {
		host := site.Name.Host
		if len(site.Aliases) == 0 || !d.asksForTLS.Has(host) {
			continue
		}

		for _, alias := range site.Aliases {
			isReported := d.asksForTLS.Has(alias) || !d.best[host].covers(host) // on the entry of spec.tls
			d.asksForTLS.Insert(alias)
			if !isReported && !d.defaultFor(alias).covers(alias) {
				d.report(d.Hosts.ServerAlias(alias).Member.At(parse.AnnotationsField), model.ReasonCertificateInvalid,
					"the certificate of host %s is not valid for its alias %s; add the alias to the certificate, and to the hosts in spec.tls", host, alias)
			}
		}
	}
}

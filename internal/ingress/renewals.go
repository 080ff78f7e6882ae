package ingress

import (
	"bytes"
	"time"
)

// reportHeldRenewals reports a Problem on each Ingress with a TLS host whose certificate is not the newest content
// of its Secret. The site still works, so without the Problem its owner would notice only when the certificate expires.
func (d *decision) reportHeldRenewals(ingresses []*ingressInfo, chosen map[string][]candidate, fallback candidate) {
	rejected := make(map[Object]*Secret, len(d.in.RejectedSecrets))
	for _, s := range d.in.RejectedSecrets {
		rejected[s.Object] = s
	}
	if fallback.pair != nil && fallback.isOutdated(rejected) {
		d.reportHeldRenewal(fallback.secret.Object, fallback.secret.String(), fallback.pair)
	}
	held := map[string][]candidate{}
	for host, all := range chosen {
		for _, c := range all {
			if c.isOutdated(rejected) && c.pair.covers(host) {
				held[host] = append(held[host], c)
			}
		}
	}
	if len(held) == 0 {
		return
	}
	for _, c := range ingresses {
		hosts := d.unlistedHosts(c)
		for i := range c.Spec.TLS {
			hosts = append(hosts, d.tlsHosts(c, i)...)
		}
		for _, host := range hosts {
			for _, served := range held[host] {
				source := served.secret.String()
				if served.isDefault {
					source = "the default certificate"
				}
				d.reportHeldRenewal(c.object(), source, served.pair)
			}
		}
	}
}

// isOutdated reports whether the newest revision of the candidate's Secret has other content. Either this package
// has kept the served certificate, or the controller has replaced a rejected revision with an earlier one.
func (c candidate) isOutdated(rejected map[Object]*Secret) bool {
	if newest := rejected[c.secret.Object]; newest != nil {
		return newest.pair == nil || !bytes.Equal(newest.pair.PEM, c.pair.PEM)
	}
	return c.kept != nil
}

// reportHeldRenewal uses a message that stays true after the expiry, because no render may happen at that time.
func (d *decision) reportHeldRenewal(subject Object, source string, served *KeyPair) {
	d.report(subject, ReasonRenewalHeldBack, "the newest content of %s is not in use; an earlier certificate with the expiry time %s is still served",
		source, served.notAfter.UTC().Format(time.RFC3339))
}

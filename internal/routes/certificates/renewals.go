package certificates

import (
	"bytes"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// reportKept records that host keeps an earlier certificate. A Secret gets one message, for its first such host.
// If the choice depends on the time, reportKept also schedules a render for when it can change.
func (r *Result) reportKept(c choice, host string, now time.Time) {
	current := c.secret.Pair
	var cause string
	switch {
	case current == nil:
		cause = c.secret.InvalidReason
	case !suits(current, host):
		cause = "has a certificate that is not valid for host " + host
	case now.Before(current.NotBefore):
		cause = "has a certificate that is not valid before " + current.NotBefore.UTC().Format(time.RFC3339)
		r.renderAgainBy(current.NotBefore)
		r.renderAgainBy(c.pair.NotAfter.Add(time.Second))
	default:
		cause = "has a certificate that expired at " + current.NotAfter.UTC().Format(time.RFC3339)
		r.renderAgainBy(c.pair.NotAfter.Add(time.Second))
	}

	if _, reported := r.KeptCertificates[c.secret.Object]; !reported {
		r.KeptCertificates[c.secret.Object] = fmt.Sprintf("%s %s; its earlier certificate, which is valid until %s, is still served",
			c.secret.Object, cause, c.pair.NotAfter.UTC().Format(time.RFC3339))
	}
}

// reportHeldRenewals reports each TLS name whose certificate is not the newest content of its Secret. The site still
// works, so its owner would otherwise notice only when the certificate expires.
//
// chosen has the certificates of each host. The default certificate is also reported on its own Secret.
func (d *chooser) reportHeldRenewals(chosen map[string][]choice) {
	if c := d.defaultCert; c.exists() && c.isOutdated(d.Secrets.Held) {
		d.reportHeldRenewal(model.Origin{Object: c.secret.Object}, c.secret.Object, c.pair)
	}

	for _, site := range d.Hosts.Sites() {
		// A host can keep a certificate although it does not ask for TLS. There is then no entry of spec.tls
		// to report on, so report on the Secret, which reaches the operator.
		host := site.Name.Host
		if c := d.best[host]; c.kept != nil && !site.Name.IsTable() && !d.asksForTLS.Has(host) {
			d.reportHeldRenewal(model.Origin{Object: c.secret.Object}, c.secret.Object, c.pair)
		}
	}

	for _, m := range d.Members {
		names := d.unlistedNames(m)
		for _, entry := range m.TLS {
			names = append(names, d.ownedNames(entry)...)
		}

		for _, name := range names {
			for _, c := range chosen[name.Host] {
				if !c.isOutdated(d.Secrets.Held) || !c.pair.Covers(name.Host) {
					continue
				}
				if c.isDefault {
					d.reportHeldRenewal(name.From, "the default certificate", c.pair)
				} else {
					d.reportHeldRenewal(name.From, c.secret.Object, c.pair)
				}
			}
		}
	}
}

// isOutdated reports whether the newest revision of the choice's Secret has other content. Either this package
// has kept the served certificate, or the controller has replaced a held revision with an earlier one.
func (c choice) isOutdated(held map[model.Object]*secrets.Secret) bool {
	if newest := held[c.secret.Object]; newest != nil {
		return newest.Pair == nil || !bytes.Equal(newest.Pair.PEM, c.pair.PEM)
	}
	return c.kept != nil
}

// reportHeldRenewal reports that an earlier certificate is still served. The message stays true after that certificate
// expires, because there might be no render to update it. source is the Secret, or a description of it.
func (d *chooser) reportHeldRenewal(subject model.Origin, source any, served *secrets.KeyPair) {
	d.problems.Add(heldRenewal(subject, source, served))
}

func heldRenewal(subject model.Origin, source any, served *secrets.KeyPair) model.Problem {
	return model.NewProblem(subject, model.ReasonRenewalHeld, "the newest content of %s is not in use; an earlier certificate with the expiry time %s is still served",
		source, served.NotAfter.UTC().Format(time.RFC3339)).AsDifference()
}

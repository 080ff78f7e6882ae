package certificates

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// reportDefaultUsers reports the hosts for which an Ingress asks for TLS without naming a Secret, and which get no valid
// certificate. It must follow all choices, because another Ingress of the namespace may provide one.
// hasDefault says whether the Secret of Options.DefaultCertificate provides a certificate.
func (d *chooser) reportDefaultUsers(m *admit.Member, hasDefault bool) {
	for _, entry := range m.TLS {
		if entry.Secret == "" {
			d.checkDefaultFor(d.ownedNames(entry), entry.From.Field+" has no secretName", "set secretName", hasDefault)
		}
	}

	if len(m.UnlistedHosts) > 0 && !allowsHTTP(m) {
		d.checkDefaultFor(d.unlistedNames(m), "no Secret in spec.tls covers it", "add one", hasDefault)
	}
}

// checkDefaultFor reports the names that depend on the default certificate in vain. cause says why they depend on it,
// and fix how their owner can end that.
func (d *chooser) checkDefaultFor(names []parse.TLSName, cause, fix string, hasDefault bool) {
	for _, name := range names {
		served := d.best[name.Host]
		if !served.exists() {
			served = d.defaultCert
		}

		report := func(reason model.Reason, fault, operatorsFix string) {
			d.report(name.From, reason, "host %s: %s, and %s; %s, or ask the operator to %s spec.ingress.tls.defaultCertificate",
				name.Host, cause, fault, fix, operatorsFix)
		}
		switch isCovered := served.covers(name.Host); {
		case isCovered && served.isDefault && d.Now.Before(served.pair.NotBefore):
			start := served.pair.NotBefore
			report(model.ReasonCertificateInvalid, "the default certificate is not valid before "+start.UTC().Format(time.RFC3339), "check")
			d.result.renderAgainBy(start)
		case isCovered: // the views report an expiry by themselves
		case hasDefault:
			report(model.ReasonCertificateInvalid, "the default certificate is not valid for this host", "add the host to")
		case d.Options.DefaultCertificate.Name == "":
			report(model.ReasonSecretNotFound, "no default certificate is configured", "set")
		default:
			report(model.ReasonSecretNotFound, "the default certificate is missing or invalid", "check")
		}
	}
}

// allowsHTTP reports whether no path of an Ingress is redirected to HTTPS.
func allowsHTTP(m *admit.Member) bool {
	for draft := range m.Drafts {
		if !draft.Traffic.AllowHTTP {
			return false
		}
	}
	return true
}

// fixForMissingSecret returns the advice for a missing Secret that should serve some names, which may be unknown.
func (d *chooser) fixForMissingSecret(names []parse.TLSName) string {
	isUncovered := func(name parse.TLSName) bool { return !d.defaultFor(name.Host).covers(name.Host) }
	switch {
	case d.Options.DefaultCertificate.Name == "":
		return "create the Secret, correct its name, or set the fleet's spec.ingress.tls.defaultCertificate"
	case len(names) == 0 || slices.ContainsFunc(names, isUncovered):
		return "create the Secret, or correct its name"
	}
	return "create the Secret, correct its name, or remove secretName to use the default certificate, which covers the hosts"
}

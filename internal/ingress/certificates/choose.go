// Package certificates chooses the certificates of each TLS name. Only the owner of a host chooses for it. A name
// keeps its served certificate while the new content of its Secret is unusable.
package certificates

import (
	"crypto/x509"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/admit"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/secrets"
)

// Input holds the arguments of Choose.
type Input struct {
	Ingresses []*admit.Ingress
	Hosts     *admit.Hosts
	Secrets   *secrets.Index
	// ClientCAs is keyed by host.
	ClientCAs map[string]*secrets.ClientCA
	// Served has the certificates of the previous output, which a host can keep.
	Served  Served
	Options *parse.Options
	Now     time.Time
}

// Listener holds the certificates and hosts of a TLS listener. Templates read the fields, so their names are part of the
// API.
type Listener struct {
	// Certificates are sorted by file, but the default certificate is first.
	Certificates []Certificate
	// HasDefaultCertificate is true if the first of Certificates is the default or the fallback certificate. Otherwise a
	// template must set strict-sni, or HAProxy would present a tenant's certificate for unknown hosts.
	HasDefaultCertificate bool
	// Secure are the sorted hosts whose owner asks for TLS. That includes those without a usable certificate, so that
	// losing a Secret never exposes a host over plain HTTP.
	Secure []string
}

// Result is the result of Choose. ingress.Report documents the fields after Listener.
type Result struct {
	Listener
	ServedCertificates      Served
	KeptCertificates        map[model.Object]string
	NamesWithoutCertificate []string
	RenderAgainAt           time.Time
	DependsOnServed         bool
}

// chooser is the state of one call of Choose. It compares candidates: a candidate is a Secret together with the key pair
// to serve from it. A candidate whose pair is nil, such as a missing entry of best, means "no certificate".
type chooser struct {
	Input
	result   Result
	problems model.Problems
	// fallback is the default certificate. Its pair is nil if its Secret is missing or unusable. fillGaps then replaces
	// it with the generated certificate that Options.FallbackCertificate names.
	fallback candidate
	// best has the preferred certificate of each host, and runnersUp its other usable ones.
	best      map[string]candidate
	runnersUp map[string][]candidate
	// secure has the hosts that ask for TLS.
	// unusable has the hosts whose Secret exists but has no certificate for them, and those that lose a default
	// certificate that they had kept. If no other certificate covers such a host, it is listed in
	// Result.NamesWithoutCertificate, so that the gate does not refuse the output for losing it.
	secure, unusable sets.Set[string]
}

// Choose gives each TLS name the best certificate that its owner offers, and possibly one of another key type.
//
//  1. addOffers picks the best Secret for each name in spec.tls. If a Secret's content is unusable, the certificate
//     that is already served from it competes instead. Such a certificate is called kept.
//  2. keepDefault does the same for the hosts that rely on the default certificate.
//  3. replaceInvalid and fillGaps use the default certificate in place of invalid and missing ones.
//  4. addSecondCertificates pairs RSA with ECDSA certificates.
//  5. groupByCertificate turns the choices into files and crt-list lines.
func Choose(in Input, problems model.Problems) Result {
	in.Ingresses = slices.DeleteFunc(slices.Clone(in.Ingresses), func(i *admit.Ingress) bool { return !i.Served || len(i.TLS) == 0 })
	d := &chooser{
		Input: in, problems: problems, result: Result{KeptCertificates: map[model.Object]string{}}, unusable: sets.New[string](),
		best: make(map[string]candidate, len(in.Ingresses)), runnersUp: map[string][]candidate{}, secure: make(sets.Set[string], len(in.Ingresses)),
	}

	if name := in.Options.DefaultCertificate; name.Name != "" {
		d.fallback = d.candidateFor(d.checkSecret(name, model.Origin{Object: name}, "defaultCertificate: "), "", true)
	}
	for _, i := range in.Ingresses {
		d.addOffers(i)
	}
	d.keepDefault()
	d.replaceInvalid()
	d.fillGaps()

	d.result.Secure = sets.List(d.secure)
	d.result.HasDefaultCertificate = d.fallback.pair != nil
	for _, host := range sets.List(d.unusable) {
		if pair := d.best[host].pair; pair == nil || !pair.Covers(host) {
			d.result.NamesWithoutCertificate = append(d.result.NamesWithoutCertificate, host)
		}
	}

	chosen := d.addSecondCertificates()
	d.groupByCertificate(chosen, d.fallback)
	if len(d.Secrets.Held)+len(d.result.KeptCertificates) > 0 {
		d.reportHeldRenewals(chosen)
	}
	return d.result
}

func (d *chooser) report(from model.Origin, reason model.Reason, format string, args ...any) {
	d.problems.Add(model.NewProblem(from, reason, format, args...).AsDifference())
}

// addOffers considers each Secret in the spec.tls of an Ingress for the names that its namespace owns.
func (d *chooser) addOffers(i *admit.Ingress) {
	unlisted := d.unlistedNames(i)
	for _, name := range unlisted {
		d.secure.Insert(name.Host)
	}
	for at, entry := range i.TLS {
		secret := d.secretOf(entry)
		names := d.ownedNames(entry)
		if at < parse.MaxSecretsPerName {
			// No entry lists these hosts, so any of the first Secrets that covers them can serve them.
			covered := slices.DeleteFunc(slices.Clone(unlisted), func(n parse.TLSName) bool { return !d.provides(secret, n.Host) })
			names = append(names, covered...)
		}

		for _, name := range names {
			d.offer(name, secret)
			if alias := i.Aliases[name.Host]; alias != "" && d.provides(secret, alias) {
				d.offer(parse.TLSName{From: name.From, Host: alias}, secret)
			}
		}
	}
}

// secretOf returns the Secret of an entry, and reports its problems. It returns nil if the entry names no existing Secret.
func (d *chooser) secretOf(entry parse.TLSEntry) *secrets.Secret {
	switch {
	case entry.Secret != "":
		return d.checkSecret(entry.From.Sibling("Secret", entry.Secret), entry.From, "")
	case d.Options.DefaultCertificate.Name == "":
		d.report(entry.From, model.ReasonSecretNotFound, "%s has no secretName, and no default certificate is configured", entry.From.Field)
	case d.fallback.pair == nil:
		d.report(entry.From, model.ReasonSecretNotFound, "%s has no secretName, and the default certificate is missing or invalid", entry.From.Field)
	}
	return nil
}

// provides reports whether a Secret, which may be nil, has a current or a kept certificate for a host.
func (d *chooser) provides(secret *secrets.Secret, host string) bool {
	pair := d.candidateFor(secret, host, false).pair
	return pair != nil && pair.Covers(host)
}

// offer considers a Secret, which may be nil, for one name. If the Secret provides no certificate at all, the name gets
// the default certificate until another Secret has one for it. A certificate that covers only other hosts is not used.
func (d *chooser) offer(name parse.TLSName, secret *secrets.Secret) {
	host := name.Host
	d.secure.Insert(host)
	own := d.candidateFor(secret, host, false)
	switch {
	case own.pair == nil:
		isDefaultUnusable := d.fallback.secret != nil && d.fallback.pair == nil
		if secret != nil || isDefaultUnusable {
			d.unusable.Insert(host)
		}
		if d.best[host].pair == nil && d.fallback.pair != nil {
			d.best[host] = d.defaultFor(host)
		}
	case own.pair.Covers(host):
		d.rank(host, own)
	default:
		d.unusable.Insert(host)
	}

	if secret != nil && secret.Pair != nil && !secret.Pair.Covers(host) {
		d.report(name.From, model.ReasonCertificateInvalid, "the certificate of %s is not valid for host %s", secret, host)
	}
}

// rank makes a certificate that covers host either its best one or a runner-up. It always displaces the default certificate.
func (d *chooser) rank(host string, own candidate) {
	switch before := d.best[host]; {
	case before.pair == nil || before.isDefault:
		d.best[host] = own
	case d.isBetter(own.pair, before.pair):
		d.best[host] = own
		d.runnersUp[host] = append(d.runnersUp[host], before)
	case own != before:
		d.runnersUp[host] = append(d.runnersUp[host], own)
	}
}

// keepDefault lets the routed hosts without a certificate of their own keep the earlier default certificate. For example,
// shop.example.org has no spec.tls, and the Secret with *.example.org is overwritten with *.example.net. The host
// then keeps the certificate for *.example.org.
func (d *chooser) keepDefault() {
	if d.fallback.pair == nil {
		return
	}
	var onCurrentDefault []string
	for _, site := range d.Hosts.Sites() {
		host := site.Host
		if host == model.AnyHost {
			continue
		}
		best := d.best[host]
		hasOwn := best.pair != nil && !best.isDefault && d.isValidNow(best.pair)
		if !hasOwn && !d.fallback.pair.Covers(host) {
			d.result.DependsOnServed = true // only Input.Served can tell whether an earlier default covers the host
		}
		if best.pair != nil {
			continue
		}
		if c := d.defaultFor(host); c != d.fallback {
			d.best[host] = c
		} else {
			onCurrentDefault = append(onCurrentDefault, host)
		}
	}

	// A kept certificate for a wildcard would also match the hosts below it, so they need their own entry for the new default.
	for _, host := range onCurrentDefault {
		isBelowKeptWildcard := d.best[model.WildcardOf(host)].isDefault && d.best[model.WildcardOf(host)] != d.fallback
		if isBelowKeptWildcard && d.fallback.pair.Covers(host) {
			d.best[host] = d.fallback
		}
		if d.Served.hasDefaultOfOtherSecret(host, d.fallback.secret) {
			d.unusable.Insert(host) // the operator has named another Secret, so the gate must not count this name as lost
		}
	}
}

// replaceInvalid gives a host the default certificate if that is valid now and its own is not. It also requests a render
// for the time at which a host's choice can change.
func (d *chooser) replaceInvalid() {
	for host, first := range d.best {
		for _, other := range d.runnersUp[host] {
			d.scheduleSwitch(first.pair, other.pair)
		}
		if first.isDefault {
			continue
		}
		if fallback := d.defaultFor(host); fallback.pair != nil && fallback.pair.Covers(host) {
			d.scheduleSwitch(first.pair, fallback.pair)
			if !d.isValidNow(first.pair) && d.isValidNow(fallback.pair) {
				d.best[host] = fallback
			}
		}
	}
}

// fillGaps uses the generated certificate if there is no default one, and gives the default to the hosts that verify
// client certificates.
func (d *chooser) fillGaps() {
	if generated := d.Secrets.Current[d.Options.FallbackCertificate]; d.fallback.pair == nil && generated != nil {
		d.fallback = candidate{secret: generated, pair: generated.Pair, isDefault: true}
	}

	// A host that verifies clients needs a crt-list line, even if it has no certificate of its own.
	for host := range d.ClientCAs {
		if d.best[host].pair == nil && d.fallback.pair != nil {
			d.best[host] = d.fallback
		}
	}
}

// ownedNames returns the names of an entry, and the hosts below its wildcards, that belong to the entry's namespace.
func (d *chooser) ownedNames(entry parse.TLSEntry) (out []parse.TLSName) {
	namespace := entry.From.Namespace
	for _, name := range entry.Names {
		switch owner := d.Hosts.OwnerOf(name.Host); {
		case owner == namespace, owner == "" && d.Options.HostlessNamespaces.Has(namespace):
			out = append(out, name)
		case owner == "" && !strings.HasPrefix(name.Host, "*."):
			d.report(name.From, model.ReasonHostMissing, "%s.hosts: host %s appears in no rule, so no certificate is served for it", entry.From.Field, name.Host)
		case owner != "" && d.Options.IsShared(name.Host):
			d.report(name.From, model.ReasonHostTaken, "host %s is shared, but only namespace %s can set its certificate", name.Host, owner)
		case owner != "":
			d.problems.Add(d.Hosts.Taken(name.From, name.Host).AsDifference())
		}

		for _, host := range d.Hosts.OwnedBelow(namespace, name.Host) {
			out = append(out, parse.TLSName{From: name.From, Host: host})
		}
	}

	return out
}

// unlistedNames returns the owned hosts of an Ingress that get TLS only because of the option tlsForUnlistedHosts.
func (d *chooser) unlistedNames(i *admit.Ingress) (out []parse.TLSName) {
	for _, host := range i.UnlistedHosts {
		if d.Hosts.OwnerOf(host) == i.Namespace {
			out = append(out, parse.TLSName{From: i.At("spec.tls"), Host: host})
		}
	}

	return out
}

func (d *chooser) isValidNow(pair *secrets.KeyPair) bool { return pair.IsValidAt(d.Now) }

// isBetter prefers a certificate that is valid now, then a CA-signed one, and then the one that expires later.
func (d *chooser) isBetter(k, than *secrets.KeyPair) bool {
	if valid := d.isValidNow(k); valid != d.isValidNow(than) {
		return valid
	}
	if k.SelfSigned != than.SelfSigned {
		return than.SelfSigned
	}
	return k.NotAfter.After(than.NotAfter)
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

// addSecondCertificates gives a host both an RSA and an ECDSA certificate if it has both. Clients then choose, so
// both must be valid, and either both or neither self-signed.
func (d *chooser) addSecondCertificates() map[string][]candidate {
	otherAlgorithm := map[x509.PublicKeyAlgorithm]x509.PublicKeyAlgorithm{x509.RSA: x509.ECDSA, x509.ECDSA: x509.RSA}
	all := make(map[string][]candidate, len(d.best))
	for host, first := range d.best {
		var second candidate
		for _, c := range d.runnersUp[host] {
			complements := c.pair.Algorithm == otherAlgorithm[first.pair.Algorithm] && c.pair.SelfSigned == first.pair.SelfSigned
			if !complements || !d.isValidNow(c.pair) {
				continue
			}
			if second.pair == nil || d.isBetter(c.pair, second.pair) {
				second = c
			}
		}
		all[host] = []candidate{first}
		if second.pair != nil {
			all[host] = append(all[host], second)
			d.result.renderAgainBy(second.pair.NotAfter.Add(time.Second))
		}
	}
	return all
}

// defaultFor returns the default certificate, or the earlier one that the host keeps.
func (d *chooser) defaultFor(host string) candidate {
	if c := d.candidateFor(d.fallback.secret, host, true); c.kept != nil {
		return c
	}
	return d.fallback
}

// checkSecret returns the named Secret, or nil if it is missing. Problems are reported on subject,
// with prefix before the message.
func (d *chooser) checkSecret(name model.Object, subject model.Origin, prefix string) *secrets.Secret {
	secret := d.Secrets.Current[name]
	switch {
	case secret == nil:
		d.report(subject, model.ReasonSecretNotFound, "%s%s of type %s does not exist", prefix, name, corev1.SecretTypeTLS)
	case secret.Pair == nil:
		d.report(subject, model.ReasonCertificateInvalid, "%s%s %s", prefix, name, secret.InvalidReason)
	case d.Now.Before(secret.Pair.NotBefore):
		d.report(subject, model.ReasonCertificateInvalid, "%sthe certificate of %s is not valid before %s", prefix, name, secret.Pair.NotBefore.UTC().Format(time.RFC3339))
	case d.Now.After(secret.Pair.NotAfter):
		d.report(subject, model.ReasonCertificateInvalid, "%sthe certificate of %s expired at %s", prefix, name, secret.Pair.NotAfter.UTC().Format(time.RFC3339))
	}
	return secret
}

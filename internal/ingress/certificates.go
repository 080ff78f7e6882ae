package ingress

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// KeyPair is a certificate with its chain and key.
type KeyPair struct {
	// PEM is re-encoded from the parsed blocks, so that HAProxy loads exactly what Go validated.
	PEM []byte
	// secretID identifies the Secret that the pair came from, if any. See secretIDPrefix.
	secretID string
	// The fields below describe the first certificate. Keeping the parsed certificate instead would
	// take several times as much memory.
	names               []string
	selfSigned          bool
	algorithm           x509.PublicKeyAlgorithm
	notBefore, notAfter time.Time
}

// ParseKeyPair parses PEM text that contains a certificate chain and the matching private key.
// Errors contain no certificate or key data.
func ParseKeyPair(text string) (*KeyPair, error) {
	hasKey := false
	isCostly := false
	normalized, wellFormed := reencodePEM(text, func(block *pem.Block) bool {
		// Go ignores headers and this label, but the agent would have to reload for them.
		block.Headers = nil
		isKey := strings.HasSuffix(block.Type, "PRIVATE KEY")
		if isKey && strings.Contains(block.Type, "ENCRYPTED") {
			block.Type = "PRIVATE KEY"
		}
		isCostly = isCostly || isKey && isCostlyKey(block.Bytes)
		// Drop all other blocks. HAProxy recognizes more certificate block types than Go, and
		// would serve a certificate that was not validated.
		isFirstKey := isKey && !hasKey
		hasKey = hasKey || isKey
		return isFirstKey || block.Type == "CERTIFICATE"
	})
	if isCostly {
		return nil, errCostlyKey
	}
	encoded := []byte(normalized)
	pair, err := tls.X509KeyPair(encoded, encoded)
	if err != nil {
		return nil, err
	}
	if !wellFormed {
		return nil, errors.New("a PEM block is malformed")
	}
	leaf := pair.Leaf
	names := leaf.DNSNames
	if len(names) == 0 {
		names = []string{leaf.Subject.CommonName} // hand-made certificates often have only a common name
	}
	for i, name := range names {
		names[i] = strings.ToLower(name)
	}
	slices.Sort(names)
	return &KeyPair{
		PEM: encoded, names: names, selfSigned: bytes.Equal(leaf.RawIssuer, leaf.RawSubject), notBefore: leaf.NotBefore, notAfter: leaf.NotAfter,
		algorithm: leaf.PublicKeyAlgorithm,
	}, nil
}

// NormalizePEM re-encodes the blocks of a PEM text, which drops any text between them and
// normalizes line endings. If a block is malformed, it returns the text unchanged and leaves the
// error to HAProxy.
func NormalizePEM(text string) string {
	normalized, _ := reencodePEM(text, func(*pem.Block) bool { return true })
	return normalized
}

func reencodePEM(text string, keep func(*pem.Block) bool) (_ string, wellFormed bool) {
	var out strings.Builder
	blocks := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		blocks++
		if keep(block) {
			out.Write(pem.EncodeToMemory(block))
		}
	}
	if blocks == 0 || blocks != strings.Count(text, "-----BEGIN ") {
		return text, false
	}
	return out.String(), true
}

// covers reports whether the certificate is valid for host.
func (k *KeyPair) covers(host string) bool {
	_, found := slices.BinarySearch(k.names, host)
	if !found {
		_, found = slices.BinarySearch(k.names, wildcardOf(host))
	}
	return found
}

func (k *KeyPair) isValidAt(now time.Time) bool {
	return !now.Before(k.notBefore) && !now.After(k.notAfter)
}

// isBetter prefers a certificate that is valid now, then a CA-signed one, and then the one that expires later.
func (d *decision) isBetter(k, than *KeyPair) bool {
	if valid := d.isValidNow(k); valid != d.isValidNow(than) {
		return valid
	}
	if k.selfSigned != than.selfSigned {
		return than.selfSigned
	}
	return k.notAfter.After(than.notAfter)
}

// defaultFile is the file name of the default certificate. It cannot collide with a Secret's file,
// because no namespace starts with an underscore.
const (
	defaultStem = "_default"
	defaultFile = defaultStem + ".pem"
)

// Secret is a parsed Secret. Parsing is expensive, so callers should cache the result until
// the Secret changes.
type Secret struct {
	Object
	// id is a digest of the namespace, name and UID, so it changes if the Secret is recreated.
	id   string
	pair *KeyPair
	// data has all keys except for the key pair. It is nil if the Secret is omitted.
	data map[string][]byte
	// invalidReason explains why pair is nil.
	invalidReason string
	// bytes is the size of the Secret's data.
	bytes int
}

// ParseSecret parses a Secret of any type. If the Secret is invalid, Decide reports a Problem on each
// Ingress that references it.
func ParseSecret(s *corev1.Secret) *Secret {
	out := &Secret{Object: Object{"Secret", s.Namespace, s.Name}, id: digest(s.Namespace, s.Name, string(s.UID)), data: map[string][]byte{}, bytes: dataBytes(s.Data)}
	for key, value := range s.Data {
		if key != corev1.TLSCertKey && key != corev1.TLSPrivateKeyKey {
			out.data[key] = value
		}
	}
	pair, err := ParseKeyPair(string(s.Data[corev1.TLSCertKey]) + "\n" + string(s.Data[corev1.TLSPrivateKeyKey]))
	if errors.Is(err, errCostlyKey) {
		out.invalidReason = "is refused because " + err.Error()
		return out
	}
	if err != nil {
		// Do not include err, which may quote the Secret's content.
		out.invalidReason = "does not contain a valid certificate in tls.crt and a matching key in tls.key"
		if s.Type != corev1.SecretTypeTLS {
			out.invalidReason = fmt.Sprintf("is of type %s and %s", quoteTruncated(string(s.Type)), out.invalidReason)
		}
		return out
	}
	pair.setSecretID(out.id)
	out.pair = pair
	return out
}

// secretsByName returns all existing Secrets. Those that are omitted have no usable content.
func (d *decision) secretsByName() map[Object]*Secret {
	secrets := make(map[Object]*Secret, len(d.in.Secrets))
	for _, s := range d.in.Secrets {
		secrets[s.Object] = d.options.withinPEMLimit(s)
	}
	for _, s := range d.in.RejectedSecrets {
		// An accepted revision stands in for a rejected one, unless the Secret was recreated.
		if accepted := secrets[s.Object]; accepted == nil || accepted.id != s.id {
			secrets[s.Object] = &Secret{Object: s.Object, id: s.id, invalidReason: cmp.Or(s.invalidReason, "was rejected; see its InputQuarantined event")}
		}
	}
	return secrets
}

// assignCertificates chooses, for each TLS host, the best of the certificates that its owner
// references (see isBetter), and possibly a second one (see addSecondCertificates). A host without a usable certificate is still listed in Result.Secure,
// so that losing a Secret never exposes the host over plain HTTP.
func (d *decision) assignCertificates(ingresses []*ingressInfo) {
	// Earlier results share the previous maps.
	d.result.KeptCertificates = map[Object]string{}
	d.result.RenderAgainAt = time.Time{}
	secrets := d.secretsByName()
	chosen := map[string]candidate{}
	// runnersUp has the other usable certificates of each host.
	runnersUp := map[string][]candidate{}
	// unusable has the hosts for which an existing Secret provides no certificate.
	secure := sets.New[string]()
	unusable := sets.New[string]()
	var defaultSecret *Secret
	if name := d.options.DefaultCertificate; name.Name != "" {
		defaultSecret = d.checkSecret(name, name, "defaultCertificate: ", secrets)
	}
	fallback := d.candidateFor(defaultSecret, "", true)
	for _, c := range ingresses {
		unlisted := d.unlistedHosts(c)
		secure.Insert(unlisted...)
		for i := range c.Spec.TLS {
			var secret *Secret
			if name := c.Spec.TLS[i].SecretName; name != "" {
				secret = d.checkSecret(Object{"Secret", c.Namespace, name}, c.object(), "", secrets)
			} else if fallback.pair == nil {
				d.reportNoDefaultCertificate(c, i)
			}
			hosts := d.tlsHosts(c, i)
			if i < maxSecretsPerName {
				hosts = append(hosts, d.coveredHosts(secret, unlisted)...)
			}
			for _, host := range d.withCoveredAliases(c, secret, hosts) {
				secure.Insert(host)
				own := d.candidateFor(secret, host, false)
				switch before := chosen[host]; {
				case own.pair == nil:
					if secret != nil || defaultSecret != nil && fallback.pair == nil {
						unusable.Insert(host)
					}
					if before.pair == nil && fallback.pair != nil {
						chosen[host] = d.defaultFor(host, fallback)
					}
				case !own.pair.covers(host):
					unusable.Insert(host)
				case before.pair == nil || before.isDefault:
					chosen[host] = own
				case d.isBetter(own.pair, before.pair):
					chosen[host] = own
					runnersUp[host] = append(runnersUp[host], before)
				case own != before:
					runnersUp[host] = append(runnersUp[host], own)
				}
				if secret != nil && secret.pair != nil && !secret.pair.covers(host) {
					d.report(c.object(), ReasonCertificateInvalid, "the certificate of %s is not valid for host %s", secret, host)
				}
			}
		}
	}
	for host, first := range chosen {
		for _, other := range runnersUp[host] {
			d.scheduleSwitch(first.pair, other.pair)
		}
		// The default certificate stands in while none of the host's own is valid.
		if !first.isDefault && fallback.pair != nil && fallback.pair.covers(host) {
			d.scheduleSwitch(first.pair, fallback.pair)
			if !d.isValidNow(first.pair) && d.isValidNow(fallback.pair) {
				chosen[host] = fallback
			}
		}
	}
	if generated := secrets[d.options.FallbackCertificate]; fallback.pair == nil && generated != nil {
		fallback = candidate{secret: generated, pair: generated.pair, isDefault: true}
	}
	// A host that verifies clients needs a crt-list line, even if it has no certificate of its own.
	for key, policy := range d.clients.byHost {
		if policy.ca != nil && chosen[key.host].pair == nil && fallback.pair != nil {
			chosen[key.host] = fallback
		}
	}
	d.result.Secure = sets.List(secure)
	d.result.HasDefaultCertificate = fallback.pair != nil
	d.result.NamesWithoutCertificate = nil
	for _, host := range sets.List(unusable) {
		if pair := chosen[host].pair; pair == nil || !pair.covers(host) {
			d.result.NamesWithoutCertificate = append(d.result.NamesWithoutCertificate, host)
		}
	}
	all := d.addSecondCertificates(chosen, runnersUp)
	d.reportHeldRenewals(ingresses, all, fallback)
	d.groupByCertificate(all, fallback)
}

// scheduleSwitch requests a render for the next time at which the choice between two certificates can change.
func (d *decision) scheduleSwitch(preferred, other *KeyPair) {
	for _, pair := range []*KeyPair{preferred, other} {
		if d.nowFor(pair).Before(pair.notBefore) {
			d.result.renderAgainBy(pair.notBefore)
		}
	}
	if d.isValidNow(preferred) && other.notAfter.After(preferred.notAfter) {
		d.result.renderAgainBy(preferred.notAfter.Add(time.Second))
	}
}

// addSecondCertificates gives a host both an RSA and an ECDSA certificate if it has both. Clients then choose, so
// both must be valid, and either both or neither self-signed.
func (d *decision) addSecondCertificates(chosen map[string]candidate, runnersUp map[string][]candidate) map[string][]candidate {
	otherAlgorithm := map[x509.PublicKeyAlgorithm]x509.PublicKeyAlgorithm{x509.RSA: x509.ECDSA, x509.ECDSA: x509.RSA}
	all := make(map[string][]candidate, len(chosen))
	for host, first := range chosen {
		var second candidate
		for _, c := range runnersUp[host] {
			switch {
			case c.pair.algorithm != otherAlgorithm[first.pair.algorithm] || c.pair.selfSigned != first.pair.selfSigned:
			case d.isValidNow(c.pair) && (second.pair == nil || d.isBetter(c.pair, second.pair)):
				second = c
			}
		}
		all[host] = []candidate{first}
		if second.pair != nil {
			all[host] = append(all[host], second)
			d.result.renderAgainBy(second.pair.notAfter.Add(time.Second))
		}
	}
	return all
}

// defaultFor returns the default certificate, or the earlier one that the host keeps.
func (d *decision) defaultFor(host string, fallback candidate) candidate {
	if c := d.candidateFor(fallback.secret, host, true); c.kept != nil {
		return c
	}
	return fallback
}

func (d *decision) reportNoDefaultCertificate(c *ingressInfo, i int) {
	cause := "no default certificate is configured"
	if d.options.DefaultCertificate.Name != "" {
		cause = "the default certificate is missing or invalid"
	}
	d.report(c.object(), ReasonSecretNotFound, "spec.tls[%d] has no secretName, and %s", i, cause)
}

// checkSecret returns the named Secret, or nil if it is missing. Problems are reported on subject,
// with prefix before the message.
func (d *decision) checkSecret(name, subject Object, prefix string, secrets map[Object]*Secret) *Secret {
	secret := secrets[name]
	switch {
	case secret == nil:
		d.report(subject, ReasonSecretNotFound, "%s%s of type %s does not exist", prefix, name, corev1.SecretTypeTLS)
	case secret.pair == nil:
		d.report(subject, ReasonCertificateInvalid, "%s%s %s", prefix, name, secret.invalidReason)
	case d.nowFor(secret.pair).Before(secret.pair.notBefore):
		d.report(subject, ReasonCertificateInvalid, "%sthe certificate of %s is not valid before %s", prefix, name, secret.pair.notBefore.UTC().Format(time.RFC3339))
	case d.nowFor(secret.pair).After(secret.pair.notAfter):
		d.report(subject, ReasonCertificateInvalid, "%sthe certificate of %s expired at %s", prefix, name, secret.pair.notAfter.UTC().Format(time.RFC3339))
	}
	return secret
}

// tlsHosts returns the hosts whose certificate spec.tls[i] may choose: the hosts it lists and the
// hosts matching its wildcards, provided that the Ingress's namespace owns them. An entry without
// hosts applies to all hosts of the Ingress.
func (d *decision) tlsHosts(c *ingressInfo, i int) (out []string) {
	for _, host := range c.tlsNames[i] {
		switch owner := d.owners.ownerOf(host); {
		case owner == c.Namespace, owner == "" && d.options.allowsHostless(c.Namespace):
			out = append(out, host)
		case owner == "" && !strings.HasPrefix(host, "*."):
			d.report(c.object(), ReasonHostMissing, "spec.tls[%d].hosts: host %s appears in no rule, so no certificate is served for it", i, host)
		case owner != "" && d.options.isShared(host):
			d.report(c.object(), ReasonHostTaken, "host %s is shared, but only namespace %s can set its certificate", host, owner)
		case owner != "":
			d.reportHostTaken(c, host, owner)
		}
		out = append(out, d.owners.below[namespaceHost{c.Namespace, host}]...)
	}
	return out
}

// maxFilterBytes keeps a crt-list line within HAProxy's limits of 2,048 words and 16 KiB,
// including the file name.
const maxFilterBytes = 10000

// defaultFilter is the only filter of the default certificate's first line. That line must not
// change with the certificate's hosts, because HAProxy cannot replace it without a reload. No
// Ingress can claim the name, because a host cannot contain an underscore.
const defaultFilter = "default_certificate.invalid"

// addFilter appends an SNI filter to the last crt-list line if it fits, because HAProxy keeps a
// copy of the certificate for each line.
func (c *Certificate) addFilter(words string) {
	last := len(c.Filters) - 1
	if last < 0 || c.Filters[last] == defaultFilter || len(c.Filters[last])+len(words) > maxFilterBytes {
		c.Filters = append(c.Filters, words)
		return
	}
	c.Filters[last] += " " + words
}

// sniFilter returns host, followed by a negative filter for each matching host that must not get the certificate.
// HAProxy applies negative filters only within one line, so hosts are left out beyond maxFilterBytes, first those of the
// namespace that has the most.
// Dropping the line instead would let any tenant take a wildcard's certificate away.
func (d *decision) sniFilter(host string, c candidate, chosen map[string][]candidate) string {
	var urgent, foreign []string
	for _, below := range d.byWildcard[host] {
		// HAProxy looks for each key type separately, so a wildcard's ECDSA certificate beats an exact RSA one.
		hasType := slices.ContainsFunc(chosen[below], func(own candidate) bool { return own.pair.algorithm == c.pair.algorithm })
		if !hasType && (len(chosen[below]) > 0 || d.clientCAOf(host) != nil) {
			urgent = append(urgent, below)
		} else if d.owners.ownerOf(below) != d.owners.ownerOf(host) {
			foreign = append(foreign, below)
		}
	}
	excluded := slices.Concat(urgent, foreign)
	// offset is the position of a host's filter among those of its namespace, in bytes.
	offset := map[string]int{}
	used := map[string]int{}
	for _, below := range excluded {
		owner := d.owners.ownerOf(below)
		offset[below] = used[owner]
		used[owner] += len(" !") + len(below)
	}
	slices.SortStableFunc(excluded, func(a, b string) int { return cmp.Compare(offset[a], offset[b]) })
	var out strings.Builder
	out.WriteString(host)
	for _, below := range excluded {
		if out.Len()+len(" !")+len(below) <= maxFilterBytes {
			out.WriteString(" !" + below)
		}
	}
	return out.String()
}

// groupByCertificate sets Result.Certificates and what the Report says about them. The default
// certificate comes first, because HAProxy uses the first entry as its default. It may have no hosts.
func (d *decision) groupByCertificate(chosen map[string][]candidate, fallback candidate) {
	// A candidate has one file for each client CA of its hosts.
	groups := map[candidate][]*Certificate{}
	var order []candidate
	add := func(c candidate, host, filter string) {
		if groups[c] == nil {
			order = append(order, c)
		}
		ca := d.clientCAOf(host)
		at := slices.IndexFunc(groups[c], func(file *Certificate) bool { return file.ClientCA.equal(ca) })
		if at < 0 {
			at = len(groups[c])
			groups[c] = append(groups[c], &Certificate{Secret: c.secret.Object, KeyPair: c.pair, ClientCA: ca})
		}
		certificate := groups[c][at]
		if host != "" {
			certificate.Hosts = append(certificate.Hosts, host)
		}
		certificate.addFilter(filter)
		if c.kept != nil {
			d.reportKept(c, host)
		}
	}
	if fallback.pair != nil {
		// Without a filter, HAProxy would serve the default certificate for every name that the certificate contains.
		add(fallback, "", defaultFilter)
	}
	for _, host := range slices.Sorted(maps.Keys(chosen)) {
		for _, c := range chosen[host] {
			add(c, host, d.sniFilter(host, c, chosen))
		}
	}

	suffixed := suffixedFiles(order, fallback)
	served := &servedCertificates{byHost: make(map[string][]*certificateFile, len(chosen))}
	d.result.Certificates = make([]Certificate, 0, len(order))
	for _, c := range order {
		hasSuffix := suffixed[c]
		pair := c.pair
		name := c.fileStem() + ".pem"
		if hasSuffix {
			name = c.fileStem() + fileSuffix(pair.PEM)
		}
		file := &certificateFile{pair: func() *KeyPair { return pair }, isDefault: c.isDefault, suffixed: func() bool { return hasSuffix }}
		if c == fallback {
			served.fallback = file
		}
		for _, certificate := range groups[c] {
			certificate.File = certificate.ClientCA.certificateFile(name)
			d.result.Certificates = append(d.result.Certificates, *certificate)
			for _, host := range certificate.Hosts {
				if !c.isDefault || pair.covers(host) {
					served.byHost[host] = append(served.byHost[host], file)
				}
			}
		}
	}
	d.result.ServedCertificates = ServedCertificates{served}
	sortKey := func(c Certificate) string { return strings.TrimPrefix(c.File, defaultFile) }
	slices.SortFunc(d.result.Certificates, func(a, b Certificate) int { return cmp.Compare(sortKey(a), sortKey(b)) })
}

func (c candidate) fileStem() string {
	if c.isDefault {
		return defaultStem
	}
	return c.secret.fileStem()
}

// suffixedFiles returns the certificates that cannot have their Secret's plain file name. A kept certificate stays
// in its file, so that its hosts are not affected while the agent updates the others.
func suffixedFiles(all []candidate, fallback candidate) map[candidate]bool {
	type stem struct {
		secret    *Secret
		isDefault bool
	}
	suffixed := map[candidate]bool{}
	taken := map[stem]bool{{fallback.secret, true}: true}
	for _, c := range all {
		if key := (stem{c.secret, c.isDefault}); c.kept != nil && c != fallback {
			suffixed[c] = taken[key] || c.kept.suffixed()
			taken[key] = taken[key] || !suffixed[c]
		}
	}
	for _, c := range all {
		if c.kept == nil && c != fallback && taken[stem{c.secret, c.isDefault}] {
			suffixed[c] = true
		}
	}
	return suffixed
}

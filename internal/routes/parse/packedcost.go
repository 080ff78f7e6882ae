package parse

import (
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// This file estimates how many bytes an object adds to a packed checkpoint (see package pack). Three parts of such a
// checkpoint grow with the fleet, and all have the same size limit:
//
//   - the HAProxyCfg and the maps, which are counted together as the unpacked HAProxyCfg minus recordBytes
//   - the outcomes file (outcomeBytes)
//   - the file of backend records, counted together with the crt-list (listBytes)
//
// An object is charged the largest of the three amounts. If the sum of all charges is within the limit, then so is each
// part. Names count with their length, because a byte of a random name takes about one byte after compression and base64.
//
// A large fleet stores all files in chunks, so there the HAProxyCfg is also counted by itself, as Size.MainBytes.

const (
	// PackReferenceBytes is the space that one pack takes in the HAProxyCfg.
	PackReferenceBytes = 320
	// certificateBytes is the size limit of a certificate outside Options.Tenants.LargeCertificateNamespaces.
	certificateBytes = 12 << 10
	// certificatesPerPack is how many such certificates a full pack has at least.
	certificatesPerPack = 40
	// shortenedBytes is the stored size of the digest that model.Shorten adds to a name.
	shortenedBytes = 24
	// authBackendNameBytes is backendNameBytes for the longest Service, namespace and port of an authentication server.
	authBackendNameBytes = 240
)

// recordBytes returns the space that packing frees in the HAProxyCfg: the record of each backend, with its digests and its name.
func recordBytes(d *Declaration, backends sets.Set[networkingv1.IngressServiceBackend]) (bytes int) {
	const fixedBytes = 56
	for b := range backends {
		bytes += fixedBytes + len(b.Name) + len(strings.TrimPrefix(b.Port.Name, "http"))
		if isShortened(d, b) {
			bytes -= 2 * shortenedBytes // not freed: the name's digest stays in the configuration and in the maps
		}
	}
	return bytes
}

// isShortened reports whether the name of a backend may have a digest in place of its end.
func isShortened(d *Declaration, b networkingv1.IngressServiceBackend) bool {
	const longestPortNumber = "65535"
	name := d.Namespace + "_" + b.Name + "_" + b.Port.Name + longestPortNumber
	return model.Shorten(name) != name
}

// backendNameBytes returns the space that the names of a backend take in the configuration. They are repeated in the
// next lines, where compression finds them. The added half is a margin for other tenants' text, which can make each
// letter take more bits.
func backendNameBytes(d *Declaration, b networkingv1.IngressServiceBackend) int {
	bytes := (len(b.Name) + len(b.Port.Name)) * 3 / 2
	if isShortened(d, b) {
		bytes += shortenedBytes
	}
	return bytes
}

// outcomeBytes returns the space that an object can take in the outcomes file. That file lists each path that is not
// served, so the worst case counts all paths. It adds half, because a third of the file is reserved for problems.
func outcomeBytes(d *Declaration, rules []Rule) int {
	// A line has a UID, a digest and a time. The refusals of an object have another digest, and repeat parts of its hosts.
	const lineBytes, refusalBytes = 64, 12
	bytes := lineBytes + refusalBytes + len(d.Name)
	if d.AsIngress == nil {
		bytes += len(`{"GenerationDigest":"0123456789abcdef"}`)
	}

	for _, alias := range d.ServerAliases.Names {
		bytes += refusalBytes + 2*len(alias) // its refusal can name the wildcard above it
	}

	for _, rule := range rules {
		bytes += len(rule.Site.String()) + pathlessBytes(d, rule)
		if strings.HasPrefix(rule.Claim(), "*") {
			bytes += validation.DNS1123SubdomainMaxLength // its refusal names any host below it
		}
		for at := range rule.Drafts {
			bytes += rowSize.StoredBytes + len(urlpath.Escape(rule.Drafts[at].Path.Declared))
		}
	}
	return bytes * 3 / 2
}

// pathlessBytes returns the stored size of a rule's entry in model.Owners.Pathless.
func pathlessBytes(d *Declaration, rule Rule) int {
	const digestBytes = 14
	if d.AsIngress == nil || !rule.IsPathless() {
		return 0
	}
	return digestBytes
}

// listBytes returns the space in the records and the crt-list together. They name backends, certificates and TLS hosts.
func listBytes(d *Declaration, backends sets.Set[networkingv1.IngressServiceBackend]) (bytes int) {
	const lineBytes = 24 + shortenedBytes
	for b := range backends {
		bytes += lineBytes + len(b.Name) + len(b.Port.Name)
	}

	for _, entry := range d.TLS {
		bytes += lineBytes + len(entry.Secret)
		for _, name := range entry.Names {
			bytes += len(name.Host)
		}
	}
	return bytes
}

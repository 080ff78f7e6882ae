package certificates

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxExtraNameBytes limits the extra names of a fleet. Capacity cannot count them, because a renewal can change them without
// being admitted again. They must therefore fit into the room that a full fleet leaves, even with two key types each.
const maxExtraNameBytes = 32 << 10

// extraName is a TLS name that a listener has only because a tenant's certificate contains it. It is neither the listener's
// hostname, nor a claimed host or its wildcard. For example, a route for *.x.org can serve a.x.org with a certificate for a.x.org.
type extraName struct {
	// namespace is that of the Secret.
	namespace, host string
}

// extraNameUse is an extra name of one listener.
type extraNameUse struct {
	extraName
	listener model.Origin
	// namespaceBytes is the size of this name and of the earlier ones of its namespace.
	namespaceBytes int
}

// omitExtraNames sets omittedNames to the extra names beyond maxExtraNameBytes, and reports them on their listeners. The
// namespaces take turns, so the one with the most names loses them first. Both arguments are keyed by a listener's hostname.
//
// Suppose that a tenant's certificate on the listener *.x.org has 100 names. Each becomes a filter in the crt-list, but
// capacity counts none of them, because a renewal can change them at any time. The listener's hostname, the hosts that
// routes name, and their wildcards are always served. All other names from Secrets outside the Gateway's namespace
// share 32 KiB in a fleet. Beyond that, the namespace with the most names loses some, and the listener reports
// CertificateInvalid.
//
// If a host has only a wildcard route, and a tenant's certificate names it exactly, it depends on a limit that all
// tenants share. Name the host in a route, or use a wildcard certificate.
func (d *chooser) omitExtraNames(secretsOf map[string][]listenerSecret, claimed map[string][]string) {
	var all []extraNameUse
	for _, listenerHost := range slices.Sorted(maps.Keys(secretsOf)) {
		if strings.HasPrefix(listenerHost, "*") {
			all = append(all, d.extraNamesOf(listenerHost, secretsOf[listenerHost], claimed[listenerHost])...)
		}
	}

	bytesByNamespace := map[string]int{}
	for at, name := range all {
		bytesByNamespace[name.namespace] += name.filterBytes()
		all[at].namespaceBytes = bytesByNamespace[name.namespace]
	}
	slices.SortStableFunc(all, func(a, b extraNameUse) int { return cmp.Compare(a.namespaceBytes, b.namespaceBytes) })

	totalBytes := 0
	reported := sets.New[model.Origin]()
	for _, name := range all {
		totalBytes += name.filterBytes()
		if totalBytes <= maxExtraNameBytes {
			continue
		}

		d.omittedNames.Insert(name.extraName)
		d.unusable.Insert(name.host)
		if !reported.Has(name.listener) {
			reported.Insert(name.listener)
			d.report(name.listener, model.ReasonCertificateInvalid, "the listener's certificates have too many names that no route names, "+
				"so some are not served; add those hosts to the hostnames of a route, or use a wildcard certificate")
		}
	}
}

// extraNamesOf returns the extra names of a listener. claimed has the hosts that its routes claim.
func (d *chooser) extraNamesOf(listenerHost string, all []listenerSecret, claimed []string) (names []extraNameUse) {
	counted := sets.New(listenerHost)
	for _, host := range claimed {
		counted.Insert(host, model.WildcardOf(host))
	}

	seen := sets.New[extraName]()
	for _, s := range all {
		if !s.isOfTenant {
			continue
		}

		for _, host := range slices.Sorted(slices.Values(d.namesOf(s.Secret, nil))) {
			name := extraName{namespace: s.Namespace, host: host}
			if !counted.Has(host) && !seen.Has(name) && d.isNameOfListener(host, listenerHost) {
				seen.Insert(name)
				names = append(names, extraNameUse{extraName: name, listener: s.from})
			}
		}
	}
	return names
}

func (n extraName) filterBytes() int { return len(" ") + len(n.host) }

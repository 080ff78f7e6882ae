package parse

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// TLSEntry is an element of spec.tls. An empty Secret asks for the default certificate.
type TLSEntry struct {
	From   model.Origin
	Secret string
	// SecretNamespace is empty for an Ingress, whose Secrets are in its own namespace.
	SecretNamespace string
	Names           []TLSName
}

// Object returns the Secret.
func (e TLSEntry) Object() model.Object {
	return model.Object{Kind: "Secret", Namespace: cmp.Or(e.SecretNamespace, e.From.Namespace), Name: e.Secret}
}

// TLSName is a canonical host or wildcard.
type TLSName struct {
	From model.Origin
	Host string
}

// TLSNames returns the hosts and wildcards of all TLS entries.
func (d *Declaration) TLSNames() (hosts []string) {
	for _, entry := range d.TLS {
		for _, name := range entry.Names {
			hosts = append(hosts, name.Host)
		}
	}
	return hosts
}

// MaxSecretsPerName bounds the Secrets that one Ingress may offer for one TLS name, and its entries without hosts.
// A wildcard and an entry without hosts each stand for many hosts, so the work would otherwise be quadratic.
const MaxSecretsPerName = 16

// tlsOffer is a Secret that an Ingress lists for a TLS name.
type tlsOffer struct{ secret, name string }

// tlsOffers enforces MaxSecretsPerName for one Ingress.
type tlsOffers struct {
	accepted      sets.Set[tlsOffer]
	countByName   map[string]int
	exceededLimit bool
}

// accept records an offer. It returns false for a repeated one, or if the name has reached its limit.
func (t *tlsOffers) accept(o tlsOffer) bool {
	if t.accepted.Has(o) {
		return false
	}
	if t.countByName[o.name] == MaxSecretsPerName {
		t.exceededLimit = true
		return false
	}
	t.accepted.Insert(o)
	t.countByName[o.name]++
	return true
}

// tlsNamesOf returns the names of each entry of spec.tls, without repetitions. An entry without hosts has the hosts
// of the rules. complete is false if names were left out because of MaxSecretsPerName.
func tlsNamesOf(spec *networkingv1.IngressSpec) (names [][]string, complete bool) {
	// The entries without hosts are counted under this name.
	const allRules = "*"
	offers := tlsOffers{accepted: sets.New[tlsOffer](), countByName: map[string]int{}}
	names = make([][]string, len(spec.TLS))
	for at, entry := range spec.TLS {
		hosts := entry.Hosts
		if len(hosts) == 0 && offers.accept(tlsOffer{secret: entry.SecretName, name: allRules}) {
			hosts = make([]string, len(spec.Rules))
			for i, rule := range spec.Rules {
				hosts[i] = rule.Host
			}
		}

		for _, host := range hosts {
			if name := strings.ToLower(strings.TrimSuffix(host, ".")); offers.accept(tlsOffer{secret: entry.SecretName, name: name}) {
				names[at] = append(names[at], name)
			}
		}
	}
	return names, !offers.exceededLimit
}

func (d *Declaration) parseTLS() {
	report := func(from model.Origin, reason model.Reason, format string, args ...any) {
		d.Problems = append(d.Problems, model.NewProblem(from, reason, format, args...).AsDifference())
	}

	names, complete := tlsNamesOf(&d.AsIngress.Spec)
	if !complete {
		report(d.At("spec.tls"), model.ReasonCertificateInvalid, "spec.tls has more than %d Secrets for one host, and the others are ignored; list the hosts of each Secret", MaxSecretsPerName)
	}

	for at, given := range d.AsIngress.Spec.TLS {
		entry := TLSEntry{From: d.At(fmt.Sprintf("spec.tls[%d]", at)), Secret: given.SecretName}
		for _, name := range names[at] {
			switch host, err := canonicalHost(name); {
			case host != "":
				entry.Names = append(entry.Names, TLSName{From: d.At(entry.From.Field + ".hosts[" + host + "]"), Host: host})
			case err == nil:
				report(entry.From, model.ReasonHostMissing, "spec.tls[%d] has no host; a rule without a host can use only the default certificate", at)
			case len(given.Hosts) > 0: // otherwise the invalid host comes from a rule, and not from this entry
				report(entry.From, model.ReasonHostInvalid, "spec.tls[%d].hosts: %v", at, err)
			}
		}

		d.TLS = append(d.TLS, entry)
	}
}

// unlistedHosts returns the sorted hosts of the rules that spec.tls does not cover.
func unlistedHosts(i *networkingv1.Ingress) []string {
	hosts := sets.New[string]()
	for _, rule := range i.Spec.Rules {
		hosts.Insert(RuleHost(rule.Host))
	}
	return slices.DeleteFunc(sets.List(hosts.Delete("", model.AnyHost)), tlsMatcher(i))
}

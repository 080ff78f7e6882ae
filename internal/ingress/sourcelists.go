package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

const (
	// maxNetworks bounds one source list.
	maxNetworks = 2000
	// maxNamespaceNetworks bounds the source lists of one namespace.
	maxNamespaceNetworks = 50000
)

// sourceLists has sorted lists. A nil allow list allows all clients.
type sourceLists struct{ allow, deny []netip.Prefix }

var sourceListsFeature = register(feature[sourceLists]{
	annotations: []annotation[sourceLists]{
		{
			keys: keys(ingressNginx, "allowlist-source-range whitelist-source-range"), parse: parseAllowList,
			description: "IP addresses and CIDRs, separated by commas. All other clients get 403. If both keys are set, they must list the same networks.",
		},
		{
			keys: keys(ingressNginx, "denylist-source-range"), parse: parseDenyList,
			description: "IP addresses and CIDRs, separated by commas. These clients get 403, even if the allow list includes them.",
		},
	},
	protects: (*sourceLists).protects,
	resolve:  (*sourceLists).resolve,
	apply:    (*sourceLists).apply,
})

var allNetworks = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// protects is false for an allow list that covers all addresses. cert-manager sets such a list on the Ingresses for
// its ACME challenges.
func (s *sourceLists) protects() bool {
	return len(s.deny) > 0 || len(s.allow) > 0 && !(slices.Contains(s.allow, allNetworks[0]) && slices.Contains(s.allow, allNetworks[1]))
}

// size returns the number of networks. s may be nil.
func (s *sourceLists) size() int {
	if s == nil {
		return 0
	}
	return len(s.allow) + len(s.deny)
}

func (s *sourceLists) resolve(d *decision, c *ingressInfo) error {
	if !s.protects() {
		return nil
	}
	return d.reserveNetworks(c.Namespace, s.size())
}

// reserveNetworks charges a namespace for networks against which the client's address is matched.
func (d *decision) reserveNetworks(namespace string, count int) error {
	switch {
	case d.options.trustedProxiesErr != nil:
		return fmt.Errorf("source lists and rate limits need the client's address, and the template's trustedProxies is invalid: %w", d.options.trustedProxiesErr)
	case d.networks[namespace]+count > maxNamespaceNetworks:
		return fmt.Errorf("the source lists of this namespace have more than %d entries", maxNamespaceNetworks)
	}
	d.networks[namespace] += count
	return nil
}

// apply gives both lists a row for each client that passes, so that a missing list denies.
func (s *sourceLists) apply(r *routeConfig) {
	if !s.protects() {
		return
	}
	if len(s.allow) > 0 {
		r.flag("allowlist")
		r.setNetworks("allow", s.allow, "pass")
	}
	if len(s.deny) > 0 {
		r.flag("denylist")
		r.setNetworks("deny", s.deny, "deny")
		others := slices.DeleteFunc(slices.Clone(allNetworks), func(n netip.Prefix) bool { return slices.Contains(s.deny, n) })
		r.setNetworks("deny", others, "pass")
	}
}

// parseNetworks parses IP addresses and CIDRs into a sorted list.
func parseNetworks(entries []string) ([]netip.Prefix, error) {
	out := make([]netip.Prefix, 0, len(entries))
	for i, entry := range entries {
		network, err := netip.ParsePrefix(entry)
		if address, addressErr := netip.ParseAddr(entry); addressErr == nil && address.Zone() == "" {
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("entry %d is not an IP address or a CIDR such as 192.0.2.0/24", i+1)
		}
		if network = network.Masked(); network.Addr().Is4In6() {
			network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
		}
		out = append(out, network)
	}
	slices.SortFunc(out, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	return slices.Compact(out), nil
}

func parseSourceList(value string) ([]netip.Prefix, error) {
	entries := splitList(value)
	if len(entries) == 0 || len(entries) > maxNetworks {
		return nil, fmt.Errorf("it has %d entries, expected 1 to %d", len(entries), maxNetworks)
	}
	return parseNetworks(entries)
}

func parseAllowList(s *sourceLists, value string) error {
	networks, err := parseSourceList(value)
	if err == nil && s.allow != nil && !slices.Equal(s.allow, networks) {
		return errors.New("it differs from allowlist-source-range")
	}
	s.allow = networks
	return err
}

func parseDenyList(s *sourceLists, value string) (err error) {
	s.deny, err = parseSourceList(value)
	return err
}

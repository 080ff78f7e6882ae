package parse

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxNetworks bounds one source list.
const maxNetworks = 2000

var sourceListsAnnotations = []annotation[model.Sources]{
	{
		keys: keys(ingressNginx, "allowlist-source-range whitelist-source-range"), parse: parseAllowList,
		description: "IP addresses and CIDRs, separated by commas. All other clients get 403. If both keys are set, they must list the same networks.",
	},
	{
		keys: keys(ingressNginx, "denylist-source-range"), parse: parseDenyList,
		description: "IP addresses and CIDRs, separated by commas. These clients get 403, even if the allow list includes them.",
	},
}

// parseNetworks parses IP addresses and CIDRs into a sorted list.
func parseNetworks[S ~string](entries []S) ([]netip.Prefix, error) {
	out := make([]netip.Prefix, 0, len(entries))
	for i := range entries {
		entry := string(entries[i])
		network, err := netip.ParsePrefix(entry)
		if address, addressErr := netip.ParseAddr(entry); addressErr == nil && address.Zone() == "" {
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			err = fmt.Errorf("entry %d is not an IP address or a CIDR such as 192.0.2.0/24", i+1)
			if strings.ContainsAny(entry, ".:") { // quote only what resembles an address, since other text may be confidential
				err = withValue(entry, err)
			}
			return nil, err
		}
		if network = network.Masked(); network.Addr().Is4In6() {
			// For example, ::ffff:192.0.2.0/120 becomes 192.0.2.0/24.
			network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-ipv4MappedNetwork.Bits())
		}

		out = append(out, network)
	}
	return sortNetworks(out), nil
}

func sortNetworks(out []netip.Prefix) []netip.Prefix {
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

func parseSourceList(value string) ([]netip.Prefix, error) {
	entries := splitList(value)
	if len(entries) == 0 || len(entries) > maxNetworks {
		return nil, fmt.Errorf("it has %d entries, expected 1 to %d", len(entries), maxNetworks)
	}
	return parseNetworks(entries)
}

// parseAllowList runs for allowlist-source-range and then for its alias whitelist-source-range, which must agree with it.
func parseAllowList(s *model.Sources, value string) error {
	networks, err := parseSourceList(value)
	if err == nil && s.Allow != nil && !slices.Equal(s.Allow, networks) {
		return errors.New("it differs from allowlist-source-range")
	}
	s.Allow = networks
	return err
}

func parseDenyList(s *model.Sources, value string) (err error) {
	s.Deny, err = parseSourceList(value)
	return err
}

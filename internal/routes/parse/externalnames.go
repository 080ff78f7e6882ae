package parse

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ExternalNetworks tells a template to which addresses an ExternalName Service may resolve. An address must be in
// Allowed and not in Denied.
type ExternalNetworks struct{ Allowed, Denied []netip.Prefix }

var (
	// unicastNetworks are all IPv4 addresses and the global IPv6 addresses. Without privateNetworks and neverExternal,
	// they are the public addresses.
	unicastNetworks = []v1alpha1.Network{"0.0.0.0/0", "2000::/3"}
	// privateNetworks are the IPv4 networks that clusters use for their nodes, pods and Services.
	privateNetworks = []v1alpha1.Network{
		"10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.0.0.0/24", "192.168.0.0/16", "198.18.0.0/15", "240.0.0.0/4",
	}
	// neverExternal has the addresses of the proxy itself, link-local and multicast addresses, and IPv6 addresses
	// that embed an IPv4 address. HAProxy matches IPv4-mapped addresses against the IPv4 networks.
	neverExternal = []v1alpha1.Network{
		"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "::/96", "64:ff9b::/32", "2001::/32", "2002::/16", "fe80::/10",
		"ff00::/8",
	}
	// ipv4MappedNetwork is the IPv6 range in which HAProxy matches IPv4 addresses against IPv6 networks.
	ipv4MappedNetwork = netip.MustParsePrefix("::ffff:0:0/96")
)

// parseExternalNames validates tenants.externalNames, and sets o.ExternalNetworks if some namespace may use such Services.
//
// A tenant chooses the DNS name of an ExternalName Service, and could point it at any address that the proxy can reach. By
// default, only public addresses are therefore allowed. An operator who lists allowedNetworks can also allow private ones,
// but neither neverExternal nor the cloud providers' metadata addresses.
func (o *Options) parseExternalNames() error {
	settings := &o.Tenants.ExternalNames
	allowedEntries := settings.AllowedNetworks
	deniedEntries := slices.Concat(settings.DeniedNetworks, neverExternal)
	if len(allowedEntries) == 0 {
		allowedEntries = unicastNetworks
		deniedEntries = append(deniedEntries, privateNetworks...)
	}

	allowed, err := parseNetworks(allowedEntries)
	if err != nil {
		return fmt.Errorf("tenants.externalNames.allowedNetworks: %w", err)
	}

	denied, err := parseNetworks(deniedEntries)
	if err != nil {
		return fmt.Errorf("tenants.externalNames.deniedNetworks: %w", err)
	}

	if slices.ContainsFunc(slices.Concat(allowed, denied), ipv4MappedNetwork.Overlaps) {
		return errors.New("tenants.externalNames: a network such as ::/0 would also match all IPv4 addresses; use 2000::/3 and fc00::/7")
	}
	if len(settings.Namespaces) > 0 {
		o.ExternalNetworks = &ExternalNetworks{Allowed: allowed, Denied: append(denied, addresses.MetadataNetworks...)}
	}
	return nil
}

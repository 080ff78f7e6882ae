package parse

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
)

// ExternalNames are the operator's settings for Services of type ExternalName.
type ExternalNames struct {
	// Namespaces may route to such Services. "*" stands for all namespaces.
	Namespaces Namespaces `json:"namespaces"`
	// AllowedNetworks are the only networks that they may reach. The default is all public addresses.
	AllowedNetworks []string `json:"allowedNetworks"`
	// DeniedNetworks take precedence over AllowedNetworks.
	DeniedNetworks []string `json:"deniedNetworks"`

	networks *ExternalNetworks
}

// ExternalNetworks tells a template to which addresses an ExternalName Service may resolve. An address must be in
// Allowed and not in Denied.
type ExternalNetworks struct{ Allowed, Denied []netip.Prefix }

var (
	unicastNetworks = []string{"0.0.0.0/0", "2000::/3"}
	// privateNetworks are the IPv4 networks that clusters use for their nodes, pods and Services.
	privateNetworks = []string{"10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.0.0.0/24", "192.168.0.0/16", "198.18.0.0/15", "240.0.0.0/4"}
	// neverExternal has the addresses of the proxy itself, link-local and multicast addresses, and IPv6 addresses
	// that embed an IPv4 address. HAProxy matches IPv4-mapped addresses against the IPv4 networks.
	neverExternal = []string{
		"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "::/96", "64:ff9b::/32", "2001::/32", "2002::/16", "fe80::/10", "ff00::/8",
	}
	mappedNetwork = netip.MustParsePrefix("::ffff:0:0/96")
)

// complete validates the settings, applies the defaults, and computes the result of Networks.
func (e *ExternalNames) complete() error {
	allowedEntries := e.AllowedNetworks
	deniedEntries := slices.Concat(e.DeniedNetworks, neverExternal)
	if len(allowedEntries) == 0 {
		allowedEntries = unicastNetworks
		deniedEntries = append(deniedEntries, privateNetworks...)
	}
	allowed, err := parseNetworks(allowedEntries)
	if err != nil {
		return fmt.Errorf("allowedNetworks: %w", err)
	}
	denied, err := parseNetworks(deniedEntries)
	if err != nil {
		return fmt.Errorf("deniedNetworks: %w", err)
	}
	if slices.ContainsFunc(slices.Concat(allowed, denied), mappedNetwork.Overlaps) {
		return errors.New("a network such as ::/0 would also match all IPv4 addresses; use 2000::/3 and fc00::/7")
	}
	if len(e.Namespaces) > 0 {
		e.networks = &ExternalNetworks{Allowed: allowed, Denied: append(denied, addresses.MetadataNetworks...)}
	}
	return nil
}

// Networks returns nil unless some namespace may use such Services.
func (e *ExternalNames) Networks() *ExternalNetworks { return e.networks }

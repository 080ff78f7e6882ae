package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// maxNetworks bounds one source list.
	maxNetworks = 2000
	// maxTimeout equals hard-stop-after in the Ingress library.
	maxTimeout = 24 * time.Hour
	// defaultTimeout and defaultTunnelTimeout equal the timeouts of the Ingress library.
	defaultTimeout       = time.Minute
	defaultTunnelTimeout = time.Hour
)

// settings are the parsed values of the implemented annotations. The zero value changes nothing.
// Every string is a constant or has matched a pattern, so it is safe to print in a configuration.
type settings struct {
	// allow and deny are sorted. A nil allow list allows all clients.
	allow, deny []netip.Prefix
	// protocol is a key of protocolOptions, or empty to use the Service's appProtocol.
	protocol string
	// redirectTLSHosts and allowHTTP are the two values of ssl-redirect.
	redirectTLSHosts, allowHTTP bool
	redirect                    bool
	readTimeout, sendTimeout    time.Duration
	affinity                    bool
	cookie                      cookie
}

// cookie holds the attributes of the affinity cookie.
type cookie struct {
	name, path, sameSite string
	maxAgeSeconds        uint64
	secure               bool
}

// hasAccessRules reports whether any client is denied. An allow list that covers all addresses does not count.
// cert-manager sets such a list on the Ingresses for its ACME challenges.
func (s *settings) hasAccessRules() bool {
	allows := func(network string) bool { return slices.Contains(s.allow, netip.MustParsePrefix(network)) }
	return len(s.deny) > 0 || len(s.allow) > 0 && !(allows("0.0.0.0/0") && allows("::/0"))
}

// forRoute returns the settings for one canonical path of the Ingress. hasTLS says whether the
// Ingress asks for TLS on the path's host.
func (s *settings) forRoute(path string, hasTLS bool) *settings {
	route := *s
	// Never redirect ACME challenges to HTTPS, because a host needs plain HTTP to obtain its first certificate.
	route.redirect = (s.redirect || s.redirectTLSHosts && hasTLS) && !strings.HasPrefix(path, acmePath+"/")
	if path = strings.TrimSuffix(path, "/"); s.affinity && s.cookie.path == "" && cookiePathPattern.MatchString(path) {
		route.cookie.path = path
	}
	return &route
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

func parseAllowList(s *settings, value string) error {
	networks, err := parseSourceList(value)
	if err == nil && s.allow != nil && !slices.Equal(s.allow, networks) {
		return errors.New("it differs from allowlist-source-range")
	}
	s.allow = networks
	return err
}

func parseDenyList(s *settings, value string) (err error) {
	s.deny, err = parseSourceList(value)
	return err
}

// parseChoice returns the choice that equals value, ignoring case.
func parseChoice(value string, choices ...string) (string, error) {
	for _, choice := range choices {
		if strings.EqualFold(value, choice) {
			return choice, nil
		}
	}
	return "", fmt.Errorf("expected %s", strings.Join(choices, " or "))
}

func parseBool(value string) (bool, error) {
	parsed, err := strconv.ParseBool(value)
	if err != nil {
		return false, errors.New("expected true or false")
	}
	return parsed, nil
}

func parseProtocol(s *settings, value string) (err error) {
	s.protocol, err = parseChoice(value, "HTTP", "HTTPS", "GRPC", "GRPCS")
	return err
}

func parseSSLRedirect(s *settings, value string) (err error) {
	s.redirectTLSHosts, err = parseBool(value)
	s.allowHTTP = !s.redirectTLSHosts
	return err
}

func parseForceRedirect(s *settings, value string) (err error) {
	s.redirect, err = parseBool(value)
	return err
}

func parseTimeout(value string) (time.Duration, error) {
	timeout, err := time.ParseDuration(value)
	if seconds, numberErr := strconv.ParseUint(value, 10, 64); numberErr == nil {
		timeout = time.Duration(min(seconds, uint64(maxTimeout.Seconds()))) * time.Second
		err = nil
	}
	if err != nil || timeout < time.Second {
		return 0, errors.New("expected a positive number of seconds")
	}
	return min(timeout, maxTimeout), nil
}

func parseReadTimeout(s *settings, value string) (err error) {
	s.readTimeout, err = parseTimeout(value)
	return err
}

func parseSendTimeout(s *settings, value string) (err error) {
	s.sendTimeout, err = parseTimeout(value)
	return err
}

func parseAffinity(s *settings, value string) error {
	_, err := parseChoice(value, "cookie")
	s.affinity = err == nil
	return err
}

var (
	cookieNamePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)
	cookiePathPattern = regexp.MustCompile(`^/[A-Za-z0-9/_.~-]{0,255}$`)
)

func parseCookieName(s *settings, value string) error {
	if !cookieNamePattern.MatchString(value) {
		return errors.New("expected 1 to 64 characters from A-Z a-z 0-9 _ . -")
	}
	s.cookie.name = value
	return nil
}

func parseCookiePath(s *settings, value string) error {
	if !cookiePathPattern.MatchString(value) {
		return errors.New("expected a slash and up to 255 characters from A-Z a-z 0-9 / _ . ~ -")
	}
	s.cookie.path = value
	return nil
}

// parseCookieMaxAge parses session-cookie-expires and session-cookie-max-age. If both are set, session-cookie-max-age
// wins, because annotations are parsed in sorted order.
func parseCookieMaxAge(s *settings, value string) (err error) {
	s.cookie.maxAgeSeconds, err = strconv.ParseUint(value, 10, 32)
	if err != nil {
		return errors.New("expected a number of seconds")
	}
	return nil
}

func parseCookieSecure(s *settings, value string) (err error) {
	s.cookie.secure, err = parseBool(value)
	return err
}

func parseCookieSameSite(s *settings, value string) (err error) {
	s.cookie.sameSite, err = parseChoice(value, "Strict", "Lax", "None")
	return err
}

package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const (
	// maxProxyHops is the number of trusted proxies that a request may pass before it reaches a
	// route with access rules.
	maxProxyHops = 4
	// networksPerLine keeps an ACL within HAProxy's limit of 64 words per line.
	networksPerLine = 50
)

// backendOptions returns the lines of a backend section that implement the settings. They rely on
// nothing in the frontend, because a template is not upgraded with the controller. cookieKey
// must be the same on all proxies.
func (s *settings) backendOptions(trustedProxies []netip.Prefix, cookieKey func() string) (lines []string) {
	if s.hasAccessRules() {
		lines = clientAddressRules(trustedProxies)
		if len(s.deny) > 0 {
			acls, condition := matchClient("denied", s.deny)
			lines = append(append(lines, acls...), "http-request deny if "+condition)
		}
		if len(s.allow) > 0 {
			acls, condition := matchClient("allowed", s.allow)
			lines = append(append(lines, acls...), "http-request deny unless "+condition)
		}
	}
	if s.redirect {
		lines = append(lines, `http-request redirect scheme https code 308 if { req.fhdr(X-Forwarded-Proto),field(1,\,) http } || !{ ssl_fc } !{ req.fhdr(X-Forwarded-Proto) -m found }`)
	}
	if s.readTimeout > 0 || s.sendTimeout > 0 {
		timeout := max(cmp.Or(s.readTimeout, defaultTimeout), s.sendTimeout)
		lines = append(lines, fmt.Sprintf("timeout server %.0fs", timeout.Seconds()))
		if timeout > defaultTunnelTimeout {
			lines = append(lines, fmt.Sprintf("timeout tunnel %.0fs", timeout.Seconds()))
		}
	}
	if s.affinity {
		// HAProxy derives dynamic cookies from the servers' addresses. A cookie keyword on each
		// server would prevent runtime updates and server deltas.
		lines = append(lines, s.cookie.line(), "dynamic-cookie-key "+cookieKey())
	}
	return lines
}

// clientAddressRules stores the client's address in txn.client. That is the peer's address or,
// behind trusted proxies, the last address in X-Forwarded-For that is not a trusted proxy. The
// request is denied if the address cannot be determined.
func clientAddressRules(trustedProxies []netip.Prefix) []string {
	lines := []string{
		"http-request set-var(txn.client) src",
		"acl client_ipv4 var(txn.client) -m reg -i ^(::ffff:)?[0-9]+[.]",
	}
	if len(trustedProxies) > 0 {
		acls, isProxy := matchClient("proxy", trustedProxies)
		// HAProxy does not split a header at quoted commas. Deny a header that contains a quotation mark, because a
		// client could use one to hide the address that a proxy appends.
		lines = append(append(lines, acls...), `http-request deny if { req.fhdr(X-Forwarded-For) -m sub '"' }`)
		for hop := 1; hop <= maxProxyHops; hop++ {
			// If the header has no such entry, the variable keeps its value.
			lines = append(lines, fmt.Sprintf("http-request set-var(txn.client) req.hdr(X-Forwarded-For,-%d) if %s", hop, isProxy))
		}
		// If there are even more entries, make the address invalid.
		lines = append(lines, fmt.Sprintf("http-request set-var(txn.client) req.hdr(X-Forwarded-For,-%d),regsub(^,unknown) if %s", maxProxyHops+1, isProxy))
	}
	return append(lines, "http-request deny unless { var(txn.client) -m ip 0.0.0.0/0 ::/0 }")
}

// matchClient returns ACLs and a condition that is true if txn.client is in one of the networks.
// It keeps the address families apart. Otherwise HAProxy would match IPv4 clients against ::/0,
// and 6to4 addresses against IPv4 networks.
func matchClient(name string, networks []netip.Prefix) (acls []string, condition string) {
	var ipv4, ipv6, terms []string
	for _, network := range networks {
		if network.Addr().Is4() {
			ipv4 = append(ipv4, network.String())
		} else {
			ipv6 = append(ipv6, network.String())
		}
	}
	add := func(acl, family string, patterns []string) {
		for chunk := range slices.Chunk(patterns, networksPerLine) {
			acls = append(acls, "acl "+acl+" var(txn.client) -m ip "+strings.Join(chunk, " "))
		}
		if len(patterns) > 0 {
			terms = append(terms, family+" "+acl)
		}
	}
	add(name+"_ipv4", "client_ipv4", ipv4)
	add(name+"_ipv6", "!client_ipv4", ipv6)
	return acls, strings.Join(terms, " || ")
}

func (c cookie) line() string {
	line := "cookie " + cmp.Or(c.name, "INGRESSCOOKIE") + " insert indirect nocache dynamic httponly"
	if c.secure || c.sameSite == "None" {
		line += " secure"
	}
	if c.path != "" {
		line += " attr Path=" + c.path // overrides the path=/ that HAProxy writes first
	}
	if c.maxAgeSeconds > 0 {
		line += fmt.Sprintf(" attr Max-Age=%d", c.maxAgeSeconds)
	}
	if c.sameSite != "" {
		line += " attr SameSite=" + c.sameSite
	}
	return line
}

package ingress

import (
	"net/netip"
	"slices"
	"strings"
)

type wwwRedirect struct{ enabled bool }

var wwwRedirectFeature = register(feature[wwwRedirect]{
	annotations: []annotation[wwwRedirect]{{
		keys: keys(ingressNginx, "from-to-www-redirect"),
		description: "`true` redirects `www.HOST` to each host with 308, or the name without `www.` if the host has it. The other name gets the host's certificate if that covers it. " +
			"There is no redirect if any Ingress has a rule for that name, or if it belongs to another namespace through a wildcard or `hostOwners`.",
		parse: func(s *wwwRedirect, value string) (err error) {
			s.enabled, err = parseBool(value)
			return err
		},
	}},
	// The redirect is a route of its own. See addWWWRedirects.
	apply: func(*wwwRedirect, *routeConfig) {},
})

// wwwAliasOf returns host with "www." added or removed, or "" if that is not a name that an Ingress could have.
func wwwAliasOf(host string) string {
	alias, hasWWW := strings.CutPrefix(host, "www.")
	if !hasWWW {
		alias = "www." + host
	}
	if _, err := netip.ParseAddr(alias); err == nil || host == "" {
		return ""
	}
	return RuleHost(alias)
}

// addWWWRedirects adds the hosts that from-to-www-redirect asks for. It runs after all rules have claimed their hosts,
// so it never takes a host from anyone.
func (d *decision) addWWWRedirects(created []*ingressInfo) {
	for _, c := range created {
		if s := wwwRedirectFeature.of(&c.parsed.settings); s == nil || !s.enabled || !c.isServed() {
			continue
		}
		d.hasWWWRedirects = true
		c.aliases = map[string]string{}
		for _, host := range c.hosts {
			alias := wwwAliasOf(host)
			switch owner := d.owners.ownerOf(alias); {
			case alias == "" || d.owners.ownerOf(host) != c.Namespace:
			case owner != "" && owner != c.Namespace:
				d.report(c.object(), ReasonAnnotationNotApplied, "from-to-www-redirect has no effect for %s, which belongs to namespace %s", alias, owner)
			case d.owners.oldest[alias] == nil || d.owners.oldest[alias].Namespace != c.Namespace && !d.options.isShared(alias):
				d.addWWWRedirect(c, alias, host)
			}
		}
	}
}

// addWWWRedirect applies none of the Ingress's features, because the redirect reveals only the name of the host.
func (d *decision) addWWWRedirect(c *ingressInfo, alias, host string) {
	c.aliases[host] = alias
	d.owners.oldest[alias] = c
	d.addHost(alias)
	r := &routeConfig{d: d, ingress: c, host: alias, path: "/", key: alias, id: settingsID(c.object())}
	if strings.HasPrefix(host, "www.") {
		r.flag("add-www")
	} else {
		r.flag("remove-www")
	}
	d.hosts[alias].setRoute(d.addTarget(alias, &target{backend: redirectBackend(c.object()), config: r}))
}

// withCoveredAliases adds the aliases that a Secret has a certificate for to the TLS hosts of an Ingress.
func (d *decision) withCoveredAliases(c *ingressInfo, secret *Secret, hosts []string) []string {
	for _, host := range hosts {
		alias := c.aliases[host]
		if alias == "" || slices.Contains(hosts, alias) {
			continue
		}
		if pair := d.candidateFor(secret, alias, false).pair; pair != nil && pair.covers(alias) {
			hosts = append(hosts, alias)
		}
	}
	return hosts
}

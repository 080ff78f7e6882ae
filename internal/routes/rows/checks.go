package rows

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file reads access checks back from the maps of an output. A flag in a route's row turns a check on, and the check's
// data is in rows whose keys start with the route's ID. For example, the flag "allowlist" with 10.0.0.0/8 has this row:
//
//	ID|allow|4:00001010 pass
//
// The start of a key depends on what the data belongs to:
//
//	Route.ID            the object: its deny list
//	Route.idForSetting  the same, or DefaultsID if the value equals the fleet's default: the allow list and "auth"
//	Route.PathID        one route: "redirect" in a table, "new-prefix" and "new-path"
//	the host            all routes of a site: "client-cert"

// Checks are the access checks that the built-in template runs for a route.
type Checks struct {
	// Closed means that the route refuses all requests. That is also the case if one of its settings is missing.
	Closed bool
	// Allow and Deny are networks such as "4:00001010": the address family and the leading bits. Allow applies only if
	// HasAllow is set. Proxies are the networks whose X-Forwarded-For header is trusted.
	Allow, Deny, Proxies []string
	HasAllow             bool
	// DefaultAllow and DefaultDeny add the lists of CheckReader.Defaults to all other checks.
	DefaultAllow, DefaultDeny bool
	// Policy is nil without authentication. If Policy.Any is set, clients in Allow skip authentication, and others may log in.
	Policy *policy.Policy
	// ClientMode is empty unless client certificates are checked. See model.ClientPolicy.
	ClientMode, ClientCA, ClientSubject string
	// HTTPSOnly and AllowHTTP override CheckReader.AsksForTLS.
	HTTPSOnly, AllowHTTP bool
}

// itemsPerStep is how many scanned rows, or bytes of a setting, count as one of CheckReader.Steps.
const itemsPerStep = 16

// CheckReader reads the checks of routes. It is not safe for concurrent use.
type CheckReader struct {
	Maps Maps
	// Steps estimates the work so far, so that callers can limit it. Reading one network of a source list is one step.
	Steps int
	// byID has the settings and networks. The trusted proxies have the empty ID.
	byID map[string][]plan.MapEntry
	// secure has the hosts that ask for TLS.
	secure map[string]bool
	// listeners has the hostnames of the HTTPS listeners.
	listeners map[string]bool
	// protected is the index of Refusals, which builds it on first use.
	protected *protectedIndex
}

// ReaderFor returns a new reader for other maps. It shares the index of the settings if they are equal.
func (r *CheckReader) ReaderFor(other Maps) CheckReader {
	next := CheckReader{Maps: other}
	isEqual := func(file string) bool { return slices.Equal(r.Maps[file].Entries, other[file].Entries) }
	if isEqual(SettingsMap) && isEqual(SourcesMap) {
		next.byID = r.byID
	}
	return next
}

// rowsOf returns the rows of an ID, with "ID|" removed from their keys. The first call builds the index.
func (r *CheckReader) rowsOf(id string) []plan.MapEntry {
	if r.byID == nil {
		r.byID = map[string][]plan.MapEntry{}
		for _, file := range []string{SettingsMap, SourcesMap} {
			for _, row := range r.Maps[file].Entries {
				if owner, name, found := strings.Cut(row.Key, "|"); found {
					r.byID[owner] = append(r.byID[owner], plan.MapEntry{Key: name, Value: row.Value})
				} else {
					r.byID[""] = append(r.byID[""], row)
				}
			}
		}
	}

	r.Steps += len(r.byID[id]) / itemsPerStep
	return r.byID[id]
}

func (r *CheckReader) setting(id, name string) string {
	for _, row := range r.rowsOf(id) {
		if row.Key == name {
			r.Steps += len(row.Value) / itemsPerStep
			return row.Value
		}
	}
	return ""
}

// networks returns the networks in the rows of the form "id|keyPrefixNETWORK value".
func (r *CheckReader) networks(id, keyPrefix, value string) (networks []string) {
	for _, row := range r.rowsOf(id) {
		if bits, ok := strings.CutPrefix(row.Key, keyPrefix); ok && row.Value == value {
			networks = append(networks, bits)
		}
	}
	r.Steps += len(networks)
	return networks
}

// Read is the inverse of addAccess and addClientPolicy, for a route of a site.
func (r *CheckReader) Read(host string, route Route) Checks {
	has := route.hasFlag
	skipsAuth := route.redirectsBeforeAuth()

	// With "satisfy: any", the allow list is only an alternative to authentication, so it is skipped too.
	skipsAllowList := skipsAuth && has("auth-any")
	c := Checks{Closed: route.Backend == ClosedBackend, HasAllow: has("allowlist") && !skipsAllowList}
	c.HTTPSOnly = has("https-only")
	c.AllowHTTP = has("allow-http")
	c.DefaultAllow = has("default-allow")
	c.DefaultDeny = has("default-deny")
	hasDefaultList := c.DefaultAllow || c.DefaultDeny
	if c.HasAllow || has("denylist") || hasDefaultList {
		c.Allow = r.networks(route.idForSetting("allow"), "allow|", "pass")
		if !route.PassesThrough() { // nobody reads its X-Forwarded-For
			c.Proxies = r.networks("", "", "proxy") // the trusted proxies have no ID and no prefix
		}
	}
	if has("denylist") {
		// A route's deny list is always stored under its own ID. The fleet's default deny list is a separate check.
		c.Deny = r.networks(route.ID, "deny|", "deny")
	}

	if has("auth") && !skipsAuth {
		var err error
		c.Policy, err = policy.Decode(r.setting(route.idForSetting("auth"), "auth"))
		c.Closed = c.Closed || err != nil
	}

	if route.VerifiesClients() {
		r.readClientPolicy(host, &c)
	}
	return c
}

// AsksForTLS reports whether the requests for a host are redirected to HTTPS by default. s is the site that gets them, such
// as that of *.x.org for a.x.org. It must be a site of Ingresses, and not a Gateway's host.
func (r *CheckReader) AsksForTLS(s *Site, host string) bool {
	if r.secure == nil {
		r.secure = map[string]bool{}
		for _, row := range r.Maps[tlsMap].Entries {
			r.secure[row.Key] = row.Value != "no"
		}
	}
	return r.secure[host] || r.secure[s.Name.Host] || s.Name == model.AnySite && r.secure[model.WildcardOf(host)]
}

// InheritAllowHTTP takes from another output with the same defaults that they turn the redirect to HTTPS off. Release 0.1.0
// recorded that only for fleets with the Gateway API.
func (r *CheckReader) InheritAllowHTTP(other Maps) {
	if entries := other[tlsMap].Entries; len(entries) > 0 && entries[0].Value == "no" {
		r.secure = map[string]bool{}
	}
}

// RedirectsSomeHosts reports whether an object has routes with model.Traffic.HTTPSListeners.
func (r *CheckReader) RedirectsSomeHosts(o model.Object) bool {
	return slices.ContainsFunc(r.rowsOf(listenersID(o)), func(row plan.MapEntry) bool { return strings.HasPrefix(row.Key, listenerSetting) })
}

// RedirectsHost reports whether the HTTPS listener of a host is among the model.Traffic.HTTPSListeners of an object.
func (r *CheckReader) RedirectsHost(o model.Object, host string) bool {
	if r.listeners == nil {
		r.listeners = map[string]bool{}
		for _, row := range r.Maps[ListenersMap].Entries {
			r.listeners[ReadListener(row.Value).Hostname] = true
		}
	}

	for _, hostname := range model.Covering(host) {
		if r.listeners[hostname] {
			return r.setting(listenersID(o), listenerSetting+hostname) != ""
		}
	}
	return false
}

// RedirectsToHTTPS reports whether a table's route responds with a redirect to an HTTPS URL.
func (r *CheckReader) RedirectsToHTTPS(route Route) bool {
	if !route.hasFlag("redirect") {
		return false
	}

	// The value starts with the status code, as in "301|https://x.org/new". See encodeLocation.
	_, location, _ := strings.Cut(r.setting(route.PathID, "redirect"), "|")
	return strings.HasPrefix(location, "https://")
}

// NewPath is the inverse of addNewPath. It returns a text such as /new or /new{rest}, or "" if the route keeps the path.
func (r *CheckReader) NewPath(route Route) string {
	switch {
	case route.hasFlag("new-prefix"):
		// The value starts with the prefix that is replaced, as in "/old|/new".
		_, prefix, _ := strings.Cut(r.setting(route.PathID, "new-prefix"), "|")
		return prefix + "{rest}"
	case route.hasFlag("new-path"):
		return r.setting(route.PathID, "new-path")
	}
	return ""
}

func (r Route) hasFlag(flag string) bool { return strings.Contains(r.flags, ","+flag+",") }

// redirectsBeforeAuth reports whether the route redirects before the result of authentication is applied. The built-in template's
// snippet "redirects" runs before "authentication", with two exceptions:
//
//   - "auth-first" applies the result earlier, in the snippet "defaultChecks".
//   - A URL that includes a rewrite is completed by the later snippet "rewrite". See model.Location.Rewritten.
func (r Route) redirectsBeforeAuth() bool {
	redirects := slices.ContainsFunc([]string{"redirect", "location", "add-www", "remove-www"}, r.hasFlag)
	return redirects && !r.hasFlag("auth-first") && !r.hasFlag("rewrite")
}

// readClientPolicy adds a host's checks of client certificates to c. A missing policy closes the route.
func (r *CheckReader) readClientPolicy(host string, c *Checks) {
	// The row is "CA|POLICY ID|,MODE,OPTION,...,", for example "CA|1a2b|,on,subject,".
	ca, rest, found := strings.Cut(r.setting(host, "client-cert"), "|")
	id, options, _ := strings.Cut(rest, "|,")
	c.Closed = c.Closed || !found
	c.ClientCA = ca
	c.ClientMode, _, _ = strings.Cut(options, ",")

	// The keys are regular expressions for the policy ID followed by the subject. "^1a2bCN=shop" yields "CN=shop".
	r.Steps += len(r.Maps[subjectsMap].Entries)
	start := "^" + id
	for _, row := range r.Maps[subjectsMap].Entries {
		if subject, ok := strings.CutPrefix(row.Key, start); ok && strings.Contains(options, ",subject,") {
			c.ClientSubject = subject
		}
	}
}

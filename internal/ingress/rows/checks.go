package rows

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/auth/policy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Checks are the access checks that the Ingress library runs for a route.
type Checks struct {
	// Closed means that the route refuses all requests. That is also the case if one of its settings is missing.
	Closed bool
	// Allow and Deny are networks such as "4:00001010": the address family and the leading bits. Allow applies only if
	// HasAllow is set. Proxies are the networks that may name the client.
	Allow, Deny, Proxies []string
	HasAllow             bool
	// DefaultAllow and DefaultDeny add the lists of CheckReader.Defaults to all other checks.
	DefaultAllow, DefaultDeny bool
	// Policy is nil without authentication. If Policy.Any is set, clients in Allow skip authentication, and others may log in.
	Policy *policy.Policy
	// ClientMode is empty unless client certificates are checked. See model.ClientPolicy.
	ClientMode, ClientCA, ClientSubject string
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
}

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

func (r *CheckReader) networks(id, list, value string) (networks []string) {
	for _, row := range r.rowsOf(id) {
		if bits, ok := strings.CutPrefix(row.Key, list); ok && row.Value == value {
			networks = append(networks, bits)
		}
	}
	r.Steps += len(networks)
	return networks
}

// Read is the inverse of addAccess and addClientPolicy, for a route of a site.
func (r *CheckReader) Read(host string, route Route) Checks {
	has := func(flag string) bool { return strings.Contains(route.flags, ","+flag+",") }
	// A redirect is sent before the result of authentication is applied, unless it needs a rewrite.
	redirects := !has("auth-first") && slices.ContainsFunc([]string{"redirect", "location", "add-www", "remove-www"}, has) && !has("rewrite")
	c := Checks{Closed: route.Backend == ClosedBackend, HasAllow: has("allowlist") && !(redirects && has("auth-any"))}
	c.DefaultAllow = has("default-allow")
	c.DefaultDeny = has("default-deny")
	hasDefaultList := c.DefaultAllow || c.DefaultDeny
	if c.HasAllow || has("denylist") || hasDefaultList {
		c.Allow = r.networks(route.ownerOf("allow"), "allow|", "pass")
		c.Proxies = r.networks("", "", "proxy")
	}
	if has("denylist") {
		c.Deny = r.networks(route.ID, "deny|", "deny")
	}

	if has("auth") && !redirects {
		var err error
		c.Policy, err = policy.Decode(r.setting(route.ownerOf("auth"), "auth"))
		c.Closed = c.Closed || err != nil
	}

	if !has("client-cert") || has("client-cert-acme") {
		return c
	}
	// The row is "CA|POLICY ID|,MODE,OPTION,...,".
	ca, rest, found := strings.Cut(r.setting(host, "client-cert"), "|")
	id, options, _ := strings.Cut(rest, "|,")
	c.Closed = c.Closed || !found
	c.ClientCA = ca
	c.ClientMode, _, _ = strings.Cut(options, ",")
	r.Steps += len(r.Maps[subjectsMap].Entries)
	start := "^" + id
	for _, row := range r.Maps[subjectsMap].Entries {
		if subject, ok := strings.CutPrefix(row.Key, start); ok && strings.Contains(options, ",subject,") {
			c.ClientSubject = subject
		}
	}
	return c
}

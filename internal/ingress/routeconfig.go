package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// These are names of defaults sections in the Ingress library.
const (
	featuresProfile = "features"
	closedProfile   = "closed"
	// tlsProfile has a longer connect timeout. It is also the suffix of the variants of other profiles that do.
	tlsProfile = "tls"
)

const (
	// maxSettingBytes keeps a row within HAProxy's buffer for the lines of map files.
	maxSettingBytes = 8000
	// maxIDNameBytes is the longest name of an Ingress that is used in its ID, which every row repeats.
	maxIDNameBytes = 39
	// accessDigestBytes is the length of the digest in the ID of a protected Ingress.
	accessDigestBytes = 8
)

// routeConfig collects the flags and map rows that features give one route.
type routeConfig struct {
	d *decision
	// ingress is nil for the operator's default backend.
	ingress *ingressInfo
	// host and path are canonical. For a regular expression, path is its literalPrefix.
	host, path string
	// expression is nil for an ordinary path. rewrite is the part of its row in which HAProxy expands the groups.
	expression *expression
	rewrite    string
	backend    *networkingv1.IngressBackend
	// key distinguishes the routes of one Ingress.
	key string
	// profile is the defaults section of the route's backend. It is empty for a route that needs no rules.
	profile string
	// protocol is a key of protocolOptions, or empty to use the Service's appProtocol.
	protocol string
	// redirects is true if the route needs no Service, because all of its responses are redirects.
	redirects bool
	// wantsClusterIP is the value of service-upstream.
	wantsClusterIP bool

	id, pathID string
	flags      []string
	rows       []plan.MapEntry
	lists      []networkList
	// err closes the route.
	err error
}

// networkList gives a value to the clients in some networks. key starts the keys of its rows.
type networkList struct {
	key, value string
	networks   []netip.Prefix
}

// settingsID returns the ID of an object's rows. It survives edits, so a route's row and its settings can be updated
// one after the other.
func settingsID(o Object) string {
	if len(o.Name) > maxIDNameBytes {
		return o.Namespace + "/_" + digest(o.Name)
	}
	return o.Namespace + "/" + o.Name
}

// flag names a feature in the route's row, and selects a backend that runs the features' rules.
func (r *routeConfig) flag(name string) {
	r.frontendFlag(name)
	r.profile = cmp.Or(r.profile, featuresProfile)
}

// frontendFlag names a feature that only the frontend's rules implement.
func (r *routeConfig) frontendFlag(name string) {
	if !slices.Contains(r.flags, name) {
		r.flags = append(r.flags, name)
	}
}

// set adds a setting whose value is the same for all routes of the Ingress.
func (r *routeConfig) set(name, value string) { r.addRow(r.id, name, value) }

// setForPath adds a setting for this route only.
func (r *routeConfig) setForPath(name, value string) {
	r.pathID = r.id + "/" + digest(r.key)
	r.addRow(r.pathID, name, value)
}

func (r *routeConfig) addRow(id, name, value string) {
	// The renderer rejects a whole output that contains the text that templates print for nil.
	if value == "" || len(value) > maxSettingBytes || value != strings.TrimSpace(value) || !utf8.ValidString(value) ||
		strings.ContainsFunc(value, unicode.IsControl) || strings.Contains(value, "<no value>") {
		r.err = fmt.Errorf("the setting %s must be one line of text with 1 to %d bytes", name, maxSettingBytes)
	}
	r.rows = append(r.rows, plan.MapEntry{Key: id + "|" + name, Value: value})
}

// setNetworks adds networks to a list that is the same for all routes of the Ingress. A client gets the value of the
// longest network that contains it. A list must not have a network twice.
func (r *routeConfig) setNetworks(list string, networks []netip.Prefix, value string) {
	r.flag("client")
	r.lists = append(r.lists, networkList{r.id + "|" + list + "|", value, networks})
}

// target is what a route leads to.
type target struct {
	backend Backend
	config  *routeConfig
}

// conflictsWith reports whether an existing route may treat requests differently than the target would.
func (t *target) conflictsWith(route *Route) bool {
	hasRules := route.Backend == Forbidden || route.settings != "" || len(t.config.flags) > 0
	return route.Backend != t.backend.Name || hasRules && route.Ingress != t.config.ingress.object()
}

// addTarget adds the backend and the rows of a target, and returns its route.
func (d *decision) addTarget(match string, t *target) Route {
	r := t.config
	route := Route{Match: match, Backend: d.addBackend(t.backend), service: t.backend.Service}
	if r.ingress != nil {
		route.Ingress = r.ingress.object()
	}
	if len(r.flags) == 0 || route.Backend == "" || route.Backend == Forbidden {
		return route
	}
	route.settings = r.id + "|," + strings.Join(r.flags, ",") + ",|" + r.pathID
	for _, row := range r.rows {
		if !d.rowKeys[row.Key] {
			d.rowKeys[row.Key] = true
			d.result.settings = append(d.result.settings, row)
		}
	}
	for _, list := range r.lists {
		d.addNetworks(list)
	}
	return route
}

// addNetworks adds the rows of a list unless they exist. HAProxy can match an address against only a whole file, so
// the rows have the bits of the networks as text, after the address family.
func (d *decision) addNetworks(list networkList) {
	if d.rowKeys[list.key+list.value] {
		return
	}
	d.rowKeys[list.key+list.value] = true
	for _, network := range list.networks {
		key := []byte(list.key + "6:")
		if network.Addr().Is4() {
			key = []byte(list.key + "4:")
		}
		address := network.Addr().AsSlice()
		for bit := range network.Bits() {
			key = append(key, '0'+address[bit/8]>>(7-bit%8)&1)
		}
		d.result.sources = append(d.result.sources, plan.MapEntry{Key: string(key), Value: list.value})
	}
}

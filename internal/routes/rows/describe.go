package rows

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Description has the rows of the built-in template's maps, under the names that users know.
type Description struct {
	Routes []*DescribedRoute
	// Fleet has the defaults, the trusted proxies, and every row that no route refers to.
	Fleet Values
	// Scans has an entry for each host, with the keys of its expressions in the order in which they are tried.
	Scans map[string][]string
}

// DescribedRoute is a route, or a split of one, with all rows that it refers to.
type DescribedRoute struct {
	// Object is the zero value for the fleet's default backend.
	Object model.Object
	// Name is a text such as "shop.example/app (Exact)", and Target one such as "Service web:80".
	Name, Target string
	// Start begins every path that the route matches on Host.
	Host, Start string
	Kind        model.PathKind
	Settings    Values
	// Backends and Files are the other parts of the output on which the route depends.
	Backends, Files []string
	Row             Route
}

// IsClosed reports whether the route refuses all requests.
func (r *DescribedRoute) IsClosed() bool { return r.Row.Backend == ClosedBackend }

// AlsoMatches names the setting for the further spellings of a literal path, such as /APP on a host with expressions.
const AlsoMatches = "also matches"

// Value is the value of a setting. Exact is only for comparison, because it can contain a credential.
type Value struct{ Shown, Exact string }

// Hidden is shown instead of a value that can contain a credential.
const Hidden = "(value not shown)"

// Values are settings by name.
type Values map[string]Value

// Add sets a value, or appends it to that of the same name.
func (v Values) Add(name, shown, exact string) {
	if earlier, found := v[name]; found {
		shown = earlier.Shown + ", " + shown
		exact = earlier.Exact + "\n" + exact
	}
	v[name] = Value{shown, exact}
}

// userNames has the annotation or the description of each flag and setting whose own name would not be recognized.
var userNames = map[string]string{
	"allow":             "allowlist-source-range",
	"allowlist":         "allowlist-source-range",
	"deny":              "denylist-source-range",
	"denylist":          "denylist-source-range",
	"default-allow":     "default allowlist-source-range",
	"default-deny":      "default denylist-source-range",
	"":                  "listeners.trustedProxies",
	"auth-basic":        "auth-secret",
	"auth-any":          "satisfy",
	"auth-cookies":      "auth-always-set-cookie",
	"revision":          "defaults",
	"limits":            "limit-rps, limit-rpm or limit-connections",
	"unlimited":         "limit-allowlist",
	"client-cert":       "auth-tls-*",
	"client-error-page": "auth-tls-error-page",
	"https-only":        "force-ssl-redirect",
	"allow-http":        "ssl-redirect",
	"add-www":           "from-to-www-redirect",
	"remove-www":        "from-to-www-redirect",
	"stream-body":       "proxy-request-buffering",
	"buffer-body":       "proxy-request-buffering",
	"body-size":         "proxy-body-size",
	unloggedFlag:        "enable-access-log",
	"timeout":           "proxy-read-timeout or proxy-send-timeout",
	"vhost":             "upstream-vhost",
	"forwarded-prefix":  "x-forwarded-prefix",
	"rewrite":           "rewrite-target",
	"error-pages":       "custom-http-errors",
	"cors":              "enable-cors",
	"origin":            "cors-allow-origin",
	"cookie-name":       "session-cookie-name",
	"cookie-domain":     "session-cookie-domain",
	"cookie-attributes": "session-cookie-*",
	"hash":              "upstream-hash-by",
	"redirect":          "permanent-redirect or temporal-redirect",
	"location":          "redirect of app-root or a snippet",
	"external":          "externalName",
	"cors-filter":       "allowOrigins",
	"text":              "response text of a snippet",
}

// shownSettings are printed as they are stored. A setting that describer.add does not know is hidden.
var shownSettings = []string{
	"vhost", "forwarded-prefix", "error-pages", "cookie-name", "cookie-attributes", "new-path", "new-prefix", defaultClientMode,
}

// impliedFlags follow from the target, or from other flags and settings.
var impliedFlags = []string{
	"", "403", "500", "503", "client", "auth", "client-timeout", "tunnel-timeout", "query-groups", "limits", splitFlag,
	responsesSetting, conditionalFlag,
}

func userName(name string) string { return cmp.Or(userNames[name], name) }

type describer struct {
	Description
	// byID has the rows of the settings without "ID|". A list of networks is one row.
	byID map[string][]plan.MapEntry
	// usedIDs has the keys of byID that a route refers to. Describe lists the others under the fleet.
	usedIDs map[string]bool
	refused refusedPaths
}

// Describe assigns each row of the built-in template's maps to the routes that it affects, or else to the fleet.
func (m Maps) Describe() Description {
	d := describer{
		Description: Description{Fleet: Values{}, Scans: map[string][]string{}},
		byID:        m.settingsByID(),
		usedIDs:     map[string]bool{},
		refused:     newRefusedPaths(m),
	}

	// A copied row is another spelling of a path, so it is listed under its original, which has the same host and value.
	type hostAndValue struct{ host, value string }
	byValue := map[hostAndValue][]*DescribedRoute{}
	for _, file := range routeMaps {
		if file == TablesMap {
			d.addTables(m[file].Entries)
			continue
		}

		for _, row := range m[file].Entries {
			if isOfSecondScan(row.Key) {
				continue
			}

			r := d.locate(file, row)
			value, isCopy := strings.CutPrefix(row.Value, copiedRoute)
			key := hostAndValue{r.Host, value}
			original := slices.IndexFunc(byValue[key], func(o *DescribedRoute) bool {
				return isCopy && strings.TrimSuffix(o.Start, "/") == strings.TrimSuffix(r.Start, "/")
			})
			switch {
			case value == NoRoute || value == keepRoute || value == pathTooLong: // Scans has these rows
			case strings.HasPrefix(value, gatewayMark): // its tables have the routes
			case original >= 0:
				if strings.HasPrefix(row.Key, ignoreCase) {
					r.Name += " in any letter case"
				} else {
					r.Name += " with percent-encoding"
				}

				byValue[key][original].Settings.Add(AlsoMatches, r.Name, row.Key)
			default:
				d.addRoute(r, value)
				byValue[key] = append(byValue[key], r)
			}
		}
	}

	d.addTableScans(m)
	d.attributeChallengePrefixes()

	for _, id := range slices.Sorted(maps.Keys(d.byID)) {
		isTrustedProxies := id == "" // their keys have no ID
		if isTrustedProxies || id == DefaultsID {
			d.addAll(&DescribedRoute{Settings: d.Fleet}, id)
		} else if !d.usedIDs[id] {
			d.Fleet.Add("settings of "+id, Hidden, fmt.Sprint(d.byID[id]))
		}
	}
	return d.Description
}

// attributeChallengePrefixes names an object for the row that closes urlpath.ACME on a shared host, because a snippet does
// not apply there. That is the object whose prefix would get its requests. The row would otherwise be a setting of the fleet.
func (d *describer) attributeChallengePrefixes() {
	byHost := map[string]*DescribedRoute{}
	for _, r := range d.Routes {
		if r.Start == urlpath.ACME && r.IsClosed() && r.Row.Namespace == "" {
			byHost[r.Host] = r
		}
	}

	longest := map[string]int{}
	for _, r := range d.Routes {
		closed := byHost[r.Host]
		isPrefix := (r.Kind == model.Segments || r.Kind == model.Fallback) && strings.HasPrefix(urlpath.ACME, r.Start)
		if closed != nil && isPrefix && r.Row.RowName != "" && len(r.Start) >= longest[r.Host] {
			longest[r.Host] = len(r.Start)
			closed.Object = r.Row.Object()
		}
	}
}

// addTables lists each match and backend of the Gateways' routes once.
func (d *describer) addTables(entries []plan.MapEntry) {
	type nameAndRoute struct{ name, route string }
	listed := map[nameAndRoute]bool{}
	for _, row := range entries {
		_, path := SplitKey(row.Key)
		path, _ = model.SplitRowKey(path)
		position := 0
		for name, c := range NamedChoices(TablesMap, row) {
			if c.Share == 0 {
				position++
			}

			key := nameAndRoute{name, c.Route}
			if listed[key] || ReadRoute(c.Route).Backend == NoRoute {
				continue
			}

			listed[key] = true

			r := &DescribedRoute{Name: name, Host: HostOfName(name), Start: path, Kind: model.Segments, Settings: Values{}}
			if exact, isExact := strings.CutSuffix(path, model.ExactSuffix); isExact {
				r.Start = exact
				r.Kind = model.Exact
			} else if _, pattern, isExpression := cutExpression(path); isExpression {
				r.Start = PatternRow(pattern).Start
				r.Kind = model.Expression
			}
			if c.When != "" {
				r.Settings.Add("match", Hidden, string(c.When))
				r.Settings.Add("precedence", fmt.Sprint(position), "")
			}
			if c.Total > 0 {
				r.Settings.Add("weight", fmt.Sprintf("%d/%d", c.Weight, c.Total), "")
			}

			d.addRoute(r, c.Route)
		}
	}
}

// addTableScans adds the matches of the tables with expressions to Scans. The paths that are only looked up come last.
func (d *describer) addTableScans(m Maps) {
	matches := map[string][]string{} // by the name of a table, with its digest
	for _, row := range m.tableScans() {
		if table, path := SplitKey(row.Value); path != "" {
			matches[table] = append(matches[table], withoutDigest(row.Value))
		}
	}

	for _, row := range m[TablesMap].Entries {
		if table, _ := SplitKey(row.Key); matches[table] != nil {
			matches[table] = append(matches[table], withoutDigest(row.Key)+"|")
		}
	}

	// The largest copy of a table goes first, because the others only omit some of its routes.
	byName := func(a, b string) int {
		return cmp.Or(cmp.Compare(withoutDigest(a), withoutDigest(b)), len(matches[b])-len(matches[a]), cmp.Compare(a, b))
	}
	listed := map[string]bool{}
	for _, table := range slices.SortedFunc(maps.Keys(matches), byName) {
		host := HostOfName(withoutDigest(table))
		for _, match := range matches[table] {
			if !listed[match] {
				listed[match] = true
				d.Scans[host] = append(d.Scans[host], match)
			}
		}
	}
}

// settingsByID builds describer.byID from the maps of settings, source lists and subjects.
func (m Maps) settingsByID() map[string][]plan.MapEntry {
	byID := map[string][]plan.MapEntry{}
	add := func(key, value string) {
		id, name, _ := strings.Cut(key, "|")
		byID[id] = append(byID[id], plan.MapEntry{Key: name, Value: value})
	}
	for _, row := range m[SettingsMap].Entries {
		add(row.Key, row.Value)
	}

	lists := map[string][]string{}
	for _, row := range m[SourcesMap].Entries {
		at := strings.LastIndex(row.Key, "|")
		list := row.Key[:max(at, 0)]
		network, isNetwork := readNetwork(row.Key[at+1:])
		completesDenyList := strings.HasSuffix(list, "|deny") && row.Value == "pass" && network.Bits() == 0
		if !isNetwork {
			add(ReadID(row.Key)+"|"+protectedTargets, row.Key+" "+row.Value)
		} else if !completesDenyList {
			lists[list] = append(lists[list], network.String())
		}
	}

	for _, list := range slices.Sorted(maps.Keys(lists)) {
		add(list, strings.Join(lists[list], ", "))
	}

	for _, row := range m[subjectsMap].Entries {
		key := strings.TrimPrefix(row.Key, "^")
		idBytes := min(len(key), len(model.Digest()))
		add(key[:idBytes]+"|auth-tls-match-cn or canary-by-header-pattern", key[idBytes:]+" "+row.Value)
	}
	return byID
}

// protectedTargets names the rows of addRewriteTargets.
const protectedTargets = "protected paths that a rewrite must not reach"

// readNetwork reads a key such as "4:00001010". See addNetworks.
func readNetwork(key string) (netip.Prefix, bool) {
	family, bits, _ := strings.Cut(key, ":")
	raw := make([]byte, map[string]int{"4": 4, "6": 16}[family])
	for i := range min(len(bits), 8*len(raw)) {
		raw[i/8] |= (bits[i] & 1) << (7 - i%8)
	}
	address, _ := netip.AddrFromSlice(raw)
	network := netip.PrefixFrom(address, len(bits))
	return network, network.IsValid()
}

// locate returns a route that has only the fields that follow from a row's key. It also updates Scans.
func (d *describer) locate(file string, row plan.MapEntry) *DescribedRoute {
	host, path := SplitKey(row.Key)
	r := &DescribedRoute{Name: host + path, Host: host, Start: path, Kind: model.Segments, Settings: Values{}}
	switch file {
	case prefixMap:
	case PassthroughMap:
		r.Name += " (ssl-passthrough)"
	case hostsMap:
		r.Kind = model.Fallback
		r.Name += " (default backend)"
		d.Scans[strings.Replace(host, deepWildcard+"*", "*", 1)] = []string{}
	case exactMap:
		r.Kind = model.Exact
		r.Name += " (Exact)"
	default:
		scan := readScanRow(row.Key, path, row.Value)
		r.Kind = model.Expression
		r.Start = scan.LongestStart()
		r.Name = DescribePattern(host, path)
		if IsSnippet(ReadKey(row.Key)) {
			r.Settings.Add("server-snippet or configuration-snippet", "set", row.Key)
		} else {
			r.Settings.Add("use-regex", "true", row.Key)
		}

		d.Scans[host] = append(d.Scans[host], path)
	}
	return r
}

// addRoute lists a route with all its settings: those in the value of its row, those under its IDs and its host, the
// defaults that it inherits, and finally the flags that no setting has described yet.
func (d *describer) addRoute(r *DescribedRoute, value string) {
	route := ReadRoute(value)
	d.addTarget(r, route)
	fields, rewrite, rewrites := strings.Cut(value, rewriteMark)
	if rewrites {
		path, _, _ := strings.Cut(rewrite, `\x0a`)
		r.Settings.Add(userName("rewrite"), strings.ReplaceAll(path, `\`, "$"), rewrite)
	}

	if guard := fieldOf(fields, guardField); guard != "" {
		r.Settings.Add("check for ambiguous paths", "on", guard)
	}
	if siblings := readSiblings(fields); siblings != nil {
		d.refused.addTo(r, siblings)
	}
	if id := fieldOf(fields, forgedHeadersField); id != "" {
		r.Settings.Add("removal of other routes' auth-response-headers", "on", id)
	}

	for _, id := range []string{route.ID, route.PathID, r.Host} {
		if id != "" {
			d.addAll(r, id)
		}
	}

	for _, row := range d.byID[DefaultsID] {
		name, _, _ := strings.Cut(row.Key, ":")
		if route.idForSetting(name) == DefaultsID {
			d.add(r, row)
		}
		if route.hasFlag("default-" + name) {
			r.Settings.Add(userName("default-"+name), row.Value, "")
		}
	}

	for flag := range strings.SplitSeq(route.flags, ",") {
		_, hasValue := r.Settings[userName(flag)]
		isStatus := r.IsClosed() && flag == route.Status()
		if !hasValue && !isStatus && !slices.Contains(impliedFlags, flag) && !strings.HasPrefix(flag, "_") {
			r.Settings.Add(userName(flag), cmp.Or(flagValues[flag], "on"), flag)
		}
	}
}

// addTarget lists a route, with the object and the Service that its row names.
func (d *describer) addTarget(r *DescribedRoute, route Route) {
	d.Routes = append(d.Routes, r)
	r.Row = route
	r.Backends = append(r.Backends, route.Backend)
	if route.RowName != "" {
		r.Object = route.Object()
	}

	addServerTLS(r, route.Backend)

	switch {
	case r.IsClosed() && route.Status() != "403":
		r.Target = "closed with " + route.Status()
	case r.IsClosed():
		r.Target = "closed"
	case RespondsItself(route.Backend):
		r.Target = "redirect or fixed response"
	case route.RowName == "" || route.ServicePort() == route.Service:
		r.Target = "backend " + WithoutServerTLS(route.Backend) // only its name identifies the namespace and the port
	default:
		r.Target = "Service " + route.ServicePort()
	}

	for _, suffix := range strings.Split(route.Backend, ".")[1:] {
		if protocol := strings.ToUpper(suffix); protocolOptions[protocol] != nil {
			r.Settings.Add("backend-protocol", protocol, "")
		} else if suffix == "cluster-ip" {
			r.Settings.Add("service-upstream", "true", "")
		}
	}
}

func (d *describer) addAll(r *DescribedRoute, id string) {
	d.usedIDs[id] = true
	for _, row := range d.byID[id] {
		d.add(r, row)
	}
}

// addReferenced adds the rows that another setting refers to. It follows no further references, which could be circular.
func (d *describer) addReferenced(r *DescribedRoute, id string) {
	if id == "" {
		return
	}
	d.usedIDs[id] = true
	for _, row := range d.byID[id] {
		r.Settings.Add(userName(row.Key), Hidden, row.Value)
	}
}

// add adds one row of settings to a route. Its value is hidden unless the setting is known not to contain a credential.
func (d *describer) add(r *DescribedRoute, row plan.MapEntry) {
	name, argument, _ := strings.Cut(row.Key, ":")
	shown := Hidden
	switch name {
	case "regex":
		return // Scans has the effect
	case "spellings":
		return // it follows from "headers"
	case protectedTargets:
		if _, rewrites := r.Settings[userName("rewrite")]; rewrites {
			r.Settings[name] = Value{Hidden, model.Digest(r.Settings[name].Exact, row.Value)}
		}
		return
	case "auth":
		if p, err := policy.Decode(row.Value); err == nil {
			r.addPolicy(p)
			return
		}
	case "", "allow", "deny", "unlimited":
		shown = row.Value
	case "origin":
		shown = argument
	case "timeout":
		shown = r.describeTimeout(row.Value)
	case "body-size":
		shown = describeSize(row.Value)
	case "expires":
		shown, _, _ = strings.Cut(row.Value, "|")
	case "cookie-domain":
		shown = strings.TrimPrefix(row.Value, "; Domain=")
	case "external":
		_, shown, _ = strings.Cut(row.Value, ":")
	case "cors-filter":
		shown = strings.Trim(row.Value, ",")
	case "cors":
		if r.addCORS(row.Value) {
			return
		}
	case responsesSetting:
		if r.addResponses(row.Value) {
			return
		}
	case "limits":
		if r.addLimits(row.Value) {
			return
		}
	case "client-cert":
		_, rest, _ := strings.Cut(row.Value, "|")
		id, options, _ := strings.Cut(rest, "|")
		shown = strings.Trim(options, ",")
		d.addReferenced(r, id)
	case "redirect", "location":
		shown = describeLocation(row.Value)
	case canarySetting, standbySetting:
		shown = d.addSplit(r, name, row.Value)
	}

	if slices.Contains(shownSettings, name) {
		shown, _, _ = strings.Cut(strings.ReplaceAll(row.Value, "|", " "), "?") // a query can have a token
	}

	r.Settings.Add(userName(name), shown, argument+row.Value)
}

// describeLocation turns a result of encodeLocation into text such as "301 https://$host/new". It omits the query,
// which can have a token.
func describeLocation(encoded string) string {
	code, rest, _ := strings.Cut(encoded, "|")
	fields := strings.SplitN(rest, "|", 1+len(model.LocationVariables))
	for at, field := range fields[1:] {
		if text, isUsed := strings.CutPrefix(field, "+"); isUsed {
			fields[1+at] = "$" + model.LocationVariables[at] + text
		}
	}

	target, _, _ := strings.Cut(strings.Join(fields, ""), "?")
	return code + " " + target
}

// addSplit lists a split of r as a route of its own object, and returns a summary. They share their settings.
func (d *describer) addSplit(r *DescribedRoute, name, value string) string {
	split, _ := ReadSplit("|"+name, value)
	splitRoute := *r
	splitRoute.Name += " (" + name + ")"
	splitRoute.Backends = nil
	d.addTarget(&splitRoute, split.Route)
	r.Backends = append(r.Backends, split.Backend)
	if !split.IsCanary() {
		return splitRoute.Target
	}

	d.addReferenced(r, value[strings.LastIndex(value, "|")+1:])
	return strings.TrimSpace(fmt.Sprintf("%s, weight %s/%s %s %s",
		splitRoute.Target, split.Weight, split.Total, split.Header, split.Cookie))
}

func (r *DescribedRoute) addPolicy(p *policy.Policy) {
	if p.Basic != nil {
		r.Files = append(r.Files, p.Basic.File)
		r.Settings.Add("auth-secret", p.Basic.File, "")
		if p.Basic.Realm != "" {
			r.Settings.Add("auth-realm", p.Basic.Realm, "")
		}
	}
	if p.External != nil {
		server := *p.External
		server.RequestHeaders = nil
		exact, _ := json.Marshal(server) // it was decoded from JSON
		r.Settings.Add("auth-url", Hidden, string(exact))
		if headers := p.External.RequestHeaders; len(headers) > 0 {
			r.Settings.Add("headers for auth-url", Hidden, fmt.Sprintf("%q", headers))
		}

		for _, target := range p.External.Targets {
			r.Backends = append(r.Backends, target.Backend)
		}
	}
}

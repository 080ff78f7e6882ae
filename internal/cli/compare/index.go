package compare

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// CRTListPath and tlsMapPath are the files in which the built-in template lists its certificates and the hosts that ask for TLS.
const CRTListPath, tlsMapPath = "files/certificates.txt", "maps/tls.map"

// certificateSetting names the setting that has the Secret of a route's certificate.
const certificateSetting = "certificate"

// passthroughSetting names the setting of the routes of a listener that passes TLS through.
const passthroughSetting = "TLS listener"

// emptyHostSetting names the setting of a host that is served, but has no routes.
func emptyHostSetting(host string) string { return "host " + host }

// fleet is the owner of everything that belongs to no object.
var fleet = model.Object{}

// index divides an output among its Ingresses and routes. Whatever it does not recognize stays in texts, and belongs to
// the fleet.
type index struct {
	*Side
	rows.Description
	maps rows.Maps
	// routes is keyed by object and name.
	routes map[string]*rows.DescribedRoute
	byHost map[string][]*rows.DescribedRoute
	// users has the objects that depend on a backend or a secret file.
	users map[string]sets.Set[model.Object]
	// backends has the lines of the backends with users, and texts has the rest of each file.
	backends, texts map[string]string
	// tlsNames has the settings of all TLS names. Fleet has only those of the names without routes.
	tlsNames rows.Values
	// hostOf has the host of each setting in Fleet that applies to only one host or wildcard.
	hostOf map[string]string
	// shown caches the results of show.
	shown map[string]string
}

// secretDigest matches the part of a file's name that depends on the content of a Secret.
var secretDigest = regexp.MustCompile(`(?:_trust)?_[0-9a-f]{16,32}\b`)

// newIndex indexes an output. With withoutSecrets, it drops the digests of Secrets from rows and file names.
func newIndex(o *Side, withoutSecrets bool) *index {
	x := &index{
		Side: o, maps: rows.Maps{}, routes: map[string]*rows.DescribedRoute{}, byHost: map[string][]*rows.DescribedRoute{},
		users: map[string]sets.Set[model.Object]{}, backends: map[string]string{}, texts: map[string]string{},
		shown: map[string]string{}, tlsNames: rows.Values{}, hostOf: map[string]string{},
	}
	for name, text := range o.Files {
		x.texts[name] = string(text)
		if strings.HasPrefix(name, "maps/") || path.Ext(name) == ".map" {
			x.maps[name] = plan.Map{Path: name, Entries: plan.MapEntries(text)}
		}
	}

	delete(x.texts, plan.OutcomesPath) // HAProxy does not read it
	if withoutSecrets {
		x.maps = x.maps.WithoutClientCAs()
	}

	otherMaps := maps.Clone(x.maps)
	if x.maps.AreOfLibrary() {
		x.addLibrary(withoutSecrets)
		maps.DeleteFunc(otherMaps, func(name string, _ plan.Map) bool { return rows.IsLibraryMap(name) })
	}

	for _, r := range contents.ListRoutes(otherMaps, o.Files[plan.ConfigPath]) {
		x.Routes = append(x.Routes, &rows.DescribedRoute{Name: "route " + r.Key + " in " + r.Map, Target: r.Backend})
	}

	for _, r := range x.Routes {
		key := r.Object.QualifiedName() + " " + r.Name
		for x.routes[key] != nil {
			key += " " // two patterns can have the same readable form
		}

		x.routes[key] = r
		x.use(r.Object, slices.Concat(r.Backends, r.Files))
	}

	x.splitConfiguration()
	for backend, text := range x.backends {
		if file := plan.ClientCertificateIn(strings.ReplaceAll(text, "\n", " ")); file != "" {
			x.users[file] = x.users[file].Union(x.users[backend])
		}
	}
	return x
}

func (x *index) use(user model.Object, parts []string) {
	for _, part := range parts {
		if x.users[part] == nil {
			x.users[part] = sets.New[model.Object]()
		}
		x.users[part].Insert(user)
	}
}

func (x *index) addLibrary(withoutSecrets bool) {
	x.Description = x.maps.Describe()
	covered := map[string][]*rows.DescribedRoute{} // by wildcard
	for _, r := range x.Routes {
		x.byHost[r.Host] = append(x.byHost[r.Host], r)
		covered[model.WildcardOf(r.Host)] = append(covered[model.WildcardOf(r.Host)], r)
	}

	for host := range x.Scans {
		if x.byHost[host] == nil {
			x.addForHost(host, emptyHostSetting(host), rows.Value{Shown: "no routes"})
		}
	}

	// set gives a setting to the routes that a TLS name can reach, or else to the fleet.
	set := func(host, name string, value rows.Value, files []string, skip func(host string) bool) {
		x.tlsNames.Add(name+" for "+host, value.Shown, value.Exact)
		routes := x.byHost[host]
		if strings.HasPrefix(host, "*.") {
			routes = slices.DeleteFunc(slices.Clone(covered[host]), func(r *rows.DescribedRoute) bool {
				return r.Host != host && skip(r.Host)
			})
		}
		if len(routes) == 0 {
			x.addForHost(host, name+" for "+host, value)
			x.use(fleet, files)
		}

		for _, r := range routes {
			if r.Row.PassesThrough() && name != passthroughSetting {
				continue // the proxy does not terminate its TLS
			}
			if r.Settings[name] != value {
				r.Settings.Add(name, value.Shown, value.Exact)
			}

			x.use(r.Object, files)
		}
	}
	secure := sets.New[string]()
	for _, row := range x.maps[tlsMapPath].Entries {
		secure.Insert(row.Key)
		set(row.Key, "spec.tls", rows.Value{Shown: "on", Exact: row.Value}, nil, secure.Has)
	}

	// A listener for one host affects no other. A wildcard can have several rows.
	listeners := sets.New[model.HTTPSListener]()
	for _, row := range x.maps[rows.ListenersMap].Entries {
		listeners.Insert(rows.ReadListener(row.Value))
	}

	for l := range listeners {
		name := "HTTPS listener"
		if l.PassesThrough {
			name = passthroughSetting
		}

		if strings.HasPrefix(l.Hostname, "*") {
			x.addForHost(l.Hostname, name+" for "+l.Hostname, rows.Value{Shown: "on"})
		} else {
			set(l.Hostname, name, rows.Value{Shown: "on"}, nil, nil)
		}
	}

	for text := range strings.Lines(x.texts[CRTListPath]) {
		line := syntax.ParseCRTListLine(text)
		value, files := readCertificate(line, withoutSecrets)
		isExcluded := func(host string) bool { return slices.Contains(line.Filters, "!"+host) }
		for host := range strings.FieldsSeq(cmp.Or(strings.Join(line.Filters, " "), line.Certificate)) {
			if !strings.HasPrefix(host, "!") {
				set(host, certificateSetting, value, files, isExcluded)
			}
		}
	}

	maps.DeleteFunc(x.texts, func(name, _ string) bool {
		return rows.IsLibraryMap(name) || name == CRTListPath || name == tlsMapPath || name == rows.ListenersMap
	})
}

// addForHost adds a setting that belongs to a host, but to none of its routes.
func (x *index) addForHost(host, name string, value rows.Value) {
	x.Fleet.Add(name, value.Shown, value.Exact)
	x.hostOf[name] = host
}

// readCertificate returns the setting for a line of the crt-list, and the words that may name files.
func readCertificate(line syntax.CRTListLine, withoutSecrets bool) (rows.Value, []string) {
	exact := line.Certificate + " " + strings.Join(line.Options, " ")
	files := strings.Fields(exact)
	if withoutSecrets {
		exact, _, _ = strings.Cut(secretDigest.ReplaceAllString(exact, ""), " crl-file ")
	}
	return rows.Value{Shown: SecretOf(line.Certificate), Exact: exact}, files
}

// SecretOf returns "Secret shop/tls" for the built-in template's file ssl/shop_tls.pem.
func SecretOf(file string) string {
	file = strings.TrimPrefix(file, plan.ClientCertificatePrefix)
	stem := secretDigest.ReplaceAllString(strings.TrimSuffix(path.Base(file), path.Ext(file)), "")
	if namespace, name, found := strings.Cut(stem, "_"); found && namespace != "" {
		return "Secret " + namespace + "/" + name
	}
	return secretDigest.ReplaceAllString(file, "")
}

// sectionStart matches the lines that can end a generated backend.
var sectionStart = regexp.MustCompile(`^(?:\S|\s+(?:global|defaults|frontend|backend|listen|userlist|resolvers|peers|cache|http-errors)\b)`)

// splitConfiguration moves the backends with users out of the configuration, and drops comments and indentation.
func (x *index) splitConfiguration() {
	lines := map[string][]string{}
	backend := ""
	for line := range strings.Lines(string(plan.WithoutClientStore(x.Files[plan.ConfigPath]))) {
		text := strings.TrimSpace(line)
		if text == "" || (text[0] == '#' && !plan.IsServiceComment([]byte(line))) {
			continue
		}
		if sectionStart.MatchString(line) {
			backend = ""
			if words := strings.Fields(text); len(words) > 1 && words[0] == "backend" && x.users[words[1]] != nil {
				backend = words[1]
			}
		}

		lines[backend] = append(lines[backend], text+"\n")
	}

	x.texts[plan.ConfigPath] = strings.Join(lines[""], "")
	delete(lines, "")
	for name, all := range lines {
		x.backends[name] = strings.Join(all, "")
	}
}

// rivalsOf returns the routes that may get the requests of r, which this output lacks.
func (x *index) rivalsOf(r *rows.DescribedRoute) (rivals []*rows.DescribedRoute) {
	if x.Scans[r.Host] == nil {
		// This output lacks the whole host, so its requests go to the wildcard or to the routes without a host.
		return slices.Concat(x.byHost[model.WildcardOf(r.Host)], x.byHost[model.AnyHost])
	}

	start := strings.ToLower(r.Start)
	for _, other := range x.byHost[r.Host] {
		otherStart := strings.ToLower(strings.TrimSuffix(other.Start, "/"))
		hasExpression := r.Kind == model.Expression || other.Kind == model.Expression
		// A shorter path covers a longer one. With an expression, only the start is known, so the reverse may hold too.
		mayOverlap := strings.HasPrefix(start, otherStart) || (hasExpression && strings.HasPrefix(otherStart, start))
		if mayOverlap {
			rivals = append(rivals, other)
		}
	}
	return rivals
}

// namespacesOf returns the namespaces that have routes on a host.
func (x *index) namespacesOf(host string) []string {
	namespaces := sets.New[string]()
	for _, r := range x.byHost[host] {
		namespaces.Insert(r.Object.Namespace)
	}
	return sets.List(namespaces.Delete(fleet.Namespace))
}

// hasMoreGatewayAccess reports whether x has an HTTPS listener that other lacks, or a route of a Gateway that in other is
// missing, is closed, has no certificate, or does not lead to the same Service of another namespace.
func (x *index) hasMoreGatewayAccess(other *index) bool {
	if !sets.New(other.maps[rows.ListenersMap].Entries...).HasAll(x.maps[rows.ListenersMap].Entries...) {
		return true
	}

	for key, r := range x.routes {
		if !isOfGateway(r.Object) || r.IsClosed() {
			continue
		}

		counterpart := other.routes[key]
		if counterpart == nil || counterpart.IsClosed() {
			return true
		}

		needsGrant := r.Row.ServiceObject().Namespace != r.Object.Namespace
		gainsCertificate := r.Settings[certificateSetting].Shown != "" && counterpart.Settings[certificateSetting].Shown == ""
		gainsForeignService := needsGrant && r.Row.ServiceObject() != counterpart.Row.ServiceObject()
		if gainsCertificate || gainsForeignService {
			return true
		}
	}
	return false
}

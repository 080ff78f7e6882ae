package rows

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// deepWildcard precedes a Gateway's wildcard, as in *.*.x.org, because Ingresses can have *.x.org at the same time.
	deepWildcard = "*."
	maxHostBytes = 255
)

// SitesFor returns the keys of the sites that can get the requests for a host, in order of precedence.
func SitesFor(host string) []string {
	keys := []string{host, model.WildcardOf(host)}
	for _, name := range Covering(host) {
		if strings.HasPrefix(name, "*.") {
			keys = append(keys, GatewaySite(name))
		}
	}
	return append(keys, model.AnyHost)
}

// Specificity is higher for the site that wins if two can get a request. It agrees with SitesFor.
func Specificity(site string) int {
	switch {
	case !strings.HasPrefix(site, "*"):
		return math.MaxInt
	case site != model.AnyHost && !strings.HasPrefix(site, deepWildcard+"*"):
		return math.MaxInt - 1
	}
	return len(site)
}

// Covering is model.Covering for the host of a row, which can be too long.
func Covering(host string) []string { return model.Covering(host[max(0, len(host)-maxHostBytes):]) }

// GatewaySite returns the key of the site that a host or wildcard has if the Gateways serve it.
func GatewaySite(host string) string {
	if strings.HasPrefix(host, "*.") {
		return deepWildcard + host
	}
	return host
}

// Site has the rows of one host or table, as values for Choices.
type Site struct {
	Name model.SiteName
	// Fallback is the route for the requests that match no path.
	Fallback string
	// Passthrough is the route for TLS connections, or empty. With it, the other routes get only plain HTTP.
	Passthrough string
	// Exact and Prefixes are keyed by path. A prefix is compared with the request's path plus a slash, so the key
	// /app/ matches /app and /app/x, whereas the key /app also matches /apple.
	Exact, Prefixes map[string]string
	// Scan has the rows of the regex maps. They are tried in order, and a match can override the other routes.
	Scan []ScanRow
	// expressions has the rows of a table's expressions by their keys.
	expressions map[string]string
	// Tables has the keys of the sites that are tried in turn, by scheme. Only a Gateway's host has them, and it has no rows.
	Tables map[string][]string
	// OnlyChallenges means that the host's other requests are routed as if it had no site.
	OnlyChallenges bool
}

// readHost reads the value of a row in the hosts map.
func readHost(host, value string) *Site {
	name := model.ParseSiteName(host)
	fields := strings.SplitN(value, ";", 4)
	if !strings.HasPrefix(value, gatewayMark) || len(fields) < 3 {
		return &Site{
			Name:     name,
			Fallback: strings.TrimPrefix(value, copiedRoute),
			Exact:    map[string]string{},
			Prefixes: map[string]string{},
		}
	}

	// Without an HTTPS listener, the tables of HTTP get the requests whose TLS a trusted proxy has ended.
	names := func(field string) []string {
		return strings.SplitN(strings.ReplaceAll(field, scannedMark, ""), "|", 1+model.MaxTables)[1:]
	}
	return &Site{Name: name, Tables: map[string][]string{model.HTTP: names(fields[2]), model.HTTPS: names(fields[len(fields)-1])}}
}

// IsGatewayHost reports whether the site passes its requests to tables.
func (s *Site) IsGatewayHost() bool { return s.Tables != nil }

// TableNames returns the tables of both schemes.
func (s *Site) TableNames() []string {
	return slices.Concat(s.Tables[model.HTTPS], s.Tables[model.HTTP])
}

// Row is a path and one of its routes.
type Row struct {
	model.Key
	Choice
}

// Sites returns the wanted sites and the tables that they name. The key of a table starts with its digest.
func (m Maps) Sites(wanted func(host string) bool) map[string]*Site {
	sites := map[string]*Site{}
	isNamed := map[string]bool{}
	for _, row := range m[hostsMap].Entries {
		if host, _ := SplitKey(row.Key); sites[host] == nil && wanted(host) {
			sites[host] = readHost(host, row.Value)
			sites[host].OnlyChallenges = isChallengeRow(row)
			for _, table := range sites[host].TableNames() {
				isNamed[table] = true
			}
		}
	}

	for _, file := range pathMaps {
		for _, row := range m[file].Entries {
			host, path := SplitKey(row.Key)
			if file == TablesMap && sites[host] == nil && (isNamed[host] || wanted(host)) {
				sites[host] = readHost(withoutDigest(host), "")
			}
			if site := sites[host]; site != nil && !site.IsGatewayHost() && !isOfSecondScan(row.Key) {
				site.addRow(file, path, row)
			}
		}
	}

	readTableScans(m.tableScans(), sites)
	m.readPassthroughs(sites)
	return sites
}

// rowFor returns the row of a table that has exactly this model.Path.RowKey, or "".
func (s *Site) rowFor(key string) string {
	if exact, isExact := strings.CutSuffix(key, model.ExactSuffix); isExact {
		return s.Exact[exact]
	}
	return cmp.Or(s.expressions[key], s.Prefixes[key])
}

func (s *Site) addRow(file, path string, row plan.MapEntry) {
	route := strings.TrimPrefix(row.Value, copiedRoute)
	if route == pathTooLong {
		return
	}

	switch file {
	case TablesMap:
		if exact, isExact := strings.CutSuffix(path, model.ExactSuffix); isExact {
			setFirst(s.Exact, exact, route)
		} else if strings.HasPrefix(path, model.ExpressionMark) {
			if s.expressions == nil {
				s.expressions = map[string]string{}
			}

			setFirst(s.expressions, path, route)
		} else {
			setFirst(s.Prefixes, path, route)
		}
	case exactMap:
		setFirst(s.Exact, path, route)
	case prefixMap:
		setFirst(s.Prefixes, path, route)
	default:
		s.Scan = append(s.Scan, readScanRow(row.Key, path, row.Value))
	}
}

// setFirst keeps the first of several rows with one key, as HAProxy does.
func setFirst(values map[string]string, key, value string) {
	if values[key] == "" {
		values[key] = value
	}
}

// Rows returns each route of the site once, sorted by path.
func (s *Site) Rows() (all []Row) {
	add := func(kind model.PathKind, path, value string) {
		for c := range Choices(value) {
			if !c.IsCopy && ReadRoute(c.Route).Namespace != "" {
				all = append(all, Row{model.Key{Site: s.Name, Kind: kind, Value: path}, c})
			}
		}
	}
	add(model.Fallback, "", s.Fallback)
	add(model.Segments, "/", s.Passthrough)
	for path, value := range s.Exact {
		add(model.Exact, path, value)
	}

	for path, value := range s.Prefixes {
		// A prefix /app that is widened to match /apple too has two rows with the same value, /app/ and /app.
		// List only the second.
		wider, endsInSlash := strings.CutSuffix(path, "/")
		hasWiderRow := endsInSlash && s.Prefixes[wider] == value
		if !hasWiderRow {
			add(model.Prefix(path).Kind, path, value)
		}
	}

	// A table's expression has a row for each of its matches, and each leads to all of them.
	isListed := map[string]bool{}
	for _, row := range s.Scan {
		if _, digest := model.SplitRowKey(row.rowKey); digest != "" {
			all = append(all, s.rowsWithPatterns(&row)...)
		} else if !row.repeatsLiteralRoute && !isListed[ReadKey(row.Key)] {
			isListed[ReadKey(row.Key)] = s.Name.IsTable()
			add(model.Expression, ReadKey(row.Key), row.Value)
		}
	}

	slices.SortStableFunc(all, func(a, b Row) int { return cmp.Or(cmp.Compare(a.Value, b.Value), cmp.Compare(a.Kind, b.Kind)) })
	return all
}

// rowsWithPatterns returns the routes of a match with patterns, whose conditions only the scan has in full.
func (s *Site) rowsWithPatterns(row *ScanRow) (all []Row) {
	tableKey, _ := model.SplitRowKey(row.rowKey)
	key := model.Key{Site: s.Name, Kind: model.Prefix(tableKey).Kind, Value: tableKey}
	if exact, isExact := strings.CutSuffix(tableKey, model.ExactSuffix); isExact {
		key.Kind, key.Value = model.Exact, exact
	} else if strings.HasPrefix(tableKey, model.ExpressionMark) {
		key.Kind, key.Value = model.Expression, ReadKey(row.Key)
	}

	for c := range Choices(row.Value) {
		if row.When.Implies(c.When) && ReadRoute(c.Route).Namespace != "" {
			c.When = row.When
			all = append(all, Row{key, c})
		}
	}
	return all
}

// WithoutChallenges returns a copy of the site that lacks the rows of each literal path that names one ACME challenge.
func (s *Site) WithoutChallenges() *Site {
	isChallenge := func(path string) bool { return urlpath.IsChallenge(strings.TrimSuffix(path, "/")) }
	other := &Site{Name: s.Name, Fallback: s.Fallback, Exact: maps.Clone(s.Exact), Prefixes: maps.Clone(s.Prefixes), Tables: s.Tables}
	other.Passthrough = s.Passthrough
	maps.DeleteFunc(other.Exact, func(path, _ string) bool { return urlpath.IsChallenge(path) })
	maps.DeleteFunc(other.Prefixes, func(path, _ string) bool { return isChallenge(path) })
	other.Scan = slices.DeleteFunc(slices.Clone(s.Scan), func(row ScanRow) bool {
		return row.isForLiteralPath() && isChallenge(row.Start)
	})
	return other
}

package ingress

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/routing"
)

const (
	// regexMaps is the number of maps among which the hosts with expressions are divided. HAProxy tries every row of
	// such a map in turn.
	regexMaps = 8
	// maxHostSteps bounds the backtracking for one request among the expressions of one namespace on one host. Each
	// expression counts as at least minExpressionSteps, which bounds their number.
	maxHostSteps       = 1_000_000
	minExpressionSteps = 2000
	// maxScannedPathBytes is the longest ordinary path that is printed as an expression.
	maxScannedPathBytes = 2000
)

// These values in a map of expressions are not routes.
const (
	// keepRoute keeps the result of the maps for ordinary paths.
	keepRoute = "-"
	// pathTooLong rejects the request.
	pathTooLong = "!"
	// copiedRoute precedes the value of a route that has another row.
	copiedRoute = "="
)

// expressionMatch returns Route.Match for a pattern. The separator keeps a pattern from continuing the host name.
func expressionMatch(host, pattern string) string {
	return "(?s)^" + quoteLiteral(host) + `\|` + pattern
}

// scanRow is a path of a host that has expressions.
type scanRow struct {
	route Route
	// expression is nil for an ordinary path.
	expression *expression
	// rewrite is appended to the route's value. It is routeConfig.rewrite.
	rewrite string
	// prefix is like expression.prefix.
	prefix string
	// length and name order the rows. name is in lower case, and ends with a slash if the row covers whole segments.
	length           int
	name             string
	exact, protected bool
	// selectsClients is true if the route is closed, or has a source list or authentication.
	selectsClients bool
	// path is the decoded form of an ordinary path.
	path string
}

// addExpression is addPath for a regular expression.
func (d *decision) addExpression(c *ingressInfo, host string, p *networkingv1.HTTPIngressPath, e *expression) {
	match := expressionMatch(host, e.pattern)
	to := d.resolveTarget(&routeConfig{ingress: c, host: host, path: literalPrefix(p.Path), key: match, expression: e}, &p.Backend)
	if first, ok := d.routes[match]; ok {
		if to.conflictsWith(&first) {
			d.report(c.object(), ReasonPathTaken, "host %s, path %s: already used by %s", host, quoteTruncated(p.Path), first.Ingress)
		}
		return
	}
	owner := namespaceHost{c.Namespace, host}
	steps := d.expressionSteps[owner] + max(e.steps, minExpressionSteps)
	if steps > maxHostSteps {
		d.report(c.object(), ReasonPathUnsupported, "host %s, path %s: the regular expressions of this host take too long to match; use fewer or simpler ones", host, quoteTruncated(p.Path))
		return
	}
	if route := d.addTarget(match, to); route.Backend != "" {
		d.expressionSteps[owner] = steps
		d.routes[match] = route
		d.expressions[host] = append(d.expressions[host], scanRow{
			route: route, expression: e, rewrite: to.config.rewrite, prefix: e.prefix, length: len(e.source), name: lowerASCII(strings.TrimSuffix(e.source, "/")) + "/",
		})
	}
}

func ordinaryRow(route Route, path string, exact bool) scanRow {
	row := scanRow{route: route, path: decode(path), exact: exact}
	row.name = lowerASCII(row.path)
	row.prefix = row.name
	row.length = max(1, len(strings.TrimSuffix(row.path, "/")))
	if exact {
		row.prefix = cleanPrefix(row.path + "/")
		row.length = len(row.path)
	}
	if route.isAppRoot() {
		row.length = math.MaxInt32 // ingress-nginx redirects before it matches paths
	}
	return row
}

// decode decodes a canonical path as the Ingress library does, which leaves NUL and newline encoded.
func decode(path string) string {
	decoded, err := url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(path, "%00", "%2500"), "%0A", "%250A"))
	if err != nil {
		return path
	}
	return decoded
}

// buildRegexMaps computes the rows for the hosts that have expressions. They include the ordinary paths, because
// those can take precedence.
func (d *decision) buildRegexMaps() {
	if len(d.expressions) == 0 {
		return
	}
	r := d.result
	ingresses := make(map[Object]*ingressInfo, len(d.ingresses))
	for _, c := range d.ingresses {
		ingresses[c.object()] = c
	}
	byHost := d.scanRows()
	// The rows of a host end its scan. Smaller hosts come first, so that they do not pay for larger ones.
	hosts := slices.SortedFunc(maps.Keys(byHost), func(a, b string) int { return cmp.Or(len(byHost[a])-len(byHost[b]), cmp.Compare(a, b)) })
	r.expressions = nil
	r.regexHosts = nil
	r.regexMaps = [regexMaps][]plan.MapEntry{}
	for _, host := range hosts {
		rows := byHost[host]
		for i := range rows {
			rows[i].protected = rows[i].route.Backend == Forbidden || ingresses[rows[i].route.Ingress].parsed.protects()
			rows[i].selectsClients = rows[i].route.Backend == Forbidden || ingresses[rows[i].route.Ingress].parsed.selectsClients()
		}
		slices.SortStableFunc(rows, byLength)
		if host == AnyHost || d.options.isShared(host) {
			d.orderSharedHost(host, rows, ingresses)
		} else {
			raiseProtected(rows)
		}
		at := int(crc32.ChecksumIEEE([]byte(host)) % regexMaps)
		r.regexMaps[at] = append(r.regexMaps[at], d.printRows(host, rows)...)
		r.regexHosts = append(r.regexHosts, plan.MapEntry{Key: host + "|regex", Value: strconv.Itoa(at)})
		for i := range rows {
			if rows[i].expression != nil {
				r.expressions = append(r.expressions, rows[i].route)
			}
		}
	}
	r.protectedTargets = d.protectedTargetRows()
}

// scanRows returns the unsorted rows by host.
func (d *decision) scanRows() map[string][]scanRow {
	byHost := make(map[string][]scanRow, len(d.expressions))
	for host, expressions := range d.expressions {
		var shadowed []string
		for _, row := range expressions {
			row.route = d.closeIfShadowed(row.route, host, row.prefix, row.length)
			row.route.guarded = d.protectedServices[row.route.service]
			row.route.literalSeparators = row.rewrite == "" && d.needsLiteralSeparators(host, &row.route)
			// After a rewrite, the application does not see how the client spelled the path.
			if row.route.guarded && row.rewrite == "" && d.exceptionDepth(row.route.Ingress, host+escape(row.prefix)) > 0 {
				row.route.literalSegments = max(1, strings.Count(strings.TrimSuffix(row.prefix, "/"), "/"))
			}
			byHost[host] = append(byHost[host], row)
			if namespace := row.route.Ingress.Namespace; !slices.Contains(shadowed, namespace) {
				shadowed = append(shadowed, namespace)
				byHost[host] = append(byHost[host], d.shadowRows(namespace, host)...)
			}
		}
	}
	add := func(routes []Route, exact bool) {
		for _, route := range routes {
			if host, path, _ := strings.Cut(route.Match, "/"); byHost[host] != nil && !d.respellings[route.Match] {
				byHost[host] = append(byHost[host], ordinaryRow(route, "/"+path, exact))
			}
		}
	}
	add(d.result.Exact, true)
	add(d.result.Prefixes, false)
	return byHost
}

// shadowRows returns rows that keep an open expression with a shorter prefix from serving a shadow's paths.
func (d *decision) shadowRows(namespace, host string) (rows []scanRow) {
	for _, s := range d.shadows[namespaceHost{namespace, host}] {
		if s.prefix != "/" {
			rows = append(rows, ordinaryRow(Route{Backend: d.addForbidden(), Ingress: s.ingress}, s.prefix, false))
		}
	}
	return rows
}

// byLength is the order of ingress-nginx: longer paths first, and then in reverse alphabetical order.
func byLength(a, b scanRow) int {
	return cmp.Or(b.length-a.length, trueFirst(a.exact, b.exact), cmp.Compare(b.name, a.name), trueFirst(a.protected, b.protected))
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// encloses reports whether the row is an expression of another Ingress that is less specific than other.
func (r *scanRow) encloses(other *scanRow) bool {
	return r.expression != nil && len(r.prefix) < len(other.prefix) && strings.HasPrefix(other.prefix, r.prefix) && r.route.Ingress != other.route.Ingress
}

// outranks reports whether an enclosing expression that ingress-nginx tries first must keep the requests that it shares
// with other. A rate limit or a deny list on /api must not lift the password on /(api|web)/admin.
func (r *scanRow) outranks(other *scanRow) bool {
	switch {
	case !r.encloses(other), other.route.Backend == Forbidden:
		return false
	case !other.protected:
		return r.protected
	}
	return r.selectsClients && !(other.selectsClients && r.expression.isCatchAll)
}

// raiseProtected moves each protected path, with its exceptions, before the expressions that enclose it. In
// ingress-nginx, /app(/|$)(.*) hides a protected /app/admin only because it is longer.
func raiseProtected(rows []scanRow) {
	for i := range rows {
		raised := rows[i]
		rises := func(r *scanRow) bool { return strings.HasPrefix(r.prefix, raised.prefix) || r.outranks(&raised) }
		for first := 0; raised.protected && first < i; first++ {
			if rows[first].encloses(&raised) && !rises(&rows[first]) {
				slices.SortStableFunc(rows[first:i+1], func(a, b scanRow) int {
					return trueFirst(rises(&a), rises(&b))
				})
				break
			}
		}
	}
}

// orderSharedHost reorders rows from byLength, so that a namespace cannot take the paths of another with a long
// expression. The longest prefix wins, and then the namespace that has used that prefix the longest.
func (d *decision) orderSharedHost(host string, rows []scanRow, ingresses map[Object]*ingressInfo) {
	claim := func(r *scanRow) [2]string { return [2]string{r.route.Ingress.Namespace, r.prefix} }
	oldest := map[[2]string]*ingressInfo{}
	protected := map[string][]*scanRow{}
	for i := range rows {
		row := &rows[i]
		subject := row.route.Ingress
		if first := oldest[claim(row)]; first == nil || byAge(ingresses[subject], first) < 0 {
			oldest[claim(row)] = ingresses[subject]
		}
		if row.protected {
			protected[subject.Namespace] = append(protected[subject.Namespace], row)
		}
		if !row.isChallenge() && slices.ContainsFunc(protected[subject.Namespace], func(p *scanRow) bool { return p.outranks(row) }) {
			row.route = Route{Match: row.route.Match, Backend: d.addForbidden(), Ingress: subject}
			d.report(subject, ReasonPathTaken, "host %s, path %s: requests get 403, because a longer regular expression may protect them; start that expression with a more specific prefix",
				host, quoteTruncated(row.prefix))
		}
	}
	slices.SortStableFunc(rows, func(a, b scanRow) int {
		return cmp.Or(trueFirst(a.exact, b.exact), len(b.prefix)-len(a.prefix), byAge(oldest[claim(&a)], oldest[claim(&b)]))
	})
}

func (r *scanRow) isChallenge() bool { return strings.HasPrefix(r.path, acmePath+"/") }

// printRows returns the map entries of one host.
func (d *decision) printRows(host string, rows []scanRow) (out []plan.MapEntry) {
	printed := map[string]bool{}
	add := func(key, value string) {
		if !printed[key] {
			printed[key] = true
			out = append(out, plan.MapEntry{Key: key, Value: value})
		}
	}
	if d.options.isShared(host) {
		add(expressionMatch(host, quoteLiteral(acmePath)), keepRoute)
	}
	hasExpressions := map[string]bool{}
	for i := range rows {
		if row := &rows[i]; row.expression != nil {
			hasExpressions[row.route.Ingress.Namespace] = true
		} else if row.isChallenge() {
			add(expressionMatch(host, row.ordinaryPattern()), keepRoute)
		}
	}
	for i := range rows {
		row := &rows[i]
		// An application may pass /HEALTHZ to a protected handler, although /healthz is an open exception.
		flags := routing.IgnoreCase
		if row.route.literalSegments > 0 && !row.protected {
			flags = ""
		}
		switch e := row.expression; {
		case e != nil:
			if e.maxPathBytes > 0 {
				add(routing.IgnoreCase+expressionMatch(host, fmt.Sprintf("(?=%s).{%d}", quoteLiteral(e.prefix), e.maxPathBytes+1)), pathTooLong)
			}
			add(flags+row.route.Match, row.route.value()+row.rewrite)
		case !hasExpressions[row.route.Ingress.Namespace]:
			add(expressionMatch(host, row.ordinaryPattern()), keepRoute)
		case len(row.path) > maxScannedPathBytes:
			add(flags+expressionMatch(host, row.ordinaryPattern()), keepRoute)
		default:
			add(flags+expressionMatch(host, row.ordinaryPattern()), copiedRoute+row.route.value())
		}
	}
	add(expressionMatch(host, ""), keepRoute)
	return out
}

// ordinaryPattern returns the pattern for an ordinary path. No expression is printed like it.
func (r *scanRow) ordinaryPattern() string {
	switch {
	case len(r.path) > maxScannedPathBytes:
		return "(?=" + quoteLiteral(r.path[:maxScannedPathBytes]) + ")"
	case r.route.isStringPrefix:
		return "(?=" + quoteLiteral(strings.TrimSuffix(r.path, "/")) + ")"
	case r.exact:
		return quoteLiteral(r.path) + `\z`
	case strings.HasSuffix(r.path, "/"):
		return quoteLiteral(strings.TrimSuffix(r.path, "/")) + `(?:/|\z)`
	}
	return "(?=" + quoteLiteral(r.path) + ")"
}

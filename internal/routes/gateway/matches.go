package gateway

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpguts"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// match is an element of a rule's matches.
type match struct {
	path model.Path
	// err says why the match cannot be evaluated. path then covers all requests that its author could have meant.
	err error
	// valueErr says why the value of a header or a query parameter cannot be tested. path then asks only for its presence.
	valueErr error
}

// maxPathBytes is the CRDs' limit for the new path of a filter.
const maxPathBytes = 1024

// validPath is the CRDs' rule for a literal path.
var validPath = regexp.MustCompile(`^/(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})*$`)

var errExpression = errors.New("regular expressions are supported only for paths and headers")

// valueMatch is a condition for a header or a query parameter, as it was declared.
type valueMatch struct {
	name, value, kind string
	isQuery           bool
}

func newValueMatch[N, K ~string](name N, value string, kind *K) valueMatch {
	return valueMatch{name: strings.ToLower(string(name)), value: value, kind: string(ptr.Deref(kind, "Exact"))}
}

func httpMatch(given v1.HTTPRouteMatch) match {
	path := ptr.Deref(given.Path, v1.HTTPPathMatch{})
	m := pathMatch(ptr.Deref(path.Value, "/"), ptr.Deref(path.Type, v1.PathMatchPathPrefix))

	var headers, query []valueMatch
	for _, h := range given.Headers {
		headers = append(headers, newValueMatch(h.Name, h.Value, h.Type))
	}

	for _, q := range given.QueryParams {
		kind := string(ptr.Deref(q.Type, v1.QueryParamMatchExact))
		query = append(query, valueMatch{name: decodeQuery(string(q.Name)), value: decodeQuery(q.Value), kind: kind, isQuery: true})
	}

	m.setConditions(model.Conditions{Method: string(ptr.Deref(given.Method, ""))}, headers, query)
	return m
}

func grpcMatch(given v1.GRPCRouteMatch) match {
	method := ptr.Deref(given.Method, v1.GRPCMethodMatch{})
	service := strings.TrimPrefix(ptr.Deref(method.Service, ""), ".")
	name := ptr.Deref(method.Method, "")

	var m match
	var conditions model.Conditions
	switch {
	case ptr.Deref(method.Type, v1.GRPCMethodMatchExact) != v1.GRPCMethodMatchExact:
		m = match{path: uncertainPath("/" + service), err: errExpression}
	case service != "" && name != "":
		m = pathMatch("/"+service+"/"+name, v1.PathMatchExact)
	default:
		m = pathMatch("/"+service, v1.PathMatchPathPrefix)
		conditions.RPC = name
	}

	var headers []valueMatch
	for _, h := range given.Headers {
		headers = append(headers, newValueMatch(h.Name, h.Value, h.Type))
	}

	m.setConditions(conditions, headers, nil)
	return m
}

func pathMatch(declared string, kind v1.PathMatchType) (m match) {
	value := urlpath.Normalize(urlpath.Escape(declared))
	switch lengthErr := urlpath.CheckLength(value); {
	case kind == v1.PathMatchRegularExpression:
		m.path = model.Path{Kind: model.Expression, Value: uncertainPath(declared).Value}
		m.path.Expression, m.err = urlpath.ParseWholePath(strings.TrimPrefix(declared, model.IgnoreCase))
	case kind != v1.PathMatchExact && kind != v1.PathMatchPathPrefix:
		m.err = errors.New("the type of the path is not supported")
	case !validPath.MatchString(declared):
		m.err = errors.New("the path is invalid")
	case lengthErr != nil:
		m.err = lengthErr
	case kind == v1.PathMatchExact:
		m.path = model.Path{Kind: model.Exact, Value: value}
	default:
		m.path = model.Prefix(strings.TrimSuffix(value, "/") + "/")
	}

	if m.err != nil {
		m.path = uncertainPath(declared)
	}

	m.path.Declared = declared
	return m
}

// uncertainPath returns a prefix of all paths that an expression or an invalid path could mean.
func uncertainPath(declared string) model.Path {
	path := model.Prefix(urlpath.LiteralPrefix(strings.TrimPrefix(declared, model.IgnoreCase)))
	path.Uncertain = true
	path.Declared = declared
	return path
}

func isControl(r rune) bool { return r != '\t' && unicode.IsControl(r) }

// setConditions adds the headers and the query parameters to c, and validates it. Of several with the same name, only the
// first counts.
func (m *match) setConditions(c model.Conditions, headers, query []valueMatch) {
	hasInvalidName := strings.ContainsFunc(c.Method+c.RPC, isControl)
	for _, list := range [][]valueMatch{headers, query} {
		slices.SortStableFunc(list, func(a, b valueMatch) int { return cmp.Compare(a.name, b.name) })
		for _, each := range slices.CompactFunc(list, func(a, b valueMatch) bool { return a.name == b.name }) {
			hasInvalidName = hasInvalidName || !httpguts.ValidHeaderFieldName(each.name)
			m.valueErr = cmp.Or(m.valueErr, each.addTo(&c))
		}
	}

	if hasInvalidName {
		m.err = errors.New("a condition has an invalid name or a control character")
	}
	if m.err != nil || c.Count() == 0 {
		return
	}

	m.path.Conditions = &c
	if c.HasPatterns() && !rows.FitsScan(m.path) {
		m.valueErr = errors.New("the conditions are too long for a match with a regular expression; shorten them")
		m.path.Conditions = c.WithoutExpressions()
		if !rows.FitsScan(m.path) {
			m.err = m.valueErr
			m.path.Conditions = nil
		}
	}
}

// addTo adds the condition. If that cannot be evaluated, it returns why, and adds one that any value meets.
func (v valueMatch) addTo(c *model.Conditions) (err error) {
	pattern := model.Pattern{Name: v.name, IsQuery: v.isQuery}
	switch {
	case strings.ContainsFunc(v.value, isControl):
		err = errors.New("the value of a condition has a control character")
	case v.kind == "Exact" && v.isQuery:
		c.Query = append(c.Query, model.Header{Name: v.name, Value: v.value})
		return nil
	case v.kind == "Exact":
		c.Headers = append(c.Headers, model.Header{Name: v.name, Value: v.value})
		return nil
	case v.kind != string(v1.HeaderMatchRegularExpression):
		err = errors.New("the type of a condition is not supported")
	case v.isQuery:
		err = errExpression
	default:
		pattern, err = parse.HeaderPattern(v.name, v.value)
	}

	c.Patterns = append(c.Patterns, pattern)
	return err
}

var escapedSpace = regexp.MustCompile(`%([01].|20|7F)`)

// decodeQuery returns the form in which the built-in template compares the name or the value of a query parameter. It is
// decoded, except that "&" is escaped. Applications read "+" as a space, so "+" stands for spaces and control characters.
func decodeQuery(text string) string {
	return strings.ReplaceAll(urlpath.Decode(escapedSpace.ReplaceAllString(urlpath.Escape(text), "+")), "&", "%26")
}

var (
	// forwardingHeader matches the names that the built-in template removes from the requests of untrusted peers.
	forwardingHeader = regexp.MustCompile(`^(proxy|(x-)?forwarded(-.*)?|x-original(-(ur[il]|method|host|proto|scheme|port|prefix|ip|for|forwarded.*))?|` +
		`x-((url-)?scheme|host|rewrite-url)|front-end-https|cf-pseudo-ipv4|x-envoy-.*|(x-)?ssl-client-.*|` +
		`(.*-)?(client|real|remote|user|proxyuser|socket|connecting|originating)-?(ip(v6)?|addr))$`)
	// presentHeader matches those of them that it spares, or sets itself.
	presentHeader = regexp.MustCompile(`^(x-forwarded-(for|proto|host|port)$|x-real-ip$|x-amz-|x-[a-z]+-meta-)`)
	separators    = strings.NewReplacer("_", "-", ".", "-")
)

// removedHeader returns a header of the match that is removed before routing, or "".
func (m *match) removedHeader() string {
	conditions := ptr.Deref(m.path.Conditions, model.Conditions{})
	var names []string
	for _, h := range conditions.Headers {
		names = append(names, h.Name)
	}

	for _, p := range conditions.Patterns {
		if !p.IsQuery {
			names = append(names, p.Name)
		}
	}

	for _, name := range names {
		if forwardingHeader.MatchString(separators.Replace(name)) && !presentHeader.MatchString(name) {
			return name
		}
	}
	return ""
}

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
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// match is an element of a rule's matches.
type match struct {
	path model.Path
	// err says why the match cannot be evaluated. path then covers all requests that its author could have meant.
	err error
}

// maxPathBytes is the CRDs' limit for the new path of a filter.
const maxPathBytes = 1024

// validPath is the CRDs' rule for a literal path.
var validPath = regexp.MustCompile(`^/(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})*$`)

var errExpression = errors.New("regular expressions are supported only for paths")

func httpMatch(given v1.HTTPRouteMatch) match {
	path := ptr.Deref(given.Path, v1.HTTPPathMatch{})
	m := pathMatch(ptr.Deref(path.Value, "/"), ptr.Deref(path.Type, v1.PathMatchPathPrefix))

	conditions := model.Conditions{Method: string(ptr.Deref(given.Method, ""))}
	for _, h := range given.Headers {
		m.requireExact((*string)(h.Type))
		conditions.Headers = append(conditions.Headers, model.Header{Name: strings.ToLower(string(h.Name)), Value: h.Value})
	}

	for _, q := range given.QueryParams {
		m.requireExact((*string)(q.Type))
		conditions.Query = append(conditions.Query, model.Header{Name: decodeQuery(string(q.Name)), Value: decodeQuery(q.Value)})
	}

	m.setConditions(conditions)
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

	for _, h := range given.Headers {
		m.requireExact((*string)(h.Type))
		conditions.Headers = append(conditions.Headers, model.Header{Name: strings.ToLower(string(h.Name)), Value: h.Value})
	}

	m.setConditions(conditions)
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

func (m *match) requireExact(kind *string) {
	if ptr.Deref(kind, "Exact") != "Exact" {
		m.err = errExpression
	}
}

// setConditions validates the conditions. Of several with the same name, only the first counts.
func (m *match) setConditions(c model.Conditions) {
	for _, list := range []*[]model.Header{&c.Headers, &c.Query} {
		slices.SortStableFunc(*list, func(a, b model.Header) int { return cmp.Compare(a.Name, b.Name) })
		*list = slices.CompactFunc(*list, func(a, b model.Header) bool { return a.Name == b.Name })
	}

	isControl := func(r rune) bool { return r != '\t' && unicode.IsControl(r) }
	isInvalid := func(h model.Header) bool {
		return !httpguts.ValidHeaderFieldName(h.Name) || strings.ContainsFunc(h.Value, isControl)
	}
	if slices.ContainsFunc(slices.Concat(c.Headers, c.Query), isInvalid) || strings.ContainsFunc(c.Method+c.RPC, isControl) {
		m.err = errors.New("a condition has an invalid name or a control character")
	}
	if m.err == nil && c.Count() > 0 {
		m.path.Conditions = &c
	}
}

var escapedSpace = regexp.MustCompile(`%([01].|20|7F)`)

// decodeQuery returns the form in which the Ingress library compares the name or the value of a query parameter. It is
// decoded, except that "&" is escaped. Applications read "+" as a space, so "+" stands for spaces and control characters.
func decodeQuery(text string) string {
	return strings.ReplaceAll(urlpath.Decode(escapedSpace.ReplaceAllString(urlpath.Escape(text), "+")), "&", "%26")
}

var (
	// forwardingHeader matches the names that the Ingress library removes from the requests of untrusted peers.
	forwardingHeader = regexp.MustCompile(`^(proxy|(x-)?forwarded(-.*)?|x-original(-(ur[il]|method|host|proto|scheme|port|prefix|ip|for|forwarded.*))?|` +
		`x-((url-)?scheme|host|rewrite-url)|front-end-https|cf-pseudo-ipv4|x-envoy-.*|(x-)?ssl-client-.*|` +
		`(.*-)?(client|real|remote|user|proxyuser|socket|connecting|originating)-?(ip(v6)?|addr))$`)
	// presentHeader matches those of them that it spares, or sets itself.
	presentHeader = regexp.MustCompile(`^(x-forwarded-(for|proto|host|port)$|x-real-ip$|x-amz-|x-[a-z]+-meta-)`)
	separators    = strings.NewReplacer("_", "-", ".", "-")
)

// removedHeader returns a header of the match that is removed before routing, or "".
func (m *match) removedHeader() string {
	for _, h := range ptr.Deref(m.path.Conditions, model.Conditions{}).Headers {
		if forwardingHeader.MatchString(separators.Replace(h.Name)) && !presentHeader.MatchString(h.Name) {
			return h.Name
		}
	}
	return ""
}

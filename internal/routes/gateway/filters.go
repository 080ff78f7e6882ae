package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// ports has the port of each scheme's listeners, which is also the default port of its URLs.
var ports = map[string]v1.PortNumber{model.HTTP: 80, model.HTTPS: 443}

// applyFilters adds filters to a draft, in order. An error must close the draft.
func applyFilters(draft *parse.Draft, filters []v1.HTTPRouteFilter) error {
	var headers model.Headers
	for _, f := range filters {
		var err error
		switch {
		case f.Type == v1.HTTPRouteFilterRequestHeaderModifier && f.RequestHeaderModifier != nil:
			edits := *f.RequestHeaderModifier
			edits.Set, err = setHost(&draft.Traffic, edits.Set)
			editHeaders(&headers.RemoveRequest, &headers.AddRequest, &edits)
			draft.Traffic.Headers = &headers
		case f.Type == v1.HTTPRouteFilterResponseHeaderModifier && f.ResponseHeaderModifier != nil:
			editHeaders(&headers.RemoveResponse, &headers.AddResponse, f.ResponseHeaderModifier)
			draft.Traffic.Headers = &headers
		case f.Type == v1.HTTPRouteFilterRequestRedirect && f.RequestRedirect != nil:
			err = applyRedirect(draft, f.RequestRedirect)
		case f.Type == v1.HTTPRouteFilterURLRewrite && f.URLRewrite != nil:
			draft.Traffic.Host = cmp.Or(string(ptr.Deref(f.URLRewrite.Hostname, "")), draft.Traffic.Host)
			err = cmp.Or(validateHostname(f.URLRewrite.Hostname), replacePath(draft, f.URLRewrite.Path))
		case f.Type == v1.HTTPRouteFilterCORS && f.CORS != nil:
			draft.Traffic.CORS = corsOf(f.CORS)
			err = parse.ValidateCORS(draft.Traffic.CORS)
		case isMirror(f): // see ignoredFields
		default:
			err = fmt.Errorf("the filter %s is not supported", model.Quote(string(f.Type)))
		}

		if err != nil {
			return err
		}
	}
	return parse.ValidateHeaders(&headers)
}

func isMirror(f v1.HTTPRouteFilter) bool { return f.Type == v1.HTTPRouteFilterRequestMirror }

// ignoredFields lists the parts of a rule that are not implemented, and restrict no request.
func ignoredFields(rule *v1.HTTPRouteRule) (names []string) {
	if rule.Retry != nil {
		names = append(names, "retry")
	}
	if rule.SessionPersistence != nil {
		names = append(names, "sessionPersistence")
	}

	hasMirror := func(b v1.HTTPBackendRef) bool { return slices.ContainsFunc(b.Filters, isMirror) }
	if slices.ContainsFunc(rule.Filters, isMirror) || slices.ContainsFunc(rule.BackendRefs, hasMirror) {
		names = append(names, "the filter RequestMirror")
	}
	return names
}

// setHost treats the header Host like the hostname of a URLRewrite filter. It returns the other headers.
func setHost(t *model.Traffic, set []v1.HTTPHeader) ([]v1.HTTPHeader, error) {
	hosts, others := sliceutil.Partition(set, func(h v1.HTTPHeader) bool { return strings.EqualFold(string(h.Name), "host") })
	if len(hosts) == 0 {
		return others, nil
	}

	if !parse.IsHostHeader(hosts[0].Value) {
		return others, errors.New("a filter sets the header Host to an invalid value; use a host name and an optional port")
	}
	t.Host = hosts[0].Value
	return others, nil
}

// editHeaders combines a filter with earlier ones. HAProxy first removes headers, and then adds them.
func editHeaders(removed *[]string, added *[]model.Header, f *v1.HTTPHeaderFilter) {
	set := firstOfEachName(f.Set)
	names := slices.Clone(f.Remove)
	for _, h := range set {
		names = append(names, h.Name)
	}

	for _, name := range names {
		*removed = append(*removed, strings.ToLower(name))
		*added = slices.DeleteFunc(*added, func(h model.Header) bool { return strings.EqualFold(h.Name, name) })
	}

	*added = slices.Concat(*added, set, firstOfEachName(f.Add))
}

// firstOfEachName lowers the names, and drops repeated ones. The Gateway API says that only the first entry for a name counts.
func firstOfEachName(given []v1.HTTPHeader) (headers []model.Header) {
	for _, h := range given {
		name := strings.ToLower(string(h.Name))
		if !slices.ContainsFunc(headers, func(earlier model.Header) bool { return earlier.Name == name }) {
			headers = append(headers, model.Header{Name: name, Value: strings.Trim(h.Value, " \t")})
		}
	}
	return headers
}

// applyRedirect turns a draft into a redirect. The parts of the URL that the filter omits come from the request. For
// example, a filter with only "scheme: https" yields the text "https://", followed by the variables host and request_uri.
func applyRedirect(draft *parse.Draft, f *v1.HTTPRequestRedirectFilter) error {
	location := &model.Location{Code: ptr.Deref(f.StatusCode, http.StatusFound)}
	scheme := ptr.Deref(f.Scheme, draft.Site.Scheme)
	isKnownScheme := ports[scheme] != 0
	if !isKnownScheme || !slices.Contains([]int{301, 302, 303, 307, 308}, location.Code) {
		return errors.New("the scheme or the status of the redirect is not supported")
	}

	port := ""
	if f.Port != nil && *f.Port != ports[scheme] {
		port = fmt.Sprint(":", *f.Port)
	}

	afterScheme := "://"
	if f.Hostname != nil {
		afterScheme += string(*f.Hostname) + port
	}

	if f.Scheme != nil {
		location.Start = scheme + afterScheme
	} else {
		location.Parts = append(location.Parts, model.LocationPart{Variable: "scheme", Text: afterScheme})
	}
	if f.Hostname == nil {
		location.Parts = append(location.Parts, model.LocationPart{Variable: "host", Text: port})
	}

	location.Parts = append(location.Parts, model.LocationPart{Variable: "request_uri"})

	draft.Action.Location = location
	draft.Action.UpgradesScheme = location.Start == "https://" && port == "" && f.Path == nil
	return cmp.Or(validateHostname(f.Hostname), replacePath(draft, f.Path))
}

func validateHostname(hostname *v1.PreciseHostname) error {
	if hostname != nil && len(validation.IsDNS1123Subdomain(string(*hostname))) > 0 {
		return errors.New("the hostname of a filter is invalid")
	}
	return nil
}

var unsafePathCharacters = strings.NewReplacer("|", "%7C", `\`, "%5C")

// replacePath sets the new path of a rewrite or a redirect. modifier may be nil.
func replacePath(draft *parse.Draft, modifier *v1.HTTPPathModifier) error {
	var given string
	switch {
	case modifier == nil:
		return nil
	case draft.Traffic.NewPath != nil:
		return errors.New("two filters replace the path")
	case modifier.Type == v1.FullPathHTTPPathModifier && modifier.ReplaceFullPath != nil:
		given = *modifier.ReplaceFullPath
	case modifier.Type == v1.PrefixMatchHTTPPathModifier && modifier.ReplacePrefixMatch != nil && draft.Path.Kind == model.Segments:
		given = *modifier.ReplacePrefixMatch
	default:
		return errors.New("this kind of path replacement is not supported for the match")
	}

	if len(given) > maxPathBytes {
		return errors.New("the new path is too long")
	}

	path := &model.NewPath{KeepsRest: modifier.Type == v1.PrefixMatchHTTPPathModifier}
	path.Value = "/" + unsafePathCharacters.Replace(urlpath.Escape(strings.TrimPrefix(given, "/")))
	if path.KeepsRest {
		// The rest of the request's path brings its own slash.
		path.Value = strings.TrimRight(path.Value, "/")
	}

	draft.Traffic.NewPath = path
	return nil
}

// defaultCORSMaxAge is the CRD's default, in seconds.
const defaultCORSMaxAge = 5

func corsOf(f *v1.HTTPCORSFilter) *model.CORS {
	c := &model.CORS{
		IsFilter: true, Credentials: ptr.Deref(f.AllowCredentials, false), MaxAge: strconv.Itoa(int(cmp.Or(f.MaxAge, defaultCORSMaxAge))),
		Methods: corsList(f.AllowMethods), Headers: corsList(f.AllowHeaders), Exposed: corsList(f.ExposeHeaders),
	}
	if c.Credentials && c.Exposed == "*" {
		// With credentials, browsers read "*" as the name of a header.
		c.Exposed = corsList(slices.DeleteFunc(slices.Clone(f.ExposeHeaders), func(name v1.HTTPHeaderName) bool { return name == "*" }))
	}

	for _, given := range f.AllowOrigins {
		// Browsers omit the default port.
		origin := strings.ToLower(string(given))
		scheme, _, _ := strings.Cut(origin, ":")
		c.Origins = append(c.Origins, strings.TrimSuffix(origin, fmt.Sprint(":", ports[scheme])))
	}
	return c
}

func corsList[T ~string](items []T) string {
	var texts []string
	for _, item := range items {
		if item == "*" {
			return "*"
		}
		texts = append(texts, string(item))
	}
	return strings.Join(texts, ", ")
}

// applyTimeouts uses the shorter of a rule's timeouts as a limit on inactivity. Zero turns a timeout off.
func applyTimeouts(t *model.Traffic, given *v1.HTTPRouteTimeouts) error {
	if given == nil || *given == (v1.HTTPRouteTimeouts{}) {
		return nil
	}

	t.SendTimeout = 0
	t.ReadTimeout = parse.MaxTimeout
	for _, text := range []*v1.Duration{given.Request, given.BackendRequest} {
		timeout, err := time.ParseDuration(string(ptr.Deref(text, "0s")))
		if err != nil {
			return errors.New("a timeout is invalid")
		}
		if timeout >= time.Millisecond {
			t.ReadTimeout = min(t.ReadTimeout, timeout)
		}
	}
	return nil
}

// restoreLocked undoes the filters and timeouts that would replace a locked default. It returns the name of such a
// default, or "". before has the settings from the annotations and the defaults.
func restoreLocked(t, before *model.Traffic, locked []string) (overruledBy string) {
	for _, name := range locked {
		switch {
		case strings.Contains(name, "cors") && t.CORS != before.CORS:
			t.CORS = before.CORS
		case name == "upstream-vhost" && t.Host != before.Host:
			t.Host = before.Host
		case strings.HasSuffix(name, "-timeout") && t.ReadTimeout != before.ReadTimeout:
			t.ReadTimeout = before.ReadTimeout
			t.SendTimeout = before.SendTimeout
		default:
			continue
		}

		overruledBy = name
	}
	return overruledBy
}

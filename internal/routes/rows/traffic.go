package rows

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// These equal the timeouts of the built-in template. A route with a longer timeout gets flags that also raise the
// client and tunnel timeouts.
const (
	defaultTimeout       = model.DefaultReadTimeout
	defaultTunnelTimeout = time.Hour
)

// addTraffic encodes the traffic settings of a route as the flags and settings that the built-in template reads.
func (s *settings) addTraffic(t *model.Traffic) {
	// The frontend implements these three flags, so they need no profile.
	if t.HTTPSOnly {
		s.flags = append(s.flags, "https-only")
	}
	if t.AllowHTTP {
		s.flags = append(s.flags, "allow-http")
	}
	if t.StreamBody {
		s.flags = append(s.flags, "stream-body")
	}

	for _, hostname := range t.HTTPSListeners {
		s.addRow(listenersID(s.route.From.Object), listenerSetting+hostname, "redirect")
	}

	s.flagIf(t.BufferBody, "buffer-body")
	s.flagIf(t.CloseConnection, "close-connection")
	s.flagIf(t.Unlogged, unloggedFlag)
	if t.MaxBodyBytes > 0 {
		s.enable("body-size", strconv.FormatInt(t.MaxBodyBytes, 10))
	}
	if t.ReadTimeout > 0 || t.SendTimeout > 0 {
		timeout := max(cmp.Or(t.ReadTimeout, defaultTimeout), t.SendTimeout)
		s.enable("timeout", strconv.FormatInt(timeout.Milliseconds(), 10))
		s.flagIf(timeout > defaultTimeout, "client-timeout")
		s.flagIf(timeout > defaultTunnelTimeout, "tunnel-timeout")
	}

	if t.Host != "" {
		s.flag("vhost")
		s.setForPath("vhost", t.Host)
	}

	if t.ForwardedPrefix != "" {
		s.enable("forwarded-prefix", t.ForwardedPrefix)
	}
	if t.Rewrite != nil {
		s.addRewrite(t.Rewrite)
	}
	if t.NewPath != nil {
		s.addNewPath(t.NewPath)
	}
	if t.Headers != nil {
		s.addHeaders(t.Headers)
	}
	if t.Responses != nil {
		s.addResponses(t.Responses)
	}
	if t.Expiry != nil {
		s.addExpiry(t.Expiry)
	}
	if t.ReplacedStatuses != "" {
		s.enable("error-pages", t.ReplacedStatuses)
	}
	if t.CORS != nil {
		s.addCORS(t.CORS)
	}
	if t.Affinity != nil {
		s.addAffinity(t.Affinity)
	} else if t.HashBy != nil {
		s.addHash(t.HashBy)
	}
}

func (s *settings) addRewrite(r *model.Rewrite) {
	s.flag("rewrite")
	s.flagIf(model.GroupReference.MatchString(r.Query), "query-groups")
	s.flagIf(r.DropQuery, "drop-query")
}

// addNewPath encodes a replaced path. A replaced prefix is stored as "OLD|NEW", without final slashes.
func (s *settings) addNewPath(p *model.NewPath) {
	if p.KeepsRest {
		s.flag("new-prefix")
		s.setForPath("new-prefix", strings.TrimSuffix(s.route.Path.Value, "/")+"|"+p.Value)
	} else {
		s.flag("new-path")
		s.setForPath("new-path", p.Value)
	}
}

// addHeaders writes one row, so that an edit is atomic. The row has nine fields, separated by "|":
//   - Each of the three lists of removals has one field: the length-prefixed names and a zero byte, in base64.
//   - Each of the three lists of additions has two. The first has the length-prefixed names and values of the constant
//     headers and two zero bytes, in base64. The second has a placeholder for each header whose value is a variable.
//     For example, "<%04x-ip:client>" sets x-ip, a name of 4 bytes, to the variable "client".
func (s *settings) addHeaders(h *model.Headers) {
	var fields []string
	count := 0
	removed := h.RemoveRequest
	if s.route.Site.IsTable() {
		removed = s.addSpellings(h)
	}

	for _, names := range [][]string{removed, h.Hide, h.RemoveResponse} {
		var list []byte
		for _, name := range names {
			list = appendWithLength(list, name)
		}

		count += len(names)
		fields = append(fields, base64.StdEncoding.EncodeToString(append(list, 0)))
	}

	hasVariables := false
	for _, headers := range [][]model.Header{h.AddRequest, h.AddResponse, h.AddOnSuccess} {
		var constants, variables []byte
		for _, each := range headers {
			if each.Variable == "" {
				constants = appendWithLength(appendWithLength(constants, each.Name), each.Value)
			} else {
				variables = fmt.Appendf(variables, "<%%%02X%s:%s>", len(each.Name), each.Name, each.Variable)
				hasVariables = true
			}
		}

		count += len(headers)
		fields = append(fields, base64.StdEncoding.EncodeToString(append(constants, 0, 0)), string(variables))
	}

	if count > 0 {
		s.enable("headers", strings.Join(fields, "|"))
	}

	// As in nginx, a snippet also drops all headers with "_". A filter must not, because gRPC metadata has such names.
	s.flagIf(len(h.RemoveRequest) > 0 && !s.route.Site.IsTable(), "request-headers")
	s.flagIf(h.PassAuthorization, "pass-authorization")
	s.flagIf(hasVariables, "header-variables")
}

// addExpiry writes "CACHE-CONTROL|SECONDS|" or "CACHE-CONTROL||DATE".
func (s *settings) addExpiry(e *model.Expiry) {
	seconds := ""
	if e.Date == "" {
		seconds = strconv.FormatInt(e.Seconds, 10)
	}
	s.enable("expires", e.CacheControl+"|"+seconds+"|"+e.Date)
}

// listenerSetting precedes each of model.Traffic.HTTPSListeners in the name of a setting.
const listenerSetting = "https:"

// listenersID returns the ID for listenerSetting. A route without flags has no ID, so it consists of the fields of its row.
func listenersID(o model.Object) string { return o.Namespace + "/" + o.RowName() }

// headerPunctuation matches the characters of a header name that CGI, PHP or WSGI turn into underscores.
var headerPunctuation = regexp.MustCompile(`[^a-z0-9]`)

// addSpellings lets a filter that removes X-User remove X_User too. The setting has each name with dashes, and its length:
// ";x-user=%06". It returns the names to remove as they are, which include X-User if the filter sets X_User.
func (s *settings) addSpellings(h *model.Headers) (removed []string) {
	removed = slices.Clone(h.RemoveRequest)
	var spellings string
	for _, name := range h.RemoveRequest {
		dashed := headerPunctuation.ReplaceAllString(name, "-")
		if strings.Contains(dashed, "-") {
			spellings += fmt.Sprintf(";%s=%%%02X", dashed, len(name)) // a valid name is short enough for one byte
		}

		isSet := slices.ContainsFunc(h.AddRequest, func(added model.Header) bool { return added.Name == name })
		if isSet && dashed != name {
			removed = append(removed, dashed)
		}
	}

	if spellings != "" {
		s.setForPath("spellings", spellings)
	}
	return removed
}

// appendWithLength appends text after its length, which is a variable-length integer of HAProxy's peers protocol.
func appendWithLength(out []byte, text string) []byte {
	n := len(text)
	// A length below 240 takes one byte. Otherwise the first byte carries four bits, and each further byte seven.
	if n >= 240 {
		out = append(out, byte(n)|240)
		for n = (n - 240) >> 4; n >= 128; n = (n - 128) >> 7 {
			out = append(out, byte(n)|128)
		}
	}
	return append(append(out, byte(n)), text...)
}

func (s *settings) addCORS(c *model.CORS) {
	allowed := "any"
	s.flagIf(c.IsFilter, "cors-filter")
	if c.IsFilter {
		allowed = "listed"
		s.setForPath("cors-filter", ","+strings.Join(c.Origins, ",")+",")
	} else if !c.AnyOrigin {
		allowed = "listed"
		for _, origin := range c.Origins {
			s.set("origin:"+origin, "allowed")
		}
	}

	s.enable("cors", strings.Join([]string{allowed, strconv.FormatBool(c.Credentials), c.Methods, c.Headers, c.Exposed, c.MaxAge}, "|"))
}

func (s *settings) addAffinity(a *model.Affinity) {
	attributes := "Path=" + a.Path + "; HttpOnly"
	if a.Domain != "" {
		s.set("cookie-domain", "; Domain="+a.Domain)
	}
	if a.Secure {
		attributes += "; Secure"
	}
	if a.MaxAgeSeconds > 0 {
		attributes += fmt.Sprintf("; Max-Age=%d", a.MaxAgeSeconds)
	}
	if a.SameSite != "" {
		attributes += "; SameSite=" + a.SameSite
	}

	s.profile = affinityProfile
	s.flag("affinity")
	s.set("cookie-name", a.Name)
	if a.NameSuffix != "" {
		s.setForPath("cookie-name", a.Name+a.NameSuffix)
	}

	s.setForPath("cookie-attributes", attributes)
}

// addHash encodes model.Traffic.HashBy: a flag for each hashed part of a request, and a setting if the part has a name.
func (s *settings) addHash(parts map[string]string) {
	s.profile = hashProfile
	s.flag("hash")
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		s.flag("hash-" + part)
		if name := parts[part]; name != "" {
			s.set("hash-"+part, name)
		}
	}
}

func (s *settings) addRedirects(a *model.Action) {
	if l := s.route.OwnLocation(); l != nil {
		s.flag("location")
		s.setForPath("location", encodeLocation(l))
	} else if a.Location != nil {
		s.enable("redirect", encodeLocation(a.Location))
	}
	// ToHost is the site's host with "www." added or removed, so its length tells which.
	if a.ToHost != "" {
		s.flagIf(len(a.ToHost) > len(s.route.Site.Host), "add-www")
		s.flagIf(len(a.ToHost) < len(s.route.Site.Host), "remove-www")
	}
}

// encodeLocation returns the code, the start, and a field for each of model.LocationVariables. Such a field is empty if
// the variable is not used, or else has "+" and the text that follows it. Trailing empty fields are omitted.
// For example, a 301 to https://$host/new becomes "301|https://||+/new", where the empty field is that of $scheme.
func encodeLocation(l *model.Location) string {
	fields := make([]string, len(model.LocationVariables))
	for _, part := range l.Parts {
		fields[slices.Index(model.LocationVariables, part.Variable)] = "+" + part.Text
	}
	code := strconv.Itoa(l.Code)
	if l.Rewritten {
		code = rewriteMark + code
	}
	return strings.TrimRight(code+"|"+l.Start+"|"+strings.Join(fields, "|"), "|")
}

func (s *settings) addExternalName(name string) {
	if name == "" {
		return
	}
	kind := "name:"
	if _, err := netip.ParseAddr(name); err == nil {
		kind = "address:"
	}
	s.flag("external")
	s.setForPath("external", kind+name)
}

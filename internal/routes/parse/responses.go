package parse

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// The annotations that rewrite responses, without their prefix.
const (
	redirectFrom = "proxy-redirect-from"
	redirectTo   = "proxy-redirect-to"
	cookieDomain = "proxy-cookie-domain"
	cookiePath   = "proxy-cookie-path"
)

// HAProxy copies the rewrites into each header that it examines, so all copies must fit into the buffer of a response.
const (
	maxResponseRewrites     = 16
	maxResponseRewriteBytes = 1024
)

var errTooManyResponseRewrites = fmt.Errorf("the rewrites of redirects and cookies exceed %d rules or %d bytes; remove or shorten some",
	maxResponseRewrites, maxResponseRewriteBytes)

// responses has the annotations for redirects, cookies and the access log. They protect nothing, so a value that is not
// supported closes no route and holds no edit.
type responses struct {
	from, to       string
	domains, paths []model.Replacement
	isUnlogged     bool
	notApplied     []error
}

var responsesAnnotations = []annotation[responses]{{
	keys:        keys(ingressNginx, redirectFrom),
	description: "The start of the URLs in `Location` and `Refresh` that [`proxy-redirect-to` replaces](responses.md). `off` and `default` change nothing.",
	parse: func(r *responses, value string) error {
		r.from = value
		return nil
	},
}, {
	keys: keys(ingressNginx, redirectTo), description: "The replacement for `proxy-redirect-from`, as plain text.",
	parse: func(r *responses, value string) error {
		r.to = value
		return nil
	},
}, {
	keys:        keys(ingressNginx, cookieDomain),
	description: "A domain and [its replacement in `Set-Cookie`](responses.md), such as `shop.internal shop.example`, or `off`.",
	parse: func(r *responses, value string) error {
		r.domains = r.parseReplacement(cookieDomain, value, parseDomainReplacement)
		return nil
	},
}, {
	keys:        keys(ingressNginx, cookiePath),
	description: "The start of a path and [its replacement in `Set-Cookie`](responses.md), such as `/ /shop/`, or `off`.",
	parse: func(r *responses, value string) error {
		r.paths = r.parseReplacement(cookiePath, value, parsePlainReplacement)
		return nil
	},
}, {
	keys: keys(ingressNginx, enableAccessLog), parse: parseAccessLog,
	description: "`false` keeps the requests [out of the access log](../tasks/monitoring.md#keep-an-ingress-out-of-the-log). Metrics still count them.",
}}

func (r *responses) skip(name string, cause error) {
	r.notApplied = append(r.notApplied, fmt.Errorf("annotation %s%s has no effect: %w", ingressNginx, name, cause))
}

// parseReplacement parses the value of an annotation as the arguments of its directive, which ingress-nginx makes of it.
func (r *responses) parseReplacement(name, value string, parse replacementParser) []model.Replacement {
	if value == "" || value == "off" {
		return nil
	}

	directives, err := parseDirectives(name + " " + value + ";")
	if err != nil || len(directives) != 1 {
		r.skip(name, errNotTwoTexts)
		return nil
	}

	replacement, err := parse(directives[0].words[1:])
	if err != nil {
		r.skip(name, err)
		return nil
	}
	return []model.Replacement{replacement}
}

// redirects combines proxy-redirect-from and proxy-redirect-to.
func (r *responses) redirects() []model.Replacement {
	// The value "default" replaces only the name of nginx's own upstream, which no application gets to see.
	if slices.Contains([]string{"", "off", "default"}, r.from) || r.to == "" || r.to == "off" {
		return nil
	}
	return r.parseReplacement(redirectFrom, r.from+" "+r.to, parsePlainReplacement)
}

type replacementParser func(args []string) (model.Replacement, error)

var (
	errNotTwoTexts = errors.New("expected a text and its replacement; quote a replacement that has spaces or semicolons")

	// notPlain matches nginx's variables, and the characters to which the rows and HAProxy's rules give a meaning.
	notPlain = regexp.MustCompile(`[^ -~]|[$\\|<>]`)
)

func parsePlainReplacement(args []string) (model.Replacement, error) {
	if len(args) != 2 || args[0] == "" || strings.ContainsAny(args[0], " ;") {
		return model.Replacement{}, errNotTwoTexts
	}
	if strings.HasPrefix(args[0], "~") || slices.ContainsFunc(args, notPlain.MatchString) {
		return model.Replacement{}, errors.New(`expected plain ASCII text; write out expressions and variables, and use none of \, |, < and >`)
	}
	return model.Replacement{From: args[0], To: args[1]}, nil
}

func parseDomainReplacement(args []string) (model.Replacement, error) {
	r, err := parsePlainReplacement(args)
	r.From = strings.TrimPrefix(r.From, ".")
	r.To = strings.TrimPrefix(r.To, ".")
	if err == nil && r.From == "" {
		err = errNotTwoTexts
	}
	return r, err
}

var plainCookieName = regexp.MustCompile("^[\\w!#%&'*+.^`-][\\w!#%&'*+.^`~-]*$")

// cookieFlag is an argument of proxy_cookie_flags.
type cookieFlag struct {
	word, attribute, value string
	removes                bool
}

// cookieFlags is in the order in which nginx appends attributes. Of several flags for one attribute, the first one here wins.
var cookieFlags = []cookieFlag{
	{word: "secure", attribute: "Secure"},
	{word: "nosecure", attribute: "Secure", removes: true},
	{word: "httponly", attribute: "HttpOnly"},
	{word: "nohttponly", attribute: "HttpOnly", removes: true},
	{word: "samesite=strict", attribute: "SameSite", value: "=Strict"},
	{word: "samesite=lax", attribute: "SameSite", value: "=Lax"},
	{word: "samesite=none", attribute: "SameSite", value: "=None"},
	{word: "nosamesite", attribute: "SameSite", removes: true},
}

// parseCookieFlags parses "NAME FLAG...". Unlike nginx, it rejects an unknown flag, which could be the next directive after
// a missing semicolon.
func parseCookieFlags(args []string) (flags model.CookieFlags, err error) {
	switch name := args[0]; {
	case name == "~", name == "~.*":
	case plainCookieName.MatchString(name):
		flags.Name = name
	default:
		return flags, errors.New("expected the name of a cookie, or ~ for all cookies")
	}

	words := strings.Fields(strings.ToLower(strings.Join(args[1:], " ")))
	isUnknown := func(word string) bool {
		return !slices.ContainsFunc(cookieFlags, func(f cookieFlag) bool { return f.word == word })
	}
	if len(words) == 0 || slices.ContainsFunc(words, isUnknown) {
		return flags, errors.New("expected the flags secure, httponly, samesite=strict, samesite=lax, samesite=none, nosecure, nohttponly or nosamesite")
	}

	decided := ""
	for _, f := range cookieFlags {
		if f.attribute == decided || !slices.Contains(words, f.word) {
			continue
		}

		decided = f.attribute
		if f.removes {
			flags.Remove = append(flags.Remove, f.attribute)
		} else {
			flags.Set = append(flags.Set, f.attribute+f.value)
		}
	}
	return flags, nil
}

// responseDirectives has the directives of one block that rewrite responses.
type responseDirectives struct {
	model.ResponseRewrites
	// named has the name of each such directive, and off those with the argument "off".
	named, off []string
}

// addResponseRewrite applies proxy_redirect, proxy_cookie_domain, proxy_cookie_path or proxy_cookie_flags.
func (b *block) addResponseRewrite(name string, args []string) error {
	var parsed responseDirectives
	if err := parsed.parse(name, args); err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}

	// No request of a location reaches a Service. ingress-nginx sets the directives that have an annotation in each of
	// its own locations, so they are never inherited from the server.
	if b.kind == locationBlock || b.kind == serverSnippet && name != "proxy_cookie_flags" {
		b.ignored = append(b.ignored, name)
		return nil
	}

	r := &b.responseEdits
	r.named = append(r.named, name)
	r.off = append(r.off, parsed.off...)
	r.Redirects = append(r.Redirects, parsed.Redirects...)
	r.CookieDomains = append(r.CookieDomains, parsed.CookieDomains...)
	r.CookiePaths = append(r.CookiePaths, parsed.CookiePaths...)
	r.CookieFlags = append(r.CookieFlags, parsed.CookieFlags...)
	return nil
}

func (r *responseDirectives) parse(name string, args []string) (err error) {
	var replacement model.Replacement
	switch {
	case slices.Equal(args, []string{"off"}):
		r.off = []string{name}
	case name == "proxy_redirect" && slices.Equal(args, []string{"default"}):
	case name == "proxy_redirect":
		replacement, err = parsePlainReplacement(args)
		r.Redirects = []model.Replacement{replacement}
	case name == "proxy_cookie_domain":
		replacement, err = parseDomainReplacement(args)
		r.CookieDomains = []model.Replacement{replacement}
	case name == "proxy_cookie_path":
		replacement, err = parsePlainReplacement(args)
		r.CookiePaths = []model.Replacement{replacement}
	default:
		r.CookieFlags = make([]model.CookieFlags, 1)
		r.CookieFlags[0], err = parseCookieFlags(args)
	}
	return err
}

// completeResponseRewrites combines the annotations and the directives into Traffic.Responses.
func (a *annotations) completeResponseRewrites(options *Options) {
	own := &a.snippets.configuration.responseEdits
	server := &a.snippets.server.responseEdits
	hasDirectives := len(own.named)+len(server.named) > 0

	// ingress-nginx writes the annotations for cookies before the snippet, and those for redirects after it.
	combine := func(directive string, annotated, both []model.Replacement, lockedWith ...string) []model.Replacement {
		switch {
		case !slices.Contains(own.named, directive):
			return annotated
		case options.Defaults.locksAny(lockedWith...):
			a.overruled = append(a.overruled, "a snippet's "+directive)
			return annotated
		case slices.Contains(own.off, directive):
			return nil
		}
		return both
	}
	r := &a.responses
	redirects := r.redirects()
	all := model.ResponseRewrites{
		Redirects:     combine("proxy_redirect", redirects, slices.Concat(own.Redirects, redirects), redirectFrom, redirectTo),
		CookieDomains: combine("proxy_cookie_domain", r.domains, slices.Concat(r.domains, own.CookieDomains), cookieDomain),
		CookiePaths:   combine("proxy_cookie_path", r.paths, slices.Concat(r.paths, own.CookiePaths), cookiePath),
		CookieFlags:   server.CookieFlags,
	}
	if slices.Contains(own.named, "proxy_cookie_flags") {
		all.CookieFlags = own.CookieFlags
	}

	// nginx passes gRPC with another module, which has no such directives.
	count, bytes := sizeOfRewrites(&all)
	if count == 0 || strings.HasPrefix(a.traffic.Protocol, "GRPC") {
		return
	}

	var err error
	if count > maxResponseRewrites || bytes > maxResponseRewriteBytes {
		err = errTooManyResponseRewrites
	}
	if options.LacksResponseRules {
		err = cmp.Or(err, errors.New("the fleet's template cannot rewrite redirects and cookies; ask the operator to update it"))
	}

	switch {
	case err == nil:
		a.traffic.Responses = &all
	case hasDirectives: // a snippet never applies in part
		a.invalid = append(a.invalid, err)
	default:
		r.notApplied = append(r.notApplied, fmt.Errorf("responses are passed on unchanged because %w", err))
	}
}

// sizeOfRewrites returns the number of rules, and the length of their texts.
func sizeOfRewrites(r *model.ResponseRewrites) (count, bytes int) {
	replacements := slices.Concat(r.Redirects, r.CookieDomains, r.CookiePaths)
	for _, each := range replacements {
		bytes += len(each.From) + len(each.To)
	}
	for _, each := range r.CookieFlags {
		bytes += len(each.Name) + len(strings.Join(slices.Concat(each.Set, each.Remove), "; "))
	}
	return len(replacements) + len(r.CookieFlags), bytes
}

// addResponses charges for the flags and the row of Traffic.Responses and Traffic.Unlogged. One snippet can set them
// beside its other flags, and the row can repeat the fleet's defaults.
func (m *meter) addResponses(d *Declaration) {
	const flagBytes, markBytes, escapedBytes = 24, 8, 7
	if d.hasUnloggedRoutes() {
		m.routeValueBytes += flagBytes
	}

	for c := range d.Drafts {
		if r := c.Traffic.Responses; r != nil {
			count, bytes := sizeOfRewrites(r)
			m.routeValueBytes += flagBytes
			m.StoredBytes += bytes + count*markBytes
			m.addRows(1, m.routeValueBytes+escapedBytes*(bytes+count*markBytes))
			return
		}
	}
}

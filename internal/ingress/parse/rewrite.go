package parse

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// rewrite holds the annotations that change how paths are matched and passed on.
type rewrite struct {
	useRegex bool
	// target is the value of rewrite-target, and to is its parsed form.
	target          string
	to              target
	forwardedPrefix string
}

var rewriteAnnotations = []annotation[rewrite]{
	{
		keys: keys(ingressNginx, "use-regex"), parse: parseUseRegex,
		description: "`true` makes the paths of this Ingress [regular expressions](regular-expressions.md).",
	},
	{
		keys: keys(ingressNginx, "rewrite-target"), parse: parseRewriteTarget,
		description: "[Replaces the whole path](regular-expressions.md#rewrites). `$1` to `$9` stand for the groups of the Ingress's path, which becomes a regular expression. A path that equals the value is not rewritten.",
	},
	{
		keys: keys(ingressNginx, "x-forwarded-prefix"), parse: parseForwardedPrefix,
		description: "The value of the `X-Forwarded-Prefix` header. With `rewrite-target`, it may contain `$1` to `$9`.",
	},
}

const (
	maxTargetBytes = 512
	targetText     = `(?:[-A-Za-z0-9/._~!&*+,=:@]|\$[1-9])*`
)

var (
	targetPattern          = regexp.MustCompile(`^(` + targetText + `)(?:\?(` + targetText + `))?\??$`)
	forwardedPrefixPattern = regexp.MustCompile(`^` + targetText + `$`)
	targetOrigin           = regexp.MustCompile(`^(?:https?|\$scheme|\$\{scheme\})://(?:[A-Za-z0-9.-]|\$(?:(?:best_)?http_)?host\b|\$\{(?:http_)?host\})+(?::[0-9]+)?`)
	startsWithPath         = regexp.MustCompile(`^(/|\$\{?([1-9]|uri|request_uri))`)
	bracedGroupReference   = regexp.MustCompile(`\$\{([1-9])\}`)
)

func parseUseRegex(s *rewrite, value string) (err error) {
	s.useRegex, err = parseBool(value)
	return err
}

func parseRewriteTarget(s *rewrite, value string) (err error) {
	s.to, err = parseReplacement(value, http.StatusFound)
	if err == nil {
		s.target = value
	}
	return err
}

// target is a redirect, a rewrite, or a redirect to the result of a rewrite. The zero value changes nothing.
//
//	Replacement                 location               rewrite
//	/v1/$1                      nil                    /v1/$1
//	https://example.org/v1/$1   https://example.org    /v1/$1
//	https://example.org$uri     the whole URL          nil
type target struct {
	location *model.Location
	rewrite  *model.Rewrite
}

// absolute prepends the request's scheme and host if a redirect has only a path, as nginx does.
func absolute(url string) string {
	if !startsWithPath.MatchString(url) {
		return url
	}
	return "$scheme://${http_host}" + url
}

func hasGroup(text string) bool {
	return model.GroupReference.MatchString(text) || bracedGroupReference.MatchString(text)
}

// parseRedirect parses the URL of nginx's return directive, which drops the client's query unless the URL includes it.
// The result for a valid URL always has a location. An empty URL gives the zero target.
func parseRedirect(url string, code int) (t target, err error) {
	if hasGroup(url) && targetOrigin.MatchString(url) {
		// Only a rewrite can fill in $1 to $9. Convert the URL to a replacement, in which a final "?" drops the query.
		url, keepsQuery := strings.CutSuffix(url, "$is_args$args")
		if !keepsQuery {
			url += "?"
		}
		return parseReplacement(url, code)
	}
	t.location, err = parseLocation(url)
	if t.location != nil {
		t.location.Code = code
	}
	return t, err
}

// parseReplacement parses the replacement of a rewrite, which keeps the client's query unless it ends with "?". A URL
// as the replacement causes a redirect with the status code.
func parseReplacement(value string, code int) (t target, err error) {
	origin := targetOrigin.FindString(value) // the scheme, host and port, or "" if value is only a path
	// parts has the path and the query after the origin, with ${1} changed to $1. It is nil if they have unsupported text.
	parts := targetPattern.FindStringSubmatch(bracedGroupReference.ReplaceAllString(value[len(origin):], "$$$1"))
	url, dropsQuery := strings.CutSuffix(value, "?")
	// A rewrite does not support variables such as $uri, but a plain redirect does. Use one if the URL has no $1 to $9.
	if parts == nil && origin != "" && !hasGroup(value) {
		setsQuery := strings.Contains(url, "request_uri") || strings.ContainsAny(url, "?#") || strings.Contains(url, "$args")
		if !dropsQuery && !setsQuery {
			url += "$is_args$args"
		}
		return parseRedirect(url, code)
	}
	looksLikeURL := strings.HasPrefix(value, "http") && strings.Contains(value, "://")
	hasInvalidOrigin := (looksLikeURL && origin == "") || strings.TrimRight(origin, ".-") != origin
	if parts == nil || len(value) > maxTargetBytes || hasInvalidOrigin {
		return t, withValue(value, fmt.Errorf("expected a path or a URL of up to %d bytes without escapes; use only $1 to $9 in the path, and only $scheme and $host before it", maxTargetBytes))
	}
	// A URL redirects to its origin, followed by the rewritten path. Without an origin, t gets no location.
	t, err = parseRedirect(origin, code)
	if err != nil {
		return target{}, err
	}
	if t.location != nil {
		t.location.Rewritten = true
	}
	t.rewrite = &model.Rewrite{Path: parts[1], Query: parts[2], DropQuery: dropsQuery}
	return t, nil
}

func parseForwardedPrefix(s *rewrite, value string) error {
	if len(value) > maxTargetBytes || !forwardedPrefixPattern.MatchString(value) {
		return fmt.Errorf("expected a path of up to %d bytes without escapes; use no variables other than $1 to $9", maxTargetBytes)
	}
	s.forwardedPrefix = value
	return nil
}

func (s *rewrite) rewrites(path string) bool { return s.target != "" && s.target != path }

// isExpression reports whether a path is a regular expression. An ACME challenge is not, because cert-manager can add
// it to any Ingress.
func (s *rewrite) isExpression(path string) bool {
	isChallenge := strings.HasPrefix(path, urlpath.ACME) && !strings.ContainsAny(path, `()[]{}|^$*+?\`)
	asksForRegex := s.useRegex && path != "/"
	return !isChallenge && (s.rewrites(path) || asksForRegex)
}

// apply applies rewrite-target and x-forwarded-prefix to a claim.
func (s *rewrite) apply(c *Claim) {
	e := c.Path.Expression
	if e == nil || !s.rewrites(cmp.Or(c.Path.Declared, "/")) {
		c.Traffic.ForwardedPrefix = model.GroupReference.ReplaceAllString(s.forwardedPrefix, "")
		if e != nil {
			c.Targets = targets("", e.Starts)
		}
		return
	}

	s.to.apply(c, s.forwardedPrefix)
}

// hostRedirect returns the redirect for a rule without paths. The target must be a URL.
func (s *rewrite) hostRedirect() *model.Location {
	t := s.to
	if t.rewrite == nil {
		return t.location
	}
	if t.rewrite.Query != "" { // a Location cannot join two queries
		t.rewrite = new(*t.rewrite)
		t.rewrite.DropQuery = true
	}
	return t.withoutGroups()
}

func (t target) isRedirect() bool { return t.location != nil }

// apply sets the claim's redirect or rewrite. If the claim's path is literal, a target with a rewrite must have a location.
func (t target) apply(c *Claim, forwardedPrefix string) {
	if t.location != nil {
		c.Action.Location = t.location
		c.Traffic.Rewrite = nil
	}
	if t.rewrite == nil {
		return
	}
	e := c.Path.Expression
	if e == nil {
		c.Action.Location = t.withoutGroups()
		return
	}

	// Find out how the rewritten path can start: with the text before the first $N, followed by a start of group N. For
	// example, the target /v1/$1 of the path /(a|b) gives /v1/a and /v1/b.
	fixed, rest, _ := strings.Cut(t.rewrite.Path+"/", "$")
	starts := []string{""}
	if rest != "" && int(rest[0]-'1') < e.Groups() {
		starts = e.GroupStarts(int(rest[0] - '1'))
	}
	c.Targets = targets(fixed, starts)
	c.Traffic.Rewrite = new(*t.rewrite)
	c.Traffic.Rewrite.ForwardedPrefix = forwardedPrefix
	c.Traffic.Rewrite.FixedBytes = len(urlpath.CommonPrefix(c.Targets))
}

// withoutGroups returns the redirect for a literal path, for which $1 to $9 are empty.
func (t target) withoutGroups() *model.Location {
	l := &model.Location{Code: t.location.Code, Start: t.location.Start, Parts: slices.Clone(t.location.Parts)}
	end := &l.Start
	if len(l.Parts) > 0 {
		end = &l.Parts[len(l.Parts)-1].Text
	}
	*end += model.GroupReference.ReplaceAllString(strings.TrimSuffix(t.rewrite.Path+"?"+t.rewrite.Query, "?"), "")
	if !t.rewrite.DropQuery {
		l.Parts = append(l.Parts, model.LocationPart{Variable: "is_args"}, model.LocationPart{Variable: "args"})
	}
	return l
}

// targets returns the possible prefixes of the path that the Service receives: fixed, followed by each of starts.
// They are stored in Claim.Targets, and are unrelated to the type target.
func targets(fixed string, starts []string) (out []string) {
	for _, start := range starts {
		out = append(out, urlpath.CleanPrefix(fixed+start))
	}
	return out
}

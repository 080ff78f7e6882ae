package parse

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// destination is a redirect, a rewrite, or a redirect to the result of a rewrite. The zero value changes nothing.
//
//	Replacement                 redirectTo             rewrite
//	/v1/$1                      nil                    /v1/$1
//	https://example.org/v1/$1   https://example.org    /v1/$1
//	https://example.org$uri     the whole URL          nil
type destination struct {
	redirectTo *model.Location
	rewrite    *model.Rewrite
}

func (d destination) isRedirect() bool { return d.redirectTo != nil }

const (
	maxTargetBytes = 512
	targetText     = `(?:[-A-Za-z0-9/._~!&*+,=:@]|\$[1-9])*`
)

var (
	targetPattern        = regexp.MustCompile(`^(` + targetText + `)(?:\?(` + targetText + `))?\??$`)
	targetOrigin         = regexp.MustCompile(`^(?:https?|\$scheme|\$\{scheme\})://(?:[A-Za-z0-9.-]|\$(?:(?:best_)?http_)?host\b|\$\{(?:http_)?host\})+(?::[0-9]+)?`)
	startsWithPath       = regexp.MustCompile(`^(/|\$\{?([1-9]|uri|request_uri))`)
	bracedGroupReference = regexp.MustCompile(`\$\{([1-9])\}`)
)

// parseRedirect parses the URL of nginx's return directive, which drops the client's query unless the URL includes it.
// The result for a valid URL is always a redirect. An empty URL gives the zero destination.
func parseRedirect(url string, code int) (d destination, err error) {
	if refersToGroup(url) && targetOrigin.MatchString(url) {
		// Only a rewrite can fill in $1 to $9. Convert the URL to a replacement, in which a final "?" drops the query.
		url, keepsQuery := strings.CutSuffix(url, "$is_args$args")
		if !keepsQuery {
			url += "?"
		}
		return parseReplacement(url, code)
	}

	d.redirectTo, err = parseLocation(url)
	if d.redirectTo != nil {
		d.redirectTo.Code = code
	}
	return d, err
}

// parseReplacement parses the replacement of a rewrite, which keeps the client's query unless it ends with "?". A URL
// as the replacement causes a redirect with the status code.
//
// Such a URL can have $scheme and $host before its path or, without groups, the variables of permanent-redirect. A URL with
// a fragment cannot have groups. The query is not appended to a URL with a fragment or with $request_uri.
func parseReplacement(value string, code int) (d destination, err error) {
	origin := targetOrigin.FindString(value) // the scheme, host and port, or "" if value is only a path
	rewritten := parsePathAndQuery(value[len(origin):])
	url, dropsQuery := strings.CutSuffix(value, "?")

	// A rewrite does not support variables such as $uri, but a plain redirect does.
	isPlainURL := origin != "" && !refersToGroup(value)
	if rewritten == nil && isPlainURL {
		setsQuery := strings.Contains(url, "request_uri") || strings.ContainsAny(url, "?#") || strings.Contains(url, "$args")
		if !dropsQuery && !setsQuery {
			url += "$is_args$args"
		}
		return parseRedirect(url, code)
	}

	looksLikeURL := strings.HasPrefix(value, "http") && strings.Contains(value, "://")
	hasInvalidOrigin := (looksLikeURL && origin == "") || strings.TrimRight(origin, ".-") != origin
	if rewritten == nil || len(value) > maxTargetBytes || hasInvalidOrigin {
		return d, withValue(value, fmt.Errorf("expected a path or a URL of up to %d bytes without escapes; use only $1 to $9 in the path, and only $scheme and $host before it", maxTargetBytes))
	}

	// A URL redirects to its origin, followed by the rewritten path. Without an origin, there is no redirect.
	d, err = parseRedirect(origin, code)
	if err != nil {
		return destination{}, err
	}
	if d.redirectTo != nil {
		d.redirectTo.Rewritten = true
	}

	d.rewrite = rewritten
	d.rewrite.DropQuery = dropsQuery
	return d, nil
}

// parsePathAndQuery returns nil if a rewrite does not support the text.
func parsePathAndQuery(text string) *model.Rewrite {
	unbraced := bracedGroupReference.ReplaceAllString(text, "$$$1") // ${1} becomes $1
	parts := targetPattern.FindStringSubmatch(unbraced)
	if parts == nil {
		return nil
	}
	return &model.Rewrite{Path: parts[1], Query: parts[2]}
}

func refersToGroup(text string) bool {
	return model.GroupReference.MatchString(text) || bracedGroupReference.MatchString(text)
}

// absoluteURL prepends the request's scheme and host if a redirect has only a path, as nginx does.
func absoluteURL(url string) string {
	if !startsWithPath.MatchString(url) {
		return url
	}
	return "$scheme://${http_host}" + url
}

// apply sets the draft's redirect or rewrite. If the draft's path is literal, a rewrite must come with a redirect.
func (d destination) apply(c *Draft, forwardedPrefix string) {
	if d.redirectTo != nil {
		c.Action.Location = d.redirectTo
		c.Traffic.Rewrite = nil
	}
	if d.rewrite == nil {
		return
	}

	e := c.Path.Expression
	if e == nil {
		c.Action.Location = d.redirectWithoutGroups()
		return
	}

	c.Targets = rewrittenPathStarts(d.rewrite.Path, e)
	c.Traffic.Rewrite = new(*d.rewrite)
	c.Traffic.Rewrite.ForwardedPrefix = forwardedPrefix
	c.Traffic.Rewrite.FixedBytes = len(urlpath.CommonPrefix(c.Targets))
}

// redirectWithoutGroups returns the redirect for a literal path, for which $1 to $9 are empty.
func (d destination) redirectWithoutGroups() *model.Location {
	l := &model.Location{Code: d.redirectTo.Code, Start: d.redirectTo.Start, Parts: slices.Clone(d.redirectTo.Parts)}
	end := &l.Start
	if len(l.Parts) > 0 {
		end = &l.Parts[len(l.Parts)-1].Text
	}
	*end += model.GroupReference.ReplaceAllString(strings.TrimSuffix(d.rewrite.Path+"?"+d.rewrite.Query, "?"), "")
	if !d.rewrite.DropQuery {
		l.Parts = append(l.Parts, model.LocationPart{Variable: "is_args"}, model.LocationPart{Variable: "args"})
	}
	return l
}

// rewrittenPathStarts returns the text before the first $N, followed by each start of group N. For example, the
// replacement /v1/$1 for the path /(a|b) gives /v1/a and /v1/b.
func rewrittenPathStarts(replacement string, path *urlpath.Expression) []string {
	fixed, afterDollar, _ := strings.Cut(replacement+"/", "$")
	groupStarts := []string{""}
	if afterDollar != "" {
		if group := int(afterDollar[0] - '1'); group < path.Groups() {
			groupStarts = path.GroupStarts(group)
		}
	}
	return forwardedPathStarts(fixed, groupStarts)
}

// forwardedPathStarts returns the possible prefixes of the path that the Service receives: fixed, followed by each of starts.
func forwardedPathStarts(fixed string, starts []string) (out []string) {
	for _, start := range starts {
		out = append(out, urlpath.CleanPrefix(fixed+start))
	}
	return out
}

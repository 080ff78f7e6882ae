package parse

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// rewrite holds the annotations that change how paths are matched and passed on.
type rewrite struct {
	useRegex bool
	// target is the text of rewrite-target, and to is its parsed form.
	target          string
	to              destination
	forwardedPrefix string
	// isInvalid is true if use-regex or rewrite-target is.
	isInvalid bool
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

func parseUseRegex(s *rewrite, value string) (err error) {
	s.useRegex, err = parseBool(value)
	s.isInvalid = s.isInvalid || err != nil
	return err
}

func parseRewriteTarget(s *rewrite, value string) (err error) {
	s.to, err = parseReplacement(value, http.StatusFound)
	s.isInvalid = s.isInvalid || err != nil
	if err == nil {
		s.target = value
	}
	return err
}

var forwardedPrefixPattern = regexp.MustCompile(`^` + targetText + `$`)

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

// apply applies rewrite-target and x-forwarded-prefix to a draft.
func (s *rewrite) apply(c *Draft) {
	e := c.Path.Expression
	if e != nil && s.rewrites(cmp.Or(c.Path.Declared, "/")) {
		s.to.apply(c, s.forwardedPrefix)
		return
	}

	// Only a rewrite fills in $1 to $9, so they are empty here.
	c.Traffic.ForwardedPrefix = model.GroupReference.ReplaceAllString(s.forwardedPrefix, "")
	if e != nil {
		// The Service receives the path unchanged. Package protect needs its prefixes to know which paths are protected there.
		c.Targets = forwardedPathStarts("", e.Starts)
	}
}

// hostRedirect returns the redirect for a rule without paths. The target must be a URL.
//
// A URL is usually parsed into its origin, d.redirectTo, and its path and query, d.rewrite. This rule has no expression
// to rewrite with, so the two are joined again. If d.rewrite is nil, d.redirectTo is already the whole URL.
//
// It gets the requests that match no other path of the host. Groups are empty, and a query in the URL replaces the
// client's.
func (s *rewrite) hostRedirect() *model.Location {
	d := s.to
	if d.rewrite == nil {
		return d.redirectTo
	}
	if d.rewrite.Query != "" { // a Location cannot join two queries
		d.rewrite = new(*d.rewrite)
		d.rewrite.DropQuery = true
	}
	return d.redirectWithoutGroups()
}

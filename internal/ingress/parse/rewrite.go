package parse

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// rewrite holds the annotations that change how paths are matched and passed on.
type rewrite struct {
	useRegex bool
	// target is the value of rewrite-target. origin, path and query are its parts.
	target, origin, path, query string
	forwardedPrefix             string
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
	targetPattern          = regexp.MustCompile(`^(https?://[A-Za-z0-9.-]+(?::[0-9]+)?)?(` + targetText + `)(?:\?(` + targetText + `))?\??$`)
	forwardedPrefixPattern = regexp.MustCompile(`^` + targetText + `$`)
	bracedGroupReference   = regexp.MustCompile(`\$\{([1-9])\}`)
)

func parseUseRegex(s *rewrite, value string) (err error) {
	s.useRegex, err = parseBool(value)
	return err
}

func parseRewriteTarget(s *rewrite, value string) error {
	parts := targetPattern.FindStringSubmatch(bracedGroupReference.ReplaceAllString(value, "$$$1"))
	if parts == nil || len(value) > maxTargetBytes || strings.HasPrefix(value, "http") && strings.Contains(value, "://") && (parts[1] == "" || strings.HasSuffix(parts[1], ".")) {
		return withValue(value, fmt.Errorf("expected a path or a URL of up to %d bytes without escapes; use no variables other than $1 to $9, and none in the host", maxTargetBytes))
	}
	s.target = value
	s.origin = parts[1]
	s.path = parts[2]
	s.query = parts[3]
	return nil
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
	return !isChallenge && (s.rewrites(path) || s.useRegex && path != "/")
}

func (s *rewrite) apply(c *Claim) {
	e := c.Path.Expression
	if e == nil || !s.rewrites(cmp.Or(c.Path.Declared, "/")) {
		c.Traffic.ForwardedPrefix = model.GroupReference.ReplaceAllString(s.forwardedPrefix, "")
		if e != nil {
			c.Targets = targets("", e.Starts)
		}
		return
	}

	fixed, rest, _ := strings.Cut(s.path+"/", "$")
	starts := []string{""}
	if rest != "" && int(rest[0]-'1') < e.Groups() {
		starts = e.GroupStarts(int(rest[0] - '1'))
	}
	c.Targets = targets(fixed, starts)
	c.Traffic.Rewrite = &model.Rewrite{
		Origin: s.origin, Path: s.path, Query: s.query, ForwardedPrefix: s.forwardedPrefix,
		DropQuery: strings.HasSuffix(s.target, "?"), FixedBytes: len(urlpath.CommonPrefix(c.Targets)),
	}
}

func targets(fixed string, starts []string) (out []string) {
	for _, start := range starts {
		out = append(out, urlpath.CleanPrefix(fixed+start))
	}
	return out
}

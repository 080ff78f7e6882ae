package urlpath

import (
	"cmp"
	"regexp"
	"strings"
)

// ParseSearch parses a regular expression of an nginx snippet, such as that of "location ~ \.php$". Unlike an Ingress
// path, it matches anywhere unless it starts with ^. The resulting Pattern starts with (?i) or (?-i), which the patterns
// of Ingress paths never contain.
func ParseSearch(source string, ignoreCase bool) (*Expression, error) {
	source, hasFlag := strings.CutPrefix(source, "(?i)")
	e, err := parseUnanchored(dropRedundantAnchors(source))
	if err != nil {
		return nil, err
	}
	if ignoreCase || hasFlag {
		e.Pattern = "(?i)" + e.Pattern
	} else {
		e.Pattern = "(?-i)" + e.Pattern
	}
	return e, nil
}

// segmentStart matches a leading (^|/) or (/|^) before a required dot or word character. A path starts with a slash
// and not with that character, so the ^ can be dropped. The two groups capture the text around the alternatives.
var segmentStart = regexp.MustCompile(`^(\((?:\?:)?)(?:\^\|/|/\|\^)(\)(?:\\\.|\w)(?:[^?*{]|$))`)

func dropRedundantAnchors(source string) string {
	// For example, (^|/)\.git becomes (/)\.git.
	source = segmentStart.ReplaceAllString(source, "${1}/${2}")
	if strings.HasSuffix(source, "(.*)$") {
		source = strings.TrimSuffix(source, "$") // it has no effect, except on Steps, the estimated cost of matching
	}
	return source
}

// coversPathStart matches an expression that starts with ^ or .*, and so needs no leading .*? to match anywhere.
var coversPathStart = regexp.MustCompile(`^\^|^(\.\*|\(\.\*\))[^|]*$`)

// parseUnanchored adds a leading .*? where needed, because an Expression matches only at the start of a path.
func parseUnanchored(source string) (*Expression, error) {
	// Validate the source alone first, because the added group would balance one such as "a)(b".
	e, err := ParseExpression(source, false)
	if err != nil || coversPathStart.MatchString(source) {
		return e, err
	}
	return ParseExpression(".*?(?:"+source+")", false)
}

// Within returns an expression for the paths that match both e and outer. It has only the groups of e.
func (e *Expression) Within(outer *Expression) *Expression {
	both := *e
	both.Pattern = "(?=" + withoutCaptures(outer.Pattern) + ")" + e.Pattern // outer becomes a lookahead
	both.Steps += outer.Steps

	// Take the lower limit, where 0 means none.
	both.MaxPathBytes = cmp.Or(min(e.MaxPathBytes, outer.MaxPathBytes), e.MaxPathBytes, outer.MaxPathBytes)

	// MaxPathBytes applies only to paths that start with Prefix. The lookahead runs first, so a limit of outer must cover
	// all of outer's paths. For example, if outer has a limit and the prefix /api/, and e has /api/v1/, the result has /api/.
	if outer.MaxPathBytes > 0 || !strings.HasPrefix(e.Prefix, outer.Prefix) {
		both.Prefix = outer.Prefix
	}
	return &both
}

// groupStart matches "(", which starts a capturing group, or "(?", which starts any other.
var groupStart = regexp.MustCompile(`\(\??`)

func withoutCaptures(pattern string) string {
	return groupStart.ReplaceAllStringFunc(pattern, func(start string) string {
		if start == "(" {
			return "(?:"
		}
		return start
	})
}

// Negated returns an expression for the paths that a result of ParseSearch does not match. It has no groups.
func (e *Expression) Negated() *Expression {
	flag, rest, _ := strings.Cut(e.Pattern, ")")
	return &Expression{
		Pattern: flag + ")(?!" + withoutCaptures(rest) + ")", Prefix: "/", Starts: []string{""}, Steps: e.Steps, MaxPathBytes: e.MaxPathBytes,
	}
}

// ValuePattern returns the pattern with which a result of ParseSearch tests one line of a text. It has no groups.
func (e *Expression) ValuePattern() string {
	flag, _, _ := strings.Cut(e.Pattern, ")")
	return flag + ")" + withoutCaptures(e.LinePattern)
}

// conditionMark starts the comment that WithCondition appends to a pattern.
const conditionMark = "(?#if:"

// WithCondition returns an expression for the same paths whose pattern ends with a comment. The comment tells the readers of
// a map that a match of the path is not enough, and gives each condition a row of its own.
func (e *Expression) WithCondition(description string, steps int) *Expression {
	marked := *e
	marked.Pattern += conditionMark + QuoteLiteral(description) + ")"
	marked.Steps += steps
	return &marked
}

// CutCondition splits a pattern from WithCondition. The description is still quoted, and empty for other patterns.
func CutCondition(pattern string) (pathPattern, description string) {
	pathPattern, description, _ = strings.Cut(pattern, conditionMark)
	return pathPattern, strings.TrimSuffix(description, ")")
}

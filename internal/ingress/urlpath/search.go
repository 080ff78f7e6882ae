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
	// For example, (^|/)\.git becomes (/)\.git.
	source = segmentStart.ReplaceAllString(source, "${1}/${2}")
	if strings.HasSuffix(source, "(.*)$") {
		source = strings.TrimSuffix(source, "$") // it has no effect, except on Steps, the estimated cost of matching
	}
	// An Expression matches only at the start of a path, so a search needs a leading .*?. Validate the source alone
	// first, because the added group would make an unbalanced one such as "a)(b" valid.
	e, err := ParseExpression(source, false)
	if err == nil && !needsNoSearch.MatchString(source) {
		e, err = ParseExpression(".*?(?:"+source+")", false)
	}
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

var (
	// groupStart matches "(", which starts a capturing group, or "(?", which starts any other.
	groupStart = regexp.MustCompile(`\(\??`)
	// needsNoSearch matches an expression that starts with ^ or .*, and so needs no leading .*? to match anywhere.
	needsNoSearch = regexp.MustCompile(`^\^|^(\.\*|\(\.\*\))[^|]*$`)
	// segmentStart matches a leading (^|/) or (/|^) before a required dot or word character. A path starts with a slash
	// and not with that character, so the ^ can be dropped. The two groups capture the text around the alternatives.
	segmentStart = regexp.MustCompile(`^(\((?:\?:)?)(?:\^\|/|/\|\^)(\)(?:\\\.|\w)(?:[^?*{]|$))`)
)

// Within returns an expression for the paths that match both e and outer. It has only the groups of e.
func (e *Expression) Within(outer *Expression) *Expression {
	both := *e
	// outer becomes a lookahead whose groups do not capture.
	both.Pattern = "(?=" + groupStart.ReplaceAllStringFunc(outer.Pattern, func(start string) string {
		if start == "(" {
			return "(?:"
		}
		return start
	}) + ")" + e.Pattern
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
